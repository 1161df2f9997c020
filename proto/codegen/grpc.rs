//! Generates a service's gRPC handlers. Each calls the service's method of the RPC's name.

use std::fmt::Write;

use heck::ToSnakeCase;

use crate::Result;
use crate::declaration::Operation;

/// The function `grpc`, which adds the handlers to a method table.
pub fn handlers(operations: &[&Operation]) -> Result<String> {
    let mut code = String::from("pub fn grpc(api: &Arc<Api>, methods: &mut dnc_api::grpc::Methods) {\n");
    for operation in operations {
        let name = operation.name();
        let path = operation.path();
        let request = operation.request();
        let (add, decode) = match operation.method.is_client_streaming() {
            true => ("add_upload", format!("Requests::<{request}>::new(request)")),
            false => ("add", format!("decode::<{request}>(request)?")),
        };
        let tenant = operation.tenant().map_or(String::new(), |tenant| format!("let tenant = {tenant}?;"));
        let work = if operation.file_header.is_some() { upload(operation) } else { operation.invocation() };
        let encode = if operation.method.is_server_streaming() { "encode_stream" } else { "encode" };
        let response = match operation.is_bulk_write() {
            true => format!("result.into_grpc::<{}>()", operation.response()),
            false => "result".into(),
        };
        writeln!(
            code,
            "let own = Arc::clone(api);
            methods.{add}({path:?}, Box::new(move |call, request| {{
                let api = Arc::clone(&own);
                Box::pin(async move {{
                    let request = dnc_api::grpc::{decode};
                    let span = tracing::info_span!({name:?}, api = \"grpc\", request_id = call.masked_request_id());
                    {tenant}
                    let result = {work}.instrument(span).await;
                    Ok(dnc_api::grpc::{encode}({response}?))
                }})
            }}));"
        )?;
    }
    Ok(code + "}\n")
}

/// A future that stores the file of an upload, and then calls the service's method.
fn upload(operation: &Operation) -> String {
    let request = operation.request();
    let part = format!("v1::{}::Part", operation.method.input().name().to_snake_case());
    let invocation = operation.invocation();
    format!(
        "async {{
            let to_part = |message: {request}| match message.part? {{
                {part}::Header(header) => Some(upload::Part::Header(header)),
                {part}::Chunk(chunk) => Some(upload::Part::Chunk(chunk)),
            }};
            let (request, file) = upload::receive_stream(&call, request, to_part).await?;
            {invocation}.await
        }}"
    )
}
