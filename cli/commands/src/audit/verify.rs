//! `dnc audit verify`: verifies a proof or an archive. Given a path, it works offline.
//!
//! A checkpoint is the log's signed size and root hash, a witness is a third party that co-signs checkpoints, and a
//! block is a group of encrypted records. In JSON output, `holds` means that the proof is valid.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::{Context, Result, bail};
use dnc_audit::OfflineOptions;
use dnc_client::Client;
use dnc_proof::checkpoint::Checkpoint;
use dnc_proof::note::{KeyRole, PublicKey};
use dnc_proof::proof::{Proof, VerifiedRecord};
use dnc_proto::v1::{AuditRecord, AuditVerification};
use jiff::Timestamp;
use serde_json::json;

use super::records::{format_evidence, print_table, verdict_or_event};
use crate::args::ClientArgs;
use crate::output::{self, thousands};
use crate::{call, sanitize};

/// The exit code for a proof or archive that fails verification.
const EXIT_INVALID: u8 = 1;
/// The size limit for a proof, key or checkpoint file.
const MAX_FILE_BYTES: u64 = 16 << 20;

#[derive(clap::Args)]
pub struct VerifyArgs {
    /// Proof file, or archive location (a directory or s3://bucket/path). If omitted, a router verifies its own
    /// archive.
    #[arg(requires = "public_key")]
    path: Option<String>,
    /// The log's public key, or a file that contains it. Use your own copy, not one that came with the proof.
    #[arg(long, value_name = "KEY", value_parser = |text: &str| parse_public_key(text, KeyRole::Log), requires = "path")]
    public_key: Option<PublicKey>,
    /// Require the signature of this witness: its public key, or a file that contains it.
    #[arg(long, value_name = "KEY", value_parser = |text: &str| parse_public_key(text, KeyRole::Witness), requires = "path")]
    witness: Vec<PublicKey>,
    /// An earlier checkpoint, such as a witness's. The archive must be an extension of it.
    #[arg(long, value_name = "FILE", requires = "path")]
    since: Vec<PathBuf>,
    /// Also decrypt and verify the archive's blocks, with this key file (the routers' audit.key_file).
    #[arg(long = "decrypt-with", visible_alias = "open-with", value_name = "FILE", requires = "path")]
    decrypt_with: Option<PathBuf>,
    /// Location of the archive's keys, if they are stored separately (the routers' audit.keys_place).
    #[arg(long = "keys-location", visible_alias = "keys-place", value_name = "LOCATION", requires = "path")]
    keys_location: Option<String>,
    #[command(flatten)]
    client_args: ClientArgs,
}

/// Parses `value` as a public key for `role`, or as the path of a file that contains one.
pub fn parse_public_key(value: &str, role: KeyRole) -> Result<PublicKey, String> {
    let key: PublicKey = match value.parse() {
        Ok(key) => key,
        Err(error) if !Path::new(value).exists() => {
            return Err(format!("neither an existing file nor a public key: {error}"));
        }
        Err(_) => {
            read_text(Path::new(value)).and_then(|text| Ok(text.parse()?)).map_err(|error| format!("{error:#}"))?
        }
    };
    match (key.role(), role) {
        (KeyRole::Log, KeyRole::Witness) => Err("this is the key of a log, not of a witness".into()),
        (KeyRole::Witness, KeyRole::Log) => Err("this is the key of a witness, not of a log".into()),
        _ => Ok(key),
    }
}

/// Reads a small text file and applies [`normalize`].
fn read_text(path: &Path) -> Result<String> {
    let read = || {
        let mut bytes = Vec::new();
        std::io::Read::read_to_end(&mut std::io::Read::take(std::fs::File::open(path)?, MAX_FILE_BYTES + 1), &mut bytes)
            .map(|_| bytes)
    };
    let bytes = read().with_context(|| format!("failed to read {}", path.display()))?;
    if bytes.len() as u64 > MAX_FILE_BYTES {
        bail!("{} is larger than the limit of {} MiB", path.display(), MAX_FILE_BYTES >> 20);
    }
    Ok(normalize(&String::from_utf8_lossy(&bytes)))
}

/// Undoes what an editor or email client may do to a text: add a byte order mark, change line endings, or pad lines
/// with whitespace.
fn normalize(text: &str) -> String {
    let text = text.trim_start_matches('\u{feff}').trim().replace("\r\n", "\n");
    text.split(['\n', '\r']).flat_map(|line| [line.trim(), "\n"]).collect()
}

// === impl VerifyArgs ===

impl VerifyArgs {
    pub async fn run(self) -> Result<ExitCode> {
        let (Some(location), Some(key)) = (&self.path, &self.public_key) else {
            let report = call(&self.client_args, "failed to verify the archive", Client::verify_audit).await?;
            return self.report_archive(&report);
        };
        if !location.contains("://") && !Path::new(location).is_dir() {
            return self.verify_proof_file(&read_text(Path::new(location))?, key);
        }
        let read_checkpoint =
            |file: &PathBuf| Checkpoint::open(&read_text(file)?, key).with_context(|| file.display().to_string());
        let options = OfflineOptions {
            location,
            keys_location: self.keys_location.as_deref(),
            key_file: self.decrypt_with.as_deref(),
            key,
            earlier_checkpoints: self.since.iter().map(read_checkpoint).collect::<Result<_>>()?,
            witnesses: &self.witness,
        };
        self.report_archive(&dnc_audit::verify_offline(options).await.context("failed to verify the archive")?)
    }

    fn verify_proof_file(&self, contents: &str, key: &PublicKey) -> Result<ExitCode> {
        if !self.since.is_empty() || self.decrypt_with.is_some() || self.keys_location.is_some() {
            bail!("--since, --decrypt-with and --keys-location apply only to an archive, not to a proof file");
        }
        let Some(proofs) = Proof::decode_all(contents) else {
            let proof = Proof::decode(contents).map_err(|error| error.to_string());
            return match proof.as_ref().map_err(Clone::clone).and_then(|proof| self.verify_proof(proof, key)) {
                Ok((verified, signatures)) => self.print_verified(verified, signatures).map(|()| ExitCode::SUCCESS),
                Err(error) => self.report_invalid(&error),
            };
        };
        let (mut records, mut tenants) = (Vec::new(), BTreeSet::new());
        for (index, proof) in proofs.iter().enumerate() {
            match self.verify_proof(proof, key) {
                Ok((VerifiedRecord { record, context, outcome, position, block, .. }, _)) => {
                    records.push(dnc_audit::record_to_proto(position, block.partition.kind, &record, context, outcome));
                    tenants.insert(block.partition.tenant);
                }
                Err(error) => return self.report_invalid(&format!("proof {} of {}: {error}", index + 1, proofs.len())),
            }
        }
        if records.is_empty() {
            bail!("the file has no records, so there is nothing to verify");
        }
        records.sort_by(|a, b| a.at.cmp(&b.at));
        let document = json!({ "holds": true, "tenants": tenants, "records": records });
        self.client_args.output.print(&document, |_| {
            let tenants = sanitize(&tenants.into_iter().collect::<Vec<_>>().join(", "));
            output::line(format_args!("the proof is valid: {} records of the tenant {tenants}", records.len()))?;
            print_table(&records)
        })?;
        Ok(ExitCode::SUCCESS)
    }

    /// Verifies a proof. Returns its record, and the name and signing time of each required witness.
    fn verify_proof<'a>(&self, proof: &'a Proof, key: &PublicKey) -> Result<(VerifiedRecord<'a>, Vec<String>), String> {
        let (verified, mut signatures) = (proof.verify(key).map_err(|error| error.to_string())?, Vec::new());
        for witness in &self.witness {
            let time = verified
                .checkpoint
                .witnessed_by(witness)
                .ok_or_else(|| format!("witness {} has not signed it", witness.name()))?;
            let time = i64::try_from(time).ok().and_then(|time| Timestamp::from_second(time).ok());
            signatures.push(format!("{} at {}", witness.name(), time.unwrap_or_default()));
        }
        Ok((verified, signatures))
    }

    fn report_invalid(&self, reason: &str) -> Result<ExitCode> {
        let document = json!({ "holds": false, "why": reason });
        self.client_args.output.print(&document, |_| output::line(format_args!("the proof is NOT valid: {reason}")))?;
        Ok(ExitCode::from(EXIT_INVALID))
    }

    fn print_verified(&self, verified: VerifiedRecord<'_>, signatures: Vec<String>) -> Result<()> {
        let VerifiedRecord { record, context, outcome, position, block, logged_at, .. } = verified;
        let record = dnc_audit::record_to_proto(position, block.partition.kind, &record, context, outcome);
        let tenant = block.partition.tenant;
        let document = json!({
            "holds": true, "tenant": tenant, "record": record, "logged_at": logged_at, "witnessed": signatures,
        });
        self.client_args.output.print(&document, |_| print_record(&record, tenant, logged_at, &signatures))
    }

    fn report_archive(&self, report: &AuditVerification) -> Result<ExitCode> {
        self.client_args.output.print(report, print_archive)?;
        Ok(if report.intact { ExitCode::SUCCESS } else { ExitCode::from(EXIT_INVALID) })
    }
}

fn print_record(record: &AuditRecord, tenant: String, logged_at: Timestamp, signatures: &[String]) -> Result<()> {
    let mut lines = vec![
        ("record", record.id.clone()),
        ("tenant", tenant),
        ("time", record.at.clone()),
        ("number", record.phone_number.clone()),
        ("what", verdict_or_event(record)),
        ("reasons", record.reasons.join(", ")),
    ];
    for evidence in &record.evidence {
        let file = (!evidence.file_sha256.is_empty())
            .then(|| format!(", file {} with SHA-256 {}", evidence.file, evidence.file_sha256));
        lines.push(("evidence", format_evidence(evidence) + &file.unwrap_or_default()));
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
        ("witnessed by", signatures.join(", ")),
    ]);
    output::line("the proof is valid")?;
    output::nonempty_fields(lines)
}

fn print_archive(report: &AuditVerification) -> Result<()> {
    output::line(if report.intact { "the archive is intact" } else { "the archive is NOT intact" })?;
    let decryption = if report.opened { "decrypted" } else { "not decrypted" };
    let keys = match report.keys_checked || report.opened {
        true => "checked",
        false => {
            "NOT checked, because none were found; lost keys and incomplete erasures go unnoticed. Pass --keys-location"
        }
    };
    let counts = [
        ("keys", keys.to_owned()),
        ("entries", thousands(report.entries)),
        (
            "blocks",
            format!(
                "{}, {decryption}; {} more have expired",
                thousands(report.blocks),
                thousands(report.expired_blocks)
            ),
        ),
        ("records", format!("{}, of which {} are erased", thousands(report.records), thousands(report.erased_records))),
    ];
    let gaps = report.gaps.iter().map(|gap| ("gap", sanitize(&gap.message)));
    let faults = dnc_diagnostic::from_response(&report.diagnostics, &report.faults);
    output::fields(
        counts
            .into_iter()
            .chain(gaps)
            .chain(faults.iter().map(|fault| ("fault", sanitize(&crate::advice::render(fault))))),
    )
}

#[cfg(test)]
mod tests {
    use dnc_proof::merkle::Tree;
    use dnc_proof::note::SigningKey;

    use super::*;

    #[test]
    fn oversized_file_is_rejected_instead_of_truncated() {
        let file = tempfile::NamedTempFile::new().expect("a temporary file");
        file.as_file().set_len(MAX_FILE_BYTES + 1).expect("the file should grow");
        assert!(read_text(file.path()).is_err_and(|error| error.to_string().contains("16 MiB")));
    }

    #[test]
    fn checkpoint_reformatted_by_an_editor_still_verifies() {
        let key = SigningKey::new("log", KeyRole::Log, &[1; 32]).expect("the key name is valid");
        let checkpoint = Checkpoint::sign(Tree::default(), &key);
        let note = checkpoint.to_string();
        let variants = ["\r\n", "\r", " \n", "\n    "].map(|line_ending| note.replace('\n', line_ending));
        for saved in variants.into_iter().chain([note.trim_end().into(), format!("\u{feff}\n{note}\n")]) {
            assert_eq!(Checkpoint::open(&normalize(&saved), key.public()).as_ref(), Ok(&checkpoint), "{saved:?}");
        }
    }
}
