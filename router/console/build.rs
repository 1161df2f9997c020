//! Generates the list of files in `assets/` and in the manual, so that the binary embeds all of them.

mod manual;

use std::error::Error;
use std::fmt::Write;
use std::path::Path;
use std::{env, fs};

const DOCS: &str = "../../docs";

fn main() -> Result<(), Box<dyn Error>> {
    let mut list = String::new();
    let embed = |path: String| format!(r#"include_bytes!(concat!(env!("CARGO_MANIFEST_DIR"), "/", {path:?}))"#);
    for name in file_names("assets")? {
        writeln!(list, "({name:?}, {}),", embed(format!("assets/{name}")))?;
    }
    for name in file_names(DOCS)?.into_iter().filter(|name| !name.starts_with("contributing/")) {
        let path = format!("{DOCS}/{name}");
        match name.strip_suffix(".md") {
            Some(page) => {
                let html = manual::render(&fs::read_to_string(path)?);
                writeln!(list, r#"("manual/{page}.html", {html:?}.as_bytes()),"#)?;
            }
            None => writeln!(list, r#"("manual/{name}", {}),"#, embed(path))?,
        }
    }
    Ok(fs::write(Path::new(&env::var("OUT_DIR")?).join("console.rs"), format!("&[{list}]"))?)
}

/// The sorted paths of all files under a directory, relative to it.
fn file_names(root: &str) -> Result<Vec<String>, Box<dyn Error>> {
    println!("cargo::rerun-if-changed={root}");
    let (mut dirs, mut names) = (vec![Path::new(root).to_owned()], Vec::new());
    while let Some(dir) = dirs.pop() {
        for entry in fs::read_dir(dir)? {
            let path = entry?.path();
            if path.is_dir() {
                dirs.push(path);
            } else {
                names.push(path.strip_prefix(root)?.display().to_string());
            }
        }
    }
    names.sort();
    Ok(names)
}
