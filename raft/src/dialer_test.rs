//! The dialer on a scripted network, with paused time.

use super::*;

const PEER: &str = "node2:5433";

fn host(number: u8) -> SocketAddr {
    SocketAddr::from(([192, 0, 2, number], 5433))
}

#[derive(Clone, Default)]
struct Script {
    /// Empty: the lookup fails.
    addresses: Vec<SocketAddr>,
    silent: Vec<SocketAddr>,
    lookup_ms: u64,
    connect_ms: u64,
    handshake_ms: u64,
    generation: u64,
    lookups: usize,
    handshakes: usize,
}

#[async_trait]
impl Network for Mutex<Script> {
    type Socket = SocketAddr;
    type Connection = SocketAddr;

    async fn look_up(&self, _: &str) -> io::Result<Vec<SocketAddr>> {
        self.lock().lookups += 1;
        let script = self.lock().clone();
        sleep(ms(script.lookup_ms)).await;
        if script.addresses.is_empty() { Err(io::Error::other("no such name")) } else { Ok(script.addresses) }
    }

    async fn connect(&self, _: &str, to: SocketAddr) -> io::Result<SocketAddr> {
        let script = self.lock().clone();
        if script.silent.contains(&to) {
            return std::future::pending().await;
        }
        sleep(ms(script.connect_ms)).await;
        Ok(to)
    }

    async fn handshake(&self, _: &str, socket: SocketAddr, _: Security) -> Result<SocketAddr, DialError> {
        self.lock().handshakes += 1;
        let handshake_ms = self.lock().handshake_ms;
        sleep(ms(handshake_ms)).await;
        Ok(socket)
    }

    fn generation(&self) -> u64 {
        self.lock().generation
    }
}

type Scripted = Dialer<Mutex<Script>>;

fn dialer(script: Script) -> Scripted {
    Dialer::new(Mutex::new(Script { addresses: vec![host(1)], ..script }))
}

async fn dial(dialer: &Scripted) -> Result<SocketAddr, Step> {
    dialer.dial(PEER, Security::ByRule).await.map_err(|error| error.step)
}

#[tokio::test(start_paused = true)]
async fn callers_that_give_up_early_share_one_slow_attempt() {
    let dialer = dialer(Script { lookup_ms: 2_000, connect_ms: 700, handshake_ms: 4_000, ..Script::default() });
    let mut steps = Vec::new();
    for _ in 0..20 {
        steps.push(dial(&dialer).await);
        if steps.last().is_some_and(Result::is_ok) {
            break;
        }
    }
    steps.dedup();
    assert_eq!(steps, [Err(Step::Lookup), Err(Step::Connect), Err(Step::Handshake), Ok(host(1))]);
    let Script { lookups, handshakes, .. } = dialer.network.lock().clone();
    assert_eq!((lookups, handshakes, dialer.failure(PEER)), (2, 1, None), "the slow connect causes the second lookup");

    dialer.network.lock().handshake_ms = 700;
    assert_eq!(dial(&dialer).await, Ok(host(1)), "the address and the distance are known now");
    assert_eq!(dialer.round_trip(PEER), ms(700));
}

#[tokio::test(start_paused = true)]
async fn an_abandoned_connection_is_used_only_while_it_is_current() {
    let cases: [(u64, u64, usize); 3] = [(0, 0, 1), (SPARE_CONNECTION_MS_MAX, 0, 2), (0, 1, 2)];
    for (unused_ms, generation, handshakes) in cases {
        let dialer = dialer(Script { handshake_ms: 100, ..Script::default() });
        assert!(timeout(ms(50), dial(&dialer)).await.is_err() && dialer.is_opening(PEER));
        sleep(ms(100 + unused_ms)).await;
        dialer.network.lock().generation = generation;
        assert_eq!(dial(&dialer).await, Ok(host(1)));
        assert_eq!(dialer.network.lock().handshakes, handshakes, "{unused_ms} {generation}");
    }
}

#[tokio::test(start_paused = true)]
async fn only_encrypted_connections_outlast_a_name_server_outage() {
    let dialer = dialer(Script::default());
    assert_eq!(dialer.resolve(PEER).await, [host(1)]);
    dialer.network.lock().addresses.clear();
    sleep(ms(PLAIN_ADDRESS_AGE_MS_MAX)).await;
    assert_eq!(dial(&dialer).await, Ok(host(1)));
    let plain = dialer.dial(PEER, Security::Plain).await.unwrap_err();
    assert_eq!(plain.to_string(), "name lookup failed: no such name");
}

#[tokio::test(start_paused = true)]
async fn a_new_address_or_a_lost_connection_outdates_the_others() {
    let dialer = dialer(Script::default());
    let stamp = dialer.stamp(PEER);
    assert_eq!(dial(&dialer).await, Ok(host(1)));
    assert!(dialer.is_current(&stamp));

    dialer.network.lock().addresses = vec![host(2)];
    sleep(ms(LOOKUP_INTERVAL_MS)).await;
    dialer.refresh(PEER);
    timeout(ms(1_000), stamp.moved()).await.unwrap();
    assert!(!dialer.is_current(&stamp));
    assert_eq!(dial(&dialer).await, Ok(host(2)));

    let [idle, dead, unrelated] = [PEER, PEER, "node3:5433"].map(|address| dialer.stamp(address));
    dead.report_loss();
    assert_eq!([idle, unrelated].map(|stamp| dialer.is_current(&stamp)), [false, true]);
}

#[tokio::test(start_paused = true)]
async fn a_silent_host_is_reported_and_reached_as_soon_as_it_returns() {
    let dialer = dialer(Script { silent: vec![host(1)], ..Script::default() });
    for _ in 0..=SLOW_STEP_MS / CONNECT_WAIT_MS {
        assert_eq!(dial(&dialer).await, Err(Step::Connect));
    }
    assert_eq!(dialer.failure(PEER).map(|failure| failure.step), Some(Step::Connect));
    sleep(ms(CONNECT_WAIT_MS / 2)).await;
    dialer.network.lock().silent.clear();
    assert_eq!((dial(&dialer).await, dialer.failure(PEER)), (Ok(host(1)), None));
}

#[tokio::test(start_paused = true)]
async fn an_attempt_follows_a_host_to_its_new_address() {
    let dialer = dialer(Script { silent: vec![host(1)], ..Script::default() });
    assert_eq!(dial(&dialer).await, Err(Step::Connect));
    dialer.network.lock().addresses = vec![host(2)];
    sleep(ms(FAILED_LOOKUP_INTERVAL_MS + CONNECT_WAIT_MS)).await;
    assert_eq!(dial(&dialer).await, Ok(host(2)));
}

#[tokio::test(start_paused = true)]
async fn a_silent_address_does_not_hide_the_next_one() {
    let dialer = dialer(Script { silent: vec![host(1)], ..Script::default() });
    dialer.network.lock().addresses.push(host(2));
    assert_eq!(dial(&dialer).await, Ok(host(2)));
}
