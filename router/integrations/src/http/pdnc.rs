//! `/app/main/rpc/pdnc`: the DNCScrub API for the internal DNC list.

use axum::Json;
use axum::body::Body;
use axum::response::{IntoResponse, Response};
use dnc_core::failure::Kind;
use dnc_core::ids::{ShardId, TenantId};
use dnc_core::number::PhoneNumber;
use dnc_core::query::{ShardAnswer, ShardQuery};
use dnc_optouts::suppress::{Addition, BulkRemoval, Error, Outcome};
use dnc_pipeline::{Rejection, Ticket};
use dnc_proto::endpoint::Endpoint;
use dnc_wire::dialed;
use futures::{StreamExt, TryStreamExt, stream};
use serde_json::json;
use tokio::time::Instant;

use super::exchange::Exchange;
use super::rows::{self, Format};
use crate::admission::{LOGIN, READ, REMOVE, TRANSFER_LIMIT, shortened};
use crate::opt_outs::CONCURRENCY;
use crate::refusal::Refusal;

const SOURCE: &str = "DNCScrub API";
const MAX_STATUS_NUMBERS: usize = 1_000;

pub async fn respond(exchange: &mut Exchange<'_>, body: Body) -> Response {
    act(exchange, body).await.unwrap_or_else(|refusal| exchange.error(refusal))
}

async fn act(exchange: &mut Exchange<'_>, body: Body) -> Result<Response, Refusal> {
    exchange.read_form(body).await?;
    let list = exchange.params.take_list("phonelist");
    match exchange.params.only(&["actiontype"])?.trim().to_ascii_lowercase().as_str() {
        "add" => add(exchange, &list).await.map(IntoResponse::into_response),
        "remove" => remove(exchange, &list).await.map(IntoResponse::into_response),
        "status" => status(exchange, &list).await,
        "count" => count(exchange).await.map(|count| count.to_string().into_response()),
        _ => Err(Refusal::invalid("actionType must be add, remove, status or count")),
    }
}

async fn add(exchange: &mut Exchange<'_>, list: &str) -> Result<(), Refusal> {
    exchange.reject_web_pages()?;
    let skips_invalid = ["1", "true"].iter().any(|yes| exchange.params.text("ignoreinvalid").eq_ignore_ascii_case(yes));
    let numbers = numbers(list, skips_invalid)?;
    let ticket = exchange.integrations.admit_opt_outs(exchange.client(), numbers.len()).await?;
    let project = exchange.params.first(&["projid"]).map(|id| ("projId".to_owned(), shortened(id)));
    let details = Addition {
        reason: "do-not-call request".into(),
        added_by: author(&ticket),
        source: SOURCE.into(),
        metadata: project.into_iter().collect(),
        ..Addition::default()
    };
    exchange.integrations.opt_out(exchange.admitted(ticket), numbers, details).await.map(drop)
}

async fn remove(exchange: &mut Exchange<'_>, list: &str) -> Result<(), Refusal> {
    exchange.reject_web_pages()?;
    if !exchange.integrations.settings().options.allow_removal {
        let message = "removal is off; set integrations.allow_removal, or use `dnc suppress remove`";
        return Err(Refusal::new(Kind::Forbidden, message));
    }
    let (ticket, tenant) = admit(exchange, &REMOVE)?;
    if ticket.session().is_none() {
        return Err(Refusal::new(Kind::Forbidden, "removal needs authentication, and an API key with dnc:write"));
    }
    let removal = BulkRemoval {
        phone_numbers: numbers(list, false)?.iter().map(PhoneNumber::to_string).collect(),
        reason: format!("removed through the {SOURCE}"),
        removed_by: author(&ticket),
        scope: "all".into(),
        ..BulkRemoval::default()
    };
    let answer = ticket.run(exchange.integrations.services().suppressions.remove_bulk(tenant, removal)).await??;
    match answer.items.into_iter().map(|item| item.outcome).find(|outcome| *outcome != Outcome::Acknowledged) {
        None => Ok(()),
        Some(Outcome::Refused(why)) => Err(Refusal::new(Kind::Precondition, why.message)),
        Some(_) => Err(Refusal::new(Kind::Unavailable, "not all removals were confirmed; retry")),
    }
}

/// The vendor does not document this response, so the format is ours.
async fn status(exchange: &mut Exchange<'_>, list: &str) -> Result<Response, Refusal> {
    let (ticket, tenant) = admit(exchange, &LOGIN)?;
    let (integrations, numbers) = (exchange.integrations, numbers(list, false)?);
    if integrations.services().cluster.known().view.unconfirmed {
        return Err(Refusal::new(
            Kind::Unavailable,
            "opt-outs may be missing until the cluster's restore is confirmed",
        ));
    }
    if numbers.len() > MAX_STATUS_NUMBERS {
        return Err(exchange.too_large(format!("status takes at most {MAX_STATUS_NUMBERS} numbers")));
    }
    let searches = stream::iter(numbers).map(|number| integrations.entries(tenant, number)).buffered(CONCURRENCY);
    let found: Vec<bool> = ticket.run(searches.map_ok(|entries| !entries.is_empty()).try_collect()).await??;
    let rows = rows::entries(list).map(|entry| entry.phone.trim()).zip(found);
    Ok(match Format::new(exchange.params.text("output"), "") {
        Format::Json => {
            let rows = rows.map(|(phone, is_listed)| json!({"Phone": phone, "IsInternalDNC": is_listed}));
            Json(rows.collect::<Vec<_>>()).into_response()
        }
        Format::Csv(_) => {
            let rows = rows.map(|(phone, is_listed)| format!("{phone},{}\n", u8::from(is_listed)));
            rows.collect::<String>().into_response()
        }
    })
}

async fn count(exchange: &mut Exchange<'_>) -> Result<u64, Refusal> {
    let (ticket, tenant) = admit(exchange, &READ)?;
    let (cluster, deadline) = (&exchange.integrations.services().cluster, Instant::now() + TRANSFER_LIMIT);
    let count_shard = |shard| async move {
        let ShardAnswer::Live(counts) = cluster.query(ShardId(shard), &ShardQuery::Live, deadline).await? else {
            return Err(Error::Unexpected);
        };
        Ok(counts.iter().filter(|(_, owner, _)| *owner == tenant).map(|(_, _, count)| count).sum::<u64>())
    };
    let shards = cluster.known().catalog.shard_map.shards();
    if shards == 0 {
        return Err(Error::NotReady.into());
    }
    let counts = stream::iter(0..shards).map(count_shard).buffer_unordered(CONCURRENCY);
    Ok(ticket.run(counts.try_collect::<Vec<u64>>()).await??.into_iter().sum())
}

fn admit(exchange: &mut Exchange<'_>, endpoint: &Endpoint) -> Result<(Ticket, TenantId), Refusal> {
    let ticket = exchange.admitted(exchange.integrations.admit(exchange.client(), endpoint)?);
    let tenant = ticket.tenant().map_err(Rejection::from)?;
    Ok((ticket, tenant))
}

fn author(ticket: &Ticket) -> String {
    shortened(ticket.session().map_or(SOURCE, |session| session.name()))
}

fn numbers(list: &str, skips_invalid: bool) -> Result<Vec<PhoneNumber>, Refusal> {
    if list.is_empty() {
        return Err(Refusal::invalid("phoneList is missing or empty"));
    }
    let parsed = rows::entries(list).map(|entry| (dialed::parse(entry.phone, &[]), entry.phone)).zip(1..);
    let error = |position: usize, why| {
        Refusal::invalid(format!("entry {position} of phoneList is not a valid number ({why}); nothing was changed"))
    };
    // Skipping several numbers with a wrong separator, or all entries, would acknowledge opt-outs that are not stored.
    let may_skip = skips_invalid && parsed.clone().any(|((number, _), _)| number.is_ok());
    let is_several = |text: &str| text.bytes().filter(u8::is_ascii_digit).count() >= 20;
    let kept = parsed.filter(|((number, text), _)| number.is_ok() || !may_skip || is_several(text));
    kept.map(|((number, _), position)| number.map_err(|why| error(position, why))).collect()
}
