//! Generates the table of `src/endpoint.rs`.

use std::fmt::Write;

use crate::Result;
use crate::declaration::{Operation, Options, by_service};

/// The constants `DECLARED` and `SERVICES`.
pub fn table(operations: &[Operation]) -> Result<String> {
    let mut code = String::from("const DECLARED: &[Endpoint] = &[\n");
    for Operation { method, options, routes } in operations {
        let (permission, reach) = (options.variant("permission"), options.variant("reach"));
        let access = format!("Access::Guarded(Permission::{permission}, Reach::{reach})");
        let mut row = |method: &str, path: &str, own: &Options| {
            let weight = if own.has("weight") { own } else { options }.variant("weight");
            writeln!(
                code,
                "Endpoint {{ method: {method:?}, path: {path:?}, access: {access}, weight: Weight::{weight} }},"
            )
        };
        row("POST", &format!("/{}/{}", method.parent_service().full_name(), method.name()), options)?;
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
