//! Tests that a file that would exhaust a router's memory, CPU time or disk fails only its own upload.

use std::io::{Cursor, Write};
use std::path::Path;

use anyhow::{Context, Result, ensure};
use dnc_tests::binary::dnc;
use dnc_tests::cluster::{DevCluster, READY_TIMEOUT};
use dnc_tests::http::{self, Response};
use dnc_tests::wait::until;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use tokio::io::AsyncWriteExt;
use zip::write::SimpleFileOptions;

const SCRUB: &str = "/api/v1/dnc/scrub";
const PREVIEW: &str = "/api/v1/dnc/scrub?dry_run=true";
const OPT_OUTS: &str = "/api/v1/dnc/suppression/upload?reason=a&added_by=b";
const RELATIONSHIPS: &str = "http://schemas.openxmlformats.org/officeDocument/2006/relationships";
const LEADS: &str = r#"<row r="1"><c r="A1" t="inlineStr"><is><t>phone</t></is></c></row><row r="2"><c r="A2"><v>2015550100</v></c></row>"#;

fn zip(members: &[(&str, &[u8])]) -> Result<Vec<u8>> {
    let mut zip = zip::ZipWriter::new(Cursor::new(Vec::new()));
    for (name, content) in members {
        zip.start_file(*name, SimpleFileOptions::default())?;
        zip.write_all(content)?;
    }
    Ok(zip.finish()?.into_inner())
}

/// A workbook whose sheets all have these rows. The first `hidden` of them are hidden.
fn workbook(rows: &str, (sheets, hidden): (usize, usize), strings: &str, styles: &str) -> Result<Vec<u8>> {
    let sheet = |index| {
        let state = if index < hidden { "hidden" } else { "visible" };
        format!(r#"<sheet name="s{index}" sheetId="{index}" state="{state}" r:id="r1"/>"#)
    };
    let sheets: String = (0..sheets).map(sheet).collect();
    let relationship = |kind: &str, target: &str| {
        format!(
            r#"<Relationships><Relationship Id="r1" Type="{RELATIONSHIPS}/{kind}" Target="{target}"/></Relationships>"#
        )
    };
    let parts = [
        ("_rels/.rels", relationship("officeDocument", "xl/workbook.xml")),
        ("xl/workbook.xml", format!(r#"<workbook xmlns:r="{RELATIONSHIPS}"><sheets>{sheets}</sheets></workbook>"#)),
        ("xl/_rels/workbook.xml.rels", relationship("worksheet", "worksheets/1.xml")),
        ("xl/worksheets/1.xml", format!("<worksheet><sheetData>{rows}</sheetData></worksheet>")),
        ("xl/sharedStrings.xml", format!("<sst>{strings}</sst>")),
        ("xl/styles.xml", format!("<styleSheet>{styles}</styleSheet>")),
    ];
    zip(&parts.each_ref().map(|(name, xml)| (*name, xml.as_bytes())))
}

/// A workbook of 2 kB whose styles take gigabytes, because each has a copy of the font's name.
fn style_bomb() -> Result<Vec<u8>> {
    let (font, styles) = ("x".repeat(100_000), r#"<xf fontId="0"/>"#.repeat(24_000));
    workbook(
        LEADS,
        (1, 0),
        "",
        &format!(r#"<fonts><font><name val="{font}"/></font></fonts><cellXfs>{styles}</cellXfs>"#),
    )
}

async fn upload(dev: &DevCluster, path: &str, file: Vec<u8>) -> Result<Response> {
    http::send(dev.rest_addr(), "POST", path, &[], file).await
}

async fn expect_rejection(dev: &DevCluster, path: &str, file: Vec<u8>, expected: &str) -> Result<()> {
    let response = upload(dev, path, file).await?;
    ensure!(
        response.status == 400 && response.text().contains(expected),
        "{path}: expected {expected}: {}",
        response.text()
    );
    Ok(())
}

fn child_pid(dev: &DevCluster) -> Result<Option<i32>> {
    let parent = format!("PPid:\t{}\n", dev.pid().context("the server has exited")?);
    let is_child =
        |process: &Path| std::fs::read_to_string(process.join("status")).is_ok_and(|text| text.contains(&parent));
    let mut children = std::fs::read_dir("/proc")?.flatten().filter(|entry| is_child(&entry.path()));
    Ok(children.find_map(|entry| entry.file_name().to_str()?.parse().ok()))
}

#[tokio::test]
async fn oversized_files_are_rejected_by_name_of_the_limit_after_the_binary_was_deleted() -> Result<()> {
    let directory = tempfile::tempdir()?;
    let binary = directory.path().join("dnc");
    std::fs::hard_link(dnc()?, &binary)
        .or_else(|_| std::fs::copy(dnc()?, &binary).map(drop).map_err(anyhow::Error::from))?;
    let dev = DevCluster::start(&binary, &directory.path().join("data")).await?;
    std::fs::remove_file(&binary)?;

    for path in [SCRUB, PREVIEW, "/api/v1/dnc/calls/upload", OPT_OUTS] {
        expect_rejection(&dev, path, style_bomb()?, "limit of 128 MiB of memory").await?;
    }
    let shared_text = format!("<row>{}</row>", r#"<c t="s"><v>0</v></c>"#.repeat(1_000));
    let long_name = format!("{}\n{}", "x".repeat(60_000), "2015550100\n".repeat(10_000));
    let wide = format!("phone{}\n{}", ",c".repeat(1_000), "2015550100\n".repeat(200_000));
    for (file, expected) in [
        (workbook(&shared_text, (1, 0), &format!("<si><t>{}</t></si>", "x".repeat(3 << 20)), "")?, "is longer than"),
        (workbook(LEADS, (1, 0), "", &"<xf/>".repeat(3 << 20))?, "compression_ratio_too_high"),
        (workbook(LEADS, (1_001, 0), "", "")?, "more than 1000 sheets"),
        (
            workbook(
                &LEADS.replace("</row>", r#"<c t="s"><v>0</v></c></row>"#),
                (1, 0),
                &format!("<si><t>{}</t></si>", "x".repeat(40_000)),
                "",
            )?,
            "Excel's limit",
        ),
        (workbook(LEADS, (201, 0), "", "")?, "more than 200 sheets"),
        (zip(&[("a.csv", "2015550100\n".repeat(1 << 20).as_bytes())])?, "compression_ratio_too_high"),
        (zip(&[("a.csv", wide.as_bytes())])?, "results_too_large"),
    ] {
        expect_rejection(&dev, SCRUB, file, expected).await?;
    }
    ensure!(upload(&dev, &format!("{SCRUB}?csv_column=1"), long_name.into()).await?.status == 200);

    let (many_sheets, name) = (workbook(LEADS, (600, 0), "", "")?, r#"<c t="str"><v>z</v></c>"#);
    let many_columns = workbook(&LEADS.replacen("</row>", &(name.repeat(1_000) + "</row>"), 1), (60, 0), "", "")?;
    expect_rejection(&dev, OPT_OUTS, many_columns, "more than 50000 columns").await?;
    expect_rejection(&dev, OPT_OUTS, zip(&[("a.xlsx", &many_sheets), ("b.xlsx", &many_sheets)])?, "too_many_files")
        .await?;

    let ordinary = workbook(LEADS, (2, 0), "", "")?;
    for file in [zip(&[("leads.xlsx", &ordinary)])?, ordinary, br#"[{"phone": 2015550100}]"#.into()] {
        let preview = upload(&dev, PREVIEW, file).await?.json()?;
        ensure!(preview["tables"][0]["numbers"] == 1, "{preview}");
    }
    ensure!(child_pid(&dev)?.is_none(), "a process outlived its request");
    dev.stop().await
}

#[tokio::test]
async fn unpacking_ends_when_its_client_leaves_and_is_retryable_when_killed() -> Result<()> {
    let directory = tempfile::tempdir()?;
    let dev = DevCluster::start(&dnc()?, &directory.path().join("data")).await?;
    // Each hidden sheet is searched for a phone number, and yields no text. The padding raises the CPU limit.
    let padding: String = (0..1 << 20).map(|_| format!("{:016x}", rand::random::<u64>())).collect();
    let slow =
        workbook(&"<row><c><v>1</v></c></row>".repeat(300_000), (1_000, 1_000), &format!("<!--{padding}-->"), "")?;
    for path in [SCRUB, PREVIEW, OPT_OUTS] {
        let mut client = tokio::net::TcpStream::connect(dev.rest_addr()).await?;
        let head = format!("POST {path} HTTP/1.1\r\nhost: localhost\r\ncontent-length: {}\r\n\r\n", slow.len());
        client.write_all(&[head.as_bytes(), &slow].concat()).await?;
        until(READY_TIMEOUT, "the unpacking to start", async || child_pid(&dev)).await?;
        drop(client);
        until(READY_TIMEOUT, "the unpacking to end", async || Ok(child_pid(&dev)?.is_none().then_some(()))).await?;

        let kill_child = async {
            let pid = until(READY_TIMEOUT, "the unpacking to start", async || child_pid(&dev)).await?;
            Ok(kill(Pid::from_raw(pid), Signal::SIGKILL)?)
        };
        let (response, ()) = tokio::try_join!(upload(&dev, path, slow.clone()), kill_child)?;
        ensure!(response.status == 503, "{path}: {}", response.text());
    }
    dev.stop().await
}
