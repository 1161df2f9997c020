//! Fetches and prints paginated search results.

use anyhow::Result;
use dnc_client::Error;
use serde::Serialize;
use serde_json::json;

use crate::args::OutputFormat;
use crate::{UserContext, output};

/// The page size for fetching all results.
pub const PAGE_SIZE: u32 = 1_000;

/// The pagination flags.
#[derive(clap::Args)]
pub struct PagingArgs {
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

// === impl PagingArgs ===

impl PagingArgs {
    /// Prints one page, or all pages with `--all`.
    ///
    /// `fetch_page` takes a limit and a cursor, and returns the items and the next cursor. `json_key` is the key of the
    /// items in JSON output.
    pub async fn print<T: Serialize>(
        self,
        format: OutputFormat,
        json_key: &str,
        fetch_page: impl AsyncFn(u32, String) -> Result<(Vec<T>, String), Error>,
        print_table: impl Fn(&[T]) -> Result<()>,
    ) -> Result<()> {
        let mut cursor = self.cursor;
        loop {
            let limit = if self.all { PAGE_SIZE } else { self.limit };
            let (items, next) = fetch_page(limit, cursor).await.user_context("search failed")?;
            let page = json!({ json_key: items, "cursor": Some(&next).filter(|next| !next.is_empty()) });
            format.print_list(&page, &items, |_| print_table(&items))?;
            if next.is_empty() {
                return Ok(());
            }
            if !self.all {
                if format != OutputFormat::Json {
                    output::note(format_args!("more results are available; continue with --cursor {next}"));
                }
                return Ok(());
            }
            cursor = next;
        }
    }
}
