//! Loopback ports that no other local cluster will use.
//!
//! A port is unbound until its server starts, and again while the server is down, so probing it is not enough when
//! several processes allocate ports concurrently. A process therefore reserves a block of ports for its lifetime by
//! binding the block's first port as a UDP socket, which does not interfere with TCP.

use crate::error::LocalError;
use parking_lot::Mutex;
use std::net::{TcpListener, UdpSocket};
use std::ops::Range;

/// Ends below the ephemeral range (from 32768), where an outgoing connection could take the port of a stopped server.
const PORTS: Range<u16> = 12_000..32_000;

/// Enough for most clusters, and few enough that 400 processes can hold a block each.
const BLOCK_PORTS: u16 = 50;

#[derive(Default)]
struct Allocator {
    reservations: Vec<UdpSocket>,
    /// The ports of the newest block that have not been handed out.
    unused: Range<u16>,
}

impl Allocator {
    fn next_port(&mut self) -> Option<u16> {
        loop {
            if let Some(port) = self.unused.find(|port| TcpListener::bind(("127.0.0.1", *port)).is_ok()) {
                return Some(port);
            }
            self.reserve_block()?;
        }
    }

    fn reserve_block(&mut self) -> Option<()> {
        let blocks = PORTS.step_by(BLOCK_PORTS.into());
        let count = blocks.len();
        // Successive processes start at different blocks, so they rarely meet the stopped nodes of a detached demo.
        let mut candidates = blocks.cycle().skip(std::process::id() as usize % count).take(count);
        let (first, socket) = candidates.find_map(|port| Some((port, UdpSocket::bind(("127.0.0.1", port)).ok()?)))?;
        self.reservations.push(socket);
        self.unused = first..first + BLOCK_PORTS;
        Some(())
    }
}

/// Ports of 127.0.0.1 on which nothing listens. No port is returned twice, or to another running process.
pub fn free_ports(count: usize) -> Result<Vec<u16>, LocalError> {
    static ALLOCATOR: Mutex<Allocator> = Mutex::new(Allocator { reservations: Vec::new(), unused: 0..0 });
    let mut allocator = ALLOCATOR.lock();
    (0..count).map(|_| allocator.next_port()).collect::<Option<_>>().ok_or_else(|| {
        let why = format!("fewer than {count} ports of 127.0.0.1 are free between {} and {}", PORTS.start, PORTS.end);
        LocalError::new(why, "ss -ltunp")
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    #[test]
    fn two_allocators_never_hand_out_the_same_unbound_port() {
        let mut first = Allocator::default();
        let mut second = Allocator::default();
        let ports: BTreeSet<u16> = (0..120).flat_map(|_| [first.next_port(), second.next_port()]).flatten().collect();
        assert_eq!(ports.len(), 240);
    }

    #[test]
    fn a_port_in_use_is_skipped() {
        let mut allocator = Allocator::default();
        allocator.reserve_block().unwrap();
        let taken = allocator.unused.start;
        let _listener = TcpListener::bind(("127.0.0.1", taken));
        assert_ne!(allocator.next_port().unwrap(), taken);
    }
}
