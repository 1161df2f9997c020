//! Generates the table of `src/endpoint.rs`.

use std::fmt::Write;

use crate::Result;
use crate::declaration::{Operation, Options, by_service};

/// The constants `DECLARED` and `SERVICES`.
pub fn table(operations: &[Operation]) -> Result<String> {
    let mut code = String::from("static DECLARED: &[Endpoint] = &[\n");
    for operation @ Operation { method, options, routes, .. } in operations {
        let (request, is_upload) = (crate::shapes::name(&method.input()), method.is_client_streaming());
        let (takes_tenant, while_suspended) = (operation.takes_tenant(), options.flag("while_suspended"));
        let common_fields = format!(
            "takes_tenant: {takes_tenant}, while_suspended: {while_suspended}, is_upload: {is_upload}, request: &shape::{request}"
        );
        let (permission, reach) = (options.variant("permission"), options.variant("reach"));
        let access = format!("Access::Guarded(Permission::{permission}, Reach::{reach})");
        let mut row = |method: &str, path: &str, overrides: &Options| {
            let weight = if overrides.has("weight") { overrides } else { options }.variant("weight");
            writeln!(
                code,
                "Endpoint {{ method: {method:?}, path: {path:?}, access: {access}, weight: Weight::{weight}, {common_fields} }},"
            )
        };
        row("POST", &operation.path(), options)?;
        for route in routes {
            row(&route.method, &route.path, &route.options)?;
        }
    }
    let services: Vec<_> =
        by_service(operations).map(|service| service[0].method.parent_service().full_name().to_owned()).collect();
    writeln!(
        code,
        "];\n/// The full names of the public gRPC services.\npub const SERVICES: &[&str] = &{services:?};"
    )?;
    Ok(code)
}
