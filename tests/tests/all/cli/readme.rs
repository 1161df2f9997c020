//! Tests the documentation: example commands work, and links and source paths resolve.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::Output;

use anyhow::{Context, Result, ensure};
use dnc_tests::binary::dnc;
use dnc_tests::cluster::{DevCluster, READY_TIMEOUT};
use dnc_tests::wait::until;
use tempfile::TempDir;
use tokio::process::Command;

const PAGES_WITH_SOURCE_PATHS: [&str; 3] =
    ["docs/contributing/glossary.md", "docs/contributing/adding-a-field.md", "docs/contributing/adding-an-endpoint.md"];

fn repo_root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..")
}

/// Returns the page's first `sh` code block.
fn first_sh_block(page: &str) -> Option<&str> {
    let (_, rest) = page.split_once("```sh\n")?;
    Some(rest.split_once("```")?.0)
}

/// Runs shell commands in a temporary directory, with `dnc` on the `PATH`.
pub struct Shell {
    pub dir: TempDir,
}

impl Shell {
    pub fn new() -> Result<Shell> {
        let dir = tempfile::tempdir()?;
        fs::create_dir(dir.path().join("bin"))?;
        symlink(dnc()?, dir.path().join("bin/dnc"))?;
        Ok(Shell { dir })
    }

    pub async fn run(&self, cluster: &DevCluster, lines: &str) -> Result<Output> {
        let path = format!("{}:{}", self.dir.path().join("bin").display(), std::env::var("PATH")?);
        let mut command = Command::new("sh");
        command.args(["-c", lines]).current_dir(self.dir.path()).env("PATH", path);
        command.env("XDG_CONFIG_HOME", self.dir.path());
        command.env("DNC_ROUTER", format!("http://{}", cluster.grpc_addr())).output().await.context("run a shell")
    }
}

#[tokio::test]
async fn example_printed_by_dnc_dev_works_in_any_dir() -> Result<()> {
    let shell = Shell::new()?;
    let cluster = DevCluster::start(&dnc()?, &shell.dir.path().join("data")).await?;
    let example = until(READY_TIMEOUT, "the example", async || {
        let printed = cluster.output()?;
        let example = printed.split_once("try next:").and_then(|(_, rest)| rest.split_once("Press Ctrl-C"));
        Ok(example.map(|(example, _)| example.to_owned()))
    })
    .await?;
    let mut printed = String::new();
    // curl may not be installed.
    for line in example.lines().map(str::trim).filter(|line| !line.starts_with("curl")) {
        let output = shell.run(&cluster, line).await?;
        let code = i32::from(line.starts_with("dnc check"));
        ensure!(output.status.code() == Some(code), "{line}: {output:?}");
        printed.push_str(&String::from_utf8_lossy(&output.stdout));
    }
    ensure!(printed.contains("LISTED") && printed.contains("CLEAR"), "{printed}");
    cluster.stop().await
}

#[tokio::test]
#[ignore = "needs network namespaces: make nightly"]
async fn secured_multi_tenant_example_works() -> Result<()> {
    let page = fs::read_to_string(repo_root().join("docs/reference/tenants.md"))?;
    let example = first_sh_block(&page).context("the page has no sh code block")?;
    let shell = Shell::new()?;
    let path = format!("{}:{}", shell.dir.path().join("bin").display(), std::env::var("PATH")?);
    // The example uses the default ports, so it runs in its own network namespace. Its servers are killed when the
    // first process of the PID namespace exits.
    let mut command = Command::new("timeout");
    command.args(["-s", "KILL", "120", "unshare", "--map-root-user", "--net", "--pid", "--kill-child", "sh", "-ec"]);
    command.arg(format!("ip link set lo up\n{example}")).current_dir(shell.dir.path());
    let output = command.env("PATH", path).env("XDG_CONFIG_HOME", shell.dir.path()).output().await?;
    ensure!(output.status.success() && String::from_utf8_lossy(&output.stdout).contains("CLEAR"), "{output:?}");
    Ok(())
}

/// Finds all Markdown files under `dir`.
fn markdown_files(dir: &Path) -> Result<Vec<PathBuf>> {
    let mut files = Vec::new();
    for entry in fs::read_dir(dir)? {
        let path = entry?.path();
        if path.is_dir() {
            files.extend(markdown_files(&path)?);
        } else if path.extension().is_some_and(|extension| extension == "md") {
            files.push(path);
        }
    }
    Ok(files)
}

/// Whether `page` has a heading for `anchor`. For example, `## A node's disk` has the anchor `a-nodes-disk`.
fn has_heading(page: &str, anchor: &str) -> bool {
    let slug = |heading: &str| {
        let lowercase = heading.trim().to_lowercase();
        lowercase.chars().filter(|c| c.is_alphanumeric() || " -_".contains(*c)).collect::<String>().replace(' ', "-")
    };
    page.lines().any(|line| line.starts_with('#') && slug(line.trim_start_matches('#')) == anchor)
}

#[test]
fn links_between_pages_resolve() -> Result<()> {
    let top = [
        "README.md",
        "ARCHITECTURE.md",
        "CONTRIBUTING.md",
        "chaos/README.md",
        "router/check/read/README.md",
        "tests/bench/README.md",
        "tests/fuzz/README.md",
        "tests/released/README.md",
    ]
    .map(|page| repo_root().join(page));
    for page in markdown_files(&repo_root().join("docs"))?.into_iter().chain(top) {
        let text = fs::read_to_string(&page)?;
        let links = text.split("](").skip(1).filter_map(|rest| Some(rest.split_once(')')?.0));
        for link in links.filter(|link| !link.contains("://")) {
            let (file, anchor) = link.split_once('#').unwrap_or((link, ""));
            let target = if file.is_empty() { page.clone() } else { page.with_file_name(file) };
            ensure!(target.exists(), "{}: {link} is a broken link", page.display());
            let anchor_exists = anchor.is_empty() || has_heading(&fs::read_to_string(&target)?, anchor);
            ensure!(anchor_exists, "{}: there is no heading for {link}", page.display());
        }
    }
    Ok(())
}

#[test]
fn source_paths_in_docs_exist() -> Result<()> {
    for page in PAGES_WITH_SOURCE_PATHS {
        let text = fs::read_to_string(repo_root().join(page))?;
        let quoted = text.split('`').skip(1).step_by(2);
        let paths: Vec<&str> =
            quoted.filter(|word| word.contains('/') && !word.contains(char::is_whitespace)).collect();
        ensure!(paths.len() > 10, "{page} has too few paths: {paths:?}");
        for path in paths {
            ensure!(repo_root().join(path).exists(), "{page}: there is no {path}");
        }
    }
    Ok(())
}
