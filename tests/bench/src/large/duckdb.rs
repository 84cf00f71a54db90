//! DuckDB as the limit of what columns can do: typed columns, without versions, shards or a server. It runs only the scans.

use super::confinement::Confinement;
use super::database::{Answer, Database, Directories, StoredIndex, Writer};
use super::orders::Orders;
use super::queries::{Index, SQL_TOTAL, Statement};
use crate::psql::Session;
use anyhow::{Context, Result, bail};
use std::fs::File;
use std::io::{BufWriter, Write};
use std::path::{Path, PathBuf};
use std::process::Command;

const PROGRAM: &str = "duckdb";

/// How PostgreSQL's statements name each column.
const COLUMNS: [(&str, &str); 5] = [
    (SQL_TOTAL, "total"),
    ("doc->>'id'", "id"),
    ("doc->>'customerId'", "customerId"),
    ("doc->>'status'", "status"),
    ("doc->'shipTo'->>'country'", "shipTo.country"),
];

pub(super) struct DuckDb<'a> {
    home: PathBuf,
    confinement: &'a Confinement,
    memory_bytes: u64,
    session: Option<Session>,
}

impl<'a> DuckDb<'a> {
    /// `None`: it is not installed.
    pub(super) fn new(home: PathBuf, confinement: &'a Confinement, memory_bytes: u64) -> Option<Self> {
        Some(Self { home, confinement, memory_bytes, session: None }).filter(|this| this.version().is_ok())
    }

    fn session(&mut self) -> Result<&mut Session> {
        self.session.as_mut().context("DuckDB is not running")
    }
}

impl Database for DuckDb<'_> {
    fn version(&self) -> Result<String> {
        let text = String::from_utf8(Command::new(PROGRAM).arg("--version").output()?.stdout)?;
        Ok(format!(
            "DuckDB {}",
            text.split_whitespace().next().context("DuckDB reports no version")?.trim_start_matches('v')
        ))
    }

    /// A checkpoint removes the log, so that directory stays empty.
    fn directories(&self) -> Directories {
        Directories { all: self.home.clone(), documents: self.home.clone(), log: self.home.join("log") }
    }

    fn initialize(&mut self) -> Result<()> {
        Ok(std::fs::create_dir_all(self.directories().log)?)
    }

    fn start(&mut self) -> Result<()> {
        let mut command = self.confinement.command(Path::new(PROGRAM));
        command.current_dir(&self.home).args([
            "-init",
            "/dev/null",
            "-batch",
            "-bail",
            "-list",
            "-noheader",
            "bench.duckdb",
        ]);
        let settings = format!(
            "set autoinstall_known_extensions = false; set threads = {}; set memory_limit = '{}MiB'",
            self.confinement.cores.len(),
            (self.memory_bytes >> 20) * 3 / 4
        );
        self.session.insert(Session::spawn(command, ".print")?).run(&settings).map(drop)
    }

    fn stop(&mut self) -> Result<()> {
        self.session = None;
        Ok(())
    }

    fn pid(&mut self) -> Result<u32> {
        Ok(self.session()?.process.id())
    }

    fn load(&mut self, orders: &Orders) -> Result<()> {
        let path = self.home.join("orders.json");
        let mut file = BufWriter::new(File::create(&path)?);
        (0..orders.count).try_for_each(|number| writeln!(file, "{}", orders.json(number, 1)))?;
        file.flush()?;
        self.session()?.run(
            "create table orders as select * replace (total::decimal(12, 2) as total) from 'orders.json'; checkpoint",
        )?;
        Ok(std::fs::remove_file(path)?)
    }

    fn indexes(&mut self) -> Result<Vec<StoredIndex>> {
        Ok(Vec::new())
    }

    fn build_indexes(&mut self, _: &[Index], _: &Orders) -> Result<()> {
        bail!("DuckDB is measured without indexes")
    }

    fn drop_index(&mut self, _: &str) -> Result<()> {
        bail!("DuckDB is measured without indexes")
    }

    fn query(&mut self, statement: &Statement) -> Result<Answer> {
        let sql =
            COLUMNS.iter().fold(statement.sql.clone(), |sql, (expression, column)| sql.replace(expression, column));
        Ok(Answer { items: self.session()?.run(&sql)?, access_path: String::new() })
    }

    fn writer<'a>(&self, _: &'a Orders) -> Result<Writer<'a>> {
        bail!("DuckDB is measured without writes")
    }
}
