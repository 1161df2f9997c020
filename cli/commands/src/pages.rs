//! What a search finds, a page at a time.

use anyhow::{Context, Result};
use dnc_client::Error;
use serde::Serialize;
use serde_json::json;

use super::explain;
use crate::args::Output;
use crate::output;

/// Entries of one page while all are asked for.
pub const PAGE: u32 = 1_000;

/// How much of what is found is shown.
#[derive(clap::Args)]
pub struct Pages {
    /// Number of results to show, 1 to 1000.
    #[arg(long, value_name = "N", default_value_t = 100, conflicts_with = "all")]
    limit: u32,
    /// Continue from the cursor that the previous page printed.
    #[arg(long, value_name = "CURSOR", default_value = "")]
    cursor: String,
    /// Show all results.
    #[arg(long)]
    all: bool,
}

// === impl Pages ===

impl Pages {
    /// Shows what is found. `ask` gives so many entries behind a cursor, and the next cursor; `what` names them in JSON.
    pub async fn show<T: Serialize>(
        self,
        how: Output,
        what: &str,
        ask: impl AsyncFn(u32, String) -> Result<(Vec<T>, String), Error>,
        table: impl Fn(&[T]) -> Result<()>,
    ) -> Result<()> {
        let mut cursor = self.cursor;
        loop {
            let limit = if self.all { PAGE } else { self.limit };
            let (found, next) = ask(limit, cursor).await.map_err(explain).context("search failed")?;
            match how {
                Output::Json | Output::Jsonl => {
                    let page = json!({ what: found, "cursor": Some(&next).filter(|next| !next.is_empty()) });
                    output::list(how, &page, &found)?;
                }
                Output::Text => table(&found)?,
            }
            if next.is_empty() {
                return Ok(());
            }
            if !self.all {
                if how != Output::Json {
                    output::note(format_args!("more results are available; continue with --cursor {next}"));
                }
                return Ok(());
            }
            cursor = next;
        }
    }
}
