//! `dnc-bench`: the same numbers and the same questions for a cluster, for Redis and for PostgreSQL, in one run.
//!
//! All servers run on one core and the load on another. Each round measures every work on each system in turn, so that what
//! disturbs the machine disturbs all of them; what is reported is the median of the rounds. While one system is measured the
//! cluster's processes are stopped if it is not theirs, for they do some work even when nobody asks (the others do none).
//! Every answer is held against what is known of the number: a run with a wrong one fails. With `--secured` each work is measured in the
//! clear and with TLS and keys, by turns.
//!
//! Start at [`rounds::run`]; `ours`, `redis` and `postgres` each start a system, load it and ask it; `report` writes down what came out.
//! [`events`], [`growth`], [`national`], [`opt_outs`] and [`scaling`] measure a cluster alone.

mod args;
mod drawn;
mod events;
mod growth;
mod lists;
mod measure;
mod national;
mod opt_outs;
mod ours;
mod pin;
mod pipe;
mod plot;
mod postgres;
mod redis;
mod report;
mod rounds;
mod scaling;
mod server;
mod wire;

use std::process::ExitCode;

use clap::Parser;

use crate::args::{Args, Other};

fn main() -> ExitCode {
    let args = Args::parse();
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let done = runtime.map_err(anyhow::Error::from).and_then(|runtime| {
        runtime.block_on(async {
            match &args.other {
                None => rounds::run(&args).await,
                Some(Other::Events(args)) => events::run(args).await,
                Some(Other::Growth(args)) => growth::run(args).await,
                Some(Other::National(args)) => national::run(args).await,
                Some(Other::OptOuts(args)) => opt_outs::run(args).await,
                Some(Other::Scaling(args)) => scaling::run(args).await,
            }
        })
    });
    match done {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            report::say(format_args!("error: {error:#}"));
            ExitCode::FAILURE
        }
    }
}
