//! `dnc check`: checks whether phone numbers may be called.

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

use super::policy;
use crate::args::{ClientArgs, OutputFormat};
use crate::{UserContext, connect, output};

/// The most numbers that the API accepts in one bulk check.
const MAX_BATCH_SIZE: usize = 10_000;
/// Limits the length of a line on stdin.
const MAX_LINE_BYTES: usize = 1_024;
const DEFAULT_CHECKED_BY: &str = "dnc";

/// Arguments of `dnc check`.
#[derive(clap::Args)]
pub struct CheckArgs {
    /// Phone numbers: E.164 (+12015550100), or 10 digits for North America. `-` reads them from standard input, one per
    /// line.
    #[arg(value_name = "NUMBER", required = true)]
    numbers: Vec<String>,
    /// Your ID for the call, for logs and traces.
    #[arg(long, value_name = "ID", default_value = "")]
    call_id: String,
    /// Person or system that makes the check, for logs and traces.
    #[arg(long = "by", alias = "checked-by", value_name = "NAME", default_value = DEFAULT_CHECKED_BY)]
    checked_by: String,
    /// Brand that the call is for. Opt-outs limited to another brand do not apply.
    #[arg(long, value_name = "NAME", default_value = "")]
    brand: String,
    /// Campaign that the call belongs to. Opt-outs limited to another campaign do not apply.
    #[arg(long, value_name = "NAME", default_value = "")]
    campaign: String,
    #[command(flatten)]
    call_kind: policy::CallKindArgs,
    #[command(flatten)]
    address: policy::PartyAddressArgs,
    /// Exit with code 0 if every number has one of these verdicts. Use it to test a cluster.
    #[arg(long, value_enum, value_name = "VERDICT", value_delimiter = ',', default_value = "clear")]
    expect: Vec<ExpectedVerdict>,
    #[command(flatten)]
    client_args: ClientArgs,
}

/// A value of `--expect`.
#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
enum ExpectedVerdict {
    Clear,
    Listed,
    Unknown,
}

/// Accumulates what determines the exit code: whether any verdict was unexpected, and whether any check failed.
#[derive(Default)]
struct ExitStatusTracker {
    unexpected: bool,
    failed: bool,
}

/// Checks the numbers and prints the results. The exit code is 0 only if every verdict is expected.
pub fn run(args: CheckArgs) -> crate::CommandFuture {
    Box::pin(async move {
        let client = connect(&args.client_args)?;
        // Validate the options locally. Otherwise the router's rejection would be reported as an invalid number.
        let options = args.call_kind.options_with(&args.address);
        CallProfile::parse(&options.channel, &options.purpose, &options.technology)?;
        Address::parse(&options.state, &options.zip, &options.time_zone)?;
        let mut exit_status = ExitStatusTracker::default();
        let (stdin, numbers): (Vec<&String>, Vec<&String>) = args.numbers.iter().partition(|number| *number == "-");
        let numbers: Vec<String> = numbers.into_iter().cloned().collect();
        let digits = |text: &String| text.bytes().filter(u8::is_ascii_digit).count();
        if numbers.len() > 1 && numbers.iter().all(|part| digits(part) < 7) {
            output::note("a number with spaces needs quotes: \"201 555 0100\"");
        }
        for batch in numbers.chunks(MAX_BATCH_SIZE) {
            exit_status.record_and_print(&args, &check(&client, &args, batch).await?)?;
        }
        if !stdin.is_empty() {
            if std::io::stdin().is_terminal() {
                output::note("enter one number per line, then press Ctrl-D");
            }
            let (sender, mut batches) = tokio::sync::mpsc::channel(1);
            let reader = tokio::task::spawn_blocking(move || {
                let mut input = BufReader::new(dnc_files::utf8(std::io::stdin()).context("cannot read stdin")?);
                let mut has_numbers = false;
                loop {
                    let (batch, eof) = read_batch(&mut input)?;
                    has_numbers |= !batch.is_empty();
                    // Empty input must fail, or a script could take exit code 0 as permission to call.
                    ensure!(has_numbers || !eof, "no phone numbers on stdin");
                    if sender.blocking_send(batch).is_err() || eof {
                        return Ok(());
                    }
                }
            });
            while let Some(batch) = batches.recv().await {
                if !batch.is_empty() {
                    exit_status.record_and_print(&args, &check(&client, &args, &batch).await?)?;
                }
            }
            reader.await??;
        }
        Ok(exit_status.exit_code())
    })
}

async fn check(client: &Client, args: &CheckArgs, numbers: &[String]) -> Result<Vec<CheckResponse>> {
    let options = Some(args.call_kind.options_with(&args.address));
    if let [number] = numbers {
        let request = CheckRequest {
            phone_number: number.clone(),
            call_id: args.call_id.clone(),
            checked_by: args.checked_by.clone(),
            correlation_id: String::new(),
            brand: args.brand.clone(),
            campaign: args.campaign.clone(),
            options,
        };
        return match client.check(request).await {
            Ok(response) => Ok(vec![response]),
            Err(error) => match error.status() {
                Some(status) if status.code() == Code::InvalidArgument => {
                    Ok(vec![invalid_number(number, status.message())])
                }
                _ => Err(error).user_context("failed to check the number"),
            },
        };
    }
    let items = numbers.iter().map(|number| BulkItem { phone_number: number.clone(), correlation_id: String::new() });
    let request = BulkCheckRequest {
        items: items.collect(),
        call_id: args.call_id.clone(),
        checked_by: args.checked_by.clone(),
        brand: args.brand.clone(),
        campaign: args.campaign.clone(),
        shared_evidence: true,
        options,
        call_later: false,
    };
    let response = client.bulk_check(request).await.user_context("failed to check the numbers")?.spelled_out();
    ensure!(
        response.results.len() == numbers.len(),
        "the router returned {} results for {} numbers",
        response.results.len(),
        numbers.len()
    );
    Ok(response.results)
}

/// Builds the result for a rejected single check, in the form that a bulk check uses for an invalid number.
fn invalid_number(number: &str, message: &str) -> CheckResponse {
    CheckResponse {
        phone_number: number.to_owned(),
        // Drop the field name from the router's message: the output already shows the number.
        error: Some(ItemError {
            code: "invalid_number".into(),
            message: message.strip_prefix("phone_number: ").unwrap_or(message).into(),
        }),
        ..CheckResponse::default()
    }
}

/// Reads up to [`MAX_BATCH_SIZE`] numbers. The flag is true at the end of the input.
fn read_batch(mut input: &mut dyn BufRead) -> Result<(Vec<String>, bool)> {
    let mut numbers = Vec::new();
    let mut line = Vec::new();
    while numbers.len() < MAX_BATCH_SIZE {
        line.clear();
        if (&mut input).take(MAX_LINE_BYTES as u64).read_until(b'\n', &mut line).context("cannot read stdin")? == 0 {
            return Ok((numbers, true));
        }
        ensure!(
            line.len() < MAX_LINE_BYTES || line.ends_with(b"\n"),
            "a line on stdin is longer than {MAX_LINE_BYTES} bytes"
        );
        let text = String::from_utf8_lossy(&line);
        let text = text.trim();
        if !text.is_empty() {
            numbers.push(text.to_owned());
        }
    }
    Ok((numbers, false))
}

// === impl ExpectedVerdict ===

impl ExpectedVerdict {
    fn matches(self, response: &CheckResponse) -> bool {
        match self {
            // Rely on the router's `may_call` instead of deriving it from the verdict.
            ExpectedVerdict::Clear => response.may_call,
            ExpectedVerdict::Listed => response.verdict() == Verdict::Listed,
            ExpectedVerdict::Unknown => response.verdict() == Verdict::Unknown,
        }
    }
}

// === impl ExitStatusTracker ===

impl ExitStatusTracker {
    fn record(&mut self, expected: &[ExpectedVerdict], responses: &[CheckResponse]) {
        for response in responses {
            self.failed |= response.error.is_some();
            self.unexpected |= !expected.iter().any(|expected| expected.matches(response));
        }
    }

    fn record_and_print(&mut self, args: &CheckArgs, responses: &[CheckResponse]) -> Result<()> {
        self.record(&args.expect, responses);
        // Both JSON formats have one line for each number.
        if args.client_args.output != OutputFormat::Text {
            return responses.iter().try_for_each(|response| output::json(&CheckAnswer::of(response)));
        }
        let table = output::Table::new(&["NUMBER", "VERDICT", "WHY", "EVIDENCE"], responses.iter().map(row));
        table.keep_blanks().color_verdicts("VERDICT").print()?;
        missing_list_notes(responses).iter().for_each(output::note);
        policy::warnings(responses).iter().for_each(output::warning);
        let notes: std::collections::BTreeSet<_> = responses.iter().flat_map(|response| &response.notes).collect();
        notes.into_iter().for_each(|note| output::note(format_args!("note: {note}")));
        Ok(())
    }

    fn exit_code(&self) -> ExitCode {
        match (self.failed, self.unexpected) {
            (true, _) => ExitCode::from(output::EXIT_FAILED),
            (false, true) => ExitCode::from(1),
            (false, false) => ExitCode::SUCCESS,
        }
    }
}

fn row(response: &CheckResponse) -> Vec<String> {
    if let Some(error) = &response.error {
        return vec![response.phone_number.clone(), "error".into(), error.message.clone(), String::new()];
    }
    let reason = match response.verdict() {
        Verdict::Unknown => cause_word(response.unknown_cause()).into(),
        _ => response.reasons().map(reason_word).collect::<Vec<_>>().join(", "),
    };
    let evidence: Vec<String> = response.evidence.iter().filter_map(|item| format_evidence(response, item)).collect();
    vec![response.phone_number.clone(), verdict_word(response.verdict()).into(), reason, evidence.join("; ")]
}

/// Describes each missing list that keeps numbers from being CLEAR, with its fix. Each appears once, with the first
/// affected number.
fn missing_list_notes(responses: &[CheckResponse]) -> Vec<String> {
    let mut groups: Vec<(&MissingList, &str, usize)> = Vec::new();
    for response in responses {
        for missing in &response.missing {
            match groups.iter_mut().find(|(list, ..)| *list == missing) {
                Some((.., more)) => *more += 1,
                None => groups.push((missing, &response.phone_number, 0)),
            }
        }
    }
    let format_note = |(missing, number, more): &(&MissingList, &str, usize)| {
        let more = if *more == 0 { String::new() } else { format!(" and {more} more") };
        format!("{number}{more}: {}. To fix: {}", missing.message, missing.remedy)
    };
    groups.iter().map(format_note).collect()
}

/// Describes the source that lists or covers the number. For a LISTED number, returns `None` if this source does not
/// list it. In the API, `lifted` means overridden by an exemption, and `ground` is that exemption's legal basis.
fn format_evidence(response: &CheckResponse, evidence: &Evidence) -> Option<String> {
    if response.verdict() == Verdict::Listed && !evidence.listed {
        return None;
    }
    let Evidence { registry, version, list_date, file, suppression_id, rule_id, rule, .. } = evidence;
    let mut text = match (suppression_id.is_empty(), list_date.is_empty()) {
        _ if !rule_id.is_empty() => format!("rule {rule_id} ({rule})"),
        (false, _) => format!("{registry} entry {suppression_id}"),
        (true, false) => format!("{registry} version {version} of {list_date} ({file})"),
        (true, true) => registry.clone(),
    };
    if let Some(exemption) = response.exemption.as_ref().filter(|_| evidence.lifted) {
        text.push_str(&format!(" lists it, overridden by {} exemption {}", exemption.ground, exemption.id));
    }
    Some(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn exit_code(expected: &[ExpectedVerdict], responses: &[CheckResponse]) -> ExitCode {
        let mut exit_status = ExitStatusTracker::default();
        exit_status.record(expected, responses);
        exit_status.exit_code()
    }

    #[test]
    fn missing_list_is_reported_once_for_all_numbers() {
        let list =
            |message: &str| MissingList { message: message.into(), remedy: "load it".into(), ..MissingList::default() };
        let response = |number: &str, missing: &[&str]| CheckResponse {
            phone_number: number.into(),
            missing: missing.iter().map(|message| list(message)).collect(),
            ..CheckResponse::default()
        };
        let responses = [response("1", &["no list"]), response("2", &[]), response("3", &["old list", "no list"])];
        assert_eq!(
            missing_list_notes(&responses),
            ["1 and 1 more: no list. To fix: load it", "3: old list. To fix: load it"]
        );
    }

    #[test]
    fn exit_code_is_0_only_if_every_verdict_is_expected() {
        let clear = CheckResponse { verdict: Verdict::Clear.into(), may_call: true, ..CheckResponse::default() };
        let listed = CheckResponse { verdict: Verdict::Listed.into(), ..CheckResponse::default() };
        let unknown = CheckResponse { verdict: Verdict::Unknown.into(), ..CheckResponse::default() };
        let error = invalid_number("x", "not a phone number");
        let default = [ExpectedVerdict::Clear];
        assert_eq!(exit_code(&default, std::slice::from_ref(&clear)), ExitCode::SUCCESS);
        assert_eq!(exit_code(&default, &[clear.clone(), listed.clone()]), ExitCode::from(1));
        assert_eq!(exit_code(&default, &[clear.clone(), unknown.clone()]), ExitCode::from(1));
        assert_eq!(exit_code(&default, &[clear.clone(), listed.clone(), error.clone()]), ExitCode::from(2));
        let not_listed = [ExpectedVerdict::Clear, ExpectedVerdict::Unknown];
        assert_eq!(exit_code(&not_listed, &[clear.clone(), unknown]), ExitCode::SUCCESS);
        assert_eq!(exit_code(&not_listed, std::slice::from_ref(&listed)), ExitCode::from(1));
        assert_eq!(exit_code(&[ExpectedVerdict::Listed], std::slice::from_ref(&listed)), ExitCode::SUCCESS);
        assert_eq!(exit_code(&[ExpectedVerdict::Listed], &[listed, error]), ExitCode::from(2));
    }
}
