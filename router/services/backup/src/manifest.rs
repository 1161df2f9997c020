//! The manifest, which describes a backup and lists its files. It is written after all other files and includes its own
//! checksum, so any missing or modified file is detected.

use std::collections::{BTreeMap, BTreeSet};

use dnc_core::base::ids::{RegistryId, RequestId, VersionId};
use dnc_core::base::release::MAX_FEATURE_LEVEL;
use dnc_core::hex;
use dnc_core::shard::record::Table;
use dnc_proto::v1;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use super::change_log::{FeedPosition, Mark};
use super::error::Error;

/// The name of the manifest file in a backup.
pub const MANIFEST_FILE: &str = "manifest.json";
/// The format version of unencrypted backups. It must change whenever the file formats do.
pub const PLAINTEXT_FORMAT: u32 = 1;
/// The format version of encrypted backups, which earlier releases cannot read.
pub const ENCRYPTED_FORMAT: u32 = 2;
/// The maximum size of a manifest.
pub const MAX_BYTES: usize = 4 << 20;
/// Times that are further apart than this come from a wrong clock, not from ordinary skew.
pub const MAX_CLOCK_SKEW_MS: u64 = 60_000;

/// A backup's metadata and file list.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Manifest {
    /// [`PLAINTEXT_FORMAT`] or [`ENCRYPTED_FORMAT`].
    pub format: u32,
    /// The backup's directory name in its location.
    pub name: String,
    /// A UUID that permanently identifies the backup.
    pub backup_id: String,
    /// The source cluster's ID, in hexadecimal.
    pub cluster_id: String,
    /// The catalog revision that was backed up.
    pub revision: u64,
    /// When the backup started, in RFC 3339 format.
    #[serde(rename = "began_at")]
    pub started_at: String,
    /// When the backup finished, in RFC 3339 format.
    pub completed_at: String,
    /// The dnc version that created the backup.
    #[serde(rename = "software")]
    pub dnc_version: String,
    /// The source cluster's feature level. Omitted at level 0, because releases at that level do not know the field.
    #[serde(default, skip_serializing_if = "dnc_proto::json::is_nothing")]
    pub level: u32,
    /// The source cluster's shard count.
    pub shards: u32,
    /// The name of the encryption key. Empty if the files are not encrypted.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub encrypted_with: String,
    /// Where each shard's feed of changes ended when the backup started. Absent below feature level 5.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub feed_positions: Option<Vec<FeedPosition>>,
    /// The IDs of the lost clusters that the source cluster had replaced, by a restore or by starting fresh.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[serde(rename = "replaced")]
    pub replaced_clusters: Vec<String>,
    /// The ID of the cluster that the source cluster is a staging copy of, if it is one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub copy_of: Option<String>,
    /// The source cluster's marks on the clusters that it replaces, by their IDs, in case the marks' own files are deleted.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub marks: BTreeMap<String, Mark>,
    /// Every file of the backup except the manifest.
    pub files: Vec<BackupFile>,
    /// SHA-256 of this manifest, in JSON without spaces and with this field empty.
    pub sha256: String,
}

/// The manifest's entry for one backup file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct BackupFile {
    /// The file name within the backup's directory.
    pub name: String,
    #[serde(rename = "holds")]
    pub kind: BackupFileKind,
    /// The size as stored.
    pub bytes: u64,
    /// The SHA-256 of the stored bytes, in hexadecimal.
    pub sha256: String,
    /// The count of table entries or list blocks. 1 for the catalog.
    pub entries: u64,
    /// The count of phone numbers in a list version. 0 for other files.
    pub numbers: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum BackupFileKind {
    /// Tenants, registries and rules.
    Catalog,
    /// The entries of one table, from all shards.
    Table(Table),
    /// The blocks of a list version.
    Version {
        /// The registry that the list belongs to.
        registry: RegistryId,
        /// The version that was active.
        version: VersionId,
    },
}

/// A failure to decode a manifest.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ManifestError {
    /// The manifest cannot be parsed or fails validation.
    #[error("{0}")]
    Corrupt(&'static str),
    /// This release cannot read the format version.
    #[error("unsupported format {0}")]
    UnsupportedFormat(u32),
    /// The backup's feature level is higher than this release supports.
    #[error("it was created by dnc {dnc_version} at feature level {level}")]
    TooNew {
        /// The dnc version that created the backup.
        dnc_version: String,
        /// The source cluster's feature level.
        level: u32,
    },
}

// === impl Manifest ===

impl Manifest {
    /// Sets the checksum and serializes the manifest as JSON.
    pub fn encode(mut self) -> Vec<u8> {
        self.sha256 = self.checksum();
        serde_json::to_vec_pretty(&self).expect("the manifest should serialize to JSON")
    }

    /// Parses and validates the manifest of the backup `name`.
    pub fn decode(name: &str, bytes: &[u8]) -> Result<Manifest, ManifestError> {
        /// The fields that every release can read, regardless of what later releases add.
        #[derive(Deserialize)]
        struct VersionHeader {
            format: u32,
            #[serde(default)]
            #[serde(rename = "software")]
            dnc_version: String,
            #[serde(default)]
            level: u32,
        }
        let corrupt = |_| ManifestError::Corrupt("it cannot be parsed");
        let VersionHeader { format, dnc_version, level } = serde_json::from_slice(bytes).map_err(corrupt)?;
        if level > MAX_FEATURE_LEVEL {
            return Err(ManifestError::TooNew { dnc_version, level });
        }
        if format != PLAINTEXT_FORMAT && format != ENCRYPTED_FORMAT {
            return Err(ManifestError::UnsupportedFormat(format));
        }
        let manifest: Manifest = serde_json::from_slice(bytes).map_err(corrupt)?;
        if manifest.sha256 != manifest.checksum() {
            return Err(ManifestError::Corrupt("its checksum does not match"));
        }
        if manifest.name != name {
            return Err(ManifestError::Corrupt("it belongs to a backup with a different name"));
        }
        // File names are untrusted input and must not escape the backup's directory.
        let names: BTreeSet<&str> = manifest.files.iter().map(|file| file.name.as_str()).collect();
        if names.len() < manifest.files.len() || !names.iter().all(|name| is_safe_file_name(name)) {
            return Err(ManifestError::Corrupt("it lists invalid or duplicate file names"));
        }
        if manifest.id().is_none() || u128::from_str_radix(&manifest.cluster_id, 16).is_err() {
            return Err(ManifestError::Corrupt("it has no valid backup ID or cluster ID"));
        }
        Ok(manifest)
    }

    /// Returns the backup ID, or `None` if it is malformed.
    pub fn id(&self) -> Option<RequestId> {
        self.backup_id.parse().ok()
    }

    /// When the backup started, in Unix milliseconds.
    pub fn started_ms(&self) -> u64 {
        parse_time_ms(&self.started_at).unwrap_or(0)
    }

    /// When the backup finished, in Unix milliseconds.
    pub fn completed_ms(&self) -> u64 {
        parse_time_ms(&self.completed_at).unwrap_or(u64::MAX)
    }

    /// Whether the backup is dated after `now_ms`, because a clock was ahead.
    pub fn is_future_dated(&self, now_ms: u64) -> bool {
        self.started_ms() > now_ms.saturating_add(MAX_CLOCK_SKEW_MS)
    }

    /// Orders the backups of one cluster by what they contain. Time only breaks ties, because clocks can be set back.
    pub fn recency(&self, now_ms: u64) -> impl Ord + use<> {
        (self.revision, self.feed_positions.clone(), !self.is_future_dated(now_ms), self.started_ms())
    }

    /// Returns the file of the given kind. Fails unless there is exactly one.
    pub fn file(&self, kind: BackupFileKind) -> Result<&BackupFile, Error> {
        let mut matching = self.files.iter().filter(|file| file.kind == kind);
        match (matching.next(), matching.next()) {
            (Some(file), None) => Ok(file),
            _ => Err(Error::corrupt(MANIFEST_FILE, format!("it must list exactly one file for {kind:?}"))),
        }
    }

    /// The combined size of the listed files.
    pub fn total_bytes(&self) -> u64 {
        self.files.iter().map(|file| file.bytes).sum()
    }

    /// Converts the manifest to its API form.
    pub fn to_proto(&self) -> v1::Backup {
        let file_to_proto = |file: &BackupFile| v1::BackupFile {
            name: file.name.clone(),
            bytes: file.bytes,
            sha256: file.sha256.clone(),
            entries: file.entries,
            numbers: file.numbers,
        };
        v1::Backup {
            name: self.name.clone(),
            state: "complete".into(),
            backup_id: self.backup_id.clone(),
            cluster_id: self.cluster_id.clone(),
            revision: self.revision,
            began_at: self.started_at.clone(),
            completed_at: self.completed_at.clone(),
            software: self.dnc_version.clone(),
            shards: self.shards,
            bytes: self.total_bytes(),
            files: self.files.iter().map(file_to_proto).collect(),
            problem: String::new(),
            encrypted_with: self.encrypted_with.clone(),
        }
    }

    fn checksum(&self) -> String {
        let without_checksum = Manifest { sha256: String::new(), ..self.clone() };
        hex(&Sha256::digest(serde_json::to_vec(&without_checksum).expect("the manifest should serialize to JSON")))
    }
}

/// Parses an RFC 3339 time into Unix milliseconds.
pub fn parse_time_ms(time: &str) -> Option<u64> {
    time.parse::<jiff::Timestamp>().ok()?.as_millisecond().try_into().ok()
}

pub fn table_file(table: Table) -> &'static str {
    match table {
        Table::Active => "suppressions.jsonl",
        Table::Removed => "removed.jsonl",
        Table::Exemptions => "exemptions.jsonl",
        Table::Counts => "counts.jsonl",
        Table::Jobs => "imports.jsonl",
        Table::Answers => "reassigned.jsonl",
    }
}

/// Whether `name` has the form of a backup name: the start time and a random suffix, as in `20261121T155000Z-0123abcd`.
pub fn is_backup_name(name: &str) -> bool {
    let is_valid_byte = |(index, byte): (usize, u8)| match index {
        8 => byte == b'T',
        15 => byte == b'Z',
        16 => byte == b'-',
        17.. => byte.is_ascii_digit() || (b'a'..=b'f').contains(&byte),
        _ => byte.is_ascii_digit(),
    };
    name.len() == 25 && name.bytes().enumerate().all(is_valid_byte)
}

fn is_safe_file_name(name: &str) -> bool {
    let is_allowed = |b: u8| b.is_ascii_lowercase() || b.is_ascii_digit() || b"-_.".contains(&b);
    name != MANIFEST_FILE
        && name.len() <= 128
        && name.starts_with(|c: char| c.is_ascii_lowercase())
        && name.bytes().all(is_allowed)
}

#[cfg(test)]
pub mod tests {
    use super::*;

    const NAME: &str = "20261121T155000Z-0123abcd";

    pub fn manifest() -> Manifest {
        let file = |name: &str, kind| BackupFile {
            name: name.into(),
            kind,
            bytes: 5,
            sha256: "ab".repeat(32),
            entries: 1,
            numbers: 0,
        };
        let version = BackupFileKind::Version { registry: RegistryId(1), version: VersionId(2) };
        Manifest {
            format: PLAINTEXT_FORMAT,
            name: NAME.into(),
            backup_id: RequestId(7).to_string(),
            cluster_id: format!("{:032x}", u128::MAX),
            revision: 9,
            started_at: "2026-11-21T15:50:00Z".into(),
            completed_at: "2026-11-21T15:51:00Z".into(),
            dnc_version: "0.1.0".into(),
            level: 1,
            shards: 16,
            encrypted_with: String::new(),
            feed_positions: None,
            replaced_clusters: Vec::new(),
            copy_of: None,
            marks: BTreeMap::new(),
            files: vec![
                file("catalog.json", BackupFileKind::Catalog),
                file("suppressions.jsonl", BackupFileKind::Table(Table::Active)),
                file("registry-federal-2.blocks", version),
            ],
            sha256: String::new(),
        }
    }

    #[test]
    fn manifest_round_trips_and_detects_bit_flips() {
        let encoded = manifest().encode();
        let read = Manifest::decode(NAME, &encoded).expect("the manifest should decode");
        assert_eq!(Manifest { sha256: String::new(), ..read.clone() }, manifest());
        for index in 0..encoded.len() {
            for bit in 0..8 {
                let mut flipped = encoded.clone();
                flipped[index] ^= 1 << bit;
                // A flip that decodes to the same manifest is harmless.
                if let Ok(other) = Manifest::decode(NAME, &flipped) {
                    assert_eq!(other, read, "byte {index}, bit {bit}");
                }
            }
        }
    }

    #[test]
    fn unknown_format_or_invalid_name_is_rejected() {
        let other = Manifest { format: 3, ..manifest() }.encode();
        assert_eq!(Manifest::decode(NAME, &other), Err(ManifestError::UnsupportedFormat(3)));
        for invalid in ["../x", "a/b", ".x", "", "manifest.json", "A"] {
            let mut other = manifest();
            other.files[0].name = invalid.into();
            assert!(matches!(Manifest::decode(NAME, &other.encode()), Err(ManifestError::Corrupt(_))), "{invalid}");
        }
        assert!(Manifest::decode("20261121T155000Z-0123abce", &manifest().encode()).is_err());
    }

    #[test]
    fn higher_feature_level_is_rejected_before_other_checks() {
        let mut later = serde_json::to_value(manifest()).expect("the manifest should serialize to JSON");
        later["level"] = (MAX_FEATURE_LEVEL + 1).into();
        later["software"] = "7.1.0".into();
        later["format"] = 9.into();
        later["more"] = serde_json::json!([1]);
        let newer = ManifestError::TooNew { dnc_version: "7.1.0".into(), level: MAX_FEATURE_LEVEL + 1 };
        assert_eq!(Manifest::decode(NAME, later.to_string().as_bytes()), Err(newer));
        let level_zero = String::from_utf8(Manifest { level: 0, ..manifest() }.encode()).expect("text");
        assert!(!level_zero.contains("level"), "the first release must be able to read a level 0 manifest");
        assert!(Manifest::decode(NAME, level_zero.as_bytes()).is_ok());
    }

    #[test]
    fn malformed_backup_names_are_rejected() {
        assert!(is_backup_name(NAME));
        for invalid in
            ["", "..", "20261121T155000Z-0123abcg", "20261121T155000Z_0123abcd", "20261121T155000Z-0123abcd/"]
        {
            assert!(!is_backup_name(invalid), "{invalid}");
        }
    }
}
