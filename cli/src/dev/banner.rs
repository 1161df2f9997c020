//! The banner that `dnc dev` prints when it is ready.

use std::fs::File;
use std::net::SocketAddr;
use std::os::fd::{AsFd, BorrowedFd};
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use dnc_commands::connection::DEFAULT_ROUTER;
use dnc_integrations::Listeners;

/// Formats the data directory and listen addresses. Scripts parse the lines that start with `gRPC` and `HTTP`, so those
/// must not change.
pub fn addresses(data_dir: &Path, grpc: SocketAddr, http: SocketAddr) -> String {
    let data_dir = data_dir.display();
    format!(
        "\
ready: three meta voters, three nodes and a router, data in {data_dir}

  gRPC  http://{grpc}
  HTTP  http://{http}   (the console for a browser; also /metrics, /healthz, /readyz)"
    )
}

/// Formats one line for each enabled integration listener.
pub fn integrations(Listeners { http, resp, sip, sip_tls }: Listeners) -> String {
    let listeners = [
        ("Integrations  http", "://", http),
        ("Redis  redis", "://", resp),
        ("SIP  sip", ":", sip),
        ("SIP TLS  sip", ":", sip_tls),
    ];
    let lines = listeners.into_iter().filter_map(|(label, separator, listener)| {
        listener.map(|listener| {
            format!("\n  {label}{}{separator}{}", if listener.tls { "s" } else { "" }, listener.address)
        })
    });
    lines.collect()
}

/// Whether stdout is connected to the systemd journal.
pub fn stdout_is_journal() -> bool {
    std::env::var("JOURNAL_STREAM").is_ok_and(|stream_id| is_stream(&stream_id, std::io::stdout().as_fd()))
}

/// Whether `output` is the stream identified by `DEVICE:INODE`. The mere presence of `JOURNAL_STREAM` proves nothing,
/// because a process inherits it even if its output is redirected.
fn is_stream(stream_id: &str, output: BorrowedFd<'_>) -> bool {
    let metadata = output.try_clone_to_owned().and_then(|output| File::from(output).metadata());
    metadata.is_ok_and(|metadata| stream_id == format!("{}:{}", metadata.dev(), metadata.ino()))
}

/// Formats the commands to try next. Do not show them when running as a service, whose clients would mistake the sample
/// list for a real one.
///
/// `has_router_override` means that a saved context or an environment variable selects a router. The example then sets
/// the router explicitly, so that it does not import the sample list into that other cluster.
pub fn example(grpc: SocketAddr, http: SocketAddr, has_router_override: bool) -> String {
    let router = match format!("http://{grpc}") {
        url if url == DEFAULT_ROUTER && !has_router_override => String::new(),
        other => format!("  unset DNC_CONTEXT; export DNC_ROUTER={other}\n"),
    };
    format!(
        "\
try next:
{router}  dnc registry list
  printf '%s\\n' 201-555-0100 201-555-0101 > dnc-example.txt
  dnc import dnc-example.txt --list-date $(date -u +%F) --covers 201
  dnc check 201-555-0100 201-555-0123
  curl http://{http}/api/v1/dnc/check/2015550100
  dnc suppress add 201-555-0123 --reason \"asked by phone\" --by me
  dnc audit history 201-555-0123

Press Ctrl-C to stop. The data is kept.
The sample list makes all other 201 numbers CLEAR. If you import it, do not use this data directory for real calls."
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn redirected_output_is_not_the_journal() {
        let [journal, other] = [(); 2].map(|()| tempfile::tempfile().unwrap());
        let metadata = journal.metadata().unwrap();
        let stream_id = format!("{}:{}", metadata.dev(), metadata.ino());
        assert!(is_stream(&stream_id, journal.as_fd()));
        assert!(!is_stream(&stream_id, other.as_fd()));
    }

    #[test]
    fn example_sets_router_only_when_needed() {
        let (grpc, http) = ("127.0.0.1:7400".parse().unwrap(), "127.0.0.1:7480".parse().unwrap());
        let on_default_port = example(grpc, http, /* has_router_override */ false);
        assert!(!on_default_port.contains("DNC_ROUTER"), "{on_default_port}");
        let other = example("127.0.0.1:9".parse().unwrap(), http, /* has_router_override */ false);
        assert!(example(grpc, http, /* has_router_override */ true).contains("DNC_ROUTER=http://127.0.0.1:7400"));
        assert!(other.contains("DNC_ROUTER=http://127.0.0.1:9"), "{other}");
    }
}
