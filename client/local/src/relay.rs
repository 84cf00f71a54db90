//! Delays TCP traffic on loopback by a fixed time, without root.
//!
//! It uses threads, because Tokio's timers round up to a millisecond, which would double a round trip of 2 ms.

use crate::LocalCluster;
use std::io::{self, Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, mpsc};
use std::thread;
use std::time::Duration;
use tokio::time::Instant;

const CHUNK_BYTES: usize = 1 << 16;

/// Adds no delay at first. Its ports stay open until the program exits.
#[derive(Clone, Default)]
pub struct Relay {
    round_trip_ms: Arc<AtomicU64>,
}

impl Relay {
    /// Applies to the bytes that arrive from now on, on all ports.
    pub fn set_round_trip_ms(&self, ms: u64) {
        self.round_trip_ms.store(ms, Ordering::Relaxed);
    }

    /// Opens a port that forwards to the address `target`.
    pub fn port_for(&self, target: String) -> io::Result<u16> {
        let listener = TcpListener::bind("127.0.0.1:0")?;
        let port = listener.local_addr()?.port();
        let relay = self.clone();
        thread::spawn(move || {
            for caller in listener.incoming().map_while(Result::ok) {
                // If the target is not listening yet, the caller sees a closed connection and retries.
                drop(TcpStream::connect(&target).and_then(|server| {
                    relay.forward(caller.try_clone()?, server.try_clone()?)?;
                    relay.forward(server, caller)
                }));
            }
        });
        Ok(port)
    }

    /// Has the nodes of a new cluster reach each other through the relay. Each is in a zone that has the node's name.
    pub fn separate(&self, cluster: &mut LocalCluster) -> io::Result<()> {
        let mut addresses = Vec::new();
        for node in &cluster.nodes {
            addresses.push(format!("127.0.0.1:{}", self.port_for(node.peer.clone())?));
        }
        for (place, node) in cluster.nodes.iter_mut().enumerate() {
            let zone = node.name.clone();
            let mut peers = addresses.clone();
            node.set_arg("--advertise-raft", &peers.remove(place));
            node.set_arg("--peers", &peers.join(","));
            node.set_arg("--zone", &zone);
        }
        Ok(())
    }

    /// Keeps reading while earlier chunks wait, so that their delays overlap as they do on a network.
    fn forward(&self, mut from: TcpStream, mut to: TcpStream) -> io::Result<()> {
        to.set_nodelay(true)?;
        let (sender, in_flight) = mpsc::channel::<(Instant, Vec<u8>)>();
        let round_trip_ms = self.round_trip_ms.clone();
        thread::spawn(move || {
            let mut buffer = vec![0; CHUNK_BYTES];
            while let Ok(length @ 1..) = from.read(&mut buffer) {
                let due = Instant::now() + Duration::from_millis(round_trip_ms.load(Ordering::Relaxed)) / 2;
                if sender.send((due, buffer[..length].to_vec())).is_err() {
                    break;
                }
            }
        });
        thread::spawn(move || {
            for (due, chunk) in in_flight {
                thread::sleep(due.saturating_duration_since(Instant::now()));
                if to.write_all(&chunk).is_err() {
                    break;
                }
            }
            drop(to.shutdown(Shutdown::Write));
        });
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_directions_are_delayed_and_closed() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let relay = Relay::default();
        relay.set_round_trip_ms(20);
        let port = relay.port_for(listener.local_addr().unwrap().to_string()).unwrap();
        let caller = TcpStream::connect(("127.0.0.1", port)).unwrap();
        let server = listener.accept().unwrap().0;
        for (mut from, to) in [(&caller, &server), (&server, &caller)] {
            let begun = Instant::now();
            from.write_all(b"ping").unwrap();
            from.shutdown(Shutdown::Write).unwrap();
            assert_eq!(io::read_to_string(to).unwrap(), "ping");
            assert!(begun.elapsed() >= Duration::from_millis(10));
        }
    }
}
