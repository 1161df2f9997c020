//! Verifies a proof or an archive. With a path, no cluster is asked.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::{Context, Result, bail};
use dnc_audit::Offline;
use dnc_proof::checkpoint::Checkpoint;
use dnc_proof::note::{PublicKey, Role};
use dnc_proof::proof::{Proof, Proven};
use dnc_proto::v1::AuditVerification;
use jiff::Timestamp;
use serde_json::json;

use super::records::{list, table, what};
use crate::args::{Caller, Output};
use crate::output::{self, thousands};
use crate::{client, explain, plain};

/// Exit code for what does not hold.
const BROKEN: u8 = 1;
/// No proof, key or checkpoint is larger.
const MAX_FILE: u64 = 16 << 20;

#[derive(clap::Args)]
pub struct Verify {
    /// Proof file, or archive location (a directory or s3://bucket/path). If omitted, a router verifies its own
    /// archive.
    #[arg(requires = "public_key")]
    path: Option<String>,
    /// The log's public key, or a file that contains it. Use your own copy, not one that came with the proof.
    #[arg(long, value_name = "KEY", value_parser = |text: &str| public_key(text, Role::Log), requires = "path")]
    public_key: Option<PublicKey>,
    /// Require the signature of this witness: its public key, or a file that contains it.
    #[arg(long, value_name = "KEY", value_parser = |text: &str| public_key(text, Role::Witness), requires = "path")]
    witness: Vec<PublicKey>,
    /// An earlier checkpoint, such as a witness's. The archive must be an extension of it.
    #[arg(long, value_name = "FILE", requires = "path")]
    since: Vec<PathBuf>,
    /// Also decrypt and verify the archive's blocks, with this key file (the routers' audit.key_file).
    #[arg(long, visible_alias = "decrypt-with", value_name = "FILE", requires = "path")]
    open_with: Option<PathBuf>,
    /// Location of the archive's keys, if they are stored separately (the routers' audit.keys_place).
    #[arg(long, visible_alias = "keys-location", value_name = "LOCATION", requires = "path")]
    keys_place: Option<String>,
    #[command(flatten)]
    caller: Caller,
}

/// A public key as it is typed, or in a file.
pub fn public_key(given: &str, role: Role) -> Result<PublicKey, String> {
    let key: PublicKey = match given.parse() {
        Ok(key) => key,
        Err(why) if !Path::new(given).exists() => {
            return Err(format!("neither an existing file nor a public key: {why}"));
        }
        Err(_) => text(Path::new(given)).and_then(|text| Ok(text.parse()?)).map_err(|why| format!("{why:#}"))?,
    };
    match (key.role(), role) {
        (Role::Log, Role::Witness) => Err("this is the key of a log, not of a witness".into()),
        (Role::Witness, Role::Log) => Err("this is the key of a witness, not of a log".into()),
        _ => Ok(key),
    }
}

/// A small file, [`as_written`].
fn text(path: &Path) -> Result<String> {
    let read = || {
        let mut bytes = Vec::new();
        std::io::Read::read_to_end(&mut std::io::Read::take(std::fs::File::open(path)?, MAX_FILE), &mut bytes)
            .map(|_| bytes)
    };
    let bytes = read().with_context(|| format!("failed to read {}", path.display()))?;
    Ok(as_written(&String::from_utf8_lossy(&bytes)))
}

/// A text as it was before an editor or a mail gave it a byte order mark, other line ends, or white space around its lines.
fn as_written(text: &str) -> String {
    let text = text.trim_start_matches('\u{feff}').trim().replace("\r\n", "\n");
    text.split(['\n', '\r']).flat_map(|line| [line.trim(), "\n"]).collect()
}

// === impl Verify ===

impl Verify {
    pub async fn run(self) -> Result<ExitCode> {
        let (Some(place), Some(key)) = (&self.path, &self.public_key) else {
            let found =
                client(&self.caller)?.verify_audit().await.map_err(explain).context("failed to verify the archive")?;
            return self.show_archive(&found);
        };
        if !place.contains("://") && !Path::new(place).is_dir() {
            return self.proof(&text(Path::new(place))?, key);
        }
        let open = |file: &PathBuf| Checkpoint::open(&text(file)?, key).with_context(|| file.display().to_string());
        let asked = Offline {
            place,
            keys_place: self.keys_place.as_deref(),
            key_file: self.open_with.as_deref(),
            key,
            since: self.since.iter().map(open).collect::<Result<_>>()?,
            witnesses: &self.witness,
        };
        self.show_archive(&dnc_audit::verify_offline(asked).await.context("failed to verify the archive")?)
    }

    fn proof(&self, file: &str, key: &PublicKey) -> Result<ExitCode> {
        if !self.since.is_empty() || self.open_with.is_some() || self.keys_place.is_some() {
            bail!("--since, --open-with and --keys-place apply only to an archive, not to a proof file");
        }
        let Some(proofs) = Proof::decode_all(file) else {
            let proof = Proof::decode(file).map_err(|why| why.to_string());
            return match proof.as_ref().map_err(Clone::clone).and_then(|proof| self.proven(proof, key)) {
                Ok((proven, witnessed)) => self.show_proven(proven, witnessed).map(|()| ExitCode::SUCCESS),
                Err(why) => self.broken(&why),
            };
        };
        let (mut records, mut tenants) = (Vec::new(), BTreeSet::new());
        for (at, proof) in proofs.iter().enumerate() {
            match self.proven(proof, key) {
                Ok((Proven { record, context, outcome, place, block, .. }, _)) => {
                    records.push(dnc_audit::shown(place, block.shelf.kind, &record, context, outcome));
                    tenants.insert(block.shelf.tenant);
                }
                Err(why) => return self.broken(&format!("proof {} of {}: {why}", at + 1, proofs.len())),
            }
        }
        if records.is_empty() {
            bail!("the file has no records, so there is nothing to verify");
        }
        records.sort_by(|one, other| one.at.cmp(&other.at));
        if self.caller.output != Output::Text {
            return output::json(&json!({ "holds": true, "tenants": tenants, "records": records }))
                .map(|()| ExitCode::SUCCESS);
        }
        let tenants = plain(&Vec::from_iter(tenants).join(", "));
        output::line(format_args!("the proof is valid: {} records of the tenant {tenants}", records.len()))?;
        table(&records).map(|()| ExitCode::SUCCESS)
    }

    /// What a proof shows and when each required witness signed it, or why it is not valid.
    fn proven<'a>(&self, proof: &'a Proof, key: &PublicKey) -> Result<(Proven<'a>, Vec<String>), String> {
        let (proven, mut witnessed) = (proof.verify(key).map_err(|why| why.to_string())?, Vec::new());
        for witness in &self.witness {
            let time = proven
                .checkpoint
                .witnessed_by(witness)
                .ok_or_else(|| format!("witness {} has not signed it", witness.name()))?;
            let time = i64::try_from(time).ok().and_then(|time| Timestamp::from_second(time).ok());
            witnessed.push(format!("{} at {}", witness.name(), time.unwrap_or_default()));
        }
        Ok((proven, witnessed))
    }

    fn broken(&self, why: &str) -> Result<ExitCode> {
        match self.caller.output {
            Output::Json | Output::Jsonl => output::json(&json!({ "holds": false, "why": why })),
            Output::Text => output::line(format_args!("the proof is NOT valid: {why}")),
        }?;
        Ok(ExitCode::from(BROKEN))
    }

    fn show_proven(&self, proven: Proven<'_>, witnessed: Vec<String>) -> Result<()> {
        let Proven { record, context, outcome, place, block, logged_at, .. } = proven;
        let (record, tenant) =
            (dnc_audit::shown(place, block.shelf.kind, &record, context, outcome), block.shelf.tenant);
        if self.caller.output != Output::Text {
            let all = json!({ "holds": true, "tenant": tenant, "record": record, "logged_at": logged_at, "witnessed": witnessed });
            return output::json(&all);
        }
        let mut lines = vec![
            ("record", record.id.clone()),
            ("tenant", tenant),
            ("time", record.at.clone()),
            ("number", record.phone_number.clone()),
            ("what", what(&record)),
            ("reasons", record.reasons.join(", ")),
        ];
        for evidence in &record.evidence {
            let file = (!evidence.file_sha256.is_empty())
                .then(|| format!(", file {} with SHA-256 {}", evidence.file, evidence.file_sha256));
            lines.push(("evidence", list(evidence) + &file.unwrap_or_default()));
        }
        lines.extend(record.details.iter().map(|(name, value)| (name.as_str(), value.clone())));
        lines.extend([
            ("call id", record.call_id.clone()),
            ("checked by", record.checked_by.clone()),
            ("brand", record.brand.clone()),
            ("campaign", record.campaign.clone()),
            ("key", record.key.clone()),
            ("router", record.router.clone()),
            ("logged at", logged_at.to_string()),
            ("witnessed by", witnessed.join(", ")),
        ]);
        output::line("the proof is valid")?;
        output::fields(
            lines.into_iter().filter(|(_, value)| !value.is_empty()).map(|(name, value)| (name, plain(&value))),
        )
    }

    fn show_archive(&self, found: &AuditVerification) -> Result<ExitCode> {
        let code = if found.intact { ExitCode::SUCCESS } else { ExitCode::from(BROKEN) };
        if self.caller.output != Output::Text {
            return output::json(found).map(|()| code);
        }
        output::line(if found.intact { "the archive is intact" } else { "the archive is NOT intact" })?;
        let how = if found.opened { "decrypted" } else { "not decrypted" };
        let keys = match found.keys_checked || found.opened {
            true => "checked",
            false => {
                "NOT checked, because none were found; lost keys and incomplete erasures go unnoticed. Pass --keys-place"
            }
        };
        let counts = [
            ("keys", keys.to_owned()),
            ("entries", thousands(found.entries)),
            (
                "blocks",
                format!("{}, {how}; {} more have expired", thousands(found.blocks), thousands(found.expired_blocks)),
            ),
            (
                "records",
                format!("{}, of which {} are erased", thousands(found.records), thousands(found.erased_records)),
            ),
        ];
        let gaps = found.gaps.iter().map(|gap| ("gap", plain(&gap.message)));
        let faults = crate::advice::notes(&found.diagnostics, &found.faults);
        output::fields(counts.into_iter().chain(gaps).chain(faults.iter().map(|fault| ("fault", plain(fault)))))?;
        Ok(code)
    }
}

#[cfg(test)]
mod tests {
    use dnc_proof::merkle::Tree;
    use dnc_proof::note::SigningKey;

    use super::*;

    #[test]
    fn a_checkpoint_that_was_pasted_or_saved_by_an_editor_still_opens() {
        let key = SigningKey::new("log", Role::Log, &[1; 32]).expect("a name");
        let checkpoint = Checkpoint::sign(Tree::default(), &key);
        let note = checkpoint.to_string();
        let others = ["\r\n", "\r", " \n", "\n    "].map(|end| note.replace('\n', end));
        for saved in others.into_iter().chain([note.trim_end().into(), format!("\u{feff}\n{note}\n")]) {
            assert_eq!(Checkpoint::open(&as_written(&saved), key.public()).as_ref(), Ok(&checkpoint), "{saved:?}");
        }
    }
}
