//! Checks that a router is reachable before a command sends its request.
//!
//! The client retries most requests for 10 seconds or more, which suits a restarting router but is too slow for a wrong
//! address. The probe sends nothing that has an effect, so a "no router" error also means that nothing changed. The
//! probe fails only if every address stays unreachable or uses the wrong protocol, and leaves all other cases to the
//! client.

use std::io::{self, ErrorKind, Read, Write};
use std::net::{TcpStream, ToSocketAddrs};
use std::sync::mpsc;
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Result, bail};

/// Applies separately to connecting and to reading the first byte.
const IO_TIMEOUT: Duration = Duration::from_millis(400);
/// An unreachable address is retried, because its router may be starting.
const RETRY_DELAY: Duration = Duration::from_millis(100);
/// The HTTP/2 connection preface and an empty SETTINGS frame (RFC 9113, section 3.4).
const HTTP2_PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0";
const HTTP1_REQUEST: &[u8] = b"GET /healthz HTTP/1.0\r\n\r\n";
/// The first byte of a TLS alert record.
const TLS_ALERT: u8 = 21;

/// The reason why an address is not a usable router.
#[derive(Debug, thiserror::Error)]
enum ProbeError {
    #[error("{0}")]
    Unreachable(#[from] io::Error),
    #[error("this is the REST port; use the router's gRPC port (default 7400)")]
    RestPort,
    #[error("this port requires TLS; use https:// and pass the CA certificate with --ca")]
    TlsRequired,
}

/// Returns as soon as one of the addresses may be a router. With `has_ca`, an address without a scheme uses TLS.
pub fn wait_for_router(routers: &[String], has_ca: bool, timeout: Duration) -> Result<()> {
    let deadline = Instant::now() + timeout;
    let (sender, receiver) = mpsc::sync_channel(routers.len());
    for (index, router) in routers.iter().enumerate() {
        let (scheme, authority) = router.split_once("://").unwrap_or((if has_ca { "https" } else { "http" }, router));
        let authority = authority.split('/').next().unwrap_or(authority).to_owned();
        let (sender, is_tls) = (sender.clone(), scheme == "https");
        // Use one thread per address, because a DNS lookup has no timeout.
        thread::spawn(move || {
            loop {
                let result = probe(&authority, is_tls);
                let should_retry = matches!(result, Err(ProbeError::Unreachable(_)));
                if sender.send((index, result)).is_err() || !should_retry {
                    return;
                }
                thread::sleep(RETRY_DELAY);
            }
        });
    }
    let mut errors: Vec<Option<ProbeError>> = routers.iter().map(|_| None).collect();
    let is_unreachable = |error: &ProbeError| matches!(error, ProbeError::Unreachable(_));
    while errors.iter().any(|error| error.as_ref().is_none_or(is_unreachable))
        && let Some(remaining) = deadline.checked_duration_since(Instant::now())
        && let Ok((index, result)) = receiver.recv_timeout(remaining)
    {
        let Err(error) = result else { return Ok(()) };
        errors[index] = Some(error);
    }
    // An address whose DNS lookup is still running may yet be a router.
    let Some(errors) = errors.into_iter().collect::<Option<Vec<ProbeError>>>() else { return Ok(()) };
    let failures: Vec<String> =
        routers.iter().zip(&errors).map(|(router, error)| format!("{router}: {error}")).collect();
    let advice = "\nStart it (`dnc server`, or `dnc dev` for a test), or set its address with --router, DNC_ROUTER or `dnc context`.";
    bail!("no router at {}{}", failures.join("; or at "), if errors.iter().any(is_unreachable) { advice } else { "" })
}

fn probe(authority: &str, is_tls: bool) -> Result<(), ProbeError> {
    let stream = connect(authority)?;
    if is_tls {
        return Ok(());
    }
    match first_byte(stream, HTTP2_PREFACE) {
        Ok(TLS_ALERT) => Err(ProbeError::TlsRequired),
        Ok(b'H') => Err(ProbeError::RestPort),
        // An HTTP/1 response starts with `H`, but the server may also close the connection without responding to the
        // preface.
        Err(error)
            if error.kind() != ErrorKind::WouldBlock
                && matches!(first_byte(connect(authority)?, HTTP1_REQUEST), Ok(b'H')) =>
        {
            Err(ProbeError::RestPort)
        }
        _ => Ok(()),
    }
}

fn connect(authority: &str) -> io::Result<TcpStream> {
    let mut last_error = ErrorKind::NotFound.into();
    for address in authority.to_socket_addrs()? {
        match TcpStream::connect_timeout(&address, IO_TIMEOUT) {
            Ok(stream) => return Ok(stream),
            Err(error) => last_error = error,
        }
    }
    Err(last_error)
}

fn first_byte(mut stream: TcpStream, request: &[u8]) -> io::Result<u8> {
    let mut first = [0];
    stream.set_read_timeout(Some(IO_TIMEOUT))?;
    stream.write_all(request)?;
    stream.read_exact(&mut first).map(|()| first[0])
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;

    use super::*;

    const TIMEOUT: Duration = Duration::from_secs(30);

    /// Starts a server that sends `response` on every connection, and returns its URL.
    fn spawn_server(response: &'static [u8]) -> String {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = format!("http://{}", listener.local_addr().unwrap());
        thread::spawn(move || {
            for mut stream in listener.incoming().flatten() {
                let _ = stream.read(&mut [0; 64]).and_then(|_| stream.write_all(response));
            }
        });
        address
    }

    #[test]
    fn detects_tls_port_and_needs_only_one_good_address() {
        let tls = spawn_server(&[TLS_ALERT, 3, 3]);
        let message = wait_for_router(std::slice::from_ref(&tls), false, TIMEOUT).unwrap_err().to_string();
        assert!(message.contains(&tls) && message.contains("https://"), "{message}");
        wait_for_router(&[tls, spawn_server(b"HTTP/1.1 400"), spawn_server(&[0, 0, 0, 4])], false, TIMEOUT).unwrap();
    }

    #[test]
    fn slow_router_passes_the_probe() {
        let silent = TcpListener::bind("127.0.0.1:0").unwrap();
        wait_for_router(&[silent.local_addr().unwrap().to_string()], false, TIMEOUT).unwrap();
    }
}
