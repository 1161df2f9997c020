//! Golden tests that keep stored data readable: each type's encoding in past releases and in the current code.
//!
//! `today.txt` contains the current encodings. It may change only by adding fields that have a default, or variants
//! that are gated on the cluster's feature level (see `dnc_core::codec`). To regenerate it, run
//! `DNC_GOLDEN=write cargo test -p dnc-core --test golden`. First save the last release's file next to it, under that
//! release's name. Every file in this directory must remain decodable forever.

mod attempts;
mod commands;
mod entries;
mod state_law;
mod succession;
mod undo;
mod values;

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::path::{Path, PathBuf};

use dnc_core::codec::{self, CodecError, StoredType};
use serde::Serialize;

/// Decodes bytes and returns whether they equal the expected value.
type DecodeCheck = Box<dyn Fn(&[u8]) -> Result<bool, CodecError>>;

/// A value's current encoding, and a check that bytes from any release decode to that value.
struct Golden {
    bytes: Vec<u8>,
    decodes_to_value: DecodeCheck,
}

fn golden<T: StoredType + Serialize + PartialEq + Debug + 'static>(value: T) -> Golden {
    let bytes = codec::encode(&value);
    Golden { bytes, decodes_to_value: Box::new(move |bytes| Ok(codec::decode_stored::<T>(bytes)? == value)) }
}

/// For a type that release 0.1 did not have.
fn golden_since_level_6<T: serde::de::DeserializeOwned + Serialize + PartialEq + 'static>(value: T) -> Golden {
    let bytes = codec::encode(&value);
    Golden { bytes, decodes_to_value: Box::new(move |bytes| Ok(codec::decode::<T>(bytes)? == value)) }
}

fn all_cases() -> BTreeMap<String, Golden> {
    let mut cases = BTreeMap::from([
        ("catalog".into(), golden(values::catalog())),
        ("catalog-1".into(), golden(values::catalog_1())),
        ("catalog-2".into(), golden(values::catalog_2())),
        ("catalog-4".into(), golden(values::catalog_4())),
        ("catalog-6".into(), golden(succession::catalog_6())),
        ("state-rules".into(), golden(state_law::catalog())),
        ("refusal".into(), golden(state_law::refusal())),
        ("attempts".into(), golden_since_level_6(attempts::attempts())),
        ("answers".into(), golden_since_level_6(attempts::answers())),
        ("violations".into(), golden_since_level_6(values::grouped_violations())),
        ("suppression".into(), golden(entries::suppression())),
        ("trace".into(), golden((entries::suppression(), commands::removal()))),
        ("exemption".into(), golden(entries::exemption())),
        ("kept-exemption".into(), golden((entries::exemption(), Some(commands::removal())))),
        ("counts".into(), golden(commands::counts())),
    ]);
    cases.extend(
        values::changes().into_iter().zip(1..).map(|(change, index)| (format!("change-{index:02}"), golden(change))),
    );
    cases.extend(
        succession::changes()
            .into_iter()
            .zip(1..)
            .map(|(change, index)| (format!("level-6-{index:02}"), golden(change))),
    );
    cases.extend(
        commands::commands()
            .into_iter()
            .zip(1..)
            .map(|(command, index)| (format!("command-{index:02}"), golden(command))),
    );
    cases.extend(
        undo::commands().into_iter().zip(1..).map(|(command, index)| (format!("undo-{index:02}"), golden(command))),
    );
    cases
}

fn golden_dir() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/golden")
}

/// Parses a golden file into the bytes of each named value.
fn read_golden_file(path: &Path) -> BTreeMap<String, Vec<u8>> {
    let text = std::fs::read_to_string(path).expect("the golden file should be readable");
    let byte = |pair: &[u8]| u8::from_str_radix(std::str::from_utf8(pair).expect("ASCII"), 16).expect("hexadecimal");
    text.lines()
        .map(|line| {
            let (name, digits) = line.split_once(' ').expect("each line should have a name and hex bytes");
            (name.to_owned(), digits.as_bytes().chunks(2).map(byte).collect())
        })
        .collect()
}

#[test]
fn encodings_match_golden_file() {
    let path = golden_dir().join("today.txt");
    if std::env::var_os("DNC_GOLDEN").is_some_and(|mode| mode == "write") {
        let hex = |bytes: &[u8]| bytes.iter().map(|byte| format!("{byte:02x}")).collect::<String>();
        let lines =
            all_cases().iter().map(|(name, golden)| format!("{name} {}\n", hex(&golden.bytes))).collect::<String>();
        std::fs::write(&path, lines).expect("write the golden file");
    }
    let expected = read_golden_file(&path);
    for (name, golden) in all_cases() {
        assert!(
            expected.get(&name) == Some(&golden.bytes),
            "the encoding of {name} differs from {}. Can older releases read the new form, and vice \
             versa? See the instructions at the top of this file",
            path.display()
        );
    }
}

#[test]
fn released_encodings_decode_to_the_same_values() {
    let cases = all_cases();
    let mut files = 0;
    for entry in std::fs::read_dir(golden_dir()).expect("list the golden directory") {
        let path = entry.expect("read a directory entry").path();
        if path.extension().is_none_or(|extension| extension != "txt") {
            continue;
        }
        files += 1;
        for (name, bytes) in read_golden_file(&path) {
            let result = (cases.get(&name).expect("each stored name should have a test case").decodes_to_value)(&bytes);
            assert!(matches!(result, Ok(true)), "{name} of {}: {result:?}", path.display());
        }
    }
    assert!(files > 1, "expected today.txt and at least one earlier release's file");
}
