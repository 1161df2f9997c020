//! What `dnc dev` says once it is ready.

use std::net::SocketAddr;
use std::path::Path;

use crate::connection::USUAL_ROUTER;

/// Addresses, and what to try next. The lines that begin with `gRPC` and `HTTP` are for scripts too: they do not change.
///
/// Where commands `go_elsewhere` by a context or a variable, the example must not follow them: it would load its list into that cluster.
pub fn text(folder: &Path, grpc: SocketAddr, http: SocketAddr, go_elsewhere: bool) -> String {
    let folder = folder.display();
    let router = match format!("http://{grpc}") {
        usual if usual == USUAL_ROUTER && !go_elsewhere => String::new(),
        other => format!("  unset DNC_CONTEXT; export DNC_ROUTER={other}\n"),
    };
    format!(
        "\
ready: three meta voters, three nodes and a router, data in {folder}

  gRPC  http://{grpc}
  HTTP  http://{http}   (the console for a browser; also /metrics, /healthz, /readyz)

try next:
{router}  dnc registry list
  printf '%s\\n' 201-555-0100 201-555-0101 > dnc-example.txt
  dnc import dnc-example.txt --list-date $(date -u +%F) --covers 201
  dnc check 201-555-0100 201-555-0123
  curl http://{http}/api/v1/dnc/check/2015550100
  dnc suppress add 201-555-0123 --reason \"asked by phone\" --added-by me
  dnc audit history 201-555-0123

Ctrl-C stops it; the data stays. The example's list makes the rest of area code 201 CLEAR: call nobody by it."
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clients_are_told_where_the_router_is_only_when_they_need_to_be() {
        let (grpc, http) = ("127.0.0.1:7400".parse().unwrap(), "127.0.0.1:7480".parse().unwrap());
        let usual = text(Path::new("data"), grpc, http, false);
        assert!(!usual.contains("DNC_ROUTER"), "{usual}");
        let other = text(Path::new("data"), "127.0.0.1:9".parse().unwrap(), http, false);
        assert!(text(Path::new("data"), grpc, http, true).contains("DNC_ROUTER=http://127.0.0.1:7400"));
        assert!(other.contains("DNC_ROUTER=http://127.0.0.1:9"), "{other}");
    }
}
