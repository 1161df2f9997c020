//! Fills a cluster with a little of everything, and knows the questions whose answers show it.

use std::net::SocketAddr;

use anyhow::{Context, Result, ensure};
use serde_json::Value;

use super::answers::Question;
use crate::http;
use crate::numbers::today;

/// What is sent; its first lines say how to read it.
const REQUESTS: &str = include_str!("../../released/fill.txt");

/// Numbers on the federal list, all of one area code: other lists may cover the rest.
const LISTED: usize = 5_000;

/// Numbers that the requests name, or that rules match.
const TOUCHED: [u64; 12] = [
    2015550110, 2015550111, 2015550112, 2015550113, 2015550114, 2015550130, 2015550131, 2015550132, 2015550133,
    2015561234, 2015571239, 9075550100,
];

/// Fills a cluster through one of its routers. The answers to these questions show what it holds then.
pub async fn fill(router: SocketAddr) -> Result<Vec<Question>> {
    let numbers = listed();
    // The second list changes the first one.
    for list in [&numbers[..], &numbers[LISTED / 10..]] {
        let list = Value::String(list.join("\n") + "\n");
        send(router, "default", "POST", "import?registry=federal&list_date=TODAY&file_name=list.csv&covers=201", &list)
            .await?;
    }
    send_all(router, REQUESTS).await?;
    Ok(questions(&numbers))
}

/// Sends requests that are written in the format of `fill.txt`.
pub(super) async fn send_all(router: SocketAddr, requests: &str) -> Result<()> {
    for line in requests.lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
        let (tenant, rest) = word(line).context("a tenant")?;
        let (method, rest) = word(rest).context("a method")?;
        let (path, body) = word(rest).unwrap_or((rest, "null"));
        let body = body.replace("TODAY", &today().to_string()).replace("NOW", &jiff::Timestamp::now().to_string());
        send(router, tenant, method, path, &serde_json::from_str(&body)?).await?;
    }
    Ok(())
}

fn word(line: &str) -> Option<(&str, &str)> {
    line.split_once(' ').map(|(word, rest)| (word, rest.trim_start()))
}

async fn send(router: SocketAddr, tenant: &str, method: &str, path: &str, body: &Value) -> Result<()> {
    let path = format!("/api/v1/dnc/{}", path.replace("TODAY", &today().to_string()));
    let (kind, body) = match body {
        Value::String(list) => ("application/octet-stream", list.clone()),
        body => ("application/json", body.to_string()),
    };
    let headers = [("x-dnc-tenant", tenant), ("content-type", kind)];
    let response = http::send(router, method, &path, &headers, body).await?;
    ensure!(matches!(response.status, 200 | 201), "{method} {path}: {} {}", response.status, response.text());
    Ok(())
}

fn questions(listed: &[String]) -> Vec<Question> {
    let ask = |tenant: &str, path: &str| Question { tenant: tenant.into(), path: format!("/api/v1/dnc/{path}") };
    let of_all = ["tenants", "registries", "registries/federal", "registries/nj", "check/2015550112?brand=north"];
    let mut questions = of_all.map(|path| ask("default", path)).to_vec();
    questions.push(ask("acme", "suppression?removed=true"));
    // Numbers that both lists have, and some that only the first one had. None of them is 211 or the like: nobody may ask for those.
    let listed = listed.iter().step_by(101).cloned();
    let numbers: Vec<String> = TOUCHED.iter().map(u64::to_string).chain(listed).collect();
    for tenant in ["default", "acme", "small"] {
        questions.extend(["suppression?prefix=201", "suppression/rules"].map(|path| ask(tenant, path)));
        questions.extend(numbers.iter().map(|number| ask(tenant, &format!("check/{number}"))));
        questions.extend(["2015550130", "2015550131"].map(|number| ask(tenant, &format!("exemptions/{number}"))));
    }
    questions
}

/// Numbers of many blocks, so that every shard has some.
fn listed() -> Vec<String> {
    (0..LISTED).map(|at| format!("201{}", 2_000_000 + at * 1_597)).collect()
}
