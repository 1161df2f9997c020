//! Generates a service's gRPC handlers. Each calls the service's method of the RPC's name.

use std::fmt::Write;

use crate::Result;
use crate::declaration::Operation;

/// The function `grpc`, which adds the handlers to a method table.
pub fn handlers(operations: &[&Operation]) -> Result<String> {
    let mut code = String::from("pub fn grpc(api: &Arc<Api>, methods: &mut dnc_api::grpc::Methods) {\n");
    for operation in operations {
        let (name, path, request) = (operation.name(), operation.path(), operation.request());
        let (add, decode) = match operation.method.is_client_streaming() {
            true => ("add_upload", format!("Requests::<{request}>::new(request)")),
            false => ("add", format!("decode::<{request}>(request)?")),
        };
        let encode = if operation.method.is_server_streaming() { "encode_stream" } else { "encode" };
        let tenant = operation.tenant().map_or(String::new(), |tenant| tenant + "?, ");
        writeln!(
            code,
            "let own = Arc::clone(api);
            methods.{add}({path:?}, Box::new(move |call, request| {{
                let api = Arc::clone(&own);
                Box::pin(async move {{
                    let request = dnc_api::grpc::{decode};
                    let span = tracing::info_span!({name:?}, api = \"grpc\", request_id = call.masked_request_id());
                    Ok(dnc_api::grpc::{encode}(api.{name}(&call, {tenant}request).instrument(span).await?))
                }})
            }}));"
        )?;
    }
    Ok(code + "}\n")
}
