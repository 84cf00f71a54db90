//! `query`: prints the items of a result as they arrive. Queries in a cluster are run in `remote`, those on this
//! machine in `local`.

mod anchor;
mod bulk;
mod flags;
mod grid;
mod limits;
mod local;
mod printer;
mod profile;
pub(super) mod remote;
pub(super) mod variables;

use crate::command::Command;
use crate::diagnostic::{Problem, hint};
use crate::error::CliError;
use crate::exit::Exit;
use crate::global::Global;
use crate::output::Output;
use phoenixmldb_backup::job::check_clocks;
use phoenixmldb_client::v1::{Consistency, QueryOptions};
use phoenixmldb_client::{ClientError, ErrorClass};
use remote::{Failure, Mode, Progress, Remote, Style};

pub(crate) use flags::{Query, Source};

/// What to do about an error of this class, if the server has no advice; otherwise empty.
pub(super) type Hint = fn(Option<ErrorClass>) -> &'static str;

impl Command for Query {
    fn aim(&self) -> String {
        "run the query".to_owned()
    }

    async fn run(self, global: Global) -> Result<Exit, CliError> {
        let (out, output) = (global.out_of_query()?, global.output());
        let is_table = output.is_some_and(Output::is_table);
        if is_table && (self.bulk.is_on || self.cluster.records) {
            let error = CliError::usage("a table cannot be combined with --bulk or --records");
            return Err(error.next("remove that flag, or -o"));
        }
        let has_csv_flags = self.delimiter.is_some() || self.no_escape_formulas;
        if has_csv_flags && (is_table || output.map(Output::method) != Some("csv")) {
            return Err(CliError::usage("--delimiter and --no-escape-formulas apply only to CSV").next("add -o csv"));
        }
        if self.is_local() {
            return local::run(self, output, global.timeout);
        }
        if let Some(flag) = self.local.misplaced() {
            let error = CliError::usage(format!("{flag} applies only to local queries"));
            return Err(error.next("add --input FILE, or --local"));
        }
        let mut source = self.source()?;
        let variables = self.variables.iter().map(|given| variables::wire(given)).collect::<Result<Vec<_>, _>>()?;
        if self.bulk.is_on {
            let diagnose: bulk::Diagnose = |error, source| refused(error, source, hint);
            return Box::pin(bulk::run(&self, &global, variables, &source, diagnose)).await;
        }
        let options = QueryOptions {
            shard_key: self.cluster.shard_key.clone(),
            default_container: self.cluster.container.clone(),
            consistency: Consistency::from(self.cluster.consistency).into(),
            max_results: self.max_results.unwrap_or(0),
            truncate: self.truncate,
            allow_partial: self.cluster.allow_partial,
            at_timestamp: self.cluster.at,
            method: output.map(Output::method).unwrap_or_default().to_owned(),
            indent: self.indent,
            json_nodes: self.json_nodes,
            value_types: false,
            field_delimiter: self.delimiter.map(String::from).unwrap_or_default(),
            escape_formulas: (self.no_escape_formulas || is_table).then_some(false),
            collation: self.collation.clone().unwrap_or_default(),
            optimize: self.no_optimize.then_some(false),
            parallel: None,
            hints: !out.is_quiet() && !self.explain,
        };
        let client = global.client()?;
        check_clocks(&client, self.cluster.at).await?;
        let remote = Remote {
            out: &out,
            client: &client,
            transaction: None,
            isolation: self.cluster.isolation,
            variables,
            options,
            style: match (is_table, self.cluster.records) {
                (true, _) => Style::Table,
                (false, true) => Style::Records,
                (false, false) => Style::Items,
            },
            mode: match (self.profile, self.timing) {
                (true, _) => Mode::Profile,
                (false, true) => Mode::Timing,
                (false, false) => Mode::Plain,
            },
            progress: &Progress::default(),
        };
        let ended = if self.explain { remote.explain(&mut source).await } else { remote.run(&mut source).await };
        diagnosed(ended, &source, cluster_hint)
    }
}

fn cluster_hint(class: Option<ErrorClass>) -> &'static str {
    if class == Some(ErrorClass::ContextItemAbsent) {
        "with --container NAME, a path that begins with / searches that container"
    } else {
        hint(class)
    }
}

/// The exit status of a run, whose query error is reported here. Error: it has failed for another reason.
pub(super) fn diagnosed(ended: Result<Exit, Failure>, source: &Source, hint: Hint) -> Result<Exit, CliError> {
    ended.or_else(|failure| match failure {
        Failure::Call(error) => refused(error, source, hint),
        Failure::Output(error) => Err(error),
    })
}

/// Reports an error of the query itself, with its place in the text. Error: the call failed for another reason.
fn refused(error: ClientError, source: &Source, hint: Hint) -> Result<Exit, CliError> {
    let ClientError::Refused { error: public, .. } = &error else { return Err(error.into()) };
    let Some(code) = public.get("xquery_code") else { return Err(error.into()) };
    let number = |name: &str| public.get(name).and_then(|value| value.parse().ok());
    let help = if public.help.is_empty() { hint(public.class()) } else { public.help.as_str() };
    let mut problem = Problem::new(code, public.message.as_str()).help(help);
    if let (Some(line), Some(column), None) = (number("line"), number("column"), public.get("module")) {
        problem = problem.at(&source.name, &source.text, line, column);
    }
    problem.report();
    Ok(CliError::from(error).exit)
}
