//! A cluster of separate processes on this machine's loopback.

use crate::error::LocalError;
use crate::ports::free_ports;
use rustix::process::{Pid, Signal, kill_process};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

/// A server process. It is killed when it is dropped.
pub struct LocalNode {
    pub name: String,
    pub client: String,
    pub peer: String,
    program: PathBuf,
    args: Vec<String>,
    variables: Vec<(String, String)>,
    log: PathBuf,
    child: Option<Child>,
}

impl LocalNode {
    /// A node that is not started yet. `args` come after its name, folder and ports, which are `(client, raft)`.
    pub fn new(program: &str, name: &str, folder: &Path, ports: (u16, u16), args: &[&str]) -> Result<Self, LocalError> {
        let data = folder.join(name);
        let mut all: Vec<String> = vec!["--node-id".into(), name.into(), "--data".into(), data.display().to_string()];
        all.extend(["--bind", "127.0.0.1", "--port"].map(str::to_owned));
        all.extend([ports.0.to_string(), "--raft-port".into(), ports.1.to_string()]);
        all.extend(args.iter().map(|&arg| arg.to_owned()));
        Ok(Self {
            name: name.to_owned(),
            client: format!("127.0.0.1:{}", ports.0),
            peer: format!("127.0.0.1:{}", ports.1),
            program: sibling(program)?,
            args: all,
            log: folder.join(format!("{name}.log")),
            variables: Vec::new(),
            child: None,
        })
    }

    /// A server without a cluster.
    pub fn single(folder: &Path, port: u16) -> Result<Self, LocalError> {
        let data = folder.join("local").display().to_string();
        Ok(Self {
            name: "local".to_owned(),
            client: format!("127.0.0.1:{port}"),
            peer: String::new(),
            program: sibling("phoenixmldb-server")?,
            args: ["--data", &data, "--bind", "127.0.0.1", "--port", &port.to_string()].map(str::to_owned).to_vec(),
            log: folder.join("local.log"),
            variables: Vec::new(),
            child: None,
        })
    }

    /// Starts the process. Its log goes to a file beside its folder.
    pub fn start(&mut self) -> Result<(), LocalError> {
        let io = |error: std::io::Error| LocalError::io(format!("{}: {error}", self.program.display()));
        let log = std::fs::OpenOptions::new().create(true).append(true).open(&self.log).map_err(io)?;
        let child = Command::new(&self.program)
            .args(&self.args)
            .envs(self.variables.iter().cloned())
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(log)
            .spawn()
            .map_err(io)?;
        self.child = Some(child);
        Ok(())
    }

    /// Sets another binary for the next start.
    pub fn set_program(&mut self, program: PathBuf) {
        self.program = program;
    }

    /// Adds arguments for the next start.
    pub fn add_args(&mut self, args: &[&str]) {
        self.args.extend(args.iter().map(|&arg| arg.to_owned()));
    }

    /// Sets an environment variable for the next start.
    pub fn set_variable(&mut self, name: &str, value: &str) {
        self.variables.push((name.to_owned(), value.to_owned()));
    }

    /// Sets the value of a flag for the next start.
    pub fn set_arg(&mut self, flag: &str, value: &str) {
        match self.args.iter().position(|arg| arg == flag) {
            Some(at) => value.clone_into(&mut self.args[at + 1]),
            None => self.add_args(&[flag, value]),
        }
    }

    /// Sets other ports, `(client, raft)`, for the next start.
    pub fn move_to(&mut self, ports: (u16, u16)) {
        (self.client, self.peer) = (format!("127.0.0.1:{}", ports.0), format!("127.0.0.1:{}", ports.1));
        self.set_arg("--port", &ports.0.to_string());
        self.set_arg("--raft-port", &ports.1.to_string());
    }

    /// The process id. `None`: the process does not run.
    #[must_use]
    pub fn pid(&self) -> Option<u32> {
        self.child.as_ref().map(Child::id)
    }

    /// Ends the process with SIGKILL: it cannot hand over its shards.
    pub fn kill(&mut self) -> Result<(), LocalError> {
        let Some(mut child) = self.child.take() else { return Ok(()) };
        child.kill().and_then(|()| child.wait().map(|_| ())).map_err(LocalError::io)
    }

    /// Asks the process to stop, with SIGTERM, and waits until it has.
    pub fn stop(&mut self) -> Result<(), LocalError> {
        let Some(mut child) = self.child.take() else { return Ok(()) };
        // A process that has been waited for no longer owns its id.
        if child.try_wait().map_err(LocalError::io)?.is_none() {
            kill_process(Pid::from_child(&child), Signal::TERM).map_err(LocalError::io)?;
        }
        child.wait().map(|_| ()).map_err(LocalError::io)
    }

    /// How the process has ended by itself, with the last line of its log. `None`: it runs, or was stopped.
    pub fn ended(&mut self) -> Option<String> {
        let status = self.child.as_mut()?.try_wait().ok()??;
        let log = fs_err::read_to_string(&self.log).unwrap_or_default();
        let last = log.lines().last().unwrap_or("its log is empty");
        Some(format!("{} exited with {status}: {last}", self.name))
    }

    /// Lets the process run on when this one ends.
    pub fn detach(&mut self) {
        self.child = None;
    }
}

impl Drop for LocalNode {
    fn drop(&mut self) {
        drop(self.kill());
    }
}

/// The path of another program of ours, beside the running one.
pub fn sibling(name: &str) -> Result<PathBuf, LocalError> {
    let own = std::env::current_exe().map_err(LocalError::io)?;
    // Cargo puts a test program into `build/PACKAGE/HASH/out`, below the other programs.
    let build = own.ancestors().nth(4).filter(|folder| folder.ends_with("build"));
    let found = [own.as_path()].into_iter().chain(build).map(|at| at.with_file_name(name)).find(|path| path.exists());
    found.ok_or_else(|| {
        let why = format!("{name} is not in the same directory as {}", own.display());
        LocalError::new(
            why,
            "install phoenixmldb-server, phoenixmldb-controller and phoenixmldb-cluster in one directory",
        )
    })
}

/// A cluster of processes.
pub struct LocalCluster {
    pub nodes: Vec<LocalNode>,
}

impl LocalCluster {
    /// Controllers and data nodes as separate processes, not started yet. `timing`: more flags for all of them.
    pub fn split(folder: &Path, controllers: usize, data: usize, timing: &[&str]) -> Result<Self, LocalError> {
        let ports = free_ports((controllers + data) * 2)?;
        let pair = |index: usize| (ports[index * 2], ports[index * 2 + 1]);
        let peers: Vec<String> = (0..controllers).map(|index| format!("127.0.0.1:{}", pair(index).1)).collect();
        let expected = data.to_string();
        let mut nodes = Vec::new();
        for index in 0..controllers {
            let others: Vec<&str> =
                peers.iter().enumerate().filter(|(other, _)| *other != index).map(|(_, peer)| peer.as_str()).collect();
            let others = others.join(",");
            let mut args = vec!["--cluster-id", "demo", "--expect-data-nodes", &expected];
            if !others.is_empty() {
                args.extend(["--peers", &others]);
            }
            args.extend(timing);
            let name = format!("control{}", index + 1);
            nodes.push(LocalNode::new("phoenixmldb-controller", &name, folder, pair(index), &args)?);
        }
        let all = peers.join(",");
        for index in 0..data {
            let mut args = vec!["--controllers", &all];
            args.extend(timing);
            let name = format!("node{}", index + 1);
            nodes.push(LocalNode::new("phoenixmldb-server", &name, folder, pair(controllers + index), &args)?);
        }
        Ok(Self { nodes })
    }

    /// Nodes with both roles, as in the documentation, not started yet.
    pub fn combined(folder: &Path, count: usize, timing: &[&str]) -> Result<Self, LocalError> {
        let ports = free_ports(count * 2)?;
        let peers: Vec<String> = (0..count).map(|index| format!("127.0.0.1:{}", ports[index * 2 + 1])).collect();
        let mut nodes = Vec::new();
        for index in 0..count {
            let others: Vec<&str> =
                peers.iter().enumerate().filter(|(other, _)| *other != index).map(|(_, peer)| peer.as_str()).collect();
            let others = others.join(",");
            let mut args = vec!["--cluster", "--cluster-id", "my-cluster", "--peers", &others];
            args.extend(timing);
            let (name, pair) = (format!("node{}", index + 1), (ports[index * 2], ports[index * 2 + 1]));
            nodes.push(LocalNode::new("phoenixmldb-server", &name, folder, pair, &args)?);
        }
        Ok(Self { nodes })
    }

    /// Starts the nodes that do not run.
    pub fn start(&mut self) -> Result<(), LocalError> {
        self.nodes.iter_mut().filter(|node| node.child.is_none()).try_for_each(LocalNode::start)
    }

    /// Client addresses of the data nodes.
    #[must_use]
    pub fn endpoints(&self) -> Vec<String> {
        self.nodes.iter().filter(|node| node.name.starts_with("node")).map(|node| node.client.clone()).collect()
    }

    /// Adds to an error how nodes have ended by themselves, which may be its cause.
    #[must_use]
    pub fn explain(&mut self, mut error: LocalError) -> LocalError {
        for ended in self.nodes.iter_mut().filter_map(LocalNode::ended) {
            error.why = format!("{}\n{ended}", error.why);
        }
        error
    }

    pub fn node(&mut self, name: &str) -> Option<&mut LocalNode> {
        self.nodes.iter_mut().find(|node| node.name == name)
    }

    /// Stops all nodes. Data nodes stop first, because they hand over their shards through the controllers.
    pub fn stop(&mut self) -> Result<(), LocalError> {
        self.nodes.iter_mut().rev().try_for_each(LocalNode::stop)
    }
}
