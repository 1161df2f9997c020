//! SIP over UDP.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use dnc_wire::DialOutcome;
use dnc_wire::sip::{MAX_HEAD_BYTES, Message, Method, head_len};
use socket2::SockRef;
use tokio::net::UdpSocket;
use tokio_util::task::TaskTracker;

use super::transactions::TransactionState;
use super::{PeerRequest, Server};

/// Large enough to absorb a burst of calls. The kernel caps it at `net.core.rmem_max`.
const RECEIVE_BUFFER_BYTES: usize = 4 << 20;

pub async fn serve(server: &Arc<Server>, socket: std::net::UdpSocket) -> io::Result<()> {
    let _ = SockRef::from(&socket).set_recv_buffer_size(RECEIVE_BUFFER_BYTES);
    let (socket, checks) = (Arc::new(UdpSocket::from_std(socket)?), TaskTracker::new());
    let receiving = async {
        // The rest of a longer datagram is its body, which is not needed.
        let mut buffer = vec![0; MAX_HEAD_BYTES];
        loop {
            match socket.recv_from(&mut buffer).await {
                Ok((size, source)) => {
                    let Some(incoming) = parse_datagram(server, &buffer[..size], source) else { continue };
                    handle(server, &socket, &checks, incoming).await;
                }
                Err(error) => tracing::debug!(%error, "failed to receive a SIP datagram"),
            }
        }
    };
    let _: Option<()> = server.integrations.services().stop.run_until_cancelled(receiving).await;
    checks.close();
    checks.wait().await;
    Ok(())
}

fn parse_datagram(server: &Server, datagram: &[u8], source: SocketAddr) -> Option<PeerRequest> {
    let Some(peer) = server.peers.find(source.ip(), &[]) else {
        server.record_unknown_source(source);
        return None;
    };
    // Skip ACKs, which are half of all datagrams, and the blank datagrams that keep NAT bindings open.
    let datagram = Some(datagram.trim_ascii_start()).filter(|text| !text.is_empty() && !text.starts_with(b"ACK "))?;
    let request = head_len(datagram).and_then(|size| Message::parse(&datagram[..size]).request);
    server.peer_request(request, peer, source)
}

async fn handle(server: &Arc<Server>, socket: &Arc<UdpSocket>, checks: &TaskTracker, incoming: PeerRequest) {
    if incoming.request.method != Method::Invite {
        return send(server, socket, &incoming, None).await;
    }
    let state = incoming.peer.transactions.lock().start(incoming.transaction_id, Instant::now());
    if state != TransactionState::New {
        metrics::counter!("dnc_sip_retransmissions_total").increment(1);
    }
    match state {
        TransactionState::Checking => {}
        TransactionState::Done(outcome) => send(server, socket, &incoming, Some(outcome)).await,
        TransactionState::New => match server.admit(&incoming, &incoming.peer.udp_auth_state) {
            Ok(ticket) => {
                let (server, socket) = (Arc::clone(server), Arc::clone(socket));
                checks.spawn(async move {
                    finish(&server, &socket, &incoming, server.check(&incoming, &ticket).await).await
                });
            }
            Err(error) => {
                finish(server, socket, &incoming, (server.record_failure(&incoming.peer, &error), None)).await
            }
        },
    }
}

async fn finish(
    server: &Server,
    socket: &UdpSocket,
    incoming: &PeerRequest,
    (outcome, valid_for): (DialOutcome, Option<Duration>),
) {
    incoming.peer.transactions.lock().finish(incoming.transaction_id, outcome, valid_for);
    send(server, socket, incoming, Some(outcome)).await;
}

async fn send(server: &Server, socket: &UdpSocket, incoming: &PeerRequest, outcome: Option<DialOutcome>) {
    let response = server.build_response(incoming, outcome);
    // The peer retransmits its request if the response is lost.
    if let Err(error) = socket.send_to(response.as_bytes(), incoming.request.reply_address(incoming.source)).await {
        tracing::debug!(%error, "failed to send a SIP response");
    }
}
