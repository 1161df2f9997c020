//! Generates the unary methods of the Rust client, for `clients/rust/src/operations.rs`.

use std::fmt::Write;

use heck::ToSnakeCase;

use crate::Result;
use crate::declaration::{Operation, field, scalar_type};

/// An `impl Client` block.
pub fn methods(operations: &[Operation]) -> Result<String> {
    let mut code = String::from("impl Client {\n");
    for operation in operations {
        if !(operation.is_stream() || operation.is_check() || operation.options.message("client").flag("custom")) {
            method(&mut code, operation).map_err(|error| format!("{}: {error}", operation.method.name()))?;
        }
    }
    Ok(code + "}\n")
}

fn method(code: &mut String, operation: &Operation) -> Result<()> {
    let (client, rpc, request) = (operation.options.message("client"), operation.name(), operation.request());
    let (mut arguments, mut message, mut body) = (String::new(), "request".to_owned(), String::new());
    if client.has("arguments") || operation.method.input().fields().len() == 0 {
        let mut fields = String::new();
        for name in client.texts("arguments") {
            let kind = scalar_type(&field(&operation.method.input(), &name)?)?.replace("String", "&str");
            write!(arguments, ", r#{name}: {kind}")?;
            write!(fields, "r#{name}: r#{name}.into(), ")?;
        }
        message = format!("{request} {{ {fields}}}");
    } else {
        write!(arguments, ", request: {request}")?;
    }
    let service = operation.method.parent_service();
    let stub = format!("v1::{}_client::{}Client::new(channel)", service.name().to_snake_case(), service.name());
    let send = format!("{stub}.max_decoding_message_size(MAX_RESPONSE_BYTES).{rpc}(request).await");
    writeln!(body, "let send = async |channel: Channel, request| {send};")?;
    let (mut doc, retry) = (operation.comment(), operation.options.variant("retry").to_uppercase());
    if retry == "NEVER" {
        let timeout = operation.options.number("timeout_s").ok_or("RETRY_NEVER needs `timeout_s`")?;
        doc += "\n\nThe call is not retried.";
        writeln!(body, "self.call_once(Duration::from_secs({timeout}), request, send).await")?;
    } else if operation.has_request_id() {
        doc += "\n\nGenerates `request_id` if it is empty, and sends the same one with every attempt.";
        writeln!(body, "let mut request = request;\nlet id = ensure_request_id(&mut request.request_id);")?;
        writeln!(body, "self.call(retry::{retry}, request, send).await.map_err(|failed| to_write_error(failed, id))")?;
    } else {
        writeln!(body, "Ok(self.call(retry::{retry}, request, send).await?)")?;
    }
    let (name, response) = (client.text("name").unwrap_or(rpc), operation.response());
    let result = format!("Result<{response}, Error>");
    writeln!(code, "#[doc = {doc:?}]\npub async fn {name}(&self{arguments}) -> {result} {{")?;
    writeln!(code, "self.{name}_boxed({message}).await }}")?;
    // Boxed, so that the call is compiled once instead of in every crate that awaits it.
    writeln!(code, "fn {name}_boxed(&self, request: {request}) -> futures::future::BoxFuture<'_, {result}> {{")?;
    writeln!(code, "Box::pin(async move {{\n{body}}}) }}")?;
    Ok(())
}
