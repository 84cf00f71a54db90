//! The contended writes in PostgreSQL, with a synchronous standby behind the relay.

use super::workload::{COUNTERS, Database, Totals, Write};
use crate::postgresql::Server;
use crate::psql::Session;
use anyhow::{Context, Result, bail, ensure};
use phoenixmldb_local::Relay;
use phoenixmldb_local::free_ports;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Mutex;
use tokio::time::Instant;

/// Longest wait until the standby is synchronous.
const PATIENCE: Duration = Duration::from_secs(30);

/// Statements are accepted only on the private socket file.
const ACCESS: &str = "local all all trust\nhost replication postgres 127.0.0.1/32 trust\n";

const PREPARE: &str = "prepare increment(int) as
    update counters set doc = jsonb_set(doc, '{n}', to_jsonb((doc->>'n')::int + 1)) where name = $1";

const TOTALS: &str = "select sum((doc->>'n')::int) from counters; select count(*) from log";

pub(super) struct Postgres {
    sessions: Vec<Arc<Mutex<Session>>>,
    _servers: [Server; 2],
}

fn serve(server: &Server, options: &str) -> Result<()> {
    let options = format!("{options} -k '{}' -c unix_socket_permissions=0700", server.home.display());
    server.run("pg_ctl", &["start", "--log", "log", "-o", &options]).map(drop)
}

impl Postgres {
    /// `None`: PostgreSQL is not installed.
    pub(super) fn start(folder: &Path, relay: &Relay, clients: usize) -> Result<Option<Self>> {
        let Some(primary) = Server::in_folder(folder)? else { return Ok(None) };
        let standby = Server::in_folder(&folder.join("standby"))?.context("PostgreSQL is not installed")?;
        let port = free_ports(1)?[0];
        primary.run("initdb", &["--encoding", "UTF8", "--locale", "C", "--username", "postgres"])?;
        std::fs::write(primary.home.join("data/pg_hba.conf"), ACCESS)?;
        serve(&primary, &format!("-h 127.0.0.1 -p {port} -c synchronous_standby_names=walreceiver"))?;
        let relayed = relay.port_for(format!("127.0.0.1:{port}"))?;
        let source = format!("hostaddr=127.0.0.1 host=127.0.0.1 port={relayed} user=postgres");
        standby.run("pg_basebackup", &["-D", "data", "-R", "-c", "fast", "-d", &source])?;
        serve(&standby, "-c listen_addresses=")?;

        let mut setup = Session::open(&primary.programs, &primary.home, port)?;
        let deadline = Instant::now() + PATIENCE;
        while setup.run("select sync_state from pg_stat_replication")? != ["sync"] {
            ensure!(Instant::now() < deadline, "PostgreSQL's standby did not become synchronous");
            std::thread::sleep(Duration::from_millis(50));
        }
        for table in ["counters", "log"] {
            setup.run(&format!("create table {table} (name int primary key, doc jsonb)"))?;
        }
        setup.run(&format!(r#"insert into counters select generate_series(0, {COUNTERS} - 1), '{{"n": 0}}'"#))?;
        setup.run("analyze counters")?;
        let mut sessions = Vec::new();
        for _ in 0..clients {
            let mut session = Session::open(&primary.programs, &primary.home, port)?;
            session.run(PREPARE)?;
            sessions.push(Arc::new(Mutex::new(session)));
        }
        Ok(Some(Self { sessions, _servers: [primary, standby] }))
    }

    async fn run(&self, client: usize, statements: String) -> Result<Vec<String>> {
        let mut session = self.sessions[client].clone().lock_owned().await;
        tokio::task::spawn_blocking(move || session.run(&statements)).await?
    }
}

impl Database for Postgres {
    async fn commit(&self, client: usize, write: &Write) -> Result<()> {
        let increment = |counter: &u32| format!("execute increment({counter})");
        let statements = match write {
            Write::Update(counter) => increment(counter),
            Write::Transaction { id, counters } => {
                // psql sends statements that are joined by `\;` in one request, like our query.
                let updates = counters.iter().map(increment).collect::<Vec<_>>().join(r"\; ");
                format!(r"begin; {updates}\; insert into log select {id}, doc from counters where name = 0; commit")
            }
        };
        self.run(client, statements).await.map(drop)
    }

    async fn totals(&self) -> Result<Totals> {
        let rows = self.run(0, TOTALS.to_owned()).await?;
        let [sum, entries] = &rows[..] else { bail!("expected two totals") };
        Ok([sum.parse()?, entries.parse()?])
    }
}
