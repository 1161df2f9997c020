//! Reads the options of `dnc/v1/options.proto`. An incomplete declaration fails the build.

use heck::{ToSnakeCase, ToUpperCamelCase};
use prost_reflect::{
    DescriptorPool, DynamicMessage, FieldDescriptor, FileDescriptor, Kind, MessageDescriptor, MethodDescriptor,
    ReflectMessage, Value,
};

use crate::Result;
use crate::authors::has_author;

/// The value of an option of message type. The getters panic on a field that `options.proto` does not define.
pub struct Options(DynamicMessage);

/// An RPC of `dnc.v1` and its declaration.
pub struct Operation {
    pub method: MethodDescriptor,
    pub options: Options,
    pub routes: Vec<Route>,
    /// The first message of a `file_upload`.
    pub file_header: Option<MessageDescriptor>,
}

/// A REST route of an operation.
pub struct Route {
    pub options: Options,
    pub method: String,
    /// The path as it is served: `/nodes/{id}`.
    pub path: String,
    /// The name of each path parameter, and the request field that it binds. Empty for a hand-written handler.
    pub parameters: Vec<(String, FieldDescriptor)>,
    /// The request fields in the body or the query. Empty for an upload or a hand-written handler.
    pub fields: Vec<FieldDescriptor>,
}

impl Options {
    pub fn for_message(message: &MessageDescriptor) -> Self {
        Self::read(&extension(message.parent_pool(), &message.options(), "dnc.v1.schema"))
    }

    pub fn for_field(field: &FieldDescriptor) -> Self {
        Self::read(&extension(field.parent_pool(), &field.options(), "dnc.v1.property"))
    }

    fn read(value: &Value) -> Self {
        Self(value.as_message().expect("a message").clone())
    }

    fn get(&self, name: &str) -> Value {
        self.0.get_field_by_name(name).unwrap_or_else(|| panic!("options.proto defines no `{name}`")).into_owned()
    }

    pub fn has(&self, name: &str) -> bool {
        self.0.has_field_by_name(name)
    }

    pub fn flag(&self, name: &str) -> bool {
        self.get(name).as_bool().expect("a bool")
    }

    pub fn number(&self, name: &str) -> Option<u64> {
        let value = self.get(name);
        value.as_u64().or(value.as_u32().map(u64::from)).filter(|_| self.has(name))
    }

    pub fn text(&self, name: &str) -> Option<String> {
        self.get(name).as_str().filter(|text| !text.is_empty()).map(str::to_owned)
    }

    pub fn texts(&self, name: &str) -> Vec<String> {
        self.get(name).as_list().into_iter().flatten().filter_map(Value::as_str).map(str::to_owned).collect()
    }

    pub fn message(&self, name: &str) -> Self {
        Self::read(&self.get(name))
    }

    /// An enum value as a Rust variant: `Heavy` for `WEIGHT_HEAVY`.
    pub fn variant(&self, name: &str) -> String {
        let kind = self.0.descriptor().get_field_by_name(name).expect("a field").kind();
        let value = kind.as_enum().and_then(|values| values.get_value(self.get(name).as_enum_number()?));
        value.expect("an enum value").name().split_once('_').expect("a prefix").1.to_upper_camel_case()
    }
}

impl Operation {
    /// All operations, grouped by service.
    pub fn all(pool: &DescriptorPool) -> Result<Vec<Self>> {
        let services = pool.services().filter(|service| service.package_name() == "dnc.v1");
        let methods = services.flat_map(|service| service.methods().collect::<Vec<_>>());
        methods.map(|method| Self::new(&method).map_err(|error| format!("{}: {error}", method.name()).into())).collect()
    }

    fn new(method: &MethodDescriptor) -> Result<Self> {
        let options = Options::read(&extension(method.parent_pool(), &method.options(), "dnc.v1.operation"));
        if let Some(missing) = ["permission", "reach", "retry"].into_iter().find(|name| !options.has(name)) {
            return Err(format!("option (operation) must set `{missing}`").into());
        }
        let routes = options.get("rest");
        let routes = routes.as_list().into_iter().flatten().map(|route| Route::new(Options::read(route), method));
        let routes = routes.collect::<Result<_>>()?;
        let file_header = options.flag("file_upload").then(|| file_header(method)).transpose()?;
        let operation = Self { method: method.clone(), options, routes, file_header };
        let is_other_stream = operation.is_stream() && operation.file_header.is_none();
        if (is_other_stream || operation.is_check()) && operation.generated_routes().next().is_some() {
            return Err("the routes of a stream or a check must set `custom`".into());
        }
        let is_hand_written = operation.is_check() || operation.routes.iter().any(|route| route.options.flag("custom"));
        if is_hand_written && has_author(&operation.argument()) {
            return Err("only generated handlers apply `author`, so no route of this request may set `custom`".into());
        }
        if method.is_client_streaming() && operation.file_header.is_none() && has_author(&method.input()) {
            return Err("the only stream that may have an `author` is a `file_upload`".into());
        }
        Ok(operation)
    }

    /// The name in snake case.
    pub fn name(&self) -> String {
        self.method.name().to_snake_case()
    }

    pub fn request(&self) -> String {
        rust_type(&self.method.input())
    }

    /// The message that the service's method receives: the request, or the header of an upload.
    pub fn argument(&self) -> MessageDescriptor {
        self.file_header.clone().unwrap_or_else(|| self.method.input())
    }

    pub fn response(&self) -> String {
        rust_type(&self.method.output())
    }

    pub fn comment(&self) -> String {
        comment(&self.method.parent_file(), self.method.path())
    }

    pub fn tag(&self) -> Option<String> {
        self.service_option("dnc.v1.openapi_tag")
    }

    /// The router service that implements the operation.
    pub fn owner(&self) -> Option<String> {
        self.options.text("owner").or_else(|| self.service_option("dnc.v1.owner"))
    }

    fn service_option(&self, name: &str) -> Option<String> {
        let value = extension(self.method.parent_pool(), &self.method.parent_service().options(), name);
        value.as_str().filter(|text| !text.is_empty()).map(str::to_owned)
    }

    /// The HTTP/2 path of the RPC.
    pub fn path(&self) -> String {
        format!("/{}/{}", self.method.parent_service().full_name(), self.method.name())
    }

    pub fn is_stream(&self) -> bool {
        self.method.is_client_streaming() || self.method.is_server_streaming()
    }

    pub fn is_check(&self) -> bool {
        self.options.variant("weight") == "Check"
    }

    pub fn is_bulk_write(&self) -> bool {
        self.options.flag("bulk_write")
    }

    /// Whether the operation is an upload that writes the rows of its file.
    pub fn is_file_write(&self) -> bool {
        self.file_header.is_some() && self.method.output().name() == "UploadResult"
    }

    pub fn takes_tenant(&self) -> bool {
        match self.options.has("tenant_header") {
            true => self.options.flag("tenant_header"),
            false => self.options.variant("reach") == "Tenant",
        }
    }

    /// The expression for a generated handler's tenant, if the operation takes one. It has the type `Result<TenantId>`.
    pub fn tenant(&self) -> Option<String> {
        let cluster_wide = self.options.text("cluster_wide_if").map(|path| match path.split_once('.') {
            Some((outer, field)) => {
                format!("call.tenant_or_all(request.{outer}.as_ref().is_some_and(|it| it.{field}))")
            }
            None => format!("call.tenant_or_all(request.r#{path})"),
        });
        self.takes_tenant().then(|| cluster_wide.unwrap_or("call.tenant()".into()))
    }

    /// The expression that applies the author and calls the service's method, with the handler's variables `api`, `call`, `tenant`,
    /// `request` and `file`.
    pub fn invocation(&self) -> String {
        let tenant = if self.takes_tenant() { "tenant, " } else { "" };
        let request = if has_author(&self.argument()) { "call.with_author(request)" } else { "request" };
        let file = if self.file_header.is_some() { ", file" } else { "" };
        format!("api.{}(&call, {tenant}{request}{file})", self.name())
    }

    pub fn has_request_id(&self) -> bool {
        self.method.input().get_field_by_name("request_id").is_some()
    }

    pub fn generated_routes(&self) -> impl Iterator<Item = &Route> {
        self.routes.iter().filter(|route| !route.options.flag("custom"))
    }
}

impl Route {
    fn new(options: Options, rpc: &MethodDescriptor) -> Result<Self> {
        let route = options.text("route").unwrap_or_default();
        let (method, template) = route.split_once(' ').ok_or("`route` must be a method and a path")?;
        let is_generated = !options.flag("custom");
        let (mut segments, mut parameters) = (Vec::new(), Vec::new());
        for segment in template.split('/') {
            match segment.strip_prefix('{').and_then(|inner| inner.strip_suffix('}')).filter(|_| is_generated) {
                Some(binding) => {
                    let (name, field_name) = binding.split_once(':').unwrap_or((binding, binding));
                    parameters.push((name.to_owned(), field(&rpc.input(), field_name)?));
                    segments.push(format!("{{{name}}}"));
                }
                None => segments.push(segment.to_owned()),
            }
        }
        let assignments = options.texts("set");
        let is_bound = |field: &FieldDescriptor| {
            parameters.iter().any(|(_, bound)| bound == field)
                || assignments.iter().any(|assignment| assignment.split('=').next() == Some(field.name()))
        };
        let has_fields = is_generated && !rpc.is_client_streaming();
        let fields = rpc.input().fields().filter(|field| has_fields && !is_bound(field)).collect();
        Ok(Self { method: method.to_owned(), path: segments.join("/"), parameters, fields, options })
    }

    pub fn has_body(&self) -> bool {
        !self.fields.is_empty() && !["GET", "DELETE"].contains(&self.method.as_str())
    }

    /// The message in the response body, if there is a body.
    pub fn response(&self, rpc: &MethodDescriptor) -> Result<Option<MessageDescriptor>> {
        Ok(match self.options.text("response_field") {
            _ if self.options.number("status") == Some(204) => None,
            Some(name) => Some(field(&rpc.output(), &name)?.kind().as_message().ok_or("not a message")?.clone()),
            None => Some(rpc.output()),
        })
    }
}

fn file_header(rpc: &MethodDescriptor) -> Result<MessageDescriptor> {
    if !rpc.is_client_streaming() || rpc.is_server_streaming() {
        return Err("a `file_upload` must take a stream and return one message".into());
    }
    Ok(field(&rpc.input(), "header")?.kind().as_message().ok_or("`header` must be a message")?.clone())
}

fn extension(pool: &DescriptorPool, options: &DynamicMessage, name: &str) -> Value {
    options.get_extension(&pool.get_extension_by_name(name).expect("defined in options.proto")).into_owned()
}

pub fn field(message: &MessageDescriptor, name: &str) -> Result<FieldDescriptor> {
    Ok(message.get_field_by_name(name).ok_or(format!("{} has no field `{name}`", message.name()))?)
}

pub fn rust_type(message: &MessageDescriptor) -> String {
    format!("v1::{}", message.name())
}

/// The Rust type of a field that can be a REST parameter or an argument of a client method.
pub fn scalar_type(field: &FieldDescriptor) -> Result<&'static str> {
    Ok(match field.kind() {
        Kind::String if !field.supports_presence() => "String",
        Kind::Bool if !field.supports_presence() => "bool",
        Kind::Uint32 if !field.supports_presence() => "u32",
        Kind::Uint64 if !field.supports_presence() => "u64",
        _ => return Err(format!("{} must be a plain string, bool, uint32 or uint64", field.full_name()).into()),
    })
}

/// The comment above a definition, as one line.
pub fn comment(file: &FileDescriptor, path: &[i32]) -> String {
    let mut locations = file.file_descriptor_proto().source_code_info.iter().flat_map(|info| &info.location);
    let comment = locations.find(|location| location.path == path).map_or("", |location| location.leading_comments());
    comment.split_whitespace().collect::<Vec<_>>().join(" ")
}

/// The operations of each service.
pub fn by_service(operations: &[Operation]) -> impl Iterator<Item = &[Operation]> {
    operations.chunk_by(|a, b| a.method.parent_service() == b.method.parent_service())
}
