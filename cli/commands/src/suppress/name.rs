//! The request id of a file: the same file with the same options has the same one again, on whatever machine. So a load
//! that was broken off goes on where the same command is run again, and what is in is known again.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, BufRead, BufReader};
use std::path::Path;
use std::time::UNIX_EPOCH;

use anyhow::{Context, Result};
use dnc_files::Options;
use dnc_optouts::file::ColumnMapping;
use dnc_proto::v1::AddSuppressionRequest;
use prost::Message;
use sha2::{Digest, Sha256};
use uuid::Uuid;

use super::size::PartSize;

/// The id of a file whose numbers are added with these words. `longest` is the bytes of its longest row.
pub fn of(
    path: &Path,
    longest: usize,
    usual: &AddSuppressionRequest,
    options: &Options,
    mappings: &[ColumnMapping],
) -> Result<Uuid> {
    let mut hash = words(usual);
    mappings.iter().for_each(|mapping| hash.update(format!("{}={}\n", mapping.field, mapping.column)));
    // The defaults add nothing, so that an upload from an earlier release can be resumed.
    if options.csv_column.is_some() || options.default_country != 1 {
        let columns = options.csv_column.as_deref().unwrap_or_default();
        hash.update(options.default_country.to_be_bytes());
        hash.update((columns.len() as u64).to_be_bytes());
        hash.update(columns);
    }
    // Who asks again, after a purchase say, is in a file that was written anew, though it may read the same.
    let written = std::fs::metadata(path).and_then(|known| known.modified());
    let written = written.with_context(|| format!("cannot read {}", path.display()))?;
    let seconds = written.duration_since(UNIX_EPOCH).map_or(0, |since| since.as_secs());
    hash.update(seconds.to_be_bytes());
    read(path, &mut hash).with_context(|| format!("cannot read {}", path.display()))?;
    let digest: [u8; 32] = hash.finalize().into();
    let mut id = [0; 16];
    id.copy_from_slice(&digest[..16]);
    let flags = AddSuppressionRequest { force: false, ..usual.clone() }.encoded_len();
    Ok(PartSize::fitting(longest + flags).load_id(id))
}

fn read(path: &Path, hash: &mut Sha256) -> io::Result<()> {
    let mut file = BufReader::with_capacity(1 << 16, File::open(path)?);
    loop {
        let piece = file.fill_buf()?;
        if piece.is_empty() {
            return Ok(());
        }
        hash.update(piece);
        let read = piece.len();
        file.consume(read);
    }
}

/// What the options say of each entry. How it is asked for, as by `force`, makes no other entries.
fn words(usual: &AddSuppressionRequest) -> Sha256 {
    let AddSuppressionRequest {
        phone_number: _,
        registry,
        reason,
        added_by,
        origin,
        request_id: _,
        source,
        consumer_name,
        notes,
        expires_at,
        expires_in,
        scope,
        metadata,
        force: _,
        requested_at,
    } = usual;
    let expires_in = expires_in.map_or_else(String::new, |seconds| seconds.to_string());
    let texts = [registry, reason, added_by, origin, source, consumer_name, notes, expires_at, &expires_in, scope];
    let metadata: BTreeMap<&String, &String> = metadata.iter().collect();
    let mut hash = Sha256::new();
    hash.update(b"dnc suppress bulk-add 1");
    for text in texts
        .into_iter()
        .chain(Some(requested_at).filter(|date| !date.is_empty()))
        .chain(metadata.into_iter().flat_map(|(key, value)| [key, value]))
    {
        hash.update((text.len() as u64).to_be_bytes());
        hash.update(text);
    }
    hash
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    fn id_of(path: &Path, longest: usize, usual: &AddSuppressionRequest) -> Result<Uuid> {
        of(path, longest, usual, &Options::default(), &[])
    }

    #[test]
    fn another_column_or_country_is_another_request() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let id = |options: Options| of(file.path(), 0, &AddSuppressionRequest::default(), &options, &[]).unwrap();
        assert_ne!(id(Options::default()), id(Options { default_country: 44, ..Options::default() }));
        assert_ne!(id(Options::default()), id(Options { csv_column: Some("2".into()), ..Options::default() }));
    }

    /// Says when a file was written last, in seconds since 1970.
    fn written(path: &Path, at: u64) {
        let file = File::options().write(true).open(path).unwrap();
        file.set_modified(UNIX_EPOCH + Duration::from_secs(at)).unwrap();
    }

    #[test]
    fn the_same_file_and_options_have_the_same_id_and_any_others_another() {
        let folder = tempfile::tempdir().unwrap();
        let id = |text: &str, usual: &AddSuppressionRequest| {
            let path = folder.path().join("numbers.txt");
            std::fs::write(&path, text).unwrap();
            written(&path, 1);
            id_of(&path, 0, usual).unwrap()
        };
        let metadata =
            |pairs: &[(&str, &str)]| pairs.iter().map(|(key, value)| ((*key).into(), (*value).into())).collect();
        let usual = AddSuppressionRequest {
            reason: "asked".into(),
            metadata: metadata(&[("crm", "a"), ("shop", "b"), ("till", "c")]),
            ..AddSuppressionRequest::default()
        };
        let first = id("2015550100\n", &usual);
        assert_eq!(first, id("2015550100\n", &AddSuppressionRequest { force: true, ..usual.clone() }));
        let others = [
            id("2015550101\n", &usual),
            id("2015550100\n", &AddSuppressionRequest { reason: "asked again".into(), ..usual.clone() }),
            id("2015550100\n", &AddSuppressionRequest { expires_in: Some(1), ..usual.clone() }),
            id(
                "2015550100\n",
                &AddSuppressionRequest { reason: String::new(), added_by: "asked".into(), ..usual.clone() },
            ),
            id("2015550100\n", &AddSuppressionRequest { metadata: metadata(&[("crm", "a")]), ..usual }),
        ];
        assert!(!others.contains(&first));
        let path = folder.path().join("numbers.txt");
        std::fs::write(&path, "2015550100\n").unwrap();
        let [then, now] = [1, 2].map(|at| {
            written(&path, at);
            id_of(&path, 0, &AddSuppressionRequest::default()).unwrap()
        });
        assert_ne!(then, now, "a file that was written anew is another request");
    }

    #[test]
    fn force_changes_no_id_however_long_the_rows_are() {
        let file = tempfile::NamedTempFile::new().unwrap();
        for longest in 1_990..2_010 {
            let id =
                |force| id_of(file.path(), longest, &AddSuppressionRequest { force, ..Default::default() }).unwrap();
            assert_eq!(id(false), id(true), "{longest}");
        }
    }

    /// Frozen: a load may be repeated by another release.
    #[test]
    fn an_empty_file_has_this_id() {
        let file = tempfile::NamedTempFile::new().unwrap();
        written(file.path(), 0);
        let id = id_of(file.path(), 0, &AddSuppressionRequest::default()).unwrap();
        assert_eq!((id.get_version_num(), id.to_string().as_str()), (8, "7498c3dd-7000-8d51-a4e2-478a506ed9df"));
    }
}
