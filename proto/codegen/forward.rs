//! Generates the methods of the operations that declare `forward`.

use std::fmt::Write;

use crate::Result;
use crate::declaration::Operation;

/// An `impl Api` block. Hand-written routes call its methods like any other operation.
pub fn methods(operations: &[&Operation]) -> Result<String> {
    let mut code = String::from("impl Api {\n");
    for operation in operations {
        if let Some(target) = operation.options.text("forward") {
            code += &method(operation, &target).map_err(|error| format!("{}: {error}", operation.path()))?;
        }
    }
    Ok(code + "}\n")
}

fn method(operation: &Operation, target: &str) -> Result<String> {
    if operation.is_stream() || operation.is_bulk_write() {
        return Err("a stream or a bulk write cannot set `forward`".into());
    }
    let mut parameters = String::from("&self, _: &Call, ");
    let mut arguments = String::new();
    if operation.takes_tenant() {
        parameters += "tenant: TenantId, ";
        arguments += "tenant, ";
    }
    if operation.method.input().fields().len() == 0 {
        write!(parameters, "_: {}", operation.request())?;
    } else {
        write!(parameters, "request: {}", operation.request())?;
        arguments += "request";
    }
    let name = operation.name();
    let response = operation.response();
    Ok(format!(
        "pub(crate) async fn {name}({parameters}) -> dnc_api::Result<{response}> {{
            Ok(self.{target}({arguments}).await?.into())
        }}\n"
    ))
}
