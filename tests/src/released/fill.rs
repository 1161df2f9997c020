//! Populates a cluster with sample data of every kind, and provides the queries that read it back for compatibility
//! tests.

use std::net::SocketAddr;

use anyhow::{Context, Result, ensure};
use serde_json::Value;

use super::responses::RestQuery;
use crate::http;
use crate::numbers::today;

/// The requests to send. The file's header describes its format.
const REQUESTS: &str = include_str!("../../released/fill.txt");

/// The size of the federal list. All of its numbers are in one area code, so other lists may cover the rest.
const LIST_SIZE: usize = 5_000;

/// Numbers that appear in the requests or match their rules.
const REFERENCED_NUMBERS: [u64; 12] = [
    2015550110, 2015550111, 2015550112, 2015550113, 2015550114, 2015550130, 2015550131, 2015550132, 2015550133,
    2015561234, 2015571239, 9075550100,
];

/// Populates a cluster through a router, and returns the queries that read the data back.
pub async fn fill(router: SocketAddr) -> Result<Vec<RestQuery>> {
    let numbers = listed_numbers();
    // The second list replaces the first and drops 10% of its numbers.
    for list in [&numbers[..], &numbers[LIST_SIZE / 10..]] {
        let list = Value::String(list.join("\n") + "\n");
        send(router, "default", "POST", "import?registry=federal&list_date=TODAY&file_name=list.csv&covers=201", &list)
            .await?;
    }
    send_all(router, REQUESTS).await?;
    Ok(queries(&numbers))
}

/// Sends requests that are written in the format of `fill.txt`.
pub(super) async fn send_all(router: SocketAddr, requests: &str) -> Result<()> {
    for line in requests.lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
        let (tenant, rest) = split_word(line).context("the line has no tenant")?;
        let (method, rest) = split_word(rest).context("the line has no method")?;
        let (path, body) = split_word(rest).unwrap_or((rest, "null"));
        let body = body.replace("TODAY", &today().to_string()).replace("NOW", &jiff::Timestamp::now().to_string());
        send(router, tenant, method, path, &serde_json::from_str(&body)?).await?;
    }
    Ok(())
}

fn split_word(line: &str) -> Option<(&str, &str)> {
    line.split_once(' ').map(|(word, rest)| (word, rest.trim_start()))
}

async fn send(router: SocketAddr, tenant: &str, method: &str, path: &str, body: &Value) -> Result<()> {
    let path = format!("/api/v1/dnc/{}", path.replace("TODAY", &today().to_string()));
    let (content_type, body) = match body {
        Value::String(list) => ("application/octet-stream", list.clone()),
        body => ("application/json", body.to_string()),
    };
    let headers = [("x-dnc-tenant", tenant), ("content-type", content_type)];
    let response = http::send(router, method, &path, &headers, body).await?;
    ensure!(matches!(response.status, 200 | 201), "{method} {path}: {} {}", response.status, response.text());
    Ok(())
}

fn queries(listed: &[String]) -> Vec<RestQuery> {
    let query = |tenant: &str, path: &str| RestQuery { tenant: tenant.into(), path: format!("/api/v1/dnc/{path}") };
    let general_paths =
        ["tenants", "registries", "registries/federal", "registries/nj", "check/2015550112?brand=north"];
    let mut queries = general_paths.map(|path| query("default", path)).to_vec();
    queries.push(query("acme", "suppression?removed=true"));
    // Sample numbers that are on both lists, and some that were only on the first. None has an N11 exchange such as
    // 211, which checks reject.
    let listed = listed.iter().step_by(101).cloned();
    let numbers: Vec<String> = REFERENCED_NUMBERS.iter().map(u64::to_string).chain(listed).collect();
    for tenant in ["default", "acme", "small"] {
        queries.extend(["suppression?prefix=201", "suppression/rules"].map(|path| query(tenant, path)));
        queries.extend(numbers.iter().map(|number| query(tenant, &format!("check/{number}"))));
        queries.extend(["2015550130", "2015550131"].map(|number| query(tenant, &format!("exemptions/{number}"))));
    }
    queries
}

/// Returns numbers that are spread widely enough for every shard to have some.
fn listed_numbers() -> Vec<String> {
    (0..LIST_SIZE).map(|index| format!("201{}", 2_000_000 + index * 1_597)).collect()
}
