//! Generates the list of files in `assets/` and of the manual's pages, so that the binary embeds all of them.

mod manual;

use std::error::Error;
use std::fmt::Write;
use std::path::Path;
use std::{env, fs};

fn main() -> Result<(), Box<dyn Error>> {
    println!("cargo::rerun-if-changed=assets");
    let root = Path::new(&env::var("CARGO_MANIFEST_DIR")?).join("assets");
    let (mut dirs, mut names) = (vec![root.clone()], Vec::new());
    while let Some(dir) = dirs.pop() {
        for entry in fs::read_dir(dir)? {
            let path = entry?.path();
            if path.is_dir() {
                dirs.push(path);
            } else {
                names.push(path.strip_prefix(&root)?.display().to_string());
            }
        }
    }
    names.sort();
    let mut list = String::new();
    for name in names {
        let path = format!("/assets/{name}");
        writeln!(list, r#"({name:?}, include_bytes!(concat!(env!("CARGO_MANIFEST_DIR"), {path:?}))),"#)?;
    }
    for page in manual::PAGES {
        let path = format!("../../docs/{page}.md");
        println!("cargo::rerun-if-changed={path}");
        writeln!(
            list,
            r#"("manual/{page}.html", {:?}.as_bytes()),"#,
            manual::render(page, &fs::read_to_string(path)?)
        )?;
    }
    Ok(fs::write(Path::new(&env::var("OUT_DIR")?).join("console.rs"), format!("&[{list}]"))?)
}
