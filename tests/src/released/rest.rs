//! Checks that an OpenAPI document is backward compatible with an earlier one: paths, parameters, fields and their
//! types.
//!
//! Every formerly valid request must remain valid, and responses must still contain their former fields.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

const METHODS: [&str; 6] = ["get", "put", "post", "delete", "patch", "head"];

/// The fields of a body by path, such as `.versions[].id`. The body itself has an empty path.
type Fields = BTreeMap<String, Field>;

#[derive(Debug, Default)]
struct Field {
    /// Empty if the document does not specify a type. Nullability is ignored.
    types: BTreeSet<String>,
    required: bool,
}

/// The contract of one method on one path.
#[derive(Debug)]
struct Operation {
    /// Whether each parameter is required, keyed by its location and name. Path parameters are compared as part of the
    /// path.
    parameters: BTreeMap<String, bool>,
    /// By content type.
    requests: BTreeMap<String, Fields>,
    /// Successful responses only, by status and content type.
    responses: BTreeMap<String, Fields>,
}

/// Describes the incompatible changes from `before` to `current`.
pub fn breaking_changes(before: &Value, current: &Value) -> Vec<String> {
    let (before, current) = (operations(before), operations(current));
    let mut changes = Vec::new();
    for (name, before) in &before {
        match current.get(name) {
            None => changes.push(format!("{name}: gone")),
            Some(current) => {
                changes.extend(before.breaking_changes(current).into_iter().map(|change| format!("{name}: {change}")))
            }
        }
    }
    changes
}

fn operations(document: &Value) -> BTreeMap<String, Operation> {
    let paths = document["paths"].as_object().into_iter().flatten();
    let candidates = paths.flat_map(|(path, item)| METHODS.map(|method| (method, path, &item[method])));
    candidates
        .filter(|(_, _, spec)| spec.is_object())
        .map(|(method, path, spec)| {
            let name = format!("{} {}", method.to_uppercase(), strip_parameter_names(path));
            (name, Operation::read(document, spec))
        })
        .collect()
}

/// Removes parameter names from a path template, because clients do not send them.
fn strip_parameter_names(path: &str) -> String {
    let parts = path.split('/').map(|part| if part.starts_with('{') { "{}" } else { part });
    parts.collect::<Vec<_>>().join("/")
}

// === impl Operation ===

impl Operation {
    fn read(document: &Value, spec: &Value) -> Operation {
        let parameters = spec["parameters"].as_array().into_iter().flatten();
        let parameters = parameters.filter(|parameter| parameter["in"] != "path").map(|parameter| {
            let [location, name] = ["in", "name"].map(|key| parameter[key].as_str().unwrap_or_default());
            (format!("{location} {name}"), parameter["required"] == true)
        });
        let bodies = |spec: &Value, prefix: &str| -> Vec<(String, Fields)> {
            let contents = spec["content"].as_object().into_iter().flatten();
            let fields = contents
                .map(|(content_type, body)| (format!("{prefix}{content_type}"), fields(document, &body["schema"])));
            fields.collect()
        };
        let responses = spec["responses"].as_object().into_iter().flatten();
        let successes = responses.filter(|(status, _)| status.starts_with('2'));
        Operation {
            parameters: parameters.collect(),
            requests: bodies(&spec["requestBody"], "").into_iter().collect(),
            responses: successes.flat_map(|(status, response)| bodies(response, &format!("{status} "))).collect(),
        }
    }

    fn breaking_changes(&self, current: &Operation) -> Vec<String> {
        let mut changes = Vec::new();
        for name in self.parameters.keys().filter(|name| !current.parameters.contains_key(*name)) {
            changes.push(format!("parameter {name} is gone"));
        }
        for (name, _) in current.parameters.iter().filter(|(_, required)| **required) {
            if self.parameters.get(name) != Some(&true) {
                changes.push(format!("parameter {name} is required now"));
            }
        }
        for (content_type, before) in &self.requests {
            match current.requests.get(content_type) {
                None => changes.push(format!("no longer accepts {content_type}")),
                Some(current) => {
                    changes.extend(changed_fields(before, current, |before, current| before.is_subset(current)));
                    changes.extend(newly_required_fields(before, current));
                }
            }
        }
        for (content_type, before) in &self.responses {
            match current.responses.get(content_type) {
                None => changes.push(format!("no longer returns {content_type}")),
                Some(current) => {
                    changes.extend(changed_fields(before, current, |before, current| current.is_subset(before)))
                }
            }
        }
        changes
    }
}

/// Describes fields that were removed or whose types changed incompatibly.
fn changed_fields(
    before: &Fields,
    current: &Fields,
    is_compatible: fn(&BTreeSet<String>, &BTreeSet<String>) -> bool,
) -> Vec<String> {
    let change = |(name, before): (&String, &Field)| match current.get(name) {
        None => Some(format!("field {name} is gone")),
        Some(current)
            if before.types.is_empty() || current.types.is_empty() || is_compatible(&before.types, &current.types) =>
        {
            None
        }
        Some(current) => Some(format!("field {name} was {:?}, is {:?}", before.types, current.types)),
    };
    before.iter().filter_map(change).collect()
}

/// Describes fields that have become required, except in objects that are themselves new.
fn newly_required_fields(before: &Fields, current: &Fields) -> Vec<String> {
    let needed = current.iter().filter(|(name, field)| {
        let parent = name.rsplit_once('.').map_or("", |(parent, _)| parent);
        field.required && before.contains_key(parent) && !before.get(*name).is_some_and(|field| field.required)
    });
    needed.map(|(name, _)| format!("field {name} is required now")).collect()
}

// === fields of a schema ===

fn fields(document: &Value, schema: &Value) -> Fields {
    let mut collected = Fields::new();
    collect_fields(document, schema, String::new(), &mut Vec::new(), &mut collected);
    collected
}

/// `ancestors` holds the `$ref`s that are being expanded, so that a recursive schema is visited only once.
fn collect_fields<'a>(
    document: &'a Value,
    schema: &'a Value,
    path: String,
    ancestors: &mut Vec<&'a str>,
    collected: &mut Fields,
) {
    if let Some(name) = schema["$ref"].as_str() {
        if !ancestors.contains(&name) {
            ancestors.push(name);
            let resolved = document.pointer(name.trim_start_matches('#')).unwrap_or(&Value::Null);
            collect_fields(document, resolved, path, ancestors, collected);
            ancestors.pop();
        }
        return;
    }
    let types = match &schema["type"] {
        Value::Array(types) => types.iter().collect(),
        single => vec![single],
    };
    let types = types.into_iter().filter_map(Value::as_str).filter(|name| *name != "null").map(str::to_owned);
    collected.entry(path.clone()).or_default().types.extend(types);
    for part in ["allOf", "oneOf", "anyOf"].iter().flat_map(|key| schema[*key].as_array().into_iter().flatten()) {
        collect_fields(document, part, path.clone(), ancestors, collected);
    }
    for (name, field) in schema["properties"].as_object().into_iter().flatten() {
        let field_path = format!("{path}.{name}");
        collect_fields(document, field, field_path.clone(), ancestors, collected);
        let is_required = schema["required"].as_array().into_iter().flatten().any(|required| required == name.as_str());
        collected.entry(field_path).or_default().required |= is_required;
    }
    for (key, suffix) in [("items", "[]"), ("additionalProperties", "{}")] {
        if schema[key].is_object() {
            collect_fields(document, &schema[key], format!("{path}{suffix}"), ancestors, collected);
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn document(parameter: &Value, request: &Value, response: &Value) -> Value {
        let operation = json!({
            "parameters": [parameter],
            "requestBody": { "content": { "application/json": { "schema": { "$ref": "#/components/schemas/Request" } } } },
            "responses": { "200": { "content": { "application/json": { "schema": response } } } },
        });
        json!({ "paths": { "/rules/{id}": { "post": operation } }, "components": { "schemas": { "Request": request } } })
    }

    fn released_document() -> Value {
        let request = json!({
            "properties": { "scope": { "type": "string" }, "parts": { "items": { "$ref": "#/components/schemas/Request" } } },
        });
        let response = json!({ "properties": { "id": { "type": ["string", "null"] }, "size": { "type": "integer" } } });
        document(&json!({ "in": "query", "name": "force" }), &request, &response)
    }

    #[test]
    fn additive_changes_are_compatible() {
        let request = json!({
            "properties": {
                "scope": { "type": ["string", "integer"] },
                "parts": { "items": { "$ref": "#/components/schemas/Request" } },
                "owner": { "type": "object", "properties": { "name": {} }, "required": ["name"] },
            },
        });
        let response =
            json!({ "properties": { "id": { "type": "string" }, "size": { "type": "integer" }, "more": {} } });
        let mut current = document(&json!({ "in": "query", "name": "force" }), &request, &response);
        current["paths"]["/rules/{rule}"] = current["paths"]["/rules/{id}"].take();
        assert_eq!(breaking_changes(&released_document(), &current), Vec::<String>::new());
    }

    #[test]
    fn reports_removed_changed_and_newly_required_items() {
        let request = json!({
            "properties": { "scope": { "type": "integer" }, "author": { "type": "string" } },
            "required": ["author"],
        });
        let response = json!({ "properties": { "size": { "type": "string" } } });
        let current = document(&json!({ "in": "query", "name": "why", "required": true }), &request, &response);
        let changes = breaking_changes(&released_document(), &current);
        let expected = [
            "parameter query force is gone",
            "parameter query why is required now",
            "field .parts is gone",
            "field .scope was {\"string\"}, is {\"integer\"}",
            "field .author is required now",
            "field .id is gone",
            "field .size was {\"integer\"}, is {\"string\"}",
        ];
        assert_eq!(changes, expected.map(|change| format!("POST /rules/{{}}: {change}")));
        assert_eq!(super::breaking_changes(&released_document(), &json!({})), ["POST /rules/{}: gone"]);
    }
}
