//! A file that is sent some thousand numbers at a time. It can be broken off and repeated: each part is a request with
//! an id of its own, which is made from that of the whole.

use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::{Context, Result};
use dnc_client::{Client, Error};
use dnc_diagnostic::Diagnose;
use dnc_files::{Options, Purpose};
use dnc_optouts::file::Fields;
use dnc_optouts::file::opt_outs::{Line, Survey};
use dnc_proto::v1::SuppressionResult;
use futures::{Stream, StreamExt, stream};
use indicatif::ProgressBar;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;
use tonic::Code;
use uuid::Uuid;

use super::lines::{self, Lines};
use super::size::PartSize;
use super::tally::{BulkOperation, Tally, is_open};
use super::{IN_PART, preview};
use crate::args::Caller;
use crate::rejects::RejectFile;
use crate::{bar, client, explain, output, rejects, shutdown};

/// How long a part is sent again until each of its numbers is settled. Once that was in vain the others have less: a
/// shard that answers nothing for hours must not keep the numbers of all others out.
pub const PATIENCE: Duration = Duration::from_secs(60);
/// How long the parts under way may take once somebody wants to stop.
const LAST: Duration = Duration::from_secs(2);

#[derive(clap::Args)]
pub struct Bulk {
    /// Skip invalid lines instead of rejecting the whole file.
    #[arg(long)]
    pub partial: bool,
    /// Write the failed lines to this file, with the reason in the last column, so that you can fix and resend them.
    #[arg(long, value_name = "FILE")]
    rejects: Option<PathBuf>,
    /// Resume an earlier run on the same file, using the request ID that it printed at the start. Nothing is applied
    /// twice.
    #[arg(long, value_name = "UUID")]
    request_id: Option<Uuid>,
    /// Phone number columns, by name or position, separated by commas. Every row is read, whatever other columns say.
    #[arg(long, value_name = "NAME")]
    csv_column: Option<String>,
    /// Calling code for numbers that have none, such as 44.
    #[arg(long, value_name = "CODE", default_value_t = 1)]
    default_country: u16,
    /// Show what each column means and count the numbers, without changing anything.
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    pub caller: Caller,
}

/// What is sent in one request.
struct Part {
    id: Uuid,
    lines: Vec<Line>,
    bad: Vec<Line>,
}

/// What came of it; no answer if nobody waited for it.
type Answered = Option<Result<Vec<SuppressionResult>, Error>>;

/// A file on its way.
struct Run<'a> {
    tally: Tally,
    rejects: RejectFile,
    bar: &'a ProgressBar,
    /// Whether a batch was invalid, so that a retry would fail again.
    is_rejected: bool,
}

// === impl Bulk ===

impl Bulk {
    /// How the file is read.
    pub fn options(&self, purpose: Purpose) -> Options {
        Options {
            purpose,
            csv_column: self.csv_column.clone(),
            default_country: self.default_country,
            ..Options::default()
        }
    }

    /// Sends a file. `own_id` is the id that the same file has again, if it has one.
    pub async fn run(
        &self,
        deed: BulkOperation,
        file: &Path,
        options: &Options,
        mut fields: Option<Fields>,
        own_id: impl FnOnce(Survey) -> Result<Option<Uuid>>,
        send: impl AsyncFn(&Client, Option<&Fields>, &[Line], String) -> Result<Vec<SuppressionResult>, Error>,
    ) -> Result<ExitCode> {
        if let Some(path) = &self.rejects {
            rejects::prepare(path, &[file.to_owned()])?;
        }
        if self.dry_run {
            let survey = lines::check(file, options, fields.as_mut(), self.partial, self.rejects.clone())?;
            preview::print(self.caller.output, &survey)?;
            return Ok(ExitCode::from(if survey.invalid == 0 { 0 } else { IN_PART }));
        }
        let can_be_read_again =
            std::fs::metadata(file).with_context(|| format!("cannot read {}", file.display()))?.is_file();
        let extent = match can_be_read_again {
            // With --partial, the rejected lines are written while the file is sent.
            true => Some(lines::check(
                file,
                options,
                fields.as_mut(),
                self.partial,
                self.rejects.clone().filter(|_| !self.partial),
            )?),
            false if self.partial => None,
            false => anyhow::bail!(
                "{} is not a regular file and cannot be validated first: save it to a file, or pass --partial",
                file.display()
            ),
        };
        let numbers = extent.as_ref().map(|extent| extent.numbers);
        let own_id = extent.filter(|_| self.request_id.is_none()).map_or(Ok(None), own_id)?;
        let base = self.request_id.or(own_id).unwrap_or_else(Uuid::now_v7);
        let again = match own_id {
            Some(_) => "run the same command again".to_owned(),
            None => format!("run the command again with --request-id {base}"),
        };
        output::note(format_args!("request id {base}; if interrupted, {again} (nothing is applied twice)"));

        let stop = shutdown::on_signals()?;
        let bar = bar::numbers(numbers);
        let mut run = Run {
            tally: Tally::default(),
            rejects: RejectFile::new(self.rejects.clone()),
            bar: &bar,
            is_rejected: false,
        };
        let usual = client(&self.caller)?;
        let patient = usual.clone().with_patience(PATIENCE);
        let in_vain = AtomicBool::new(false);
        let halt = stop.child_token();
        let mut lines = Lines::open(file, options)?;
        let answers = parts(&mut lines, base, &halt).map(|part| async {
            let part = part?;
            let client = if in_vain.load(Ordering::Relaxed) { &usual } else { &patient };
            let answered = match part.lines.is_empty() {
                true => Some(Ok(Vec::new())),
                false => unless_stopped(&stop, send(client, fields.as_ref(), &part.lines, part.id.to_string())).await,
            };
            in_vain.store(matches!(&answered, Some(Ok(results)) if results.iter().any(is_open)), Ordering::Relaxed);
            anyhow::Ok((part, answered))
        });
        let count = |answered: Result<_>| answered.and_then(|(part, came)| run.count(part, came));
        // With an ID derived from the file, a part has either many rows or long ones. Several could exceed the write deadline.
        let at_once = if own_id.is_some() { 1 } else { PartSize::of(base).at_once() };
        let done = count_all(answers, at_once, &halt, count).await;
        bar.finish_and_clear();
        run.rejects.finish()?;
        run.tally.print(deed, self.caller.output, base, numbers)?;
        done.map_err(|why| match run.is_rejected {
            true => why.context("the upload was rejected; fix the file, or pass --partial to skip the invalid rows"),
            false => why.context(format!("the upload did not finish; {again}")),
        })?;
        if stop.is_cancelled() {
            output::note(format_args!("stopped; request id {base}; to resume, {again}"));
        }
        Ok(ExitCode::from(if run.tally.is_whole() && !stop.is_cancelled() { 0 } else { IN_PART }))
    }
}

/// The parts of a file, until no more are wanted.
fn parts<'a>(lines: &'a mut Lines, base: Uuid, halt: &'a CancellationToken) -> impl Stream<Item = Result<Part>> + 'a {
    stream::unfold((lines, 0), move |(lines, number)| async move {
        let taken = halt.run_until_cancelled(lines.take(PartSize::of(base).items())).await?;
        let part = match taken {
            Ok(taken) if taken.is_empty() => return None,
            Ok(taken) => {
                let (lines, bad) = taken.into_iter().partition(|line| line.number.is_ok());
                Ok(Part { id: part_id(base, number), lines, bad })
            }
            Err(why) => Err(why),
        };
        Some((part, (lines, number + 1)))
    })
}

/// The request id of one part of a file: the same part has the same one again.
fn part_id(base: Uuid, part: u32) -> Uuid {
    // The last bits of a UUID are random whatever its version.
    Uuid::from_u128(base.as_u128() ^ u128::from(part))
}

/// The answer to a part; none once nobody waits any longer for the parts under way.
pub async fn unless_stopped<T>(stop: &CancellationToken, answer: impl Future<Output = T>) -> Option<T> {
    let last = async {
        stop.cancelled().await;
        sleep(LAST).await;
    };
    tokio::select! {
        answered = answer => Some(answered),
        () = last => None,
    }
}

/// Sends parts, some at a time, and counts what comes of each in their order. After a failure no more are begun, and those
/// under way are waited for.
pub async fn count_all<T>(
    parts: impl Stream<Item: Future<Output = T>>,
    at_once: usize,
    halt: &CancellationToken,
    mut count: impl FnMut(T) -> Result<()>,
) -> Result<()> {
    let mut answers = std::pin::pin!(parts.buffered(at_once));
    let mut outcome = Ok(());
    while let Some(answered) = answers.next().await {
        let counted = count(answered);
        if counted.is_err() {
            halt.cancel();
        }
        outcome = outcome.and(counted);
    }
    outcome
}

// === impl Run ===

impl Run<'_> {
    fn count(&mut self, part: Part, answered: Answered) -> Result<()> {
        for line in &part.bad {
            let why = line.number.err().map_or_else(String::new, |why| crate::advice::text(&why.diagnostic()));
            self.tally.add_unread(line, why, &mut self.rejects)?;
        }
        match answered {
            Some(Ok(results)) => {
                for (line, result) in part.lines.iter().zip(results) {
                    self.tally.add(line, result, &mut self.rejects)?;
                }
                self.bar.set_position(self.tally.acknowledged);
                Ok(())
            }
            Some(Err(why)) => {
                if matches!(why, Error::Unknown { .. }) {
                    self.tally.add_unanswered(part.lines.len());
                }
                let is_refused = why.status().is_some_and(|status| status.code() == Code::InvalidArgument);
                self.is_rejected |= is_refused;
                let first = part.lines.first().filter(|_| is_refused).map(|line| line.line);
                let why = explain(why);
                // The router names what is wrong by its place in the request.
                Err(match first {
                    Some(line) => why.context(format!("in the batch that starts at line {line}")),
                    None => why,
                })
            }
            None => {
                self.tally.add_unanswered(part.lines.len());
                Ok(())
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parts_of_one_file_have_ids_of_their_own_and_the_same_again() {
        let base = Uuid::now_v7();
        assert_eq!(part_id(base, 0), base);
        assert_ne!(part_id(base, 1), part_id(base, 2));
        assert_eq!(part_id(base, 3).get_version_num(), 7);
    }
}
