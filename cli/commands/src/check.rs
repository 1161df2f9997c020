//! `dnc check`: may these numbers be called?

use std::io::{BufRead, BufReader, IsTerminal, Read};
use std::process::ExitCode;

use anyhow::{Context, Result, ensure};
use clap::ValueEnum;
use dnc_client::Client;
use dnc_core::policy::{Address, CallProfile};
use dnc_proto::json::{CheckAnswer, cause_word, reason_word, verdict_word};
use dnc_proto::v1::{
    BulkCheckRequest, BulkItem, CheckRequest, CheckResponse, Evidence, ItemError, MissingList, Verdict,
};
use tonic::Code;

use super::{explain, policy};
use crate::args::{Caller, Output};
use crate::output;

/// Numbers asked about at a time: as many as a bulk check may have.
const BULK_MAX: usize = 10_000;
/// Longest line that is read as a number.
const LINE_MAX: usize = 1_024;
/// Who asks, unless told.
const CHECKED_BY: &str = "dnc";

/// Arguments of `dnc check`.
#[derive(clap::Args)]
pub struct Check {
    /// Phone numbers: E.164 (+12015550100), or 10 digits for North America. `-` reads them from standard input, one per
    /// line.
    #[arg(value_name = "NUMBER", required = true)]
    numbers: Vec<String>,
    /// Your ID for the call, for logs and traces.
    #[arg(long, value_name = "ID", default_value = "")]
    call_id: String,
    /// Person or system that makes the check, for logs and traces.
    #[arg(long, value_name = "NAME", default_value = CHECKED_BY)]
    checked_by: String,
    /// Brand that the call is for. Opt-outs limited to another brand do not apply.
    #[arg(long, value_name = "NAME", default_value = "")]
    brand: String,
    /// Campaign that the call belongs to. Opt-outs limited to another campaign do not apply.
    #[arg(long, value_name = "NAME", default_value = "")]
    campaign: String,
    #[command(flatten)]
    kind: policy::CallKind,
    #[command(flatten)]
    address: policy::PartyAddress,
    /// Exit with code 0 if every number has one of these verdicts. Use it to test a cluster.
    #[arg(long, value_enum, value_name = "VERDICT", value_delimiter = ',', default_value = "clear")]
    expect: Vec<Expected>,
    #[command(flatten)]
    caller: Caller,
}

/// A verdict that may be expected.
#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Expected {
    Clear,
    Listed,
    Unknown,
}

/// What the exit code is made of.
#[derive(Default)]
struct Outcome {
    unexpected: bool,
    failed: bool,
}

/// Checks the numbers, prints the answers, and says by the exit code whether all are as expected.
pub fn run(asked: Check) -> crate::Run {
    Box::pin(async move {
        let client = super::client(&asked.caller)?;
        // Otherwise the router's rejection would read as that of the number.
        let options = asked.kind.options_with(&asked.address);
        CallProfile::parse(&options.channel, &options.purpose, &options.technology)?;
        Address::parse(&options.state, &options.zip, &options.time_zone)?;
        let mut outcome = Outcome::default();
        let (stdin, named): (Vec<&String>, Vec<&String>) = asked.numbers.iter().partition(|number| *number == "-");
        let named: Vec<String> = named.into_iter().cloned().collect();
        let digits = |text: &String| text.bytes().filter(u8::is_ascii_digit).count();
        if named.len() > 1 && named.iter().all(|part| digits(part) < 7) {
            output::note("a number with spaces needs quotes: \"201 555 0100\"");
        }
        for some in named.chunks(BULK_MAX) {
            outcome.add(&asked, &check(&client, &asked, some).await?)?;
        }
        if !stdin.is_empty() {
            if std::io::stdin().is_terminal() {
                output::note("enter one number per line, then press Ctrl-D");
            }
            let (sender, mut parts) = tokio::sync::mpsc::channel(1);
            let reading = tokio::task::spawn_blocking(move || {
                let mut input = BufReader::new(dnc_files::utf8(std::io::stdin()).context("cannot read stdin")?);
                let mut any = false;
                loop {
                    let (some, end) = read_some(&mut input)?;
                    any |= !some.is_empty();
                    // Who asks about nothing must not read the exit code as a yes.
                    ensure!(any || !end, "no phone numbers on stdin");
                    if sender.blocking_send(some).is_err() || end {
                        return Ok(());
                    }
                }
            });
            while let Some(some) = parts.recv().await {
                if !some.is_empty() {
                    outcome.add(&asked, &check(&client, &asked, &some).await?)?;
                }
            }
            reading.await??;
        }
        Ok(outcome.exit_code())
    })
}

async fn check(client: &Client, asked: &Check, numbers: &[String]) -> Result<Vec<CheckResponse>> {
    let options = Some(asked.kind.options_with(&asked.address));
    if let [number] = numbers {
        let request = CheckRequest {
            phone_number: number.clone(),
            call_id: asked.call_id.clone(),
            checked_by: asked.checked_by.clone(),
            correlation_id: String::new(),
            brand: asked.brand.clone(),
            campaign: asked.campaign.clone(),
            options,
        };
        return match client.check(request).await {
            Ok(answer) => Ok(vec![answer]),
            Err(error) => match error.status() {
                Some(status) if status.code() == Code::InvalidArgument => Ok(vec![refused(number, status.message())]),
                _ => Err(explain(error)).context("failed to check the number"),
            },
        };
    }
    let items = numbers.iter().map(|number| BulkItem { phone_number: number.clone(), correlation_id: String::new() });
    let request = BulkCheckRequest {
        items: items.collect(),
        call_id: asked.call_id.clone(),
        checked_by: asked.checked_by.clone(),
        brand: asked.brand.clone(),
        campaign: asked.campaign.clone(),
        shared_evidence: true,
        options,
        call_later: false,
    };
    let answer =
        client.bulk_check(request).await.map_err(explain).context("failed to check the numbers")?.spelled_out();
    ensure!(
        answer.results.len() == numbers.len(),
        "the router returned {} results for {} numbers",
        answer.results.len(),
        numbers.len()
    );
    Ok(answer.results)
}

/// A number that was refused alone, as a bulk would show it.
fn refused(number: &str, message: &str) -> CheckResponse {
    CheckResponse {
        phone_number: number.to_owned(),
        // The router names the field of the request; here it is clear which number is meant.
        error: Some(ItemError {
            code: "invalid_number".into(),
            message: message.strip_prefix("phone_number: ").unwrap_or(message).into(),
        }),
        ..CheckResponse::default()
    }
}

/// Reads up to a bulk of numbers. True says that there are no more.
fn read_some(mut input: &mut dyn BufRead) -> Result<(Vec<String>, bool)> {
    let mut numbers = Vec::new();
    let mut line = Vec::new();
    while numbers.len() < BULK_MAX {
        line.clear();
        if (&mut input).take(LINE_MAX as u64).read_until(b'\n', &mut line).context("cannot read stdin")? == 0 {
            return Ok((numbers, true));
        }
        ensure!(line.len() < LINE_MAX || line.ends_with(b"\n"), "a line on stdin is longer than {LINE_MAX} bytes");
        let text = String::from_utf8_lossy(&line);
        let text = text.trim();
        if !text.is_empty() {
            numbers.push(text.to_owned());
        }
    }
    Ok((numbers, false))
}

// === impl Expected ===

impl Expected {
    fn is(self, answer: &CheckResponse) -> bool {
        match self {
            // The router's word that it may be called, nothing that is concluded here.
            Expected::Clear => answer.may_call,
            Expected::Listed => answer.verdict() == Verdict::Listed,
            Expected::Unknown => answer.verdict() == Verdict::Unknown,
        }
    }
}

// === impl Outcome ===

impl Outcome {
    fn note(&mut self, expected: &[Expected], answers: &[CheckResponse]) {
        for answer in answers {
            self.failed |= answer.error.is_some();
            self.unexpected |= !expected.iter().any(|expected| expected.is(answer));
        }
    }

    fn add(&mut self, asked: &Check, answers: &[CheckResponse]) -> Result<()> {
        self.note(&asked.expect, answers);
        match asked.caller.output {
            Output::Json | Output::Jsonl => {
                answers.iter().try_for_each(|answer| output::json(&CheckAnswer::of(answer)))
            }
            Output::Text => {
                let rows: Vec<Vec<String>> = answers.iter().map(row).collect();
                output::table(&["NUMBER", "VERDICT", "WHY", "EVIDENCE"], &rows)?;
                missing(answers).iter().for_each(output::note);
                policy::warnings(answers).iter().for_each(output::warning);
                let notes: std::collections::BTreeSet<_> = answers.iter().flat_map(|answer| &answer.notes).collect();
                notes.into_iter().for_each(|note| output::note(format_args!("note: {note}")));
                Ok(())
            }
        }
    }

    fn exit_code(&self) -> ExitCode {
        match (self.failed, self.unexpected) {
            (true, _) => ExitCode::from(output::FAILED),
            (false, true) => ExitCode::from(1),
            (false, false) => ExitCode::SUCCESS,
        }
    }
}

fn row(answer: &CheckResponse) -> Vec<String> {
    if let Some(error) = &answer.error {
        return vec![answer.phone_number.clone(), "error".into(), error.message.clone(), String::new()];
    }
    let why = match answer.verdict() {
        Verdict::Unknown => cause_word(answer.unknown_cause()).into(),
        _ => answer.reasons().map(reason_word).collect::<Vec<_>>().join(", "),
    };
    let evidence: Vec<String> = answer.evidence.iter().filter_map(|one| evidence(answer, one)).collect();
    vec![answer.phone_number.clone(), output::verdict(verdict_word(answer.verdict())), why, evidence.join("; ")]
}

/// What keeps numbers from being CLEAR and what is to be done about it, each once, with the first number for which it is so.
fn missing(answers: &[CheckResponse]) -> Vec<String> {
    let mut told: Vec<(&MissingList, &str, usize)> = Vec::new();
    for answer in answers {
        for missing in &answer.missing {
            match told.iter_mut().find(|(known, ..)| *known == missing) {
                Some((.., more)) => *more += 1,
                None => told.push((missing, &answer.phone_number, 0)),
            }
        }
    }
    let sentence = |(missing, number, more): &(&MissingList, &str, usize)| {
        let more = if *more == 0 { String::new() } else { format!(" and {more} more") };
        format!("{number}{more}: {}. To fix: {}", missing.message, missing.remedy)
    };
    told.iter().map(sentence).collect()
}

/// Where it is listed, or what covers it.
fn evidence(answer: &CheckResponse, evidence: &Evidence) -> Option<String> {
    if answer.verdict() == Verdict::Listed && !evidence.listed {
        return None;
    }
    let Evidence { registry, version, list_date, file, suppression_id, rule_id, rule, .. } = evidence;
    let mut shown = match (suppression_id.is_empty(), list_date.is_empty()) {
        _ if !rule_id.is_empty() => format!("rule {rule_id} ({rule})"),
        (false, _) => format!("{registry} entry {suppression_id}"),
        (true, false) => format!("{registry} version {version} of {list_date} ({file})"),
        (true, true) => registry.clone(),
    };
    if let Some(exemption) = answer.exemption.as_ref().filter(|_| evidence.lifted) {
        shown.push_str(&format!(" lists it, overridden by {} exemption {}", exemption.ground, exemption.id));
    }
    Some(shown)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn code(expected: &[Expected], answers: &[CheckResponse]) -> ExitCode {
        let mut outcome = Outcome::default();
        outcome.note(expected, answers);
        outcome.exit_code()
    }

    #[test]
    fn what_is_missing_for_several_numbers_is_said_once() {
        let list =
            |message: &str| MissingList { message: message.into(), remedy: "load it".into(), ..MissingList::default() };
        let answer = |number: &str, missing: &[&str]| CheckResponse {
            phone_number: number.into(),
            missing: missing.iter().map(|message| list(message)).collect(),
            ..CheckResponse::default()
        };
        let answers = [answer("1", &["no list"]), answer("2", &[]), answer("3", &["old list", "no list"])];
        assert_eq!(missing(&answers), ["1 and 1 more: no list. To fix: load it", "3: old list. To fix: load it"]);
    }

    #[test]
    fn the_exit_code_is_0_only_if_every_number_may_be_called_or_is_what_was_expected() {
        let clear = CheckResponse { verdict: Verdict::Clear.into(), may_call: true, ..CheckResponse::default() };
        let listed = CheckResponse { verdict: Verdict::Listed.into(), ..CheckResponse::default() };
        let unknown = CheckResponse { verdict: Verdict::Unknown.into(), ..CheckResponse::default() };
        let error = refused("x", "not a phone number");
        let unless_told = [Expected::Clear];
        assert_eq!(code(&unless_told, std::slice::from_ref(&clear)), ExitCode::SUCCESS);
        assert_eq!(code(&unless_told, &[clear.clone(), listed.clone()]), ExitCode::from(1));
        assert_eq!(code(&unless_told, &[clear.clone(), unknown.clone()]), ExitCode::from(1));
        assert_eq!(code(&unless_told, &[clear.clone(), listed.clone(), error.clone()]), ExitCode::from(2));
        let not_listed = [Expected::Clear, Expected::Unknown];
        assert_eq!(code(&not_listed, &[clear.clone(), unknown]), ExitCode::SUCCESS);
        assert_eq!(code(&not_listed, std::slice::from_ref(&listed)), ExitCode::from(1));
        assert_eq!(code(&[Expected::Listed], std::slice::from_ref(&listed)), ExitCode::SUCCESS);
        assert_eq!(code(&[Expected::Listed], &[listed, error]), ExitCode::from(2));
    }
}
