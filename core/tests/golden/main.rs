//! What is stored stays readable: each type's bytes as releases wrote them, and as this one writes them.
//!
//! `today.txt` holds what this release writes. A change of it is right if it only adds fields with a default, or variants that wait for
//! the cluster's level (see `dnc_core::codec`); `DNC_GOLDEN=write cargo test -p dnc-core --test golden` writes it down. Before a
//! change the file of the last release is kept beside it under that release's name: every file here must open, for good.

mod commands;
mod entries;
mod values;

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::path::{Path, PathBuf};

use dnc_core::codec::{self, CodecError, Stored};
use serde::Serialize;

/// Says whether bytes are a certain value.
type Opens = Box<dyn Fn(&[u8]) -> Result<bool, CodecError>>;

/// A value as this release writes it, and how it is told from bytes of any release.
struct Golden {
    bytes: Vec<u8>,
    opens: Opens,
}

fn golden<T: Stored + Serialize + PartialEq + Debug + 'static>(value: T) -> Golden {
    let bytes = codec::encode(&value);
    Golden { bytes, opens: Box::new(move |bytes| Ok(codec::open::<T>(bytes)? == value)) }
}

fn all() -> BTreeMap<String, Golden> {
    let mut all = BTreeMap::from([
        ("catalog".into(), golden(values::catalog())),
        ("catalog-1".into(), golden(values::catalog_1())),
        ("catalog-2".into(), golden(values::catalog_2())),
        ("catalog-4".into(), golden(values::catalog_4())),
        ("suppression".into(), golden(entries::suppression())),
        ("trace".into(), golden((entries::suppression(), commands::removal()))),
        ("exemption".into(), golden(entries::exemption())),
        ("kept-exemption".into(), golden((entries::exemption(), Some(commands::removal())))),
        ("counts".into(), golden(commands::counts())),
    ]);
    all.extend(values::changes().into_iter().zip(1..).map(|(change, at)| (format!("change-{at:02}"), golden(change))));
    all.extend(
        commands::commands().into_iter().zip(1..).map(|(change, at)| (format!("command-{at:02}"), golden(change))),
    );
    all
}

fn folder() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/golden")
}

/// The names and bytes of a file.
fn read(path: &Path) -> BTreeMap<String, Vec<u8>> {
    let text = std::fs::read_to_string(path).expect("a file of golden bytes");
    let byte = |pair: &[u8]| u8::from_str_radix(std::str::from_utf8(pair).expect("ASCII"), 16).expect("hexadecimal");
    text.lines()
        .map(|line| {
            let (name, digits) = line.split_once(' ').expect("a name and bytes");
            (name.to_owned(), digits.as_bytes().chunks(2).map(byte).collect())
        })
        .collect()
}

#[test]
fn every_type_is_written_as_it_was() {
    let path = folder().join("today.txt");
    if std::env::var_os("DNC_GOLDEN").is_some_and(|what| what == "write") {
        let hex = |bytes: &[u8]| bytes.iter().map(|byte| format!("{byte:02x}")).collect::<String>();
        let lines = all().iter().map(|(name, golden)| format!("{name} {}\n", hex(&golden.bytes))).collect::<String>();
        std::fs::write(&path, lines).expect("written");
    }
    let known = read(&path);
    for (name, golden) in all() {
        assert!(
            known.get(&name) == Some(&golden.bytes),
            "{name} is written otherwise than {} says: may releases that know the old form read the new one, and the other way \
             round? The top of this test says what to do",
            path.display()
        );
    }
}

#[test]
fn what_releases_wrote_opens_as_the_same_value() {
    let all = all();
    let mut files = 0;
    for entry in std::fs::read_dir(folder()).expect("the folder of golden bytes") {
        let path = entry.expect("an entry").path();
        if path.extension().is_none_or(|kind| kind != "txt") {
            continue;
        }
        files += 1;
        for (name, bytes) in read(&path) {
            let opened = (all.get(&name).expect("a value of that name").opens)(&bytes);
            assert!(matches!(opened, Ok(true)), "{name} of {}: {opened:?}", path.display());
        }
    }
    assert!(files > 1, "today's and those of the releases before");
}
