//! Loads server settings. In increasing priority: defaults, a TOML file, `DNC_` environment variables, flags.
//!
//! A server role has two groups of settings: those of the process, and the options of the server that runs in it. Their
//! defaults define the valid keys, and [`load`] merges the other sources over them. An unknown key in the file is an
//! error, so that a misspelled limit is not silently ignored. Unknown environment variables are ignored, because other
//! programs share the environment. Start at [`load`].

mod env;

use std::fmt;
use std::path::Path;

use anyhow::{Context, Result, anyhow, bail};
use figment::providers::{Format, Serialized, Toml};
use figment::value::{Dict, Map, Value};
use figment::{Figment, Metadata, Profile, Provider};
use serde::Serialize;
use serde::de::DeserializeOwned;

/// A setting's key. It displays as the three ways to set it: flag, environment variable and configuration file key.
#[derive(Clone, Copy, Debug)]
pub struct Setting(pub &'static str);

/// Loads a role's process settings and server options from all sources. `process` and `options` are the defaults, which
/// also define the valid keys.
pub fn load<P, O>(file: Option<&Path>, flags: &impl Serialize, process: P, options: O) -> Result<(P, O)>
where
    P: Serialize + DeserializeOwned,
    O: Serialize + DeserializeOwned,
{
    // A variable whose name or value is not UTF-8 cannot be a dnc setting.
    let variables =
        std::env::vars_os().filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)));
    let sources = Sources { file, variables: variables.collect(), flags: explicit_flags(flags)? };
    sources.load(process, options)
}

/// The names of the environment variables that [`load`] would read with these defaults.
pub fn variables_for((process, options): (impl Serialize, impl Serialize)) -> Result<Vec<String>> {
    let mut defaults = to_dict(&Serialized::defaults(process))?;
    defaults.extend(to_dict(&Serialized::defaults(options))?);
    let names = std::env::vars_os().filter_map(|(name, _)| name.into_string().ok());
    Ok(names.filter(|name| env::is_setting(&defaults, name)).collect())
}

/// Where settings come from besides their defaults.
struct Sources<'a> {
    file: Option<&'a Path>,
    variables: Vec<(String, String)>,
    flags: Dict,
}

/// A provider filtered to the top-level keys of the given defaults.
struct KnownKeys<'a, S>(S, &'a Dict);

fn explicit_flags(flags: &impl Serialize) -> Result<Dict> {
    let mut given = to_dict(&Serialized::defaults(flags))?;
    given.retain(|_, value| !matches!(value, Value::Empty(..)));
    Ok(given)
}

fn to_dict(source: &impl Provider) -> Result<Dict> {
    Ok(source.data()?.remove(&Profile::Default).unwrap_or_default())
}

/// Returns the dotted path of the first key in `given` that is not in `defaults`.
fn unknown_key(given: &Dict, defaults: &Dict, parent: &str) -> Option<String> {
    for (key, value) in given {
        let dotted = format!("{parent}{key}");
        let Some(expected) = defaults.get(key) else {
            return Some(dotted);
        };
        if let (Value::Dict(_, given), Value::Dict(_, defaults)) = (value, expected)
            // A table that is empty by default accepts any keys.
            && !defaults.is_empty()
            && let Some(unknown) = unknown_key(given, defaults, &format!("{dotted}."))
        {
            return Some(unknown);
        }
    }
    None
}

fn describe_error(error: &figment::Error) -> String {
    let source = error.metadata.as_ref().map(|metadata| match &metadata.source {
        Some(source) => format!(" ({source})"),
        None => format!(" ({})", metadata.name),
    });
    format!("setting `{}`: {}{}", error.path.join("."), error.kind, source.unwrap_or_default())
}

// === impl Sources ===

impl Sources<'_> {
    fn load<P, O>(&self, process: P, options: O) -> Result<(P, O)>
    where
        P: Serialize + DeserializeOwned,
        O: Serialize + DeserializeOwned,
    {
        let process = to_dict(&Serialized::defaults(process))?;
        let options = to_dict(&Serialized::defaults(options))?;
        self.reject_unknown_keys(&process, &options)?;
        Ok((self.extract(&process)?, self.extract(&options)?))
    }

    fn reject_unknown_keys(&self, process: &Dict, options: &Dict) -> Result<()> {
        let Some(path) = self.file else { return Ok(()) };
        let display_path = path.display();
        // Read the file here first, because figment treats a directory or an unreadable file as empty.
        let text =
            std::fs::read_to_string(path).with_context(|| format!("read the configuration file {display_path}"))?;
        let given =
            to_dict(&Toml::string(&text)).with_context(|| format!("read the configuration file {display_path}"))?;
        let mut defaults = process.clone();
        defaults.extend(options.clone());
        match unknown_key(&given, &defaults, "") {
            None => Ok(()),
            Some(key) => {
                let keys = defaults.keys().map(String::as_str).collect::<Vec<_>>().join(", ");
                bail!("unknown key `{key}` in the configuration file {display_path}; valid keys: {keys}")
            }
        }
    }

    fn extract<C: DeserializeOwned>(&self, defaults: &Dict) -> Result<C> {
        let mut settings = Figment::from(Serialized::defaults(defaults));
        if let Some(path) = self.file {
            settings = settings.merge(KnownKeys(Toml::file_exact(path), defaults));
        }
        settings = settings.merge(env::EnvProvider::read(defaults, &self.variables));
        settings = settings.merge(KnownKeys(Serialized::defaults(&self.flags), defaults));
        settings.extract().map_err(|error| {
            let reasons: Vec<String> = error.into_iter().map(|cause| describe_error(&cause)).collect();
            anyhow!("{}", reasons.join("; "))
        })
    }
}

impl<S: Provider> Provider for KnownKeys<'_, S> {
    fn metadata(&self) -> Metadata {
        self.0.metadata()
    }

    fn data(&self) -> figment::Result<Map<Profile, Dict>> {
        let mut profiles = self.0.data()?;
        for dict in profiles.values_mut() {
            dict.retain(|key, _| self.1.contains_key(key));
        }
        Ok(profiles)
    }
}

// === impl Setting ===

impl Setting {
    /// Returns the error for a required setting that is not set.
    pub fn missing(self) -> anyhow::Error {
        anyhow!("missing setting: set {self}")
    }
}

impl fmt::Display for Setting {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let key = self.0;
        write!(f, "--{}, DNC_{} or `{key}` in the configuration file", key.replace('_', "-"), key.to_uppercase())
    }
}

#[cfg(test)]
mod tests {
    use serde::Deserialize;

    use super::*;

    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    struct Process {
        listen: String,
    }

    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    #[serde(deny_unknown_fields)]
    struct Settings {
        id: u64,
        zone: String,
        meta: Vec<String>,
        raft: Raft,
    }

    #[derive(Debug, PartialEq, Serialize, Deserialize)]
    struct Raft {
        heartbeat_ms: u64,
    }

    #[derive(Default, Serialize)]
    struct Flags {
        id: Option<u64>,
        meta: Option<Vec<String>>,
    }

    impl Default for Settings {
        fn default() -> Self {
            Self { id: 0, zone: "a".into(), meta: vec![], raft: Raft { heartbeat_ms: 100 } }
        }
    }

    fn read(file: Option<&str>, variables: &[(&str, &str)], flags: Flags) -> Result<Settings> {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("dnc.toml");
        std::fs::write(&path, file.unwrap_or_default()).unwrap();
        let sources = Sources {
            file: file.map(|_| path.as_path()),
            variables: variables.iter().map(|(name, value)| (name.to_string(), value.to_string())).collect(),
            flags: explicit_flags(&flags).unwrap(),
        };
        let (_, settings) = sources.load(Process { listen: "a:1".into() }, Settings::default())?;
        Ok(settings)
    }

    #[test]
    fn a_role_map_is_read_from_the_file_and_from_variables() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("router.toml");
        std::fs::write(&path, "[jwt.role_map]\n\"Floor Leads\" = \"compliance\"").unwrap();
        let variables =
            [("DNC_JWT__ROLE_MAP", r#"{ "ops.Team" = "operator" }"#), ("DNC_JWT__ROLE_MAP__AGENTS", "telephony")];
        let variables = variables.map(|(name, value)| (name.into(), value.into())).into();
        let sources = Sources { file: Some(&path), variables, flags: Dict::new() };
        let (_, options) = sources.load(Process { listen: "a:1".into() }, dnc_router::Options::default()).unwrap();
        assert_eq!(Vec::from_iter(options.jwt.role_map.keys()), ["Floor Leads", "agents", "ops.Team"]);
    }

    #[test]
    fn later_sources_override_earlier_ones() {
        let file = "listen = \"b:2\"\nid = 1\nzone = \"file\"\nmeta = [\"file\"]\n[raft]\nheartbeat_ms = 7\n";
        let variables = [("DNC_ZONE", "7"), ("DNC_META", "x:1, y:2"), ("DNC_LOG", "debug")];
        let flags = Flags { id: Some(9), meta: None };
        let expected = Settings {
            id: 9,
            zone: "7".into(),
            meta: vec!["x:1".into(), "y:2".into()],
            raft: Raft { heartbeat_ms: 7 },
        };
        assert_eq!(read(Some(file), &variables, flags).unwrap(), expected);
    }

    #[test]
    fn defaults_apply_without_sources() {
        assert_eq!(read(None, &[], Flags::default()).unwrap(), Settings::default());
    }

    #[test]
    fn env_var_sets_nested_setting() {
        let settings = read(None, &[("DNC_RAFT__HEARTBEAT_MS", "250")], Flags::default()).unwrap();
        assert_eq!(settings.raft.heartbeat_ms, 250);
    }

    #[test]
    fn an_unknown_key_in_the_file_is_an_error_that_names_it() {
        for (file, key) in [("idd = 1", "`idd`"), ("[raft]\nheartbeat = 1", "`raft.heartbeat`")] {
            let error = read(Some(file), &[], Flags::default()).unwrap_err().to_string();
            assert!(error.contains(key), "{error}");
            assert!(error.contains("dnc.toml"), "{error}");
        }
    }

    #[test]
    fn a_value_of_the_wrong_type_is_an_error_that_names_its_key_and_source() {
        let error = read(Some("id = \"one\""), &[], Flags::default()).unwrap_err().to_string();
        assert!(error.contains("`id`") && error.contains("dnc.toml"), "{error}");
        let error = read(None, &[("DNC_ID", "one")], Flags::default()).unwrap_err().to_string();
        assert!(error.contains("`id`") && error.contains("DNC_"), "{error}");
    }

    #[test]
    fn missing_setting_error_names_flag_env_var_and_key() {
        let error = Setting("data_dir").missing().to_string();
        assert!(error.contains("--data-dir, DNC_DATA_DIR or `data_dir` in the configuration file"), "{error}");
    }
}
