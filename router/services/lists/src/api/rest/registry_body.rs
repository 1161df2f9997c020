//! Converts REST request bodies to the RPC requests that create and update registries.
//!
//! `edition` is the resource version that an update expects; 0 makes the update unconditional.

use dnc_core::base::failure::InvalidField;
use dnc_proto::json::RegistryBody;
use dnc_proto::v1;

/// Builds a create request. `name` and `type` are required.
pub fn create_request(mut body: RegistryBody) -> Result<v1::CreateRegistryRequest, InvalidField> {
    if body.edition.is_some() {
        return Err(InvalidField::new("edition", "must be omitted when creating a registry"));
    }
    let missing = |field| InvalidField::new(field, "is required");
    Ok(v1::CreateRegistryRequest {
        name: body.name.take().ok_or_else(|| missing("name"))?,
        r#type: body.r#type.take().ok_or_else(|| missing("type"))?,
        owner: body.owner.take().unwrap_or_default(),
        settings: Some(body.into()),
        ..v1::CreateRegistryRequest::default()
    })
}

/// Builds an update request. Rejects the immutable fields `name`, `type` and `owner`. With `replace`, omitted settings
/// are reset to their defaults.
pub fn update_request(
    body: RegistryBody,
    registry: String,
    replace: bool,
) -> Result<v1::UpdateRegistryRequest, InvalidField> {
    for (field, value) in [("name", &body.name), ("type", &body.r#type), ("owner", &body.owner)] {
        if value.is_some() {
            return Err(InvalidField::new(field, "cannot be changed"));
        }
    }
    let edition = body.edition.unwrap_or(0);
    Ok(v1::UpdateRegistryRequest { registry, edition, settings: Some(body.into()), replace })
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn parse(body: Value) -> RegistryBody {
        serde_json::from_value(body).expect("valid body")
    }

    #[test]
    fn omitted_fields_are_unset_and_null_clears() {
        let omitted = update_request(parse(json!({})), "tx".into(), /* replace */ false).expect("valid request");
        assert_eq!(omitted.settings, Some(v1::RegistrySettings::default()));
        let cleared = parse(json!({
            "guard": {"shrink_percent": null},
            "reading": {"format": null, "mapping": null, "national_digits": null},
            "url": null,
            "schedule": null,
            "edition": 4,
        }));
        let cleared = update_request(cleared, "tx".into(), /* replace */ true).expect("valid request");
        assert!(cleared.replace && cleared.edition == 4);
        let settings = cleared.settings.expect("settings");
        assert_eq!(settings.shrink, Some(v1::Percent { limit: None }));
        assert_eq!(settings.growth, None);
        assert_eq!((settings.format.as_deref(), settings.mapping.as_deref()), (Some(""), Some("")));
        assert_eq!((settings.national_digits, settings.url.as_deref()), (Some(0), Some("")));
        assert_eq!(settings.schedule, Some(v1::Schedule::default()));
    }

    #[test]
    fn create_and_update_validate_their_fields() {
        for field in ["name", "type", "owner"] {
            let error = update_request(parse(json!({field: "x"})), "tx".into(), /* replace */ false).expect_err(field);
            assert_eq!(error.field, field);
        }
        assert_eq!(create_request(parse(json!({"name": "tx"}))).expect_err("no type").field, "type");
        assert_eq!(
            create_request(parse(json!({"name": "tx", "type": "state", "edition": 1})))
                .expect_err("edition is not allowed on create")
                .field,
            "edition"
        );
    }
}
