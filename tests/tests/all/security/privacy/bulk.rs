//! Sends bulk requests, streams, files, lists and rules for the test that phone numbers do not leak into logs or
//! errors. Each mixes well-formed and malformed *canaries*, the numbers that the test later searches for.
//!
//! In the API, `ground` is an exemption's legal basis.

use anyhow::Result;
use dnc_core::number::PhoneNumber;
use dnc_proto::v1;
use dnc_proto::v1::check_service_client::CheckServiceClient;
use dnc_proto::v1::exemption_service_client::ExemptionServiceClient;
use dnc_proto::v1::import_suppressions_request::Part;
use dnc_proto::v1::rule_service_client::RuleServiceClient;
use dnc_proto::v1::suppression_service_client::SuppressionServiceClient;
use dnc_tests::grpc::{RouterClient, Upload, forced_import_header};
use dnc_tests::numbers;
use serde_json::json;
use tokio_stream::StreamExt;
use tonic::transport::Channel;

use super::canaries::{Canaries, malformed, well_formed};
use super::requests::{Outcomes, Rejection, RouterAddrs, request_with_id};
use super::sampled;

/// Imports valid lists with some of the canary numbers, and then lists that cannot be parsed.
pub async fn import_lists(addrs: &RouterAddrs, canaries: &Canaries) -> Result<Outcomes> {
    let (mut outcomes, first) = (Outcomes::default(), canaries.numbers[0]);
    let router = RouterClient::connect(addrs.grpc).await?;
    let files: Vec<Upload> = canaries
        .areas
        .iter()
        .map(|area| {
            let area_numbers: Vec<PhoneNumber> = (100..130).map(|line| numbers::number(*area, line)).collect();
            numbers::list_file(numbers::today(), *area, &area_numbers).into()
        })
        .collect();
    outcomes.record("Import", first, router.import(forced_import_header("federal"), &files).await);
    let csv_rows = |render: fn(PhoneNumber, usize) -> String| -> String {
        canaries
            .numbers
            .iter()
            .enumerate()
            .map(|(index, number)| format!("\"{}\",x\n", render(*number, index)))
            .collect()
    };
    let name = format!("{}.csv", well_formed(first, 2));
    let partly_malformed =
        Upload::new(&name, format!("phone,{first}\n{}{}", csv_rows(well_formed), csv_rows(malformed)));
    let headerless = Upload::new(&name, csv_rows(malformed));
    let header = v1::ImportHeader { covers_everywhere: true, ..forced_import_header("federal") };
    for header in [
        v1::ImportHeader { rejects: true, ..header.clone() },
        v1::ImportHeader { dry_run: true, max_bad_lines: 5_000, ..header.clone() },
        v1::ImportHeader { csv_column: first.to_string(), ..header.clone() },
        v1::ImportHeader { list_date: first.to_string(), ..header },
    ] {
        for file in [&partly_malformed, &headerless] {
            outcomes.record("Import", first, router.import(header.clone(), std::slice::from_ref(file)).await);
        }
    }
    let path = format!(
        "/api/v1/dnc/import?registry=federal&everywhere=true&force=true&list_date={}&file_name={name}",
        numbers::today()
    );
    for render in [malformed, well_formed] {
        let (body, headers) =
            (format!("phone,x\n{}", csv_rows(render)), [("content-type", "application/octet-stream")]);
        outcomes.send_rest("POST import", first, (addrs.rest, &path), &headers, body).await?;
    }
    Ok(outcomes)
}

const MAX_REST_BULK_SIZE: usize = 1_000;

/// Sends all canary numbers to the bulk endpoints, and every 101st input to the remaining endpoints. The odd step
/// alternates between well-formed and malformed inputs.
pub async fn send_all(addrs: &RouterAddrs, canaries: &Canaries) -> Result<Outcomes> {
    let mut outcomes = Outcomes::default();
    let channel = RouterClient::connect(addrs.grpc).await?.channel();
    let indexed = canaries.numbers.iter().copied().enumerate();
    let texts: Vec<(PhoneNumber, String)> = indexed
        .flat_map(|(index, number)| [(number, well_formed(number, index)), (number, malformed(number, index))])
        .collect();
    send_checks(&mut outcomes, &channel, &texts).await;
    for batch in texts.chunks(MAX_REST_BULK_SIZE) {
        let numbers: Vec<&String> = batch.iter().map(|(_, text)| text).collect();
        let body = json!({ "phone_numbers": numbers }).to_string();
        outcomes.send_rest("POST check/bulk", batch[0].0, (addrs.rest, "/api/v1/dnc/check/bulk"), &[], body).await?;
    }
    send_exemptions(&mut outcomes, &channel, &texts).await;
    send_opt_outs(&mut outcomes, &channel, &texts).await;
    send_files(&mut outcomes, &channel, &texts).await;
    send_rules(&mut outcomes, &channel, &texts).await;
    for (number, text) in texts.iter().step_by(101) {
        sampled::send_all(&mut outcomes, addrs, &channel, *number, text).await?;
    }
    Ok(outcomes)
}

/// Records the per-item errors of a bulk response. An empty string means that the item succeeded.
fn record_item_errors(
    outcomes: &mut Outcomes,
    endpoint: &'static str,
    texts: &[(PhoneNumber, String)],
    errors: impl Iterator<Item = String>,
) {
    let failed = texts.iter().zip(errors).filter(|(_, text)| !text.is_empty());
    outcomes.errors.extend(failed.map(|((number, _), text)| Rejection { endpoint, number: *number, text }));
}

async fn send_checks(outcomes: &mut Outcomes, channel: &Channel, texts: &[(PhoneNumber, String)]) {
    let (first, first_text) = &texts[0];
    let mut client = CheckServiceClient::new(channel.clone()).max_decoding_message_size(64 << 20);
    let to_item =
        |(_, text): &(PhoneNumber, String)| v1::BulkItem { phone_number: text.clone(), correlation_id: text.clone() };
    let bulk = v1::BulkCheckRequest {
        items: texts.iter().map(to_item).collect(),
        call_id: first_text.clone(),
        checked_by: first_text.clone(),
        ..v1::BulkCheckRequest::default()
    };
    if let Some(response) =
        outcomes.record("BulkCheck", *first, client.bulk_check(request_with_id(bulk, first_text)).await)
    {
        let results = response.into_inner().results.into_iter();
        record_item_errors(
            outcomes,
            "BulkCheck",
            texts,
            results.map(|item| item.error.map_or_else(String::new, |error| error.message)),
        );
    }
    let digits = texts.iter().flat_map(|(number, _)| [number.to_u64(), number.to_u64() * 10]).collect();
    let packed =
        v1::PackedCheckRequest { numbers: digits, call_id: first_text.clone(), ..v1::PackedCheckRequest::default() };
    if let Some(response) =
        outcomes.record("PackedCheck", *first, client.packed_check(request_with_id(packed, first_text)).await)
    {
        for error in response.into_inner().errors {
            let (number, text) = (texts[error.at as usize / 2].0, error.error.unwrap_or_default().message);
            outcomes.errors.push(Rejection { endpoint: "PackedCheck", number, text });
        }
    }
    let requests: Vec<_> = texts
        .iter()
        .map(|(_, text)| v1::CheckRequest { phone_number: text.clone(), call_id: text.clone(), ..Default::default() })
        .collect();
    let stream = client.check_stream(request_with_id(tokio_stream::iter(requests), first_text)).await;
    if let Some(responses) = outcomes.record("CheckStream", *first, stream) {
        let responses: Vec<_> = responses.into_inner().filter_map(Result::ok).collect().await;
        let errors = responses.into_iter().map(|item| item.error.map_or_else(String::new, |error| error.message));
        record_item_errors(outcomes, "CheckStream", texts, errors);
    }
}

async fn send_opt_outs(outcomes: &mut Outcomes, channel: &Channel, texts: &[(PhoneNumber, String)]) {
    let (first, first_text) = &texts[0];
    let mut client = SuppressionServiceClient::new(channel.clone()).max_decoding_message_size(64 << 20);
    let to_item = |(_, text): &(PhoneNumber, String)| v1::AddSuppressionRequest {
        phone_number: text.clone(),
        reason: text.clone(),
        added_by: text.clone(),
        ..v1::AddSuppressionRequest::default()
    };
    let numbers: Vec<String> = texts.iter().map(|(_, text)| text.clone()).collect();
    for partial in [false, true] {
        let items = texts.iter().map(to_item).collect();
        let bulk = v1::BulkAddSuppressionsRequest { items, partial, ..Default::default() };
        let added = client.bulk_add_suppressions(request_with_id(bulk, first_text)).await;
        if let Some(response) = outcomes.record("BulkAddSuppressions", *first, added) {
            let errors = response.into_inner().results.into_iter().map(|item| item.error);
            self::record_item_errors(outcomes, "BulkAddSuppressions", texts, errors);
        }
    }
    let search = v1::SearchSuppressionsRequest {
        prefix: first_text[..6].into(),
        cursor: first_text.clone(),
        ..Default::default()
    };
    outcomes.record(
        "SearchSuppressions",
        *first,
        client.search_suppressions(request_with_id(search, first_text)).await,
    );
    for partial in [false, true] {
        let (phone_numbers, reason) = (numbers.clone(), first_text.clone());
        let bulk = v1::BulkRemoveSuppressionsRequest { phone_numbers, reason, partial, ..Default::default() };
        let removed = client.bulk_remove_suppressions(request_with_id(bulk, first_text)).await;
        if let Some(response) = outcomes.record("BulkRemoveSuppressions", *first, removed) {
            let errors = response.into_inner().results.into_iter().map(|item| item.error);
            record_item_errors(outcomes, "BulkRemoveSuppressions", texts, errors);
        }
    }
}

async fn send_exemptions(outcomes: &mut Outcomes, channel: &Channel, texts: &[(PhoneNumber, String)]) {
    let (first, first_text) = &texts[0];
    let mut client = ExemptionServiceClient::new(channel.clone()).max_decoding_message_size(64 << 20);
    let to_item = |(_, text): &(PhoneNumber, String)| v1::GrantExemptionRequest {
        phone_number: text.clone(),
        ground: "purchase".into(),
        since: numbers::today().to_string(),
        proof: text.clone(),
        granted_by: text.clone(),
        ..v1::GrantExemptionRequest::default()
    };
    // First all inputs, and then only the well-formed ones, which are at even indexes.
    for step in [1, 2] {
        let batch: Vec<_> = texts.iter().step_by(step).cloned().collect();
        let bulk = v1::BulkGrantExemptionsRequest {
            items: batch.iter().map(to_item).collect(),
            source: first_text.clone(),
            ..v1::BulkGrantExemptionsRequest::default()
        };
        let items =
            batch.iter().map(|(_, text)| v1::ConsentRefusal { phone_number: text.clone(), ..Default::default() });
        let refusals = v1::RecordRefusalsRequest {
            items: items.collect(),
            source: first_text.clone(),
            dry_run: true,
            ..Default::default()
        };
        outcomes.record("RecordRefusals", *first, client.record_refusals(request_with_id(refusals, first_text)).await);
        let granted = client.bulk_grant_exemptions(request_with_id(bulk, first_text)).await;
        let Some(response) = outcomes.record("BulkGrantExemptions", *first, granted) else { continue };
        let results = response.into_inner().results;
        let to_revoke = batch.iter().zip(&results).map(|((_, text), granted)| v1::NamedExemption {
            phone_number: text.clone(),
            exemption_id: granted.exemption_id.clone(),
        });
        let to_revoke = to_revoke.filter(|item| !item.exemption_id.is_empty()).collect();
        record_item_errors(outcomes, "BulkGrantExemptions", &batch, results.into_iter().map(|item| item.error));
        let bulk =
            v1::BulkRevokeExemptionsRequest { items: to_revoke, reason: first_text.clone(), ..Default::default() };
        outcomes.record(
            "BulkRevokeExemptions",
            *first,
            client.bulk_revoke_exemptions(request_with_id(bulk, first_text)).await,
        );
    }
}

/// Imports files in the opt-out export format, with and without malformed rows, and then requests an export.
async fn send_files(outcomes: &mut Outcomes, channel: &Channel, texts: &[(PhoneNumber, String)]) {
    let (first, first_text) = &texts[0];
    let mut client = SuppressionServiceClient::new(channel.clone());
    let columns = "suppression_id,phone_number,added_at,reason\n";
    let line = |(index, (_, text)): (usize, &(PhoneNumber, String))| {
        format!("{:032x},\"{text}\",2026-12-01T00:00:00Z,\"{text}\"\n", index + 1)
    };
    for step in [1, 2] {
        let text: String = texts.iter().enumerate().step_by(step).map(line).collect();
        let header = v1::ImportSuppressionsHeader { format: "csv".into(), registry: "internal".into() };
        let parts = [Part::Header(header), Part::Chunk(format!("{columns}{text}").into_bytes())];
        let parts = parts.map(|part| v1::ImportSuppressionsRequest { part: Some(part) });
        let imported = client.import_suppressions(request_with_id(tokio_stream::iter(parts), first_text)).await;
        if let Some(response) = outcomes.record("ImportSuppressions", *first, imported) {
            for rejected in response.into_inner().refused_lines {
                outcomes.errors.push(Rejection {
                    endpoint: "ImportSuppressions",
                    number: *first,
                    text: rejected.error,
                });
            }
        }
    }
    let export = v1::ExportSuppressionsRequest { format: "jsonl".into(), registry: String::new() };
    outcomes.record(
        "ExportSuppressions",
        *first,
        client.export_suppressions(request_with_id(export, first_text)).await,
    );
}

async fn send_rules(outcomes: &mut Outcomes, channel: &Channel, texts: &[(PhoneNumber, String)]) {
    let mut client = RuleServiceClient::new(channel.clone());
    for (number, text) in texts.iter().step_by(101) {
        let digits = &number.to_string()[1..];
        let exact_match = format!(r"^\+{digits}$");
        for (kind, pattern) in
            [("prefix", &digits[1..7]), ("regex", &exact_match), ("prefix", text), ("exchange", text)]
        {
            let (r#type, pattern) = (kind.into(), pattern.to_owned());
            let rule = v1::AddRuleRequest { r#type, pattern, description: text.clone(), ..Default::default() };
            let Some(added) = outcomes.record("AddRule", *number, client.add_rule(request_with_id(rule, text)).await)
            else {
                continue;
            };
            let id = added.into_inner().id;
            outcomes.record(
                "RemoveRule",
                *number,
                client.remove_rule(request_with_id(v1::RemoveRuleRequest { id }, text)).await,
            );
        }
    }
}
