//! The manual holds: the commands of the README's tour do what stands beside them, and links and paths lead somewhere.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::Output;

use anyhow::{Context, Result, ensure};
use dnc_tests::binary::dnc;
use dnc_tests::cluster::{Dev, READY_LIMIT};
use dnc_tests::wait::until;
use tempfile::TempDir;
use tokio::process::Command;

/// Pages that say where something is in the code.
const MAPS: [&str; 3] = ["docs/glossary.md", "docs/adding-a-field.md", "docs/adding-an-endpoint.md"];

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..")
}

/// The README's one block of the language `sh`. What builds and starts the program stands in another one.
fn tour(readme: &str) -> Option<&str> {
    let (_, rest) = readme.split_once("```sh\n")?;
    Some(rest.split_once("```")?.0)
}

/// The verdict that a line's remark promises.
fn promised(line: &str) -> Option<&str> {
    let remark = line.rsplit_once("# ")?.1;
    let word = remark.split(|c: char| !c.is_ascii_uppercase()).next()?;
    ["CLEAR", "LISTED", "UNKNOWN"].contains(&word).then_some(word)
}

/// A shell in an empty folder that finds `dnc`.
pub struct Shell {
    pub folder: TempDir,
}

impl Shell {
    pub fn new() -> Result<Shell> {
        let folder = tempfile::tempdir()?;
        fs::create_dir(folder.path().join("bin"))?;
        symlink(dnc()?, folder.path().join("bin/dnc"))?;
        Ok(Shell { folder })
    }

    pub async fn run(&self, cluster: &Dev, lines: &str) -> Result<Output> {
        let path = format!("{}:{}", self.folder.path().join("bin").display(), std::env::var("PATH")?);
        let mut command = Command::new("sh");
        command.args(["-c", lines]).current_dir(self.folder.path()).env("PATH", path);
        command.env("XDG_CONFIG_HOME", self.folder.path());
        command.env("DNC_ROUTER", format!("http://{}", cluster.grpc())).output().await.context("run a shell")
    }
}

#[tokio::test]
async fn the_tour_of_the_readme_works_twice() -> Result<()> {
    let readme = fs::read_to_string(root().join("README.md"))?;
    let tour = tour(&readme).context("the README has a block of the language sh")?;
    ensure!(["CLEAR", "LISTED"].iter().all(|verdict| tour.lines().any(|line| promised(line) == Some(verdict))));

    let shell = Shell::new()?;
    let cluster = Dev::start(&dnc()?, &shell.folder.path().join("data")).await?;
    for round in ["first", "second"] {
        follow(&shell, &cluster, tour).await.with_context(|| format!("the {round} time"))?;
    }
    cluster.end().await
}

#[tokio::test]
async fn the_tutorial_works() -> Result<()> {
    let page = fs::read_to_string(root().join("docs/tutorial.md"))?;
    let commands: String = page.split("```sh\n").skip(1).filter_map(|rest| Some(rest.split_once("```")?.0)).collect();
    ensure!(commands.lines().filter_map(promised).count() >= 5, "{commands}");
    let shell = Shell::new()?;
    let cluster = Dev::start(&dnc()?, &shell.folder.path().join("data")).await?;
    follow(&shell, &cluster, &commands).await?;
    cluster.end().await
}

/// Runs each line, and fails unless it gives the verdict that its comment promises.
async fn follow(shell: &Shell, cluster: &Dev, lines: &str) -> Result<()> {
    for line in lines.lines() {
        let done = shell.run(cluster, line).await?;
        // A check's exit code says whether all of its numbers may be called.
        let (verdict, code) = match promised(line) {
            Some("CLEAR") => ("CLEAR", 0),
            Some(other) => (other, 1),
            None => ("", 0),
        };
        ensure!(
            done.status.code() == Some(code) && String::from_utf8_lossy(&done.stdout).contains(verdict),
            "{line}: {done:?}"
        );
    }
    Ok(())
}

#[tokio::test]
async fn the_example_that_dev_prints_works_in_any_folder() -> Result<()> {
    let shell = Shell::new()?;
    let cluster = Dev::start(&dnc()?, &shell.folder.path().join("data")).await?;
    let example = until(READY_LIMIT, "the example", async || {
        let printed = cluster.output()?;
        let example = printed.split_once("try next:").and_then(|(_, rest)| rest.split_once("Press Ctrl-C"));
        Ok(example.map(|(example, _)| example.to_owned()))
    })
    .await?;
    let mut printed = String::new();
    // A machine may lack curl.
    for line in example.lines().map(str::trim).filter(|line| !line.starts_with("curl")) {
        let done = shell.run(&cluster, line).await?;
        let code = i32::from(line.starts_with("dnc check"));
        ensure!(done.status.code() == Some(code), "{line}: {done:?}");
        printed.push_str(&String::from_utf8_lossy(&done.stdout));
    }
    ensure!(printed.contains("LISTED") && printed.contains("CLEAR"), "{printed}");
    cluster.end().await
}

#[tokio::test]
#[ignore = "needs network namespaces: make nightly"]
async fn the_secured_example_for_several_tenants_works() -> Result<()> {
    let page = fs::read_to_string(root().join("docs/tenants.md"))?;
    let example = tour(&page).context("the page has a block of the language sh")?;
    let shell = Shell::new()?;
    let path = format!("{}:{}", shell.folder.path().join("bin").display(), std::env::var("PATH")?);
    // The example uses the default ports, so it gets a network of its own. Its servers end with the namespace's first process.
    let mut command = Command::new("timeout");
    command.args(["-s", "KILL", "120", "unshare", "--map-root-user", "--net", "--pid", "--kill-child", "sh", "-ec"]);
    command.arg(format!("ip link set lo up\n{example}")).current_dir(shell.folder.path());
    let done = command.env("PATH", path).env("XDG_CONFIG_HOME", shell.folder.path()).output().await?;
    ensure!(done.status.success() && String::from_utf8_lossy(&done.stdout).contains("CLEAR"), "{done:?}");
    Ok(())
}

/// All pages in a folder and below it.
fn pages(folder: &Path) -> Result<Vec<PathBuf>> {
    let mut found = Vec::new();
    for entry in fs::read_dir(folder)? {
        let path = entry?.path();
        if path.is_dir() {
            found.extend(pages(&path)?);
        } else if path.extension().is_some_and(|kind| kind == "md") {
            found.push(path);
        }
    }
    Ok(found)
}

/// How a heading is named in a link: `## A node's disk` is `#a-nodes-disk`.
fn has_heading(page: &str, anchor: &str) -> bool {
    let name = |heading: &str| {
        let kept = heading.trim().to_lowercase();
        kept.chars().filter(|c| c.is_alphanumeric() || " -_".contains(*c)).collect::<String>().replace(' ', "-")
    };
    page.lines().any(|line| line.starts_with('#') && name(line.trim_start_matches('#')) == anchor)
}

#[test]
fn links_between_pages_lead_somewhere() -> Result<()> {
    let top = ["README.md", "ARCHITECTURE.md", "CONTRIBUTING.md", "chaos/README.md"].map(|page| root().join(page));
    for page in pages(&root().join("docs"))?.into_iter().chain(top) {
        let text = fs::read_to_string(&page)?;
        let links = text.split("](").skip(1).filter_map(|rest| Some(rest.split_once(')')?.0));
        for link in links.filter(|link| !link.contains("://")) {
            let (file, anchor) = link.split_once('#').unwrap_or((link, ""));
            let target = if file.is_empty() { page.clone() } else { page.with_file_name(file) };
            ensure!(target.exists(), "{}: {link} leads nowhere", page.display());
            let is_there = anchor.is_empty() || has_heading(&fs::read_to_string(&target)?, anchor);
            ensure!(is_there, "{}: there is no heading for {link}", page.display());
        }
    }
    Ok(())
}

#[test]
fn what_pages_say_of_the_code_is_where_they_say() -> Result<()> {
    for page in MAPS {
        let text = fs::read_to_string(root().join(page))?;
        let quoted = text.split('`').skip(1).step_by(2);
        let paths: Vec<&str> =
            quoted.filter(|word| word.contains('/') && !word.contains(char::is_whitespace)).collect();
        ensure!(paths.len() > 10, "{page} names {paths:?}");
        for path in paths {
            ensure!(root().join(path).exists(), "{page}: there is no {path}");
        }
    }
    Ok(())
}
