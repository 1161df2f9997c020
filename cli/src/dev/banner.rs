//! What `dnc dev` says once it is ready.

use std::fs::File;
use std::net::SocketAddr;
use std::os::fd::{AsFd, BorrowedFd};
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use dnc_commands::connection::USUAL_ROUTER;
use dnc_integrations::Listeners;

/// Where it is. The lines that begin with `gRPC` and `HTTP` are for scripts too: they do not change.
pub fn addresses(folder: &Path, grpc: SocketAddr, http: SocketAddr) -> String {
    let folder = folder.display();
    format!(
        "\
ready: three meta voters, three nodes and a router, data in {folder}

  gRPC  http://{grpc}
  HTTP  http://{http}   (the console for a browser; also /metrics, /healthz, /readyz)"
    )
}

/// A further line for each listener of the integrations that is on.
pub fn integrations(Listeners { http, resp, sip, sip_tls }: Listeners) -> String {
    let all =
        [("Integrations  http://", http), ("Redis  redis://", resp), ("SIP  sip:", sip), ("SIP TLS  sips:", sip_tls)];
    all.into_iter().filter_map(|(label, listener)| Some(format!("\n  {label}{}", listener?.address))).collect()
}

/// Whether what is printed goes to systemd's journal.
pub fn goes_to_journal() -> bool {
    std::env::var("JOURNAL_STREAM").is_ok_and(|named| is_stream(&named, std::io::stdout().as_fd()))
}

/// Whether this is the stream named `DEVICE:INODE`. The name alone says nothing: a process inherits it whatever its output is.
fn is_stream(named: &str, output: BorrowedFd<'_>) -> bool {
    let found = output.try_clone_to_owned().and_then(|output| File::from(output).metadata());
    found.is_ok_and(|found| named == format!("{}:{}", found.dev(), found.ino()))
}

/// What to try next. It is not for a service, whose callers would take the example's list for a real one.
///
/// Where commands `go_elsewhere` by a context or a variable, the example must not follow them: it would load its list into that cluster.
pub fn example(grpc: SocketAddr, http: SocketAddr, go_elsewhere: bool) -> String {
    let router = match format!("http://{grpc}") {
        usual if usual == USUAL_ROUTER && !go_elsewhere => String::new(),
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
  dnc suppress add 201-555-0123 --reason \"asked by phone\" --added-by me
  dnc audit history 201-555-0123

Press Ctrl-C to stop. The data is kept.
The sample list makes all other 201 numbers CLEAR. If you import it, do not use this data directory for real calls."
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn output_that_goes_elsewhere_is_not_the_journal_whose_name_was_inherited() {
        let [journal, other] = [(); 2].map(|()| tempfile::tempfile().unwrap());
        let found = journal.metadata().unwrap();
        let named = format!("{}:{}", found.dev(), found.ino());
        assert!(is_stream(&named, journal.as_fd()));
        assert!(!is_stream(&named, other.as_fd()));
    }

    #[test]
    fn clients_are_told_where_the_router_is_only_when_they_need_to_be() {
        let (grpc, http) = ("127.0.0.1:7400".parse().unwrap(), "127.0.0.1:7480".parse().unwrap());
        let usual = example(grpc, http, false);
        assert!(!usual.contains("DNC_ROUTER"), "{usual}");
        let other = example("127.0.0.1:9".parse().unwrap(), http, false);
        assert!(example(grpc, http, true).contains("DNC_ROUTER=http://127.0.0.1:7400"));
        assert!(other.contains("DNC_ROUTER=http://127.0.0.1:9"), "{other}");
    }
}
