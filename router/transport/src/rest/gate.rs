//! The REST handler of the gate, which allows or denies a phone call and says why.

use axum::http::{HeaderName, HeaderValue, StatusCode};
use axum::response::{IntoResponse, Response};
use dnc_api::Call;
use dnc_api::rest::{Params, PhonePath, PhoneText, Problem, TenantHeader};
use dnc_core::number::PhoneNumber;
use dnc_core::number::jurisdiction::Jurisdiction;
use dnc_core::policy::Compliance;
use dnc_core::verdict::{Evaluation, Verdict};
use dnc_pipeline::{GateDecision, Ticket};
use dnc_read::policy::PolicyResults;
use dnc_read::response::invalid_number;
use jiff::Timestamp;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::check::{CheckParams, new_response};
use crate::State;

pub const VERDICT_HEADER: &str = "dnc-verdict";
/// Names the policies in `report` mode that would have denied the call.
pub const WARNINGS_HEADER: &str = "dnc-warnings";

const OUTSIDE_HOURS: &str = "outside_hours";
const NO_CONSENT: &str = "no_consent";
const STATE_RULES: &str = "state_rules";
const ATTEMPT_LIMIT: &str = "attempt_limit";

pub fn routes() -> OpenApiRouter<State> {
    OpenApiRouter::new().routes(routes!(pass_gate))
}

/// Allows or denies a call. Only a 204 response allows it.
///
/// A call is allowed if its number is CLEAR, or would be CLEAR except for registries that are still being rolled out.
/// A denial has the reason `call_blocked`. Its `params` have the `cause`, and where they apply, the `verdict`, the called
/// party's `state`, and the `next_allowed` time.
#[utoipa::path(
    get,
    path = "/api/v1/dnc/gate/{phone}",
    operation_id = "pass_gate",
    tag = "gate",
    params(
        ("phone" = PhoneText, Path, description = "The phone number.", example = "2015550123"),
        CheckParams,
        TenantHeader,
    ),
    responses(
        (status = 204, description = "The call is allowed.", headers(
            ("dnc-verdict" = String, description = "CLEAR, or another verdict that a rollout allows."),
            ("dnc-until" = String, description = "When the calling hours end; absent if they do not allow the call, or that policy is off."),
            ("dnc-warnings" = String, description = "The policies in `report` mode that would have denied the call, separated by commas: \
                `outside_hours`, `no_consent`, `state_rules` or `attempt_limit`."),
        )),
        (status = 403, description = "The call is denied because the number is LISTED, UNKNOWN or invalid, or the API \
            key lacks permission."),
    )
)]
async fn pass_gate(
    Call { ticket, .. }: Call,
    PhonePath(phone): PhonePath,
    Params(params): Params<CheckParams>,
) -> Result<Response, Problem> {
    respond(&ticket, &phone, params).await
}

pub async fn respond(ticket: &Ticket, phone: &str, params: CheckParams) -> Result<Response, Problem> {
    let context = ticket.context(params.into()).map_err(Problem::in_parameters)?;
    let number = PhoneNumber::parse(phone)
        .map_err(|error| Problem::call_blocked(invalid_number(error).message, &[("cause", "invalid_number".into())]))?;
    let GateDecision { allowed, result } = context.gate(number).await.map_err(Problem::in_parameters)?;
    let (evaluation, policy) = (result.evaluation.evaluation(), &result.policy);
    let mut response = match allowed {
        true => (StatusCode::NO_CONTENT, new_response(Default::default())).into_response(),
        false => denial(number, evaluation, policy).into_response(),
    };
    let verdict = match evaluation.verdict {
        Verdict::Clear => HeaderValue::from_static("CLEAR"),
        other => HeaderValue::try_from(other.to_string()).expect("a verdict is plain text"),
    };
    let headers = response.headers_mut();
    headers.insert(const { HeaderName::from_static(VERDICT_HEADER) }, verdict);
    let mut add = |name: HeaderName, text: &str| {
        if let Some(value) = Some(text).filter(|text| !text.is_empty()).and_then(|text| text.parse().ok()) {
            headers.insert(name, value);
        }
    };
    // Waiting does not end a listing.
    let can_wait = allowed || evaluation.verdict != Verdict::Listed;
    match policy.hours.as_ref().map(|hours| hours.message()) {
        Some(hours) if hours.allowed => add(const { HeaderName::from_static("dnc-until") }, &hours.until),
        Some(hours) if can_wait => add(const { HeaderName::from_static("dnc-next-allowed") }, &hours.next_allowed),
        _ => {}
    }
    if let Some(next_ms) =
        evaluation.attempts.as_ref().and_then(|attempts| attempts.next_allowed_ms).filter(|_| can_wait)
    {
        add(const { HeaderName::from_static("dnc-next-allowed") }, &dnc_clock::format_rfc3339(next_ms));
    }
    add(const { HeaderName::from_static(WARNINGS_HEADER) }, &objections(evaluation, policy, false).join(","));
    Ok(response)
}

/// The causes of the policies that are against the call, among those that are enforced or those that are not.
fn objections(evaluation: &Evaluation, policy: &PolicyResults, is_enforced: bool) -> Vec<&'static str> {
    let hours = policy.hours.as_ref().filter(|it| !it.message().allowed).map(|it| it.forbids_call());
    let consent = policy.consent.as_ref().filter(|it| !it.message().allowed).map(|it| it.forbids_call());
    let state_rules = evaluation.state_rules.as_ref().filter(|it| it.compliance != Compliance::Compliant);
    let attempts = evaluation.attempts.as_ref().filter(|it| it.denial.is_some());
    let all = [
        (OUTSIDE_HOURS, hours),
        (NO_CONSENT, consent),
        (STATE_RULES, state_rules.map(|it| it.forbids_call())),
        (ATTEMPT_LIMIT, attempts.map(|it| it.forbids_call())),
    ];
    all.into_iter().filter(|(_, forbids)| *forbids == Some(is_enforced)).map(|(cause, _)| cause).collect()
}

fn denial(number: PhoneNumber, evaluation: &Evaluation, policy: &PolicyResults) -> Problem {
    let reasons = evaluation.reason_codes();
    let cause = reasons.first().cloned().unwrap_or_default();
    let is_temporary = |cause: &str| [OUTSIDE_HOURS, ATTEMPT_LIMIT].contains(&cause);
    let only_waits = is_temporary(&cause) && objections(evaluation, policy, true).into_iter().all(is_temporary);
    let next = next_allowed(evaluation, policy).filter(|_| only_waits);
    let params = [
        ("verdict", evaluation.verdict.to_string()),
        ("state", state(&cause, number, evaluation, policy).unwrap_or_default()),
        ("next_allowed", next.map(|time| time.to_string()).unwrap_or_default()),
        ("cause", cause),
    ];
    Problem::call_blocked(format!("{}: {}", evaluation.verdict, reasons.join(", ")), &params)
}

/// The later of the times that the calling hours and the attempt limit name. `None` if one of them names none.
fn next_allowed(evaluation: &Evaluation, policy: &PolicyResults) -> Option<Timestamp> {
    let hours = policy.hours.iter().filter(|it| it.forbids_call()).map(|it| it.message().next_allowed.parse().ok());
    let attempts = evaluation.attempts.iter().filter(|it| it.forbids_call());
    let attempts = attempts.map(|it| Timestamp::from_millisecond(it.next_allowed_ms?.try_into().ok()?).ok());
    hours.chain(attempts).collect::<Option<Vec<Timestamp>>>()?.into_iter().max()
}

/// The state whose rule denies the call, or else the only one in which the called party can be.
fn state(cause: &str, number: PhoneNumber, evaluation: &Evaluation, policy: &PolicyResults) -> Option<String> {
    let hours = policy.hours.as_ref().map(|hours| hours.message());
    let of_rule = match cause {
        OUTSIDE_HOURS => hours.map(|hours| hours.rule_place.clone()),
        STATE_RULES => evaluation
            .state_rules
            .iter()
            .flat_map(|result| &result.findings)
            .find_map(|finding| finding.params.get("state").map(ToString::to_string)),
        ATTEMPT_LIMIT => evaluation.attempts.as_ref().and_then(|it| it.rule.state).map(|state| state.to_string()),
        _ => None,
    };
    let places = match hours {
        Some(hours) => hours.places.clone(),
        None => Jurisdiction::for_area(number.area()).iter().map(ToString::to_string).collect(),
    };
    let is_state = |place: &String| place.parse::<Jurisdiction>().is_ok_and(|place| !place.is_country());
    let only = <[String; 1]>::try_from(Vec::from_iter(places.into_iter().filter(is_state))).ok();
    of_rule.filter(is_state).or(only.map(|[state]| state))
}
