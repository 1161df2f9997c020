//! Judging a batch of a stream: whose call it is for, and what is wrong with some of its requests.

use std::future::Future;

use dnc_core::failure::MAX_ID_BYTES;
use dnc_core::policy::CallOptions;
use dnc_pipeline::{AuditIds, CallDetails, Rejection, RequestContext, Ticket};
use dnc_proto::{Preparing, v1};
use dnc_read::answer::{self, WRITTEN};
use dnc_shortcut::framing::{self, PREFIX};
use hyper::body::Bytes;
use prost::Message;

use super::requests::Request;
use crate::grpc::check::too_long;

/// Cuts a batch where the brand, the campaign or the kind of call changes; on most streams nowhere.
pub(super) fn by_call(batch: Vec<Request>) -> Vec<Vec<Request>> {
    let is_of = |a: &Request, b: &Request| {
        let same = |of: fn(&v1::CheckRequest) -> &String| same(a.text(of), b.text(of));
        same(|r| &r.brand) && same(|r| &r.campaign) && options(a).profile == options(b).profile
    };
    if batch.windows(2).all(|two| is_of(&two[0], &two[1])) {
        return if batch.is_empty() { Vec::new() } else { vec![batch] };
    }
    let mut cut: Vec<Vec<Request>> = Vec::new();
    for request in batch {
        match cut.last_mut() {
            Some(one) if is_of(&one[0], &request) => one.push(request),
            _ => cut.push(vec![request]),
        }
    }
    cut
}

/// A request with invalid options is checked without them, and gets an error.
fn options(request: &Request) -> CallOptions {
    request.options().unwrap_or_default()
}

/// Whether two texts are the same. Most are empty; to compare such byte by byte touches the address that an empty text does not
/// have, which costs the processor some hundred nanoseconds.
fn same(a: &str, b: &str) -> bool {
    a.len() == b.len() && (a.is_empty() || a == b)
}

/// Judges a batch, and writes the answers as they are sent. Its own ids name it in logs if all its requests have the same, as they do on
/// a caller's stream.
pub(super) fn judge(
    ticket: &Ticket,
    batch: Vec<Request>,
) -> impl Future<Output = Result<Bytes, Rejection>> + Send + use<> {
    let shared = |of: fn(&v1::CheckRequest) -> &String| {
        let first = batch.first().map(|request| request.text(of)).filter(|text| text.len() <= MAX_ID_BYTES)?;
        batch.iter().all(|request| same(request.text(of), first)).then(|| first.to_owned())
    };
    let (call_id, checked_by) = (shared(|r| &r.call_id), shared(|r| &r.checked_by));
    let are_alike = call_id.is_some() && checked_by.is_some();
    let [channel, purpose, technology] =
        batch.first().map(options).unwrap_or_default().profile.names().map(String::from);
    let context = ticket.context(CallDetails {
        call_id: call_id.unwrap_or_default(),
        checked_by: checked_by.unwrap_or_default(),
        brand: shared(|r| &r.brand).unwrap_or_default(),
        campaign: shared(|r| &r.campaign).unwrap_or_default(),
        options: Some(v1::CallOptions { channel, purpose, technology, ..v1::CallOptions::default() }),
        ..CallDetails::default()
    });
    async move {
        let context = context?;
        let ids = if are_alike { Vec::new() } else { each_asked(&context, &batch) };
        let addresses = batch.iter().filter(|request| request.number.is_ok()).map(|request| options(request).address);
        let addresses: Vec<_> =
            if addresses.clone().all(|it| it.is_empty()) { Vec::new() } else { addresses.collect() };
        let judged =
            context.check_streamed(batch.iter().map(|request| request.number).collect(), &ids, &addresses).await?;
        let together = Preparing::new(judged.revision, answer::moment(judged.checked_at));
        let mut answers = Vec::with_capacity(batch.len() * (PREFIX + WRITTEN));
        for (request, item) in batch.iter().zip(&judged.items) {
            let correlation_id = request.text(|r| &r.correlation_id);
            let refused = |error, correlation_id: &str| {
                let (text, correlation_id) = (request.text(|r| &r.phone_number), correlation_id.to_owned());
                answer::malformed(text, error, correlation_id, judged.revision, judged.checked_at)
            };
            framing::put(&mut answers, |buffer| {
                let refused = match item {
                    _ if correlation_id.len() > MAX_ID_BYTES => refused(too_long(), ""),
                    Ok(answer) => match over_limit(request) {
                        None => return answer.write(correlation_id, &together, buffer),
                        Some(error) => refused(error, correlation_id),
                    },
                    Err(error) => refused(answer::invalid_number(*error), correlation_id),
                };
                refused.encode_raw(buffer);
            });
        }
        Ok(answers.into())
    }
}

/// Who asks about each of the numbers of a batch. An id that is too long is in no record.
fn each_asked<'a>(context: &'a RequestContext, batch: &'a [Request]) -> Vec<AuditIds<'a>> {
    let asked = |request: &'a Request| {
        let id = |of: fn(&v1::CheckRequest) -> &String| {
            Some(request.text(of)).filter(|id| id.len() <= MAX_ID_BYTES).unwrap_or("")
        };
        AuditIds { call_id: id(|r| &r.call_id), checked_by: id(|r| &r.checked_by), ..context.audit_ids() }
    };
    batch.iter().filter(|request| request.number.is_ok()).map(asked).collect()
}

/// The error of a request with invalid options, or with a field that is too long.
fn over_limit(request: &Request) -> Option<v1::ItemError> {
    if let Err(why) = request.options() {
        return Some(v1::ItemError { code: "invalid_option".into(), message: why.to_string() });
    }
    let texts = [
        ("call_id", request.text(|r| &r.call_id)),
        ("checked_by", request.text(|r| &r.checked_by)),
        ("brand", request.text(|r| &r.brand)),
        ("campaign", request.text(|r| &r.campaign)),
    ];
    texts.into_iter().find(|(_, id)| id.len() > MAX_ID_BYTES).map(|(field, _)| v1::ItemError {
        code: "too_long".into(),
        message: format!("{field}: longer than {MAX_ID_BYTES} bytes"),
    })
}
