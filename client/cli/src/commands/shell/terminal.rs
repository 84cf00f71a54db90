//! The shell at a terminal: a line editor, and Ctrl-C for the statement that runs.

use super::completion::{Completions, complete};
use super::history::{self, HistoryFile};
use super::session::Session;
use super::statements::{Statement, Statements};
use crate::error::CliError;
use crate::exit::Exit;
use crate::output::{complain, report};
use phoenixmldb_client::Code;
use rustyline::error::ReadlineError;
use rustyline::history::FileHistory;
use rustyline::{Behavior, CompletionType, Config, Editor};
use tokio::signal::unix::{SignalKind, signal};

#[derive(Default)]
struct Helper {
    containers: Vec<String>,
}

impl rustyline::completion::Completer for Helper {
    type Candidate = String;

    fn complete(&self, line: &str, pos: usize, _: &rustyline::Context<'_>) -> rustyline::Result<(usize, Vec<String>)> {
        let Completions { start, candidates } = complete(&line[..pos], &self.containers);
        Ok((start, candidates))
    }
}

impl rustyline::hint::Hinter for Helper {
    type Hint = String;
}

impl rustyline::highlight::Highlighter for Helper {}

impl rustyline::validate::Validator for Helper {}

impl rustyline::Helper for Helper {}

struct Terminal {
    editor: Editor<Helper, FileHistory>,
    file: Option<HistoryFile>,
    statements: Statements,
}

fn unusable(error: &ReadlineError) -> CliError {
    CliError::new(Exit::Failed, format!("the terminal is not usable: {error}")).next("pipe the statements in instead")
}

impl Terminal {
    fn new(has_history_file: bool) -> Result<Self, ReadlineError> {
        // With `PreferTerm`, prompts stay out of redirected results.
        let config = Config::builder().behavior(Behavior::PreferTerm).completion_type(CompletionType::List).build();
        let mut recalled = history::empty()?;
        let file = if has_history_file { HistoryFile::open(&mut recalled) } else { None };
        Ok(Self { editor: Editor::with_history(config, recalled)?, file, statements: Statements::default() })
    }

    fn remember(&mut self, statement: &Statement) {
        let text = match statement {
            Statement::Query(text) => format!("{text};"),
            Statement::Command(line) => line.clone(),
            Statement::Unterminated => return,
        };
        if history::can_recall(&text) && matches!(self.editor.add_history_entry(text.as_str()), Ok(true)) {
            self.file = self.file.take().and_then(|file| file.with(&text));
        }
    }

    /// Runs what was typed or pasted, up to its first failure: later statements may depend on that one.
    async fn enter(&mut self, typed: &str, session: &mut Session) -> Result<(), CliError> {
        for line in typed.split('\n') {
            self.statements.push(line)?;
            while let Some(statement) = self.statements.pop() {
                self.remember(&statement);
                // A new listener, because an earlier Ctrl-C is not meant for this statement.
                let mut interrupt = signal(SignalKind::interrupt()).map_err(|error| CliError::io(&error))?;
                let ended = tokio::select! {
                    biased;
                    _ = interrupt.recv() => None,
                    exit = Box::pin(session.execute(statement)) => Some(exit),
                };
                if ended.is_none() {
                    report("\ncanceled");
                    session.recover().await;
                }
                if ended != Some(Exit::Ok) || session.has_quit {
                    self.statements.clear();
                    return Ok(());
                }
            }
        }
        Ok(())
    }
}

pub(super) async fn run(session: &mut Session, has_history_file: bool) -> Result<Exit, CliError> {
    // A wrong address or password should not wait for the first query. A degraded cluster may still answer some.
    if let Err(error) = session.load_containers().await
        && matches!(error.code(), None | Some(Code::Unauthenticated | Code::TlsRequired))
    {
        return Err(error.into());
    }
    let mut terminal = Terminal::new(has_history_file).map_err(|error| unusable(&error))?;
    session.out.note("End a query with a semicolon. Type \\help for help, and \\quit to exit.");
    while !session.has_quit {
        terminal.editor.set_helper(Some(Helper { containers: session.containers.clone() }));
        // This blocks only the main thread. The connections live on the runtime's workers.
        match terminal.editor.readline(&session.prompt(terminal.statements.is_pending())) {
            Ok(typed) => {
                if let Err(error) = terminal.enter(&typed, session).await {
                    complain(&error.lines("run the statement"));
                }
            }
            Err(ReadlineError::Interrupted) => terminal.statements.clear(),
            Err(ReadlineError::Eof) => break,
            Err(ReadlineError::Io(error)) if error.kind() == std::io::ErrorKind::InvalidData => {
                terminal.statements.clear();
                let error = CliError::usage("the input is not UTF-8").next("set the terminal's encoding to UTF-8");
                complain(&error.lines("read the statement"));
            }
            Err(error) => return Err(unusable(&error)),
        }
    }
    Ok(Exit::Ok)
}
