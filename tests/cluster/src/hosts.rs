//! Several hosts on one machine: network namespaces on a bridge, each with its own address, host names and `/data`.
//!
//! ```text
//!   node1 10.0.0.1 ─┐
//!   node2 10.0.0.2 ─┼─ bridge, in a namespace of its own: nothing of this machine's network is touched
//!   …              ─┘
//! ```
//!
//! They need root and `ip`; faults also need `nft` and `/dev/net/tun`. Their tests are left to CI, and are skipped with a
//! message where these are missing.

use crate::slow_link::SlowLink;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;
use tokio::time::Instant;

/// Size of a host's disk, in bytes. The file behind it is sparse.
const DISK_BYTES: u64 = 512 << 20;

/// Address of the bridge, which routes packets to the slow link.
const BRIDGE: &str = "10.0.0.254";

/// The command that starts the server of a host, in a cluster of `nodes` servers with both roles.
#[must_use]
pub fn server_command(host: u32, nodes: u32, flags: &[&str]) -> String {
    let peers: Vec<String> = (1..=nodes).filter(|n| *n != host).map(|n| format!("node{n}:5433")).collect();
    let peers = peers.join(",");
    format!(
        "phoenixmldb-server --cluster --node-id node{host} --peers {peers} --data /data/node{host} {}",
        flags.join(" ")
    )
}

/// Hosts, and all that runs on them, are removed on drop.
pub struct Hosts {
    prefix: String,
    count: u32,
    folder: tempfile::TempDir,
    programs: PathBuf,
    /// By host number. Index 0 is unused.
    running: Vec<Option<Child>>,
    slow_link: Option<SlowLink>,
    /// Locked in shared mode by everyone who mounts on `/data`. Removing that directory would detach their mounts.
    mount_point_users: std::fs::File,
}

fn ip(args: &str) -> bool {
    Command::new("ip")
        .args(args.split_whitespace())
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .status()
        .is_ok_and(|status| status.success())
}

impl Hosts {
    /// Makes the hosts `node1` to `node{count}`. `None`: this machine cannot have them.
    #[must_use]
    pub fn new(count: u32) -> Option<Self> {
        static COUNT: AtomicU32 = AtomicU32::new(0);
        // Linux allows 15 bytes for an interface name.
        let prefix = format!("px{}{}", std::process::id() % 10_000, COUNT.fetch_add(1, Ordering::Relaxed));
        let programs = phoenixmldb_local::sibling("phoenixmldb-server").unwrap();
        let folder = tempfile::tempdir().unwrap();
        let running = (0..=count).map(|_| None).collect();
        let programs = programs.parent().unwrap().to_owned();
        // Any file that all test processes can open will do.
        let mount_point_users = std::fs::File::open(std::env::current_exe().unwrap()).unwrap();
        mount_point_users.lock_shared().unwrap();
        let hosts = Self { prefix, count, folder, programs, running, slow_link: None, mount_point_users };
        hosts.connect().then_some(hosts)
    }

    fn connect(&self) -> bool {
        let p = &self.prefix;
        let mut ok = ip(&format!("netns add {p}hub")) && ip(&format!("-n {p}hub link add br0 type bridge"));
        ok = ok && ip(&format!("-n {p}hub link set br0 up"));
        let mut names = "127.0.0.1 localhost\n".to_owned();
        for n in 1..=self.count {
            names += &format!("10.0.0.{n} node{n}\n");
            ok = ok
                && ip(&format!("netns add {p}n{n}"))
                && ip(&format!("link add {p}v{n} type veth peer name {p}h{n}"))
                && ip(&format!("link set {p}v{n} netns {p}n{n}"))
                && ip(&format!("link set {p}h{n} netns {p}hub"))
                && ip(&format!("-n {p}hub link set {p}h{n} master br0"))
                && ip(&format!("-n {p}hub link set {p}h{n} up"))
                && ip(&format!("-n {p}n{n} addr add 10.0.0.{n}/24 dev {p}v{n}"))
                && ip(&format!("-n {p}n{n} link set {p}v{n} up"))
                && ip(&format!("-n {p}n{n} link set lo up"));
            std::fs::create_dir_all(self.data_folder(n)).unwrap();
        }
        std::fs::write(self.folder.path().join("hosts"), names).unwrap();
        ok
    }

    /// A shell command on a host, with the host's own `/data`, host names and home folder.
    #[must_use]
    pub fn command(&self, host: u32, line: &str) -> Command {
        let mount = format!("mount --bind {} /data", self.data_folder(host).display());
        self.shell(host, &mount, line)
    }

    fn shell(&self, host: u32, mount: &str, line: &str) -> Command {
        let folder = self.folder.path().display();
        let script = format!(
            "mount --bind {folder}/hosts /etc/hosts && mkdir -p /data && {mount} && \
             export PATH={}:$PATH HOME={folder} && {line}",
            self.programs.display()
        );
        let mut command = Command::new("ip");
        command.args(["netns", "exec", &format!("{}n{host}", self.prefix), "unshare", "-m", "sh", "-c", &script]);
        command.env_remove("PHOENIXMLDB_ENDPOINTS");
        command
    }

    /// Runs a shell command. Returns exit code, standard output and standard error.
    #[must_use]
    pub fn run(&self, host: u32, line: &str) -> (i32, String, String) {
        let output = self.command(host, line).output().unwrap();
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        (output.status.code().unwrap_or(-1), text(&output.stdout), text(&output.stderr))
    }

    /// Starts a server in the background. Its output goes to [`Hosts::log`].
    pub fn start(&mut self, host: u32, line: &str) {
        let log = std::fs::OpenOptions::new().create(true).append(true).open(self.log(host)).unwrap();
        let line = format!("exec {line}");
        let mut command = match self.disk_file(host) {
            // Only this process sees the mount, so the mount ends with the process.
            disk if disk.exists() => self.shell(host, &format!("mount -o loop {} /data", disk.display()), &line),
            _ => self.command(host, &line),
        };
        let child = command.stdout(Stdio::null()).stderr(log).spawn().unwrap();
        self.running[host as usize] = Some(child);
    }

    /// The folder with everything that belongs to these hosts.
    #[must_use]
    pub fn folder(&self) -> &Path {
        self.folder.path()
    }

    fn data_folder(&self, host: u32) -> PathBuf {
        self.folder.path().join(format!("data{host}"))
    }

    fn disk_file(&self, host: u32) -> PathBuf {
        self.folder.path().join(format!("disk{host}"))
    }

    /// Gives a host its own file system, in a file. False: this machine cannot do that.
    #[must_use]
    pub fn make_disk(&self, host: u32) -> bool {
        let disk = self.disk_file(host);
        std::fs::File::create(&disk).unwrap().set_len(DISK_BYTES).unwrap();
        let made = Command::new("mkfs.ext4").arg("-q").arg(&disk).status().is_ok_and(|status| status.success());
        made && self.shell(host, &format!("mount -o loop {} /data", disk.display()), "true").status().unwrap().success()
    }

    /// Simulates a power cut: the server ends, and its disk loses everything that was not synced.
    pub fn cut_power(&mut self, host: u32) {
        // The server has to stand still first. Linux confirms a sync that the shutdown of the file system overtakes,
        // and the server would pass that on: 4 of 60 cuts lost data that fdatasync had confirmed, and none of 460 with
        // a stopped server.
        crate::signal("STOP", &[self.pid(host)]);
        // EXT4_IOC_SHUTDOWN with EXT4_GOING_FLAGS_NOLOGFLUSH.
        let script =
            r#"open(my $at, "<", $ARGV[0]) or die "$!"; ioctl($at, 0x8004587d, my $how = pack("L", 2)) or die "$!""#;
        let data = format!("/proc/{}/root/data", self.pid(host));
        let cut = Command::new("perl").args(["-e", script, &data]).output().unwrap();
        assert!(cut.status.success(), "{}", String::from_utf8_lossy(&cut.stderr));
        self.kill(host);
    }

    #[must_use]
    pub fn log(&self, host: u32) -> PathBuf {
        self.folder.path().join(format!("node{host}.log"))
    }

    #[must_use]
    pub fn pid(&self, host: u32) -> u32 {
        self.running[host as usize].as_ref().unwrap().id()
    }

    pub fn has_ended(&mut self, host: u32) -> bool {
        self.running[host as usize].as_mut().unwrap().try_wait().unwrap().is_some()
    }

    /// Ends a host's server with SIGKILL.
    pub fn kill(&mut self, host: u32) {
        if let Some(mut child) = self.running[host as usize].take() {
            child.kill().unwrap();
            child.wait().unwrap();
        }
        // The kernel releases the disk a moment after the process has ended.
        let deadline = Instant::now() + Duration::from_secs(60);
        let used = |disk: &Path| {
            let output = Command::new("losetup").arg("-j").arg(disk).output();
            output.is_ok_and(|output| !output.stdout.is_empty())
        };
        while self.disk_file(host).exists() && used(&self.disk_file(host)) {
            assert!(Instant::now() < deadline, "the disk of node{host} is still in use");
            std::thread::sleep(crate::POLL_PAUSE_MIN);
        }
    }

    /// Drops packets that arrive at a host: all of them or a share in percent, from one other host or from all.
    pub fn drop_packets(&self, at: u32, from: Option<u32>, percent: u32) {
        let source = from.map_or_else(String::new, |from| format!("ip saddr 10.0.0.{from} "));
        self.nft(at, "add table ip faults");
        self.nft(at, "add chain ip faults arriving { type filter hook input priority 0 ; }");
        let share = if percent < 100 { format!("numgen random mod 100 < {percent} ") } else { String::new() };
        self.nft(at, &format!("add rule ip faults arriving {source}{share}drop"));
    }

    /// Makes the slow link, over which packets travel through this process. False: this machine cannot do that. Call
    /// this on a runtime.
    #[must_use]
    pub fn make_slow_link(&mut self) -> bool {
        let (hub, device) = (format!("{}hub", self.prefix), format!("{}far", self.prefix));
        let Some(mut slow_link) = SlowLink::new(&device) else { return false };
        // The bridge routes packets that arrive from hosts to the device, and packets from the device to their host.
        let made = ip(&format!("link set {device} netns {hub}"))
            && ip(&format!("-n {hub} link set {device} up"))
            && ip(&format!("-n {hub} addr add {BRIDGE}/24 dev br0"))
            && ip(&format!("-n {hub} rule add iif br0 lookup 7"))
            && ip(&format!("-n {hub} route add default dev {device} table 7"))
            && ip(&format!("netns exec {hub} sysctl -qw net.ipv4.ip_forward=1"));
        slow_link.start();
        self.slow_link = Some(slow_link);
        made
    }

    /// Routes what a host sends over the slow link. Packets take `delay`, and up to half as long again.
    pub fn delay_packets(&self, at: u32, delay: Duration) {
        self.slow_link.as_ref().unwrap().set_delay(delay);
        // This route covers half of the network and is therefore preferred to the direct one. It does not cover the
        // bridge.
        assert!(ip(&format!("-n {}n{at} route replace 10.0.0.0/25 via {BRIDGE}", self.prefix)));
    }

    /// The number of packets that have taken the slow link.
    #[must_use]
    pub fn packets_delayed(&self) -> u64 {
        self.slow_link.as_ref().map_or(0, SlowLink::packets)
    }

    /// Ends all faults of a host's network.
    pub fn heal(&self, at: u32) {
        ip(&format!("-n {}n{at} route del 10.0.0.0/25", self.prefix));
        self.nft(at, "add table ip faults");
        self.nft(at, "delete table ip faults");
    }

    fn nft(&self, host: u32, command: &str) {
        let place = format!("{}n{host}", self.prefix);
        let output = Command::new("ip").args(["netns", "exec", &place, "nft", command]).output().unwrap();
        assert!(output.status.success(), "nft {command}: {}", String::from_utf8_lossy(&output.stderr));
    }

    /// Waits until a host sees a healthy and balanced cluster. Returns its status.
    pub async fn healthy(&self) -> String {
        self.wait_for("balanced")
    }

    /// Waits until the cluster is healthy again after faults. Leaders may remain uneven, because the failback to a node
    /// that has failed repeatedly is delayed by up to five minutes.
    pub async fn recovered(&self) {
        self.wait_for("healthy");
    }

    fn wait_for(&self, state: &str) -> String {
        let deadline = Instant::now() + Duration::from_secs(60);
        loop {
            let (code, status, _) = self.run(1, &format!("phoenixmldb-cluster status --wait {state} --timeout 5s"));
            if code == 0 {
                return status;
            }
            assert!(Instant::now() < deadline, "not {state} within 60 s: {}", self.describe());
            std::thread::sleep(crate::POLL_PAUSE_MAX);
        }
    }

    /// Waits until all shards have three equal replicas.
    pub async fn until_replicas_are_equal(&self) {
        crate::until("every shard has three equal copies", || async {
            let (code, checked, _) = self.run(1, "phoenixmldb-cluster check --shards");
            crate::shows_equal_replicas(&checked) && code == 0
        })
        .await;
    }

    /// The status of the cluster, and the last lines of every server's log.
    fn describe(&self) -> String {
        let (_, status, error) = self.run(1, "phoenixmldb-cluster status --verbose");
        let mut text = format!("{status}{error}");
        for host in 1..=self.count {
            let log = std::fs::read_to_string(self.log(host)).unwrap_or_default();
            let lines: Vec<&str> = log.lines().collect();
            text += &format!("\nnode{host}:\n{}\n", lines[lines.len().saturating_sub(5)..].join("\n"));
        }
        text
    }
}

impl Drop for Hosts {
    fn drop(&mut self) {
        for child in self.running.iter_mut().flatten() {
            drop(child.kill());
            drop(child.wait());
        }
        ip(&format!("netns del {}hub", self.prefix));
        for n in 1..=self.count {
            ip(&format!("netns del {}n{n}", self.prefix));
        }
        // The shells of the hosts made this folder to mount on it. It stays if it is not empty.
        if self.mount_point_users.try_lock().is_ok() {
            drop(std::fs::remove_dir("/data"));
        }
    }
}
