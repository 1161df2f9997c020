//! Whether anybody is there, before a command is sent.
//!
//! The client tries for ten seconds and more, which is right while a router restarts and wrong when the address is. Nothing is sent
//! here that could be carried out, so "no router" also means that nothing was done. What is not surely wrong is left to the client.

use std::io::{self, ErrorKind, Read, Write};
use std::net::{TcpStream, ToSocketAddrs};
use std::sync::mpsc;
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Result, bail};

/// Time to open a connection, and for the first bytes on it.
const STEP: Duration = Duration::from_millis(400);
/// Pause before an address is tried again: a router may be starting.
const PAUSE: Duration = Duration::from_millis(100);
/// How HTTP/2 begins: the preface, and empty settings (RFC 9113, section 3.4).
const HTTP_2: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0";
const HTTP_1: &[u8] = b"GET /healthz HTTP/1.0\r\n\r\n";
/// The first byte of an alert of TLS.
const TLS_ALERT: u8 = 21;

/// Why an address is no router's.
#[derive(Debug, thiserror::Error)]
enum Wrong {
    #[error("{0}")]
    Nobody(#[from] io::Error),
    #[error("this is the REST port; use the router's gRPC port (default 7400)")]
    Rest,
    #[error("this port requires TLS; use https:// and pass the CA certificate with --ca")]
    Tls,
}

/// Returns as soon as one of these may be a router. With a CA, an address without a scheme is one for TLS.
pub fn any_router(routers: &[String], has_ca: bool, limit: Duration) -> Result<()> {
    let deadline = Instant::now() + limit;
    let (found, findings) = mpsc::sync_channel(routers.len());
    for (at, router) in routers.iter().enumerate() {
        let (scheme, place) = router.split_once("://").unwrap_or((if has_ca { "https" } else { "http" }, router));
        let place = place.split('/').next().unwrap_or(place).to_owned();
        let (found, is_tls) = (found.clone(), scheme == "https");
        // A thread each, for the lookup of a name has no time limit.
        thread::spawn(move || {
            loop {
                let finding = look(&place, is_tls);
                let may_come = matches!(finding, Err(Wrong::Nobody(_)));
                if found.send((at, finding)).is_err() || !may_come {
                    return;
                }
                thread::sleep(PAUSE);
            }
        });
    }
    let mut wrongs: Vec<Option<Wrong>> = routers.iter().map(|_| None).collect();
    let is_absent = |wrong: &Wrong| matches!(wrong, Wrong::Nobody(_));
    while wrongs.iter().any(|wrong| wrong.as_ref().is_none_or(is_absent))
        && let Some(left) = deadline.checked_duration_since(Instant::now())
        && let Ok((at, finding)) = findings.recv_timeout(left)
    {
        let Err(wrong) = finding else { return Ok(()) };
        wrongs[at] = Some(wrong);
    }
    // Of a name that is still being looked up nothing is known.
    let Some(wrongs) = wrongs.into_iter().collect::<Option<Vec<Wrong>>>() else { return Ok(()) };
    let tried: Vec<String> = routers.iter().zip(&wrongs).map(|(router, why)| format!("{router}: {why}")).collect();
    let advice =
        "\nStart one (`dnc dev` runs a local cluster), or set its address with --router, DNC_ROUTER or `dnc context`.";
    bail!("no router at {}{}", tried.join("; or at "), if wrongs.iter().any(is_absent) { advice } else { "" })
}

fn look(place: &str, is_tls: bool) -> Result<(), Wrong> {
    let stream = connect(place)?;
    if is_tls {
        return Ok(());
    }
    match first_byte(stream, HTTP_2) {
        Ok(TLS_ALERT) => Err(Wrong::Tls),
        Ok(b'H') => Err(Wrong::Rest),
        // A server of HTTP/1 may close without a word.
        Err(why) if why.kind() != ErrorKind::WouldBlock && matches!(first_byte(connect(place)?, HTTP_1), Ok(b'H')) => {
            Err(Wrong::Rest)
        }
        _ => Ok(()),
    }
}

fn connect(place: &str) -> io::Result<TcpStream> {
    let mut last = ErrorKind::NotFound.into();
    for address in place.to_socket_addrs()? {
        match TcpStream::connect_timeout(&address, STEP) {
            Ok(stream) => return Ok(stream),
            Err(why) => last = why,
        }
    }
    Err(last)
}

fn first_byte(mut stream: TcpStream, request: &[u8]) -> io::Result<u8> {
    let mut first = [0];
    stream.set_read_timeout(Some(STEP))?;
    stream.write_all(request)?;
    stream.read_exact(&mut first).map(|()| first[0])
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;

    use super::*;

    const LIMIT: Duration = Duration::from_secs(30);

    /// The address of a server that answers everything with these bytes.
    fn answering(answer: &'static [u8]) -> String {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = format!("http://{}", listener.local_addr().unwrap());
        thread::spawn(move || {
            for mut stream in listener.incoming().flatten() {
                let _ = stream.read(&mut [0; 64]).and_then(|_| stream.write_all(answer));
            }
        });
        address
    }

    #[test]
    fn a_port_for_tls_is_named_and_one_router_among_wrong_addresses_is_enough() {
        let tls = answering(&[TLS_ALERT, 3, 3]);
        let said = any_router(std::slice::from_ref(&tls), false, LIMIT).unwrap_err().to_string();
        assert!(said.contains(&tls) && said.contains("https://"), "{said}");
        any_router(&[tls, answering(b"HTTP/1.1 400"), answering(&[0, 0, 0, 4])], false, LIMIT).unwrap();
    }

    #[test]
    fn a_router_that_is_slow_to_answer_is_left_to_the_client() {
        let silent = TcpListener::bind("127.0.0.1:0").unwrap();
        any_router(&[silent.local_addr().unwrap().to_string()], false, LIMIT).unwrap();
    }
}
