//! Generates `docs/reference/errors.md` from the error codes and their doc comments.

use std::fmt::Write;

use dnc_core::base::failure::{Failure, FailureKind};
use dnc_diagnostic::{Diagnose, Reason, reason};
use serde_json::{Value, json};
use utoipa::PartialSchema;

use super::{Code, Problem};

const INTRODUCTION: &str = "# Error codes

Generated from the code by `make reference`. **After any error, do not call the number.**

A REST error is `application/problem+json` with one of these values in `code`. Over gRPC, the same error has the status shown, if any. Codes \
are stable across releases; messages are not. [The API](api.md#timeouts-and-retries) explains when to retry. \
The [reason](reasons.md) is more specific.

| code | HTTP status | gRPC status | meaning |
| --- | --- | --- | --- |
";

const KINDS: [FailureKind; 10] = [
    FailureKind::Invalid,
    FailureKind::Unauthenticated,
    FailureKind::Forbidden,
    FailureKind::NotFound,
    FailureKind::Precondition,
    FailureKind::Exists,
    FailureKind::Aborted,
    FailureKind::Exhausted,
    FailureKind::Unavailable,
    FailureKind::Internal,
];

#[derive(Debug, thiserror::Error)]
#[error("sample")]
struct SampleFailure(FailureKind);

impl Failure for SampleFailure {
    fn kind(&self) -> FailureKind {
        self.0
    }
}

#[test]
fn the_error_reference_is_current() {
    let mut page = INTRODUCTION.to_owned();
    let source = include_str!("code.rs");
    for name in json!(Code::schema())["enum"].as_array().expect("an enum") {
        let code: Code = serde_json::from_value(name.clone()).expect("a code");
        assert_eq!(*name, Value::from(code.as_str()));
        let (before, _) = source.split_once(&format!("\n    {code:?},\n")).expect("a variant");
        let (_, meaning) = before.rsplit_once("/// ").expect("a doc comment");
        let sample = KINDS.into_iter().map(SampleFailure).find(|sample| Problem::from_failure(sample).code == code);
        let grpc = sample.map(|sample| format!("`{:?}`", crate::grpc::status(&sample).code()));
        let (name, status, grpc) = (code.as_str(), code.status().as_u16(), grpc.unwrap_or_default());
        writeln!(page, "| `{name}` | {status} | {grpc} | {meaning} |").expect("writing to a String cannot fail");
    }
    expect_test::expect_file![concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/reference/errors.md")].assert_eq(&page);
}

impl Diagnose for SampleFailure {
    fn reason(&self) -> Reason {
        reason!("sample")
    }
}
