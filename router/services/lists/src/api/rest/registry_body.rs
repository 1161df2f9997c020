//! What a body asks for: a new registry, or a change of one.

use dnc_core::failure::Invalid;
use dnc_proto::json::RegistryBody;
use dnc_proto::v1;

/// A registry to be made.
pub fn create(mut body: RegistryBody) -> Result<v1::CreateRegistryRequest, Invalid> {
    if body.edition.is_some() {
        return Err(Invalid::new("edition", "must be omitted when creating a registry"));
    }
    let missing = |field| Invalid::new(field, "is required");
    Ok(v1::CreateRegistryRequest {
        name: body.name.take().ok_or_else(|| missing("name"))?,
        r#type: body.r#type.take().ok_or_else(|| missing("type"))?,
        owner: body.owner.take().unwrap_or_default(),
        settings: Some(body.into()),
        ..v1::CreateRegistryRequest::default()
    })
}

/// A change of this registry.
pub fn update(body: RegistryBody, registry: String, replace: bool) -> Result<v1::UpdateRegistryRequest, Invalid> {
    for (field, said) in [("name", &body.name), ("type", &body.r#type), ("owner", &body.owner)] {
        if said.is_some() {
            return Err(Invalid::new(field, "cannot be changed"));
        }
    }
    let edition = body.edition.unwrap_or(0);
    Ok(v1::UpdateRegistryRequest { registry, edition, settings: Some(body.into()), replace })
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn read(body: Value) -> RegistryBody {
        serde_json::from_value(body).expect("a body")
    }

    #[test]
    fn what_is_not_given_is_not_given_and_null_is_none() {
        let nothing = update(read(json!({})), "tx".into(), false).expect("a request");
        assert_eq!(nothing.settings, Some(v1::RegistrySettings::default()));
        let none = read(json!({
            "guard": {"shrink_percent": null},
            "reading": {"format": null, "mapping": null, "national_digits": null},
            "url": null,
            "schedule": null,
            "edition": 4,
        }));
        let none = update(none, "tx".into(), true).expect("a request");
        assert!(none.replace && none.edition == 4);
        let settings = none.settings.expect("settings");
        assert_eq!(settings.shrink, Some(v1::Percent { limit: None }));
        assert_eq!(settings.growth, None);
        assert_eq!((settings.format.as_deref(), settings.mapping.as_deref()), (Some(""), Some("")));
        assert_eq!((settings.national_digits, settings.url.as_deref()), (Some(0), Some("")));
        assert_eq!(settings.schedule, Some(v1::Schedule::default()));
    }

    #[test]
    fn what_makes_a_registry_does_not_change_it() {
        for field in ["name", "type", "owner"] {
            let why = update(read(json!({field: "x"})), "tx".into(), false).expect_err(field);
            assert_eq!(why.field, field);
        }
        assert_eq!(create(read(json!({"name": "tx"}))).expect_err("no type").field, "type");
        assert_eq!(
            create(read(json!({"name": "tx", "type": "state", "edition": 1}))).expect_err("new").field,
            "edition"
        );
    }
}
