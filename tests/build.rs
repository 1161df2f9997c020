//! Compiles the current .proto files (as `today`) and those of every release, for the compatibility check in
//! `src/released/grpc.rs`.

use std::error::Error;
use std::fs;
use std::path::{Path, PathBuf};

use protox::prost::Message;

fn main() -> Result<(), Box<dyn Error>> {
    for path in ["released", CURRENT_PROTO_DIRS[0], CURRENT_PROTO_DIRS[1]] {
        println!("cargo:rerun-if-changed={path}");
    }
    compile("today", &CURRENT_PROTO_DIRS.map(PathBuf::from))?;
    for release in fs::read_dir("released")? {
        let release = release?;
        let protos = release.path().join("proto");
        if protos.is_dir() {
            compile(&release.file_name().to_string_lossy(), &[protos])?;
        }
    }
    Ok(())
}

/// The current .proto files of the public and internal APIs.
const CURRENT_PROTO_DIRS: [&str; 2] = ["../proto/proto", "../consensus/proto"];

/// Writes the descriptors of all .proto files under `dirs` to `$OUT_DIR/<name>.protos`.
fn compile(name: &str, dirs: &[PathBuf]) -> Result<(), Box<dyn Error>> {
    let mut files = Vec::new();
    for dir in dirs {
        find_protos(dir, &mut files)?;
    }
    let descriptors = protox::compile(files, dirs)?;
    let out = Path::new(&std::env::var("OUT_DIR")?).join(format!("{name}.protos"));
    Ok(fs::write(out, descriptors.encode_to_vec())?)
}

fn find_protos(dir: &Path, files: &mut Vec<PathBuf>) -> std::io::Result<()> {
    for entry in fs::read_dir(dir)? {
        let path = entry?.path();
        if path.is_dir() {
            find_protos(&path, files)?;
        } else if path.extension().is_some_and(|extension| extension == "proto") {
            files.push(path);
        }
    }
    Ok(())
}
