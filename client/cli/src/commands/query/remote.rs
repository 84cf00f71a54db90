//! Runs a query in a cluster and prints its result, for `query` and `shell`.

use super::anchor::anchored;
use super::flags::Source;
use super::printer::Printer;
use super::profile;
use crate::commands::txn::{Isolation, tell_changed};
use crate::consistency::tell_age;
use crate::error::CliError;
use crate::exit::Exit;
use crate::hints::tell_hints;
use crate::output::{Out, Stdout, report};
use crate::warnings::tell_warnings;
use phoenixmldb_client::query::{QueryResult, QueryStream};
use phoenixmldb_client::v1::{OutputForm, QueryOptions, QuerySummary, Variable};
use phoenixmldb_client::{Client, ClientError, Transaction, TransactionOptions};
use serde_json::json;
use std::cell::Cell;

/// How the items of a result are laid out.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Style {
    Items,
    /// One JSON object for each item.
    Records,
    /// The options must ask for CSV with commas and unescaped formulas.
    Table,
}

/// What is reported about the cost of a query.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Mode {
    Plain,
    Timing,
    Profile,
}

/// Why a result is missing or incomplete.
pub(crate) enum Failure {
    Call(ClientError),
    Output(CliError),
}

impl From<ClientError> for Failure {
    fn from(error: ClientError) -> Self {
        Self::Call(error)
    }
}

impl From<CliError> for Failure {
    fn from(error: CliError) -> Self {
        Self::Output(error)
    }
}

/// How far a query has come. It outlives a run that is canceled.
#[derive(Default)]
pub(crate) struct Progress {
    has_printed: Cell<bool>,
    /// An update runs in a transaction of its own, which may have committed.
    pub(crate) may_commit: Cell<bool>,
}

pub(crate) struct Remote<'a> {
    pub(crate) out: &'a Out,
    pub(crate) client: &'a Client,
    /// Without one, an update commits when it ends.
    pub(crate) transaction: Option<&'a Transaction>,
    /// For an update outside a transaction.
    pub(crate) isolation: Isolation,
    pub(crate) variables: Vec<Variable>,
    pub(crate) options: QueryOptions,
    pub(crate) style: Style,
    pub(crate) mode: Mode,
    pub(crate) progress: &'a Progress,
}

impl Remote<'_> {
    /// Afterwards, `source` has the text to which the position of an error refers.
    ///
    /// Paths are anchored at the default container only after the query has failed as it was written. A query that
    /// succeeds without them, for example by catching the error, thereby keeps its result.
    pub(crate) async fn run(&self, source: &mut Source) -> Result<Exit, Failure> {
        let ended = Box::pin(self.attempt(&source.text)).await;
        // A prefix is unbound until the query names the container whose default namespaces bind it.
        let lacks_input =
            matches!(&ended, Err(Failure::Call(error)) if matches!(xquery_code(error), Some("XPDY0002" | "XPST0081")));
        if lacks_input
            && !self.progress.has_printed.get()
            && let Some(text) = self.anchored(&source.text)
        {
            source.text = text;
            return Box::pin(self.attempt(&source.text)).await;
        }
        ended
    }

    /// Prints the plan by which [`Self::run`] would get its result.
    pub(crate) async fn explain(&self, source: &mut Source) -> Result<Exit, Failure> {
        if let Some(text) = self.anchored(&source.text) {
            source.text = text;
        }
        let plan = self.client.explain(&source.text, self.variables.clone(), self.options.clone()).await?;
        self.out.line(plan.trim_end())?;
        Ok(Exit::Ok)
    }

    fn anchored(&self, text: &str) -> Option<String> {
        if self.options.default_container.is_empty() { None } else { anchored(text) }
    }

    async fn attempt(&self, text: &str) -> Result<Exit, Failure> {
        let variables = self.variables.clone();
        let options = self.options.clone();
        if let Some(transaction) = self.transaction {
            return self.print_result(&transaction.execute_with(text, variables, options).await?);
        }
        let started = if self.mode == Mode::Profile {
            self.client.profile(text, variables.clone(), options.clone()).await
        } else {
            self.client.query_stream(text, variables.clone(), options.clone()).await
        };
        match started {
            // The query changes documents, which needs a transaction.
            Err(error) if xquery_code(&error) == Some("XUST0001") => {
                // A statement of a transaction reports its shards, but not its operators.
                if self.mode == Mode::Profile {
                    report(self.client.explain(text, variables.clone(), options.clone()).await?.trim_end());
                }
                self.progress.may_commit.set(true);
                // Run again in a transaction of its own, which is applied exactly once, even if an answer is lost.
                let result = self.update(text).await?;
                if result.summary.documents_changed == 0 && result.items.is_empty() {
                    self.out.note("0 documents changed");
                }
                self.print_result(&result)
            }
            started => self.print_stream(started?).await,
        }
    }

    async fn update(&self, text: &str) -> Result<QueryResult, ClientError> {
        let options = TransactionOptions { isolation: self.isolation.into(), ..TransactionOptions::default() };
        let update = self.client.transaction_with(options, |transaction| {
            let (variables, options) = (self.variables.clone(), self.options.clone());
            async move { transaction.execute_with(text, variables, options).await }
        });
        update.await
    }

    fn printer(&self, form: Option<&OutputForm>) -> Printer {
        Printer::of_cluster(form).with_table(self.style == Style::Table)
    }

    fn tell_cost(&self, summary: &QuerySummary) {
        match self.mode {
            Mode::Plain => {}
            Mode::Timing => report(&profile::timing(summary)),
            Mode::Profile => report(&profile::profile(summary)),
        }
    }

    fn print_result(&self, result: &QueryResult) -> Result<Exit, Failure> {
        let mut printer = self.printer(result.items.first().and_then(|first| first.form.as_ref()));
        let mut bytes: Vec<u8> = result.items.iter().flat_map(|item| printer.item(&item.text)).collect();
        bytes.extend(printer.end());
        Stdout::print(&bytes)?;
        tell_warnings(&result.summary.warnings);
        tell_hints(self.out, &result.summary.hints);
        tell_changed(self.out, result.summary.documents_changed);
        self.tell_cost(&result.summary);
        Ok(Exit::Ok)
    }

    async fn print_stream(&self, mut stream: QueryStream) -> Result<Exit, Failure> {
        let out = self.out;
        let mut printer: Option<Printer> = None;
        while let Some(item) = stream.next().await? {
            self.progress.has_printed.set(true);
            if self.style == Style::Records {
                if let Some(header) = item.form.as_ref().and_then(|form| form.header.as_ref()) {
                    out.line(&json!({ "text": header, "kind": "csv-header", "document": "" }).to_string())?;
                }
                out.line(&json!({ "text": item.text, "kind": item.kind, "document": item.document }).to_string())?;
            } else {
                let printer = printer.get_or_insert_with(|| self.printer(item.form.as_ref()));
                Stdout::print(&printer.item(&item.text))?;
            }
            // With a slow terminal the next item is always ready, and the shell would never notice Ctrl-C.
            tokio::task::coop::consume_budget().await;
        }
        if let Some(mut printer) = printer {
            Stdout::print(&printer.end())?;
        }
        let Some(summary) = stream.summary() else { return Ok(Exit::Ok) };
        tell_hints(out, &summary.hints);
        tell_age(&summary.read.clone().unwrap_or_default());
        self.tell_cost(summary);
        if summary.missing_shards.is_empty() {
            return Ok(Exit::Ok);
        }
        report(&format!("partial result: shards {:?} were unavailable", summary.missing_shards));
        Ok(Exit::Partial)
    }
}

fn xquery_code(error: &ClientError) -> Option<&str> {
    let ClientError::Refused { error, .. } = error else { return None };
    error.get("xquery_code")
}
