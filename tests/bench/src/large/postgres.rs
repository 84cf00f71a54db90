//! PostgreSQL as a system under test: one row with a `jsonb` column for each order.

use super::confinement::Confinement;
use super::database::{Answer, Database, Directories, StoredIndex, TIMEOUT, Writer};
use super::orders::Orders;
use super::queries::{Index, Statement};
use crate::postgresql::Server;
use crate::psql::Session;
use anyhow::{Context, Result, bail, ensure};
use std::fs::File;
use std::path::Path;
use std::process::Child;
use std::time::Duration;
use tokio::time::Instant;

const DEFAULT_PORT: u16 = 5432;

const POLL_INTERVAL: Duration = Duration::from_millis(100);

pub(super) struct Postgres<'a> {
    server: Server,
    confinement: &'a Confinement,
    memory_bytes: u64,
    process: Option<Child>,
    session: Option<Session>,
}

impl<'a> Postgres<'a> {
    pub(super) fn new(server: Server, confinement: &'a Confinement, memory_bytes: u64) -> Self {
        Self { server, confinement, memory_bytes, process: None, session: None }
    }

    /// The settings that differ from the defaults. `tests/bench/README.md` gives the reasons.
    fn settings(&self) -> Vec<String> {
        let memory_kib = self.memory_bytes >> 10;
        let workers = self.confinement.cores.len() - 1;
        vec![
            format!("shared_buffers={}kB", memory_kib / 4),
            format!("effective_cache_size={}kB", memory_kib / 4 * 3),
            format!("maintenance_work_mem={}kB", memory_kib / 8),
            format!("work_mem={}kB", memory_kib / 32),
            format!("max_parallel_workers_per_gather={workers}"),
            format!("max_parallel_maintenance_workers={workers}"),
            "max_wal_size=4GB".to_owned(),
            "random_page_cost=1.1".to_owned(),
            "jit=off".to_owned(),
            "listen_addresses=".to_owned(),
            format!("unix_socket_directories=\"{}\"", self.server.home.display()),
            "unix_socket_permissions=0700".to_owned(),
        ]
    }

    fn connect(&self) -> Result<Session> {
        Session::open(&self.server.programs, &self.server.home, DEFAULT_PORT)
    }

    fn session(&mut self) -> Result<&mut Session> {
        self.session.as_mut().context("PostgreSQL is not running")
    }
}

impl Database for Postgres<'_> {
    fn version(&self) -> Result<String> {
        let text = self.server.run("postgres", &["--version"])?;
        Ok(format!("PostgreSQL {}", text.split_whitespace().nth(2).context("PostgreSQL reports no version")?))
    }

    fn directories(&self) -> Directories {
        let all = self.server.home.join("data");
        Directories { documents: all.join("base"), log: all.join("pg_wal"), all }
    }

    fn initialize(&mut self) -> Result<()> {
        self.server.run("initdb", &["--encoding", "UTF8", "--locale", "C", "--username", "postgres"])?;
        Ok(())
    }

    fn start(&mut self) -> Result<()> {
        let program = self.server.programs.join("postgres");
        let mut command = self.confinement.command(if self.server.is_root { Path::new("setpriv") } else { &program });
        if self.server.is_root {
            // Unlike `runuser`, this leaves no parent process and opens no session that could move it to another cgroup.
            command.args(["--reuid=postgres", "--regid=postgres", "--init-groups"]).arg(&program);
        }
        command.arg("-D").arg(self.directories().all).args(self.settings().iter().flat_map(|setting| ["-c", setting]));
        let log = File::options().create(true).append(true).open(self.server.home.join("log"))?;
        self.process = Some(command.current_dir(&self.server.home).env_remove("PGPORT").stderr(log).spawn()?);
        let started = Instant::now();
        loop {
            std::thread::sleep(POLL_INTERVAL);
            self.pid()?;
            match self.connect() {
                Ok(session) => {
                    self.session = Some(session);
                    return Ok(());
                }
                Err(error) => ensure!(started.elapsed() < TIMEOUT, "PostgreSQL did not become ready: {error}"),
            }
        }
    }

    fn stop(&mut self) -> Result<()> {
        self.session = None;
        let Some(mut process) = self.process.take() else { return Ok(()) };
        if process.try_wait()?.is_none() {
            self.server.run("pg_ctl", &["stop", "--mode", "fast", "--no-wait"])?;
            process.wait()?;
        }
        Ok(())
    }

    fn pid(&mut self) -> Result<u32> {
        let process = self.process.as_mut().context("PostgreSQL is not running")?;
        if let Some(status) = process.try_wait()? {
            let log = std::fs::read_to_string(self.server.home.join("log")).unwrap_or_default();
            bail!("PostgreSQL exited with {status}: {}", log.lines().last().unwrap_or("its log is empty"));
        }
        Ok(process.id())
    }

    fn load(&mut self, orders: &Orders) -> Result<()> {
        let session = self.session()?;
        // Freezing spares the first scan from rewriting every page. It requires a table from the same transaction.
        session.run("begin; create table orders (name text not null, doc jsonb not null)")?;
        let rows = (0..orders.count).map(|number| [orders.name(number), orders.json(number, 1)]);
        session.copy("copy orders from stdin with (freeze)", rows)?;
        session.run("alter table orders add primary key (name); commit; vacuum analyze orders")?;
        Ok(())
    }

    fn flush(&mut self) -> Result<()> {
        self.session()?.run("checkpoint")?;
        Ok(())
    }

    fn indexes(&mut self) -> Result<Vec<StoredIndex>> {
        let sql = "select indexrelid::regclass from pg_index where indrelid = 'orders'::regclass and not indisprimary";
        Ok(self.session()?.run(sql)?.into_iter().map(|name| StoredIndex { name, is_complete: true }).collect())
    }

    fn build_indexes(&mut self, indexes: &[Index], _: &Orders) -> Result<()> {
        let session = self.session()?;
        for Index { name, sql, .. } in indexes {
            session.run(&format!("create index {name} on orders {sql}"))?;
        }
        // The planner has no statistics on an indexed expression until the table is analyzed again.
        session.run("analyze orders")?;
        Ok(())
    }

    fn drop_index(&mut self, name: &str) -> Result<()> {
        self.session()?.run(&format!("drop index {name}"))?;
        Ok(())
    }

    fn query(&mut self, statement: &Statement) -> Result<Answer> {
        Ok(Answer { items: self.session()?.run(&statement.sql)?, access_path: String::new() })
    }

    fn writer<'a>(&self, orders: &'a Orders) -> Result<Writer<'a>> {
        let mut session = self.connect()?;
        Ok(Box::new(move |number, revision| {
            let name = orders.name(number);
            let json = orders.json(number, revision);
            let updated =
                session.run(&format!("update orders set doc = '{json}' where name = '{name}' returning 1"))?;
            ensure!(updated.len() == 1, "{name} does not exist");
            Ok(())
        }))
    }
}

impl Drop for Postgres<'_> {
    fn drop(&mut self) {
        drop(self.stop());
    }
}
