//! `dnc suppress list`: finds opt-outs by their fields.

use std::process::ExitCode;

use anyhow::Result;
use dnc_proto::v1::{SearchSuppressionsRequest, Suppression};

use crate::args::ClientArgs;
use crate::pages::PagingArgs;
use crate::{connect, output, period};

#[derive(clap::Args)]
pub struct SuppressSearchArgs {
    /// Only opt-outs for this phone number.
    #[arg(long, value_name = "NUMBER", default_value = "")]
    number: String,
    /// Only numbers that start with these digits: +4420, 1201, 201555.
    #[arg(long, value_name = "DIGITS", default_value = "")]
    prefix: String,
    /// Only opt-outs with exactly this reason.
    #[arg(long, value_name = "TEXT", default_value = "")]
    reason: String,
    /// Only opt-outs recorded by this person or system.
    #[arg(long = "by", alias = "added-by", value_name = "NAME", default_value = "")]
    added_by: String,
    /// Only opt-outs added (with --removed: removed) since this date (UTC) or time, or since a duration ago, such as 7d.
    #[arg(long, value_name = "TIME", default_value = "")]
    from: String,
    /// Only opt-outs added (with --removed: removed) through this date or time.
    #[arg(long, value_name = "TIME", default_value = "")]
    until: String,
    /// Only opt-outs last verified before this time.
    #[arg(long, value_name = "TIME", default_value = "")]
    not_verified_since: String,
    /// Show removed and expired opt-outs instead of active ones.
    #[arg(long)]
    removed: bool,
    /// Show the most recently added opt-outs first.
    #[arg(long, conflicts_with_all = ["number", "prefix", "reason", "added_by", "not_verified_since", "removed"])]
    newest_first: bool,
    /// Only opt-outs in this registry.
    #[arg(long, value_name = "NAME", default_value = "")]
    registry: String,
    #[command(flatten)]
    paging: PagingArgs,
    #[command(flatten)]
    client_args: ClientArgs,
}

#[derive(clap::Args)]
pub struct SuppressShowArgs {
    /// Phone number.
    #[arg(value_parser = clap::builder::NonEmptyStringValueParser::new())]
    number: String,
    #[command(flatten)]
    paging: PagingArgs,
    #[command(flatten)]
    client_args: ClientArgs,
}

impl SuppressShowArgs {
    pub async fn run(self) -> Result<ExitCode> {
        let request = SearchSuppressionsRequest { number: self.number, ..Default::default() };
        search(request, self.paging, &self.client_args).await
    }
}

impl SuppressSearchArgs {
    pub async fn run(self) -> Result<ExitCode> {
        let request = SearchSuppressionsRequest {
            number: self.number,
            prefix: self.prefix,
            reason: self.reason,
            added_by: self.added_by,
            from: period::start_time(self.from),
            until: period::end_time(self.until),
            not_verified_since: period::start_time(self.not_verified_since),
            removed: self.removed,
            newest_first: self.newest_first,
            registry: self.registry,
            ..Default::default()
        };
        search(request, self.paging, &self.client_args).await
    }
}

async fn search(request: SearchSuppressionsRequest, paging: PagingArgs, client_args: &ClientArgs) -> Result<ExitCode> {
    let client = connect(client_args)?;
    let fetch_page = async |limit, cursor| {
        let page = client.search_suppressions(SearchSuppressionsRequest { limit, cursor, ..request.clone() }).await?;
        Ok((page.suppressions, page.cursor))
    };
    // The entries of one number keep their IDs, which a removal may need.
    let optional: &[&str] =
        if request.number.is_empty() { &["VERIFIED", "ENTRY", "REGISTRY", "REQUESTED"] } else { &[] };
    paging.print(client_args.output, "suppressions", fetch_page, |entries| print_table(entries, optional)).await?;
    Ok(ExitCode::SUCCESS)
}

fn print_table(entries: &[Suppression], optional: &[&str]) -> Result<()> {
    let has_removed = entries.iter().any(|entry| entry.removal.is_some());
    let mut header = vec!["NUMBER", "REGISTRY", "SCOPE", "ADDED", "BY", "EXPIRES", "VERIFIED", "ENTRY"];
    let has_requested_at = entries.iter().any(|entry| !entry.requested_at.is_empty());
    header.extend(has_requested_at.then_some("REQUESTED"));
    header.extend(if has_removed { vec!["REMOVED", "BY", "WHY"] } else { vec!["REASON"] });
    let row = |entry: &Suppression| {
        let mut row = vec![
            entry.phone_number.clone(),
            entry.registry.clone(),
            entry.scope.clone(),
            entry.added_at.clone(),
            entry.added_by.clone(),
            entry.expires_at.clone(),
            entry.last_verified_at.clone(),
            entry.suppression_id.clone(),
        ];
        row.extend(has_requested_at.then(|| entry.requested_at.clone()));
        match &entry.removal {
            Some(removal) => {
                row.extend([removal.removed_at.clone(), removal.removed_by.clone(), removal.reason.clone()]);
            }
            None => row.push(entry.reason.clone()),
        }
        row
    };
    output::Table::new(&header, entries.iter().map(row)).optional(optional).print()
}
