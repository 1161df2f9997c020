//! What callers do with many numbers at once: bulks, streams, files, lists and rules, with malformed ones among them.

use anyhow::Result;
use dnc_core::number::PhoneNumber;
use dnc_proto::v1;
use dnc_proto::v1::check_service_client::CheckServiceClient;
use dnc_proto::v1::exemption_service_client::ExemptionServiceClient;
use dnc_proto::v1::import_suppressions_request::Part;
use dnc_proto::v1::rule_service_client::RuleServiceClient;
use dnc_proto::v1::suppression_service_client::SuppressionServiceClient;
use dnc_tests::grpc::{Router, Upload, replacing};
use dnc_tests::numbers;
use serde_json::json;
use tokio_stream::StreamExt;
use tonic::transport::Channel;

use super::doors::{Door, Refusal, Told, call};
use super::marked::{Marked, malformed, spelled};
use super::rare;

/// Loads lists with some of the numbers, and others that cannot be read.
pub async fn lists(door: &Door, marked: &Marked) -> Result<Told> {
    let (mut told, first) = (Told::default(), marked.numbers[0]);
    let router = Router::connect(door.grpc).await?;
    let files: Vec<Upload> = marked
        .areas
        .iter()
        .map(|area| {
            let of_area: Vec<PhoneNumber> = (100..130).map(|line| numbers::number(*area, line)).collect();
            numbers::list_file(numbers::today(), *area, &of_area).into()
        })
        .collect();
    told.note("Import", first, router.import(replacing("federal"), &files).await);
    let texts = |write: fn(PhoneNumber, usize) -> String| -> String {
        marked.numbers.iter().enumerate().map(|(way, number)| format!("\"{}\",x\n", write(*number, way))).collect()
    };
    let name = format!("{}.csv", spelled(first, 2));
    let broken = Upload::new(&name, format!("phone,{first}\n{}{}", texts(spelled), texts(malformed)));
    let headless = Upload::new(&name, texts(malformed));
    let header = v1::ImportHeader { covers_everywhere: true, ..replacing("federal") };
    for header in [
        v1::ImportHeader { rejects: true, ..header.clone() },
        v1::ImportHeader { dry_run: true, max_bad_lines: 5_000, ..header.clone() },
        v1::ImportHeader { csv_column: first.to_string(), ..header.clone() },
        v1::ImportHeader { list_date: first.to_string(), ..header },
    ] {
        for file in [&broken, &headless] {
            told.note("Import", first, router.import(header.clone(), std::slice::from_ref(file)).await);
        }
    }
    let path = format!(
        "/api/v1/dnc/import?registry=federal&everywhere=true&force=true&list_date={}&file_name={name}",
        numbers::today()
    );
    for write in [malformed, spelled] {
        let (whole, raw) = (format!("phone,x\n{}", texts(write)), [("content-type", "application/octet-stream")]);
        told.rest("POST import", first, (door.rest, &path), &raw, whole).await?;
    }
    Ok(told)
}

/// Most numbers of a bulk over REST.
const REST_BULK: usize = 1_000;

/// Does everything with all numbers at once.
pub async fn at_once(door: &Door, marked: &Marked) -> Result<Told> {
    let mut told = Told::default();
    let channel = Router::connect(door.grpc).await?.channel();
    let ways = marked.numbers.iter().copied().enumerate();
    let texts: Vec<(PhoneNumber, String)> =
        ways.flat_map(|(way, number)| [(number, spelled(number, way)), (number, malformed(number, way))]).collect();
    checks(&mut told, &channel, &texts).await;
    for some in texts.chunks(REST_BULK) {
        let numbers: Vec<&String> = some.iter().map(|(_, text)| text).collect();
        let body = json!({ "phone_numbers": numbers }).to_string();
        told.rest("POST check/bulk", some[0].0, (door.rest, "/api/v1/dnc/check/bulk"), &[], body).await?;
    }
    exemptions(&mut told, &channel, &texts).await;
    opt_outs(&mut told, &channel, &texts).await;
    files(&mut told, &channel, &texts).await;
    rules(&mut told, &channel, &texts).await;
    for (number, text) in texts.iter().step_by(101) {
        rare::all(&mut told, door, &channel, *number, text).await?;
    }
    Ok(told)
}

/// Notes what a bulk says of each of its items.
fn items(told: &mut Told, door: &'static str, texts: &[(PhoneNumber, String)], errors: impl Iterator<Item = String>) {
    let said = texts.iter().zip(errors).filter(|(_, text)| !text.is_empty());
    told.errors.extend(said.map(|((about, _), text)| Refusal { door, about: *about, text }));
}

async fn checks(told: &mut Told, channel: &Channel, texts: &[(PhoneNumber, String)]) {
    let (first, name) = &texts[0];
    let mut client = CheckServiceClient::new(channel.clone()).max_decoding_message_size(64 << 20);
    let of =
        |(_, text): &(PhoneNumber, String)| v1::BulkItem { phone_number: text.clone(), correlation_id: text.clone() };
    let bulk = v1::BulkCheckRequest {
        items: texts.iter().map(of).collect(),
        call_id: name.clone(),
        checked_by: name.clone(),
        ..v1::BulkCheckRequest::default()
    };
    if let Some(answer) = told.note("BulkCheck", *first, client.bulk_check(call(bulk, name)).await) {
        let results = answer.into_inner().results.into_iter();
        items(told, "BulkCheck", texts, results.map(|one| one.error.map_or_else(String::new, |why| why.message)));
    }
    let digits = texts.iter().flat_map(|(number, _)| [number.to_u64(), number.to_u64() * 10]).collect();
    let packed = v1::PackedCheckRequest { numbers: digits, call_id: name.clone(), ..v1::PackedCheckRequest::default() };
    if let Some(answer) = told.note("PackedCheck", *first, client.packed_check(call(packed, name)).await) {
        for error in answer.into_inner().errors {
            let (about, text) = (texts[error.at as usize / 2].0, error.error.unwrap_or_default().message);
            told.errors.push(Refusal { door: "PackedCheck", about, text });
        }
    }
    let asked: Vec<_> = texts
        .iter()
        .map(|(_, text)| v1::CheckRequest { phone_number: text.clone(), call_id: text.clone(), ..Default::default() })
        .collect();
    let stream = client.check_stream(call(tokio_stream::iter(asked), name)).await;
    if let Some(answers) = told.note("CheckStream", *first, stream) {
        let answers: Vec<_> = answers.into_inner().filter_map(Result::ok).collect().await;
        let errors = answers.into_iter().map(|one| one.error.map_or_else(String::new, |why| why.message));
        items(told, "CheckStream", texts, errors);
    }
}

async fn opt_outs(told: &mut Told, channel: &Channel, texts: &[(PhoneNumber, String)]) {
    let (first, name) = &texts[0];
    let mut client = SuppressionServiceClient::new(channel.clone()).max_decoding_message_size(64 << 20);
    let of = |(_, text): &(PhoneNumber, String)| v1::AddSuppressionRequest {
        phone_number: text.clone(),
        reason: text.clone(),
        added_by: text.clone(),
        ..v1::AddSuppressionRequest::default()
    };
    let numbers: Vec<String> = texts.iter().map(|(_, text)| text.clone()).collect();
    for partial in [false, true] {
        let items = texts.iter().map(of).collect();
        let bulk = v1::BulkAddSuppressionsRequest { items, partial, ..Default::default() };
        let added = client.bulk_add_suppressions(call(bulk, name)).await;
        if let Some(answer) = told.note("BulkAddSuppressions", *first, added) {
            let errors = answer.into_inner().results.into_iter().map(|one| one.error);
            self::items(told, "BulkAddSuppressions", texts, errors);
        }
    }
    let search = v1::SearchSuppressionsRequest { prefix: name[..6].into(), cursor: name.clone(), ..Default::default() };
    told.note("SearchSuppressions", *first, client.search_suppressions(call(search, name)).await);
    for partial in [false, true] {
        let (phone_numbers, reason) = (numbers.clone(), name.clone());
        let bulk = v1::BulkRemoveSuppressionsRequest { phone_numbers, reason, partial, ..Default::default() };
        let removed = client.bulk_remove_suppressions(call(bulk, name)).await;
        if let Some(answer) = told.note("BulkRemoveSuppressions", *first, removed) {
            let errors = answer.into_inner().results.into_iter().map(|one| one.error);
            items(told, "BulkRemoveSuppressions", texts, errors);
        }
    }
}

async fn exemptions(told: &mut Told, channel: &Channel, texts: &[(PhoneNumber, String)]) {
    let (first, name) = &texts[0];
    let mut client = ExemptionServiceClient::new(channel.clone()).max_decoding_message_size(64 << 20);
    let of = |(_, text): &(PhoneNumber, String)| v1::GrantExemptionRequest {
        phone_number: text.clone(),
        ground: "purchase".into(),
        since: numbers::today().to_string(),
        proof: text.clone(),
        granted_by: text.clone(),
        ..v1::GrantExemptionRequest::default()
    };
    // All of them, and those that are numbers.
    for step in [1, 2] {
        let some: Vec<_> = texts.iter().step_by(step).cloned().collect();
        let bulk = v1::BulkGrantExemptionsRequest {
            items: some.iter().map(of).collect(),
            source: name.clone(),
            ..v1::BulkGrantExemptionsRequest::default()
        };
        let granted = client.bulk_grant_exemptions(call(bulk, name)).await;
        let Some(answer) = told.note("BulkGrantExemptions", *first, granted) else { continue };
        let results = answer.into_inner().results;
        let named = some.iter().zip(&results).map(|((_, text), granted)| v1::NamedExemption {
            phone_number: text.clone(),
            exemption_id: granted.exemption_id.clone(),
        });
        let named = named.filter(|one| !one.exemption_id.is_empty()).collect();
        items(told, "BulkGrantExemptions", &some, results.into_iter().map(|one| one.error));
        let bulk = v1::BulkRevokeExemptionsRequest { items: named, reason: name.clone(), ..Default::default() };
        told.note("BulkRevokeExemptions", *first, client.bulk_revoke_exemptions(call(bulk, name)).await);
    }
}

/// Exports that come back, whole and spoilt.
async fn files(told: &mut Told, channel: &Channel, texts: &[(PhoneNumber, String)]) {
    let (first, name) = &texts[0];
    let mut client = SuppressionServiceClient::new(channel.clone());
    let head = "suppression_id,phone_number,added_at,reason\n";
    let line = |(at, (_, text)): (usize, &(PhoneNumber, String))| {
        format!("{:032x},\"{text}\",2026-12-01T00:00:00Z,\"{text}\"\n", at + 1)
    };
    for step in [1, 2] {
        let text: String = texts.iter().enumerate().step_by(step).map(line).collect();
        let header = v1::ImportSuppressionsHeader { format: "csv".into(), registry: "internal".into() };
        let parts = [Part::Header(header), Part::Chunk(format!("{head}{text}").into_bytes())];
        let parts = parts.map(|part| v1::ImportSuppressionsRequest { part: Some(part) });
        let imported = client.import_suppressions(call(tokio_stream::iter(parts), name)).await;
        if let Some(answer) = told.note("ImportSuppressions", *first, imported) {
            for refused in answer.into_inner().refused_lines {
                told.errors.push(Refusal { door: "ImportSuppressions", about: *first, text: refused.error });
            }
        }
    }
    let export = v1::ExportSuppressionsRequest { format: "jsonl".into(), registry: String::new() };
    told.note("ExportSuppressions", *first, client.export_suppressions(call(export, name)).await);
}

async fn rules(told: &mut Told, channel: &Channel, texts: &[(PhoneNumber, String)]) {
    let mut client = RuleServiceClient::new(channel.clone());
    for (number, text) in texts.iter().step_by(101) {
        let digits = &number.to_string()[1..];
        let alone = format!(r"^\+{digits}$");
        for (kind, pattern) in [("prefix", &digits[1..7]), ("regex", &alone), ("prefix", text), ("exchange", text)] {
            let (r#type, pattern) = (kind.into(), pattern.to_owned());
            let rule = v1::AddRuleRequest { r#type, pattern, description: text.clone(), ..Default::default() };
            let Some(added) = told.note("AddRule", *number, client.add_rule(call(rule, text)).await) else { continue };
            let id = added.into_inner().id;
            told.note("RemoveRule", *number, client.remove_rule(call(v1::RemoveRuleRequest { id }, text)).await);
        }
    }
}
