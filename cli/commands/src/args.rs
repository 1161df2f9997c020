//! The flags that all client commands share.

use std::path::PathBuf;
use std::time::Duration;

use clap::ValueEnum;

/// The help heading of the connection flags, which follows a command's own flags.
pub const CONNECTION_HEADING: &str = "Connection";

/// The connection and output flags of every client command.
#[derive(clap::Args, Clone)]
pub struct ClientArgs {
    /// gRPC URLs of the routers, tried in order. Default: those of the current context, or http://127.0.0.1:7400.
    #[arg(long, value_name = "URL", env = "DNC_ROUTER", value_delimiter = ',', help_heading = CONNECTION_HEADING)]
    pub router: Vec<String>,
    /// A saved connection (see `dnc context`) to use instead of --router.
    #[arg(long, value_name = "NAME", env = "DNC_CONTEXT", help_heading = CONNECTION_HEADING)]
    pub context: Option<String>,
    /// CA certificate file for https:// routers. Default: the system's CAs.
    #[arg(long, value_name = "FILE", env = "DNC_CA", help_heading = CONNECTION_HEADING)]
    pub ca: Option<PathBuf>,
    /// The tenant to act for. Default: the API key's tenant, or `default`.
    #[arg(long, value_name = "NAME", env = "DNC_TENANT", help_heading = CONNECTION_HEADING)]
    pub tenant: Option<String>,
    /// File that contains the API key. Default: the key in the DNC_API_KEY environment variable.
    #[arg(long, value_name = "FILE", env = "DNC_KEY_FILE", help_heading = CONNECTION_HEADING)]
    pub key_file: Option<PathBuf>,
    /// Connection timeout in seconds. Raise it to wait out a router restart.
    #[arg(
        long = "connect-timeout",
        visible_alias = "connect-limit",
        value_name = "SECONDS",
        env = "DNC_CONNECT_LIMIT"
    )]
    #[arg(default_value = "1.5", value_parser = parse_seconds, help_heading = CONNECTION_HEADING)]
    pub connect_timeout: Duration,
    /// Output format.
    #[arg(short, long, value_enum, default_value_t = OutputFormat::Text, display_order = 900)]
    pub output: OutputFormat,
}

/// The flags of the innermost subcommand.
pub fn own_flags(matches: &clap::ArgMatches) -> Option<&clap::ArgMatches> {
    std::iter::successors(matches.subcommand(), |(_, flags)| flags.subcommand()).last().map(|(_, flags)| flags)
}

/// Parses a date flag.
pub fn parse_date(text: &str) -> Result<jiff::civil::Date, &'static str> {
    text.parse().map_err(|_| "expected a date as YYYY-MM-DD")
}

fn parse_seconds(text: &str) -> Result<Duration, &'static str> {
    let seconds = text.parse().ok().filter(|seconds| (0.1..=3_600.0).contains(seconds));
    seconds.map(Duration::from_secs_f64).ok_or("expected seconds, from 0.1 to 3600")
}

/// The values of `--output`.
#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum OutputFormat {
    /// Human-readable text.
    Text,
    /// One line of JSON for each response.
    Json,
    /// JSON Lines: like json, but one line for each item of a list.
    Jsonl,
}
