//! Generates the gRPC services, for `router/src/api/grpc/services.rs`. Each RPC calls the `Call` method of its name.

use std::fmt::Write;

use heck::ToSnakeCase;

use crate::Result;
use crate::declaration::{Operation, by_service};

/// The service traits for `Service`, and `add_services`. A service that has only checks is hand-written.
pub fn services(operations: &[Operation]) -> Result<String> {
    let (mut code, mut added) = (String::new(), String::new());
    for operations in by_service(operations).filter(|service| !service.iter().all(Operation::is_check)) {
        let service = operations[0].method.parent_service();
        let service = format!("v1::{}_server::{}", service.name().to_snake_case(), service.name());
        writeln!(code, "#[tonic::async_trait]\nimpl {service} for Service {{")?;
        for operation in operations {
            method(&mut code, operation)?;
        }
        writeln!(code, "}}")?;
        // `GuardedBody` enforces each method's own limit.
        let limit = ".max_decoding_message_size(MAX_REQUEST_BYTES)";
        writeln!(added, "routes.add_service({service}Server::new(Service(state.clone())){limit});")?;
    }
    writeln!(code, "pub fn add_services(routes: &mut tonic::service::RoutesBuilder, state: &State) {{\n{added}}}")?;
    Ok(code)
}

fn method(code: &mut String, operation: &Operation) -> Result<()> {
    let (name, mut request, mut response) = (operation.name(), operation.request(), operation.response());
    if operation.method.is_client_streaming() {
        request = format!("tonic::Streaming<{request}>");
    }
    if operation.method.is_server_streaming() {
        writeln!(code, "type {}Stream = Responses<{response}>;", operation.method.name())?;
        response = format!("Responses<{response}>");
    }
    let body = if operation.is_check() {
        format!("{name}(&self.0, request).await")
    } else {
        let tenant = operation.tenant().map_or(String::new(), |tenant| tenant + "?, ");
        format!(
            "let (call, request) = self.begin(request);
            let span = tracing::info_span!({name:?}, api = \"grpc\", request_id = shown_id(&call));
            Ok(tonic::Response::new(call.{name}({tenant}request).instrument(span).await?))"
        )
    };
    let returns = format!("Result<tonic::Response<{response}>, tonic::Status>");
    Ok(writeln!(code, "async fn {name}(&self, request: tonic::Request<{request}>) -> {returns} {{\n{body}\n}}")?)
}
