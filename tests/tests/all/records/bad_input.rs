//! Invalid input is rejected with an error that identifies the item or line, and changes nothing.

use std::io::Write;
use std::time::Duration;

use anyhow::{Result, bail, ensure};
use dnc_core::codec;
use dnc_core::verdict::{Cause, Verdict};
use dnc_proto::internal::node_service_client::NodeServiceClient;
use dnc_proto::internal::{CatalogCopy, GetCatalogRequest, NodeCheckRequest};
use dnc_proto::v1;
use dnc_proto::v1::import_request::Part;
use dnc_tests::cluster::{Cluster, ClusterId, ClusterSize, LOG_FILTER};
use dnc_tests::grpc::{Upload, import_header, parts, verdict};
use dnc_tests::http;
use dnc_tests::numbers::{self, TestNumbers};
use dnc_tests::wait::until;
use serde_json::json;
use tonic::{Code, Status};

/// Clears the fields that record import attempts, which are the only ones that a rejected import may change.
fn without_sync_status(mut registries: v1::ListRegistriesResponse) -> v1::ListRegistriesResponse {
    registries.revision = 0;
    for registry in &mut registries.registries {
        registry.last_sync = None;
        registry.state = String::new();
    }
    registries
}

/// The cluster state that rejected requests must leave unchanged.
struct Baseline {
    registries: v1::ListRegistriesResponse,
    numbers: TestNumbers,
}

// === impl Baseline ===

impl Baseline {
    async fn set_up(cluster: &Cluster) -> Result<Baseline> {
        let numbers = TestNumbers::for_clients(1);
        cluster.import(&numbers.list_files()).await?;
        let registries = without_sync_status(cluster.router(0).await?.registries().await?);
        Ok(Baseline { registries, numbers })
    }

    async fn assert_unchanged(&self, cluster: &Cluster, case: &str) -> Result<()> {
        for index in 0..cluster.routers.len() {
            let router = cluster.router(index).await?;
            let current = without_sync_status(router.registries().await?);
            ensure!(current == self.registries, "{case} changed the registries: {current:?}");
            for (number, expected) in [
                (self.numbers.listed[0], Verdict::Listed),
                (self.numbers.clear[0], Verdict::Clear),
                (self.numbers.writable[0][0], Verdict::Clear),
                (self.numbers.uncovered[0], Verdict::Unknown(Cause::NotCovered)),
            ] {
                let actual = router.check(number).await?;
                ensure!(actual == expected, "{case} changed a verdict: {actual:?} instead of {expected:?}");
            }
        }
        Ok(())
    }
}

/// Fails unless `response` is an error with `code` whose message contains every `expected` string.
fn expect_rejection<T: std::fmt::Debug>(response: Result<T, Status>, code: Code, expected: &[&str]) -> Result<()> {
    let status = match response {
        Err(status) => status,
        Ok(response) => bail!("not rejected: {}", format!("{response:?}").chars().take(500).collect::<String>()),
    };
    ensure!(status.code() == code, "{code:?} expected: {status:?}");
    for fragment in expected {
        ensure!(status.message().contains(fragment), "{fragment:?} is not in {:?}", status.message());
    }
    Ok(())
}

const MALFORMED: [&str; 9] =
    ["", "   ", "hello", "123", "+1 201 555 01000", "2o15550100", "1115550100", "+0 201 555 0100", "٢٠١٥٥٥٠١٠٠"];

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn malformed_numbers_are_rejected_in_single_and_bulk_requests() -> Result<()> {
    let cluster = Cluster::start_small().await?;
    let baseline = Baseline::set_up(&cluster).await?;
    let router = cluster.router(0).await?;
    let rest = cluster.routers[0].http;
    for text in MALFORMED {
        expect_rejection(router.check_text(text).await, Code::InvalidArgument, &["phone_number"])?;
        expect_rejection(router.suppress(text, "").await, Code::InvalidArgument, &["phone_number"])?;
        expect_rejection(router.remove_suppression(text, "").await, Code::InvalidArgument, &["phone_number"])?;
        for (path, body) in [
            ("/api/v1/dnc/check", json!({ "phone_number": text })),
            ("/api/v1/dnc/suppression", json!({ "phone_number": text, "reason": "r", "added_by": "t" })),
        ] {
            let response = http::post(rest, path, &body).await?;
            ensure!(response.status == 400, "{path}: {} {}", response.status, response.text());
            ensure!(response.header("content-type") == "application/problem+json", "{:?}", response.headers);
            ensure!(response.text().contains("phone_number"), "{}", response.text());
        }
    }
    let long = "2".repeat(100_000);
    expect_rejection(router.check_text(&long).await, Code::InvalidArgument, &["phone_number"])?;

    // In a bulk check, each invalid number gets an error at its index, and the valid ones still get verdicts.
    let good = baseline.numbers.listed[0].to_string();
    let texts: Vec<String> = MALFORMED.iter().flat_map(|bad| [(*bad).to_owned(), good.clone()]).collect();
    let response = router.bulk_check(&texts).await?;
    ensure!(response.results.len() == texts.len() && response.total_checked as usize == texts.len());
    ensure!(response.total_errors as usize == MALFORMED.len() && response.total_on_list as usize == texts.len());
    for (index, result) in response.results.iter().enumerate() {
        ensure!(result.correlation_id == index.to_string(), "order: {result:?}");
        if index % 2 == 0 {
            let error = result.error.as_ref();
            ensure!(error.is_some_and(|e| e.code == "invalid_number" && !e.message.is_empty()), "{result:?}");
            ensure!(result.verdict() == v1::Verdict::Unspecified && !result.may_call, "{result:?}");
        } else {
            ensure!(verdict(result)? == Verdict::Listed, "{result:?}");
        }
    }
    baseline.assert_unchanged(&cluster, "a malformed number").await?;
    cluster.passed()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn bulk_check_enforces_size_limits_and_keeps_duplicates() -> Result<()> {
    let cluster = Cluster::start_small().await?;
    let baseline = Baseline::set_up(&cluster).await?;
    let router = cluster.router(0).await?;
    let rest = cluster.routers[0].http;
    let number = baseline.numbers.clear[0].to_string();
    let copies = |count: usize| vec![number.clone(); count];

    expect_rejection(router.bulk_check(&[]).await, Code::InvalidArgument, &["items", "10000"])?;
    expect_rejection(router.bulk_check(&copies(10_001)).await, Code::InvalidArgument, &["items", "10000", "10001"])?;
    ensure!(
        router.bulk_check(&copies(10_000)).await?.results.len() == 10_000,
        "a bulk check of the maximum size should succeed"
    );
    let bulk_path = "/api/v1/dnc/check/bulk";
    for (count, status) in [(0, 400), (1_001, 400), (1_000, 200)] {
        let response = http::post(rest, bulk_path, &json!({ "phone_numbers": copies(count) })).await?;
        ensure!(response.status == status, "{count}: {} {}", response.status, response.text());
        if status == 400 {
            ensure!(
                response.text().contains("phone_numbers") && response.text().contains("1000"),
                "{}",
                response.text()
            );
        }
    }
    // The body is just over the 1 MiB limit. The router reads all of it first, so the response is not cut off.
    let huge = http::post(rest, bulk_path, &json!({ "phone_numbers": copies(70_000) })).await?;
    ensure!(huge.status == 413, "{} {}", huge.status, huge.text());

    // Duplicates in different formats each get their own result.
    let listed = baseline.numbers.listed[0].to_string();
    let national = listed[2..].to_owned();
    let spaced = format!("({}) {}-{}", &national[..3], &national[3..6], &national[6..]);
    let texts = [listed.clone(), number.clone(), national, listed.clone(), spaced, number.clone()];
    let response = router.bulk_check(&texts).await?;
    let verdicts: Vec<Verdict> = response.results.iter().map(verdict).collect::<Result<_>>()?;
    let (clear, on_list) = (Verdict::Clear, Verdict::Listed);
    ensure!(verdicts == [on_list, clear, on_list, on_list, on_list, clear], "{verdicts:?}");
    ensure!(response.total_on_list == 4 && response.total_errors == 0, "{response:?}");
    let response = http::post(rest, bulk_path, &json!({ "phone_numbers": texts })).await?.json()?;
    ensure!(response["results"].as_array().is_some_and(|results| results.len() == texts.len()), "{response}");
    ensure!(response["total_on_list"] == 4, "{response}");
    baseline.assert_unchanged(&cluster, "a bulk check").await?;
    cluster.passed()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unreadable_list_fails_whole_import() -> Result<()> {
    let cluster = Cluster::start_small().await?;
    let baseline = Baseline::set_up(&cluster).await?;
    let router = cluster.router(0).await?;
    let today = numbers::today();
    let day = format!("{}-{}-{}", today.year(), today.month(), today.day());
    let text_name = format!("{day}_901_SAMPLE.txt");
    let zip_name = format!("{day}_901_SAMPLE.txt.zip");
    let lines = "901,5550100\n901,5550101\n";
    let zipped = zip(&text_name, lines.as_bytes())?;
    // A zip bomb: a valid list followed by 100 MiB of newlines.
    let padded = format!("{lines}{}", "\n".repeat(100 << 20));
    let bomb = zip(&text_name, padded.as_bytes())?;
    ensure!(bomb.len() < padded.len() / 500, "the archive should be small: {} bytes", bomb.len());
    let truncated: String = (0..400_000).map(|n| format!("<ph val='555{:04}' />\n", n % 10_000)).collect();
    let truncated = format!("<list type='full' level='ac' val='901' >\n<ac val='901'>\n{truncated}");
    let unclosed_tag =
        format!("<list type='full' level='ac' val='901' >\n<ac val='901'>\n<ph val='{}", "5".repeat(4 << 20));
    let cases: [(&str, &str, Vec<u8>, &[&str]); 13] = [
        ("bytes that are not UTF-8", &text_name, b"901,5550100\n901,\xff\xfe50101\n".to_vec(), &[&text_name, "2"]),
        ("a NUL byte", &text_name, b"901,5550100\n901,555\x000101\n".to_vec(), &[&text_name, "2"]),
        ("a bad line", &text_name, b"901,5550100\n901,5550101\nnonsense\n901,5550102\n".to_vec(), &[&text_name, "3"]),
        ("a truncated last number", &text_name, b"901,5550100\n901,5550101\n901,555".to_vec(), &[&text_name, "3"]),
        ("a number outside the declared area", &text_name, b"901,5550100\n902,5550100\n".to_vec(), &[&text_name, "2"]),
        ("an empty file", &text_name, Vec::new(), &[&text_name]),
        ("an unknown format", &text_name, b"what is this?\nnobody knows\n".to_vec(), &[&text_name]),
        ("a truncated archive", &zip_name, zipped[..zipped.len() - 30].to_vec(), &[&zip_name]),
        ("a corrupt archive", &zip_name, flip_byte(&zipped, zip_data_offset(&text_name)), &["SAMPLE"]),
        ("a zip bomb", &zip_name, bomb, &["SAMPLE", "times the size"]),
        ("a truncated XML list", "endless.xml", truncated.into_bytes(), &["endless.xml", "is truncated"]),
        ("an unclosed XML tag", "tag.xml", unclosed_tag.into_bytes(), &["tag.xml", "longer than"]),
        ("an unknown action", &text_name, b"9015550100,2026-08-29T08:00:00,X\n".to_vec(), &[&text_name]),
    ];
    for (case, name, bytes, expected) in cases {
        let mut header = import_header("federal");
        header.list_date = today.to_string();
        let response = router.import(header, &[Upload::new(name, bytes)]).await;
        expect_rejection(response, Code::InvalidArgument, expected).map_err(|error| error.context(case.to_owned()))?;
        baseline.assert_unchanged(&cluster, case).await?;
    }
    // One invalid file fails the whole import.
    let good = Upload::new(&text_name, lines);
    let bad = Upload::new(&format!("{day}_902_SAMPLE.txt"), "902,5550100\nnonsense\n");
    let response = router.import(import_header("federal"), &[good.clone(), bad]).await;
    expect_rejection(response, Code::InvalidArgument, &["902_SAMPLE.txt", "2"])?;
    baseline.assert_unchanged(&cluster, "a bad file among good ones").await?;
    // The valid file alone is accepted, which shows that it did not cause the rejection.
    let imported = router.import(import_header("federal"), &[good]).await?;
    ensure!(imported.added == 2, "{imported:?}");
    ensure!(router.check(numbers::number(901, 101)).await? == Verdict::Listed);
    cluster.passed()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn invalid_import_and_suppression_arguments_are_rejected() -> Result<()> {
    let cluster = Cluster::start_small().await?;
    let baseline = Baseline::set_up(&cluster).await?;
    let router = cluster.router(0).await?;
    let number = baseline.numbers.clear[0].to_string();
    let file = Upload::from(numbers::list_file(numbers::today(), 901, &[numbers::number(901, 100)]));

    expect_rejection(
        router.import(import_header("nowhere"), std::slice::from_ref(&file)).await,
        Code::NotFound,
        &["registry"],
    )?;
    let into_internal = router.import(import_header("internal"), std::slice::from_ref(&file)).await;
    expect_rejection(
        into_internal,
        Code::FailedPrecondition,
        &["cannot import a list into a registry of type internal"],
    )?;
    expect_rejection(router.suppress(&number, "nowhere").await, Code::NotFound, &["registry"])?;
    expect_rejection(router.remove_suppression(&number, "nowhere").await, Code::NotFound, &["registry"])?;
    expect_rejection(router.suppress(&number, "federal").await, Code::FailedPrecondition, &["list files"])?;
    expect_rejection(router.create_registry("Not A Name", "state").await, Code::InvalidArgument, &["name"])?;
    expect_rejection(router.create_registry("county", "county").await, Code::InvalidArgument, &["type"])?;
    expect_rejection(router.create_registry("federal", "state").await, Code::AlreadyExists, &["name"])?;

    // These imports have no valid coverage or no valid list date.
    let plain = Upload::new("numbers.txt", "901,5550100\n");
    expect_rejection(
        router.import(import_header("federal"), std::slice::from_ref(&plain)).await,
        Code::InvalidArgument,
        &[],
    )?;
    let mut header = import_header("federal");
    header.list_date = "yesterday".into();
    header.covers = vec!["901".into()];
    expect_rejection(
        router.import(header.clone(), std::slice::from_ref(&plain)).await,
        Code::InvalidArgument,
        &["list_date"],
    )?;
    header.list_date = numbers::today().to_string();
    header.covers = vec!["9".into()];
    expect_rejection(router.import(header, &[plain]).await, Code::InvalidArgument, &["covers"])?;

    // Import streams with missing or out-of-order parts.
    let valid = parts(import_header("federal"), std::slice::from_ref(&file));
    let chunk = Part::Chunk(b"901,5550100\n".to_vec().into());
    for (case, invalid) in [
        ("nothing", Vec::new()),
        ("no header", valid[1..].to_vec()),
        ("no file", valid[..1].to_vec()),
        ("bytes before a name", vec![valid[0].clone(), chunk]),
        ("two headers", [&valid[..1], &valid[..]].concat()),
    ] {
        let response = router.import_parts(invalid).await;
        expect_rejection(response, Code::InvalidArgument, &[]).map_err(|error| error.context(case))?;
    }
    for name in ["", "../901.txt", "a\nb"] {
        let response = router.import(import_header("federal"), &[Upload::new(name, file.bytes.clone())]).await;
        expect_rejection(response, Code::InvalidArgument, &["name"])?;
    }
    baseline.assert_unchanged(&cluster, "an invalid import").await?;
    cluster.passed()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn process_from_another_cluster_is_rejected() -> Result<()> {
    let cluster = Cluster::start().await?;
    let baseline = Baseline::set_up(&cluster).await?;
    let cluster_id = cluster.id().await?;
    let node = cluster.nodes[0].grpc;

    // RPCs that carry another cluster's ID, or no ID.
    let foreign_id = ClusterId("0123456789abcdef0123456789abcdef".into());
    for sent_id in [Some(&foreign_id), None] {
        let mut message = NodeCheckRequest { view: 1, request_id: "stranger".into(), ..NodeCheckRequest::default() };
        message.push_shard(0, 0, [baseline.numbers.listed[0].to_u64()].into_iter());
        let request = match sent_id {
            Some(foreign_id) => foreign_id.request(message)?,
            None => tonic::Request::new(message),
        };
        let response = NodeServiceClient::new(cluster.channel(node, dnc_tls::Role::Node)?).check(request).await;
        expect_rejection(response, Code::FailedPrecondition, &["cluster", &cluster_id.0])?;
    }
    let request = foreign_id.request(GetCatalogRequest { newer_than: 0 })?;
    let response = NodeServiceClient::new(cluster.channel(node, dnc_tls::Role::Node)?).get_catalog(request).await;
    expect_rejection(response, Code::FailedPrecondition, &["cluster", &cluster_id.0])?;
    ensure!(cluster.node_replicas(node, &foreign_id, /* checksums */ false).await.is_err());
    ensure!(
        cluster.node_replicas(node, &cluster_id, /* checksums */ false).await.is_ok(),
        "the cluster's own ID should be accepted"
    );

    let mut other = Cluster::start_unlocked(ClusterSize { meta: 1, nodes: 3, routers: 0 }, LOG_FILTER).await?;
    ensure!(other.id().await? != cluster_id, "the clusters should have different IDs");
    // Another cluster's catalog is rejected, regardless of its revision and of the cluster ID in the request.
    let mut foreign_catalog = other.catalog().await?;
    foreign_catalog.revision += 1_000_000;
    let copy = CatalogCopy { revision: foreign_catalog.revision, catalog: codec::encode(&foreign_catalog) };
    for sent_id in [&cluster_id, &foreign_id] {
        let response = NodeServiceClient::new(cluster.channel(node, dnc_tls::Role::Node)?)
            .offer_catalog(sent_id.request(copy.clone())?)
            .await;
        expect_rejection(response, Code::FailedPrecondition, &["cluster"])?;
    }

    // A node tries to join with another cluster's data directory.
    let nodes = cluster.catalog().await?.nodes;
    let voters: Vec<String> = cluster.meta.iter().map(|voter| voter.grpc.to_string()).collect();
    let stray = &mut other.nodes[0];
    stray.kill9()?;
    stray.set_flag("--meta", &voters.join(","))?;
    stray.spawn()?;
    until(Duration::from_secs(60), "the stray node to exit", || {
        let running = stray.is_running();
        async move { Ok((!running).then_some(())) }
    })
    .await?;
    let log = stray.log_text()?;
    let last = log.lines().last().unwrap_or_default();
    ensure!(last.contains("belongs to cluster"), "the node did not log why it exited: {last:?}");
    let catalog = cluster.catalog().await?;
    ensure!(catalog.nodes == nodes, "the stray node was admitted: {:?}", catalog.nodes);
    baseline.assert_unchanged(&cluster, "a stray node").await?;
    other.passed()?;
    cluster.passed()
}

/// Builds a zip archive that contains 1 file.
fn zip(name: &str, content: &[u8]) -> Result<Vec<u8>> {
    let mut archive = zip::ZipWriter::new(std::io::Cursor::new(Vec::new()));
    archive.start_file(name, zip::write::SimpleFileOptions::default())?;
    archive.write_all(content)?;
    Ok(archive.finish()?.into_inner())
}

/// Returns an offset in the compressed data of a `zip` result, past the 30-byte header and the file name.
fn zip_data_offset(name: &str) -> usize {
    30 + name.len() + 4
}

/// Returns a copy of `bytes` with the byte at `offset` inverted.
fn flip_byte(bytes: &[u8], offset: usize) -> Vec<u8> {
    let mut bytes = bytes.to_vec();
    if let Some(byte) = bytes.get_mut(offset) {
        *byte ^= 0xff;
    }
    bytes
}
