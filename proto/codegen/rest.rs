//! Generates the REST handlers with their OpenAPI annotations. Each handler builds the request message and calls the
//! service's method of the RPC's name.

use std::fmt::Write;

use heck::ToUpperCamelCase;
use prost_reflect::{FieldDescriptor, MessageDescriptor};

use crate::Result;
use crate::declaration::{Operation, Options, Route, comment, rust_type, scalar_type};
use crate::json::{keywords, text_type};

/// The parts of a handler, collected while its route is read.
#[derive(Default)]
struct Handler {
    /// Items that precede the function.
    items: String,
    /// Entries of `params(...)` in the annotation.
    parameters: String,
    /// The annotation's entry for the body, if there is one.
    request_body: String,
    /// Entries of `responses(...)` in the annotation.
    responses: String,
    arguments: String,
    statements: String,
}

/// Generates the handlers, and the function `rest` that registers their routes in 3 groups: ordinary (`standard`), with
/// an idempotency key (`idempotent`), and long-running (`long`).
pub fn handlers(operations: &[&Operation]) -> Result<String> {
    let mut code = String::new();
    let mut groups = ["standard", "idempotent", "long"].map(|name| (name, String::new()));
    for operation in operations {
        for route in operation.generated_routes() {
            let id = route.options.text("id").unwrap_or(operation.name());
            code += &handler(&id, operation, route).map_err(|error| format!("{id}: {error}"))?;
            let is_long_running = route.options.flag("long_running") || operation.file_header.is_some();
            let group = match (route.options.flag("idempotency_key"), is_long_running) {
                (false, false) => 0,
                (true, false) => 1,
                (false, true) => 2,
                (true, true) => return Err(format!("{id}: `idempotency_key` excludes `long_running`").into()),
            };
            writeln!(groups[group].1, ".routes(routes!({id}))")?;
        }
    }
    code += "pub fn rest(api: &Arc<Api>, routes: &mut Routes) {\n";
    for (name, routes) in groups.iter().filter(|(_, routes)| !routes.is_empty()) {
        writeln!(code, "routes.{name}.push(OpenApiRouter::new()\n{routes}.with_state(Arc::clone(api)));")?;
    }
    Ok(code + "}\n")
}

fn handler(id: &str, operation: &Operation, route: &Route) -> Result<String> {
    let mut handler = Handler::default();
    // A write of many items reports an unusable tenant before any mistake in its request.
    let checks_tenant_first = operation.takes_tenant() && (operation.is_bulk_write() || operation.is_file_write());
    if checks_tenant_first {
        handler.arguments += "Tenant(tenant): Tenant, ";
    }
    let takes_idempotency_key = route.options.flag("idempotency_key") && operation.has_request_id();
    if takes_idempotency_key {
        handler.arguments += "key: WriteId, ";
    }
    handler.add_path_parameters(route)?;
    if let Some(header) = &operation.file_header {
        handler.add_file(header)?;
    } else if route.has_body() {
        handler.add_body(operation, route)?;
    } else {
        handler.statements.insert_str(0, &format!("let mut request = {}::default();\n", operation.request()));
        handler.add_query(id, route)?;
    }
    for assignment in route.options.texts("set") {
        writeln!(handler.statements, "request.{assignment};")?;
    }
    if operation.takes_tenant() {
        handler.parameters += "TenantHeader, ";
    }
    if takes_idempotency_key {
        let source = if route.has_body() { "in_body" } else { "in_parameters" };
        handler.parameters += "IdempotencyKeyHeader, ";
        writeln!(
            handler.statements,
            "request.request_id = key.into_request_id(&request.request_id).map_err(Problem::{source})?;"
        )?;
    }
    if let Some(tenant) = operation.tenant().filter(|_| !checks_tenant_first) {
        writeln!(handler.statements, "let tenant = {tenant}.map_err(parameter_problem)?;")?;
    }
    if operation.is_bulk_write() {
        handler.add_bulk_response(operation, route)?;
    } else {
        handler.add_call(operation, route)?;
        handler.add_response(operation, route)?;
    }
    for (status, name) in [(404, "not_found"), (409, "conflict")] {
        if let Some(when) = route.options.text(name) {
            handler.document_response(status, &when, None)?;
        }
    }

    let Handler { items, parameters, request_body, responses, arguments, statements } = handler;
    let (method, path) = (route.method.to_lowercase(), &route.path);
    let tag = route.options.text("tag").or(operation.tag()).ok_or("the service needs option (openapi_tag)")?;
    let documentation = documentation(operation, route)?;
    Ok(format!(
        "{items}#[utoipa::path({method}, path = {path:?}, operation_id = {id:?}, tag = {tag:?}, {documentation}
            params({parameters}), {request_body} responses({responses}))]
        async fn {id}(State(api): State<Arc<Api>>, call: Call, {arguments}) -> Result<Response, Problem> {{\n{statements}}}\n"
    ))
}

/// The summary and the description of the annotation.
fn documentation(operation: &Operation, route: &Route) -> Result<String> {
    let comment = operation.comment();
    let (summary, description) = match (route.options.text("summary"), comment.split_once(". ")) {
        _ if comment.is_empty() => return Err("the RPC needs a comment".into()),
        (Some(summary), _) => (summary, None),
        (None, Some((summary, rest))) => (format!("{summary}."), Some(rest.to_owned())),
        (None, None) => (comment.clone(), None),
    };
    Ok(match route.options.text("description").or(description) {
        Some(description) => format!("summary = {summary:?}, description = {description:?},"),
        None => format!("summary = {summary:?},"),
    })
}

impl Handler {
    fn add_path_parameters(&mut self, route: &Route) -> Result<()> {
        for (index, (name, field)) in route.parameters.iter().enumerate() {
            let (options, kind) = (Options::for_field(field), scalar_type(field)?);
            let (schema_type, description) = (text_type(&options).unwrap_or(kind.into()), field_description(field));
            write!(
                self.parameters,
                "({name:?} = {schema_type}, Path, description = {description:?}, {}), ",
                keywords(&options)
            )?;
            let value = if kind == "String" {
                format!("path[{index}].clone()")
            } else {
                let expected = options.text("expected").unwrap_or("must be a number".into());
                format!(
                    "path[{index}].parse().map_err(|_| Problem::field({name:?}, &InvalidField::new({name:?}, {expected:?})))?"
                )
            };
            writeln!(self.statements, "request.r#{} = {value};", field.name())?;
        }
        if !route.parameters.is_empty() {
            self.arguments += "PathValues(path): PathValues, ";
        }
        Ok(())
    }

    fn add_body(&mut self, operation: &Operation, route: &Route) -> Result<()> {
        let request = operation.request();
        let (extractor, schema_type) = match route.options.flag("optional_body") {
            true => ("OptionalBody", format!("Option<{request}>")),
            false => ("Body", request.clone()),
        };
        write!(self.request_body, "request_body = {schema_type}, ")?;
        Ok(write!(self.arguments, "{extractor}(mut request): {extractor}<{request}>")?)
    }

    /// The header of an upload is the query, and its file is the body.
    fn add_file(&mut self, header: &MessageDescriptor) -> Result<()> {
        let header = rust_type(header);
        write!(self.parameters, "{header}, ")?;
        write!(self.arguments, "Params(request): Params<{header}>, headers: HeaderMap, body: HttpBody")?;
        self.request_body += r#"request_body(content((inline(Binary) = "application/octet-stream"))), "#;
        self.statements += "let chunks = upload::chunks(&call, &headers, body)?;\n";
        self.statements += "let file = upload::receive(&call, &request, chunks).await.map_err(parameter_problem)?;\n";
        Ok(())
    }

    /// The fields of a nested message are parameters under their own names.
    fn add_query(&mut self, id: &str, route: &Route) -> Result<()> {
        if route.fields.is_empty() {
            return Ok(());
        }
        let name = format!("{}Query", id.to_upper_camel_case());
        self.items += "#[derive(serde::Deserialize, utoipa::IntoParams)]\n#[into_params(parameter_in = Query)]\n";
        writeln!(self.items, "#[serde(deny_unknown_fields)]\nstruct {name} {{")?;
        for field in &route.fields {
            match field.kind().as_message() {
                None => self.add_query_parameter("request", field)?,
                Some(nested) => {
                    let target = format!("request.r#{}.get_or_insert_default()", field.name());
                    nested.fields().try_for_each(|field| self.add_query_parameter(&target, &field))?;
                }
            }
        }
        self.items += "}\n";
        write!(self.parameters, "{name}, ")?;
        Ok(write!(self.arguments, "Params(query): Params<{name}>")?)
    }

    fn add_query_parameter(&mut self, target: &str, field: &FieldDescriptor) -> Result<()> {
        let (name, options) = (field.name(), Options::for_field(field));
        let (mut kind, mut value) = (scalar_type(field)?.to_owned(), format!("query.r#{name}"));
        let mut attributes = String::new();
        if field.is_list() {
            let item = text_type(&options).unwrap_or(kind.clone());
            write!(attributes, "value_type = Vec<{item}>, style = Form, explode = false, ")?;
            value = format!("comma_separated(&{value})");
        } else if let Some(text) = text_type(&options) {
            write!(attributes, "value_type = {text}, ")?;
        } else if let Some(minimum) = options.number("minimum") {
            // In the message, 0 means "not set".
            let maximum = options.number("maximum").ok_or("a parameter with a minimum needs a maximum")?;
            value = format!(
                "not_zero({name:?}, {value}, \"must be {minimum} to {maximum}\").map_err(Problem::in_parameters)?"
            );
            kind = format!("Option<{kind}>");
            attributes += "nullable = false, ";
        }
        if options.flag("required") {
            attributes += "required = true, ";
        }
        let (description, keywords) = (field_description(field), keywords(&options));
        let alias = options.text("alias").map(|alias| format!(", alias = {alias:?}")).unwrap_or_default();
        writeln!(
            self.items,
            "#[doc = {description:?}] #[serde(default{alias})] #[param({attributes}{keywords})] r#{name}: {kind},"
        )?;
        Ok(writeln!(self.statements, "{target}.r#{name} = {value};")?)
    }

    fn add_call(&mut self, operation: &Operation, route: &Route) -> Result<()> {
        let in_path: Vec<_> = route.parameters.iter().map(|(_, field)| field.name()).collect();
        let problem = match route.has_body() {
            true => format!("|why| body_problem(why, &{in_path:?})"),
            false => "parameter_problem".into(),
        };
        writeln!(self.statements, "let response = {}.await.map_err({problem})?;", operation.invocation())?;
        if let Some(detail) = route.options.text("zero_detail") {
            let counts = route.options.texts("not_found_if_zero");
            let zeros: Vec<_> = counts.iter().map(|count| format!("response.{count} == 0")).collect();
            let notes =
                if operation.method.output().get_field_by_name("notes").is_some() { "&response.notes" } else { "&[]" };
            writeln!(self.statements, "if {} {{ return Err(not_found({detail:?}, {notes})); }}", zeros.join(" && "))?;
        }
        Ok(())
    }

    fn add_response(&mut self, operation: &Operation, route: &Route) -> Result<()> {
        let status = route.options.number("status").unwrap_or(200);
        let (reason, constant) = match status {
            200 => ("OK.", "OK"),
            201 => ("Created.", "CREATED"),
            202 => ("Accepted: the work continues in the background.", "ACCEPTED"),
            204 => ("Done.", "NO_CONTENT"),
            _ => return Err("`status` must be 200, 201, 202 or 204".into()),
        };
        let success = route.options.text("success").unwrap_or(reason.into());
        let body = route.response(&operation.method)?.as_ref().map(rust_type);
        self.document_response(status, &success, body.as_deref())?;
        let response = if operation.is_file_write() {
            self.document_response(207, "Some rows were rejected.", body.as_deref())?;
            "upload::response(response)".into()
        } else if body.is_some() {
            let field = route.options.text("response_field").map_or(String::new(), |name| format!(".r#{name}"));
            format!("(StatusCode::{constant}, Json(response{field}))")
        } else {
            format!("StatusCode::{constant}")
        };
        Ok(writeln!(self.statements, "Ok({response}.into_response())")?)
    }

    /// The owner converts the reply, and defines its JSON form as `BulkOutcome`.
    fn add_bulk_response(&mut self, operation: &Operation, route: &Route) -> Result<()> {
        let success = route.options.text("success").unwrap_or("All items are acknowledged.".into());
        let body = Some("super::BulkOutcome");
        self.document_response(200, &success, body)?;
        self.document_response(207, "Not all items are acknowledged. See each item's result.", body)?;
        Ok(writeln!(self.statements, "Ok({}.await.into_rest())", operation.invocation())?)
    }

    fn document_response(&mut self, status: u64, description: &str, body: Option<&str>) -> Result<()> {
        let body = body.map_or(String::new(), |body| format!(", body = {body}"));
        Ok(write!(self.responses, "(status = {status}, description = {description:?}{body}), ")?)
    }
}

fn field_description(field: &FieldDescriptor) -> String {
    let comment = comment(&field.parent_file(), field.path());
    if field.is_list() { comment + " Comma-separated." } else { comment }
}
