//! Runs the statements of a shell, and holds what lasts between them.

use super::commands::{HELP, ShellCommand, Switch};
use super::statements::Statement;
use super::transaction::{State, is_fatal};
use crate::commands::container::describe;
use crate::commands::ls::{list_containers, list_documents};
use crate::commands::query::remote::{Failure, Mode, Progress, Remote, Style};
use crate::commands::query::{Source, diagnosed};
use crate::commands::txn::Isolation;
use crate::consistency::Reads;
use crate::error::CliError;
use crate::exit::Exit;
use crate::output::{Out, Output, complain, report};
use phoenixmldb_client::documents::ListOptions;
use phoenixmldb_client::v1::QueryOptions;
use phoenixmldb_client::{Client, ClientError, ErrorClass};
use tokio::time::Instant;

pub(super) struct Settings {
    /// Empty if there is no default container.
    pub(super) container: String,
    pub(super) output: Option<Output>,
    pub(super) indent: bool,
    pub(super) max_results: Option<u64>,
    pub(super) timing: bool,
    pub(super) isolation: Isolation,
}

pub(super) struct Session {
    pub(super) out: Out,
    client: Client,
    settings: Settings,
    state: State,
    /// The names that Tab completes.
    pub(super) containers: Vec<String>,
    last_query: Option<String>,
    /// How far the running query or commit has come; `None` between them.
    running: Option<Progress>,
    pub(super) has_quit: bool,
}

/// Like [`hint`](crate::diagnostic::hint), with the commands of the shell in place of flags.
const fn shell_hint(class: Option<ErrorClass>) -> &'static str {
    match class {
        Some(ErrorClass::MapNotSerializable) => "type \\output json or \\output table",
        Some(ErrorClass::ContextItemAbsent) => {
            "after \\use CONTAINER, a path that begins with / searches that container"
        }
        _ => "",
    }
}

impl Session {
    pub(super) fn new(out: Out, client: Client, settings: Settings) -> Self {
        let state = State::default();
        Self { out, client, settings, state, containers: Vec::new(), last_query: None, running: None, has_quit: false }
    }

    pub(super) fn prompt(&self, is_continued: bool) -> String {
        let name = if self.settings.container.is_empty() { "xquery" } else { &self.settings.container };
        let mark = match self.state {
            State::Autocommit => "",
            State::Open(_) => "*",
            State::Failed => "!",
        };
        let prompt = format!("{name}{mark}");
        if is_continued { format!("{}> ", ".".repeat(prompt.chars().count())) } else { format!("{prompt}> ") }
    }

    pub(super) async fn load_containers(&mut self) -> Result<(), ClientError> {
        self.containers = self.client.list_containers(false).await?.into_iter().map(|found| found.name).collect();
        Ok(())
    }

    /// Runs a statement, and reports its error. Call [`Self::recover`] after dropping the future.
    pub(super) async fn execute(&mut self, statement: Statement) -> Exit {
        let started = Instant::now();
        let (aim, ended) = match statement {
            Statement::Query(text) => ("run the query".to_owned(), Box::pin(self.query(text)).await),
            Statement::Command(line) => (format!("run {}", line.trim()), Box::pin(self.command(&line)).await),
            Statement::Unterminated => {
                let error = CliError::usage("a command follows it before its semicolon, so neither has run");
                ("run the query".to_owned(), Err(error.next("end the query with a semicolon")))
            }
        };
        let exit = ended.unwrap_or_else(|error| {
            complain(&error.lines(&aim));
            error.exit
        });
        if self.running.take().is_some() && self.settings.timing {
            report(&format!("Time: {:.1} ms", started.elapsed().as_secs_f64() * 1000.0));
        }
        exit
    }

    /// Tells what a canceled statement has left behind.
    pub(super) async fn recover(&mut self) {
        let Some(progress) = self.running.take() else { return };
        if progress.may_commit.get() {
            report("warning: the changes may have been committed; check the documents before you repeat them");
        } else if matches!(self.state, State::Open(_)) {
            // It is unknown whether the transaction has the changes of that statement.
            self.state.abandon().await;
            report("the transaction has failed, and none of its changes were committed; \\rollback ends it");
        }
    }

    /// Rolls back what the user has left unfinished, and returns whether there was a transaction.
    pub(super) async fn close(&mut self) -> bool {
        let was_open = matches!(self.state, State::Open(_));
        let had_transaction = self.state.rollback().await.is_ok();
        if was_open {
            report("the open transaction was rolled back");
        }
        had_transaction
    }

    fn remote<'a>(&'a self, progress: &'a Progress) -> Result<Remote<'a>, CliError> {
        let Settings { container, output, indent, max_results, .. } = &self.settings;
        let is_table = output.is_some_and(Output::is_table);
        let options = QueryOptions {
            default_container: container.clone(),
            method: output.map(Output::method).unwrap_or_default().to_owned(),
            escape_formulas: is_table.then_some(false),
            indent: *indent,
            hints: !self.out.is_quiet(),
            max_results: max_results.unwrap_or(0),
            ..QueryOptions::default()
        };
        Ok(Remote {
            out: &self.out,
            client: &self.client,
            transaction: self.state.current()?,
            isolation: self.settings.isolation,
            variables: Vec::new(),
            options,
            style: if is_table { Style::Table } else { Style::Items },
            mode: Mode::Plain,
            progress,
        })
    }

    async fn query(&mut self, text: String) -> Result<Exit, CliError> {
        self.last_query = Some(text.clone());
        let mut source = Source { text, name: "query".to_owned() };
        self.running = Some(Progress::default());
        let progress = self.running.as_ref().expect("it was just set");
        let ended = self.remote(progress)?.run(&mut source).await;
        match ended {
            Err(Failure::Call(error)) if matches!(self.state, State::Open(_)) && is_fatal(&error) => {
                Err(self.state.fail(error).await)
            }
            ended => diagnosed(ended, &source, shell_hint),
        }
    }

    async fn explain(&self) -> Result<Exit, CliError> {
        let none = || CliError::usage("no query has been entered yet").next("enter a query first");
        let mut source = Source { text: self.last_query.clone().ok_or_else(none)?, name: "query".to_owned() };
        let ended = self.remote(&Progress::default())?.explain(&mut source).await;
        diagnosed(ended, &source, shell_hint)
    }

    async fn use_container(&mut self, path: String) -> Result<(), CliError> {
        let name = path.trim_start_matches('/').split('/').next().unwrap_or_default();
        // Without the list, the first query reports a wrong name.
        if !path.is_empty()
            && self.load_containers().await.is_ok()
            && !self.containers.iter().any(|known| known == name)
        {
            let why = format!("container {name:?} does not exist, or you have no permission on it");
            return Err(CliError::new(Exit::Failed, why).next("\\ls lists the containers"));
        }
        self.settings.container = path;
        Ok(())
    }

    async fn command(&mut self, line: &str) -> Result<Exit, CliError> {
        match ShellCommand::read(line)? {
            ShellCommand::Use { container } => self.use_container(container.unwrap_or_default()).await?,
            ShellCommand::Ls { container: None, .. } => {
                self.load_containers().await?;
                return list_containers(&self.out, &self.client, Reads::Auto).await;
            }
            ShellCommand::Ls { container: Some(container), prefix } => {
                let options = ListOptions { prefix, ..ListOptions::default() };
                return list_documents(&self.out, &self.client, &container, options).await;
            }
            ShellCommand::Describe { container, mut flags } => {
                let path = container.unwrap_or_else(|| self.settings.container.clone());
                let path = path.trim_matches('/');
                let (container, folder) = path.split_once('/').unwrap_or((path, ""));
                if container.is_empty() {
                    return Err(CliError::usage("there is no default container").next("\\describe CONTAINER"));
                }
                flags.prefix = flags.prefix.or_else(|| (!folder.is_empty()).then(|| format!("{folder}/")));
                describe::run(&self.out, &self.client, container.to_owned(), flags).await?;
            }
            ShellCommand::Output { format } => self.settings.output = format,
            ShellCommand::Timing { state } => {
                self.settings.timing = state.map_or(!self.settings.timing, |state| state == Switch::On);
                self.out.note(if self.settings.timing { "timing is on" } else { "timing is off" });
            }
            ShellCommand::Explain => return self.explain().await,
            ShellCommand::Begin(begin) => self.state.begin(&self.client, begin, self.settings.isolation).await?,
            ShellCommand::Commit => {
                self.running.insert(Progress::default()).may_commit.set(true);
                self.state.commit().await?;
                self.out.note("committed");
            }
            ShellCommand::Rollback => {
                self.state.rollback().await?;
                self.out.note("rolled back");
            }
            ShellCommand::Help => self.out.text(HELP)?,
            ShellCommand::Quit => self.has_quit = true,
        }
        Ok(Exit::Ok)
    }
}
