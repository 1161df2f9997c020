//! Oversized requests, single or concurrent, do not exhaust a router's memory.

use anyhow::{Result, ensure};
use dnc_proto::endpoint;
use dnc_tests::cluster::{Cluster, ClusterSize};
use dnc_tests::{http, numbers};
use futures::future::try_join_all;
use http_body_util::{BodyExt, Full};
use hyper::body::Bytes;
use tonic::codegen::Service;
use tonic::transport::Channel;
use tonic::{Code, Status};

const MAX_ROUTER_MEMORY_BYTES: u64 = 1 << 30;

/// Builds a gRPC message of about `bytes` bytes that consists of empty items of the repeated field `field`.
fn message_of_empty_items(field: u8, bytes: usize) -> Bytes {
    let message = [field << 3 | 2, 0].repeat(bytes / 2);
    [&[0][..], &u32::try_from(message.len()).expect("16 MiB at most").to_be_bytes(), &message].concat().into()
}

async fn call(mut channel: Channel, path: &str, message: Bytes) -> Result<Code> {
    let request = hyper::Request::post(path).header("content-type", "application/grpc").header("te", "trailers");
    std::future::poll_fn(|context| channel.poll_ready(context)).await?;
    let (head, body) = channel.call(request.body(tonic::body::Body::new(Full::new(message)))?).await?.into_parts();
    let trailers = match Status::from_header_map(&head.headers) {
        Some(status) => return Ok(status.code()),
        None => body.collect().await?.trailers().cloned().unwrap_or_default(),
    };
    Ok(Status::from_header_map(&trailers).map_or(Code::Unknown, |status| status.code()))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn oversized_requests_are_rejected_and_router_stays_under_1_gib() -> Result<()> {
    let cluster =
        Cluster::start_in(ClusterSize { meta: 1, nodes: 3, routers: 1 }, &mut dnc_tests::cluster::Loopback).await?;
    let router = cluster.router(0).await?;
    let mut fields_tested = 0;
    for method in endpoint::all().filter(|endpoint| endpoint.path.starts_with("/dnc.v1.")) {
        let code = call(router.channel(), method.path, message_of_empty_items(1, (16 << 20) + 2)).await?;
        ensure!([Code::OutOfRange, Code::InvalidArgument].contains(&code), "{} over its limit: {code:?}", method.path);
        // Find the fields with a declared item limit. They take more memory when decoded than on the wire. `[5..]`
        // skips the gRPC frame header.
        let has_item_limit = |field: &u8| {
            method.request.count(&message_of_empty_items(*field, 400_000)[5..], &mut Default::default()).is_err()
        };
        for field in (1..16).filter(has_item_limit) {
            for bytes in [4 << 20, 16 << 20] {
                let code = call(router.channel(), method.path, message_of_empty_items(field, bytes)).await?;
                ensure!(
                    [Code::OutOfRange, Code::InvalidArgument].contains(&code),
                    "{} field {field}: {code:?}",
                    method.path
                );
            }
            fields_tested += 1;
        }
    }
    ensure!(fields_tested >= 15, "only {fields_tested} repeated fields were found");

    let (message, json) =
        (message_of_empty_items(1, 16 << 20), Bytes::from(format!("{{\"items\":[{}{{}}]}}", "{},".repeat(5_000_000))));
    let concurrent = (0..80).map(async |_| {
        let connection = cluster.router(0).await?;
        let code =
            call(connection.channel(), "/dnc.v1.SuppressionService/BulkAddSuppressions", message.clone()).await?;
        ensure!([Code::ResourceExhausted, Code::InvalidArgument].contains(&code), "{code:?}");
        let headers = [("content-type", "application/json")];
        // A rejection can close the connection while the body is being sent.
        let reply =
            http::send(cluster.routers[0].http, "POST", "/api/v1/dnc/suppression/bulk", &headers, json.clone()).await;
        ensure!(reply.is_err() || reply.is_ok_and(|reply| [413, 429].contains(&reply.status)));
        Ok(())
    });
    try_join_all(concurrent).await?;

    router.suppress(&numbers::number(312, 142).to_string(), "").await?;
    let (_, peak) = cluster.routers[0].memory()?;
    ensure!(peak < MAX_ROUTER_MEMORY_BYTES, "the router's peak memory was {peak} bytes");
    cluster.passed()
}
