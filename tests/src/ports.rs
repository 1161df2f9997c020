//! Free loopback ports for the processes of a cluster.
//!
//! A process that restarts must find its port still free, so ports are below the kernel's ephemeral range. A test
//! program reserves a block of ports by listening on the first one until it exits. An unrelated program can still take
//! one of the others.

use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::ops::Range;
use std::sync::Mutex;

use anyhow::{Context, Result};

const PORTS: Range<u16> = 12_000..32_000;
const BLOCK_SIZE: u16 = 100;

static ALLOCATOR: Mutex<Allocator> = Mutex::new(Allocator::NEW);

/// A free loopback address that no other test gets while this program runs.
pub fn free() -> Result<SocketAddr> {
    ALLOCATOR.lock().expect("allocation does not panic").next()
}

struct Allocator {
    reservations: Vec<TcpListener>,
    unused: Range<u16>,
}

impl Allocator {
    const NEW: Self = Self { reservations: Vec::new(), unused: 0..0 };

    fn next(&mut self) -> Result<SocketAddr> {
        let bind = |port| TcpListener::bind((Ipv4Addr::LOCALHOST, port)).ok();
        loop {
            if let Some(listener) = self.unused.find_map(bind) {
                return Ok(listener.local_addr()?);
            }
            // Each program starts at a different block, so that stray clients of an earlier test rarely reach a later
            // one.
            let blocks = PORTS.step_by(BLOCK_SIZE.into());
            let count = blocks.len();
            let mut blocks = blocks.cycle().skip(std::process::id() as usize % count).take(count);
            let reservation = blocks.find_map(bind).with_context(|| format!("no free ports in {PORTS:?}"))?;
            let first = reservation.local_addr()?.port();
            self.reservations.push(reservation);
            self.unused = first + 1..first + BLOCK_SIZE;
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn two_programs_never_get_the_same_port_and_each_port_can_be_bound() {
        let mut programs = [Allocator::NEW; 2];
        let ports: BTreeSet<_> = (0..300).map(|index| programs[index % 2].next().unwrap()).collect();
        assert_eq!(ports.len(), 300);
        ports.iter().for_each(|port| drop(TcpListener::bind(port).expect("still free")));
    }

    #[test]
    fn a_port_in_use_is_skipped() {
        let mut allocator = Allocator::NEW;
        let taken = allocator.next().unwrap();
        let _listener = TcpListener::bind(taken).unwrap();
        allocator.unused.start = taken.port();
        assert_ne!(allocator.next().unwrap(), taken);
    }
}
