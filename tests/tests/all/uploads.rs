//! Opt-out, removal and exemption files give the same results at the command line, over REST and over gRPC.

use anyhow::{Result, ensure};
use dnc_proto::v1;
use dnc_proto::v1::upload_service_client::UploadServiceClient;
use dnc_proto::v1::{upload_exemptions_request, upload_removals_request, upload_suppressions_request};
use dnc_tests::http;
use dnc_tests::ordinary::ago;
use serde_json::{Value, json};

use super::routine::Office;

const ADD: &str = "suppression/upload?reason=asked&added_by=crm";
const REMOVE: &str = "suppression/upload-removals?reason=mistake";
const EXEMPT: &str = "exemptions/upload?source=shop&granted_by=crm";

async fn upload(office: &Office, path: &str, file: &str, status: u16) -> Result<Value> {
    let headers = [("content-type", "application/octet-stream")];
    let response =
        http::send(office.dev.rest(), "POST", &format!("/api/v1/dnc/{path}"), &headers, file.to_owned()).await?;
    ensure!(response.status == status, "{path}: {} {}", response.status, response.text());
    response.json()
}

/// The stored fields of the opt-outs of an exchange, with the exchange left out.
fn stored(office: &Office, exchange: u32) -> Result<Vec<String>> {
    let found: Value = serde_json::from_str(&office.run(&format!("suppress search --prefix 312{exchange} -o json"))?)?;
    let shown = |entry: &Value| {
        let fields = ["phone_number", "requested_at", "consumer_name", "added_by", "notes"];
        fields.map(|name| entry[name].as_str().unwrap_or_default()).join("|")[8..].to_owned()
    };
    Ok(found["suppressions"].as_array().into_iter().flatten().map(shown).collect())
}

#[tokio::test]
async fn opt_out_files_are_read_alike_by_the_command_line_and_rest() -> Result<()> {
    let office = Office::open().await?;
    // `#` stands for the area code and exchange.
    let files: [(&str, Result<&[&str], &str>); 7] = [
        ("Landline;WhatsApp\n#0101;#0102\n", Ok(&["0101|||crm|", "0102|||crm|"])),
        (
            "Name,Phone,OPTIN_TIME,UNSUB_TIME,Agent,Notes\nAda,#0101,2019-03-01 10:00:00,2020-11-02 09:00:00,kim,\"a\nb\"\n",
            Ok(&["0101|2020-11-02T09:00:00Z|Ada|kim|a\nb"]),
        ),
        (r##"{"opt_outs":[{"phone":"#0101","opt_out_date":"3/25/2020"}]}"##, Ok(&["0101|2020-03-25T00:00:00Z||crm|"])),
        ("Phone,Do Not Call\n", Ok(&[])),
        ("phone,opted_in,opt_out_date\n#0101,true,2020-01-01\n", Err("contradicts")),
        ("Phone,Origin\n#0101,\n#0102,Inbound call\n", Err("line 3: origin")),
        ("<html><body>Sign in, or call #0101</body></html>", Err("web page")),
    ];
    for (exchange, (file, expected)) in (620..).step_by(2).zip(files) {
        office.write("file", &file.replace('#', &format!("312{exchange}")))?;
        let (command, other) = ("suppress bulk-add file --reason asked --added-by crm", exchange + 1);
        let body = file.replace('#', &format!("312{other}"));
        match expected {
            Ok(_) => drop((office.run(command)?, upload(&office, ADD, &body, 200).await?)),
            Err(words) => {
                office.rejects(command, words)?;
                let problem = upload(&office, ADD, &body, 400).await?.to_string();
                ensure!(problem.contains(words) && !problem.contains("--"), "{problem}");
            }
        }
        for found in [stored(&office, exchange)?, stored(&office, other)?] {
            ensure!(found == expected.unwrap_or_default(), "{file}: {found:?}");
        }
    }
    office.dev.end().await
}

#[tokio::test]
async fn an_upload_can_be_previewed_repeated_and_undone() -> Result<()> {
    let office = Office::open().await?;
    let numbers: String = (0..6_000).map(|line| format!("312620{line:04}\n")).collect();
    let file = format!("Phone\nnone\n{numbers}");
    let preview = upload(&office, "suppression/upload?dry_run=true", &file, 207).await?;
    ensure!((&preview["valid"], &preview["applied"]) == (&json!(6_000), &json!(0)), "{preview}");
    upload(&office, ADD, &file, 400).await?;
    ensure!(stored(&office, 620)?.is_empty());

    let first = upload(&office, &format!("{ADD}&partial=true"), &file, 207).await?;
    ensure!(first["applied"] == 6_000 && first["rejects"] == "Phone,rejected_because\nnone,not a number\n", "{first}");
    let again = format!("{ADD}&partial=true&request_id={}", first["request_id"].as_str().unwrap_or_default());
    upload(&office, &again, &file, 207).await?;
    upload(&office, REMOVE, "phone,dnc\n3126200000,no\n3126205999,yes\n", 400).await?;
    let removal = upload(&office, REMOVE, "3126200000\n3126205999\n", 200).await?;
    ensure!(removal["removed"] == 2, "each number was added once: {removal}");
    office.dev.end().await
}

#[tokio::test]
async fn a_dry_run_fails_where_the_upload_would_fail_as_a_whole() -> Result<()> {
    let office = Office::open().await?;
    upload(&office, &format!("{REMOVE}&dry_run=true&registry=misspelled"), "3126200000\n", 404).await?;
    let (path, header) = (format!("{EXEMPT}&dry_run=true"), "phone,purchase_date\n");
    upload(&office, &format!("{path}&replace=true"), header, 400).await?;
    upload(&office, &path, &format!("{header}3126200000,soon\n"), 207).await?;
    office.dev.end().await
}

#[tokio::test]
async fn files_are_uploaded_in_chunks_over_grpc() -> Result<()> {
    /// The messages of an upload whose chunks end within a line.
    macro_rules! parts {
        ($request:ident, $module:ident, $header:expr, $file:expr) => {{
            let chunks = $file.as_bytes().chunks(7).map(|chunk| $module::Part::Chunk(chunk.to_vec().into()));
            let parts = [$module::Part::Header($header)].into_iter().chain(chunks);
            futures::stream::iter(parts.map(|part| v1::$request { part: Some(part) }).collect::<Vec<_>>())
        }};
    }
    let office = Office::open().await?;
    let mut client = UploadServiceClient::connect(format!("http://{}", office.dev.grpc())).await?;

    let header = v1::UploadSuppressionsHeader { reason: "asked".into(), added_by: "crm".into(), ..Default::default() };
    let parts = parts!(UploadSuppressionsRequest, upload_suppressions_request, header, "3126200000\n3126200001\n");
    ensure!(client.upload_suppressions(parts).await?.into_inner().applied == 2);

    let header = v1::UploadRemovalsHeader { reason: "mistake".into(), ..Default::default() };
    let parts = parts!(UploadRemovalsRequest, upload_removals_request, header, "3126200001\n");
    ensure!(client.upload_removals(parts).await?.into_inner().removed == 1);
    office.run("check 3126200000 --expect listed")?;
    office.run("check 3126200001 --expect clear")?;

    office.run("check 3125550102 --expect listed")?;
    let header = v1::UploadExemptionsHeader { source: "shop".into(), granted_by: "crm".into(), ..Default::default() };
    let file = format!("phone,purchase_date\n3125550102,{}\n", ago(30));
    let parts = parts!(UploadExemptionsRequest, upload_exemptions_request, header, file);
    ensure!(client.upload_exemptions(parts).await?.into_inner().applied == 1);
    office.run("check 3125550102 --expect clear")?;
    office.dev.end().await
}

#[tokio::test]
async fn a_purchase_after_an_old_opt_out_is_exempt_and_a_later_file_can_withdraw_it() -> Result<()> {
    let office = Office::open().await?;
    office.run(&format!("suppress add 3125550100 --reason asked --added-by kim --requested-at {}", ago(60)))?;
    office.run("suppress add 3125550101 --reason asked --added-by kim")?;
    let rows = |lines: &[u32]| -> String {
        lines.iter().fold("Name,Phone,Closed\n".into(), |file, line| format!("{file}A,3125550{line},{}\n", ago(30)))
    };
    upload(&office, EXEMPT, &rows(&[100]), 400).await?;
    let path = format!("{EXEMPT}&column=purchase_date%3DClosed");
    let first = upload(&office, &path, &rows(&[100, 101, 102]), 200).await?;
    ensure!((&first["applied"], &first["superseded"]) == (&json!(2), &json!(1)), "{first}");
    office.run("check 3125550100 --expect listed")?;
    office.run("check 3125550102 --expect clear")?;

    let problem = upload(&office, &format!("{path}&replace=true"), &rows(&[100]), 400).await?.to_string();
    ensure!(problem.contains("force=true") && problem.contains("STILL IN FORCE"), "{problem}");
    ensure!(upload(&office, &format!("{path}&replace=true&force=true"), &rows(&[100]), 200).await?["removed"] == 1);
    office.run("check 3125550102 --expect listed")?;

    // An export carries the date to another tenant.
    office.write("all.csv", &office.run("suppress export --format csv")?)?;
    office.run("tenant create other")?;
    office.run("suppress import all.csv --tenant other")?;
    ensure!(office.run("suppress search --number 3125550100 --tenant other")?.contains(&ago(60).to_string()));
    office.dev.end().await
}
