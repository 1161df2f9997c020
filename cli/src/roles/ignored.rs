//! Finds the server settings in the environment that have no effect on `dnc dev`.

use std::collections::BTreeSet;

use anyhow::Result;

use super::integrations::{Addresses, DevSettings};
use super::{meta, node, router};
use crate::config::variables_for;

/// Returns a warning that names them, without their values. `F` has the flags of `dnc dev`.
pub fn warning<F: clap::Args>() -> Result<Option<String>> {
    let roles =
        [variables_for(router::defaults())?, variables_for(node::defaults())?, variables_for(meta::defaults())?];
    let mut ignored = BTreeSet::from_iter(roles.concat());
    ignored.extend(std::env::var_os("DNC_CONFIG").map(|_| "DNC_CONFIG".into()));
    let used = variables_for((Addresses::default(), DevSettings::default()))?;
    let flags = F::augment_args(clap::Command::new("dev"));
    ignored
        .retain(|name| !used.contains(name) && flags.get_arguments().all(|flag| flag.get_env() != Some(name.as_ref())));
    Ok((!ignored.is_empty()).then(|| {
        format!(
            "dnc dev ignores these settings: {}. It runs without TLS and requires no API key. To use them, run dnc \
             server or a cluster instead",
            Vec::from_iter(ignored).join(", ")
        )
    }))
}
