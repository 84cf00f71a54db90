//! `query`: prints the items of a result as they arrive. Queries in a cluster are run here, those on this machine in
//! `local`.

mod bulk;
mod flags;
mod local;
mod printer;
mod profile;
pub(super) mod variables;

use crate::command::Command;
use crate::commands::txn::tell_changed;
use crate::consistency::tell_age;
use crate::diagnostic::{Problem, hint};
use crate::error::CliError;
use crate::exit::Exit;
use crate::global::Global;
use crate::output::{Out, Output, Stdout, report};
use crate::warnings::tell_warnings;
use flags::Source;
use phoenixmldb_backup::job::check_clocks;
use phoenixmldb_client::ClientError;
use phoenixmldb_client::query::QueryStream;
use phoenixmldb_client::v1::{Consistency, QueryOptions, QuerySummary};
use printer::Printer;
use serde_json::json;

pub(crate) use flags::Query;

impl Command for Query {
    fn aim(&self) -> String {
        "run the query".to_owned()
    }

    async fn run(self, global: Global) -> Result<Exit, CliError> {
        let (out, output) = (global.out_of_query()?, global.output());
        if matches!(output, Some(Output::Table | Output::Wide)) {
            let error = CliError::usage("query results cannot be printed as a table; choose an output method");
            return Err(error.next("-o xml, json, csv, text or adaptive"));
        }
        let has_csv_flags = self.delimiter.is_some() || self.no_escape_formulas;
        if has_csv_flags && self.method(output) != Some("csv") {
            return Err(CliError::usage("--delimiter and --no-escape-formulas apply only to CSV").next("add -o csv"));
        }
        if self.is_local() {
            return local::run(self, output, global.timeout);
        }
        if let Some(flag) = self.local.misplaced() {
            let error = CliError::usage(format!("{flag} applies only to local queries"));
            return Err(error.next("add --input FILE, or --local"));
        }
        let source = self.source()?;
        let variables = self.variables.iter().map(|given| variables::wire(given)).collect::<Result<Vec<_>, _>>()?;
        if self.bulk.is_on {
            return Box::pin(bulk::run(&self, &global, variables, &source, refused)).await;
        }
        let options = QueryOptions {
            shard_key: self.cluster.shard_key.clone(),
            default_container: self.cluster.container.clone(),
            consistency: Consistency::from(self.cluster.consistency).into(),
            max_results: self.max_results.unwrap_or(0),
            truncate: self.truncate,
            allow_partial: self.cluster.allow_partial,
            at_timestamp: self.cluster.at,
            method: self.method(output).unwrap_or_default().to_owned(),
            indent: self.indent,
            json_nodes: self.json_nodes,
            field_delimiter: self.delimiter.map(String::from).unwrap_or_default(),
            escape_formulas: self.no_escape_formulas.then_some(false),
            collation: self.collation.clone().unwrap_or_default(),
            optimize: self.no_optimize.then_some(false),
            parallel: None,
        };
        let client = global.client()?;
        check_clocks(&client, self.cluster.at).await?;
        if self.explain {
            return match client.explain(&source.text, variables, options).await {
                Ok(plan) => out.line(plan.trim_end()).map(|()| Exit::Ok),
                Err(error) => refused(error, &source),
            };
        }
        let started = match self.profile {
            true => client.profile(&source.text, variables.clone(), options.clone()).await,
            false => client.query_stream(&source.text, variables.clone(), options.clone()).await,
        };
        match started {
            Ok(stream) => self.print(&out, stream, &source).await,
            Err(error) if is_update(&error) => {
                // A statement of a transaction reports its shards, but not its operators.
                if self.profile {
                    report(client.explain(&source.text, variables.clone(), options.clone()).await?.trim_end());
                }
                // Run again in a transaction of its own, which is applied exactly once, even if an answer is lost.
                match client.execute_with(&source.text, variables, options).await {
                    Ok(result) => {
                        let form = result.items.first().and_then(|first| first.form.as_ref());
                        let mut printer = Printer::of_cluster(form);
                        let mut bytes: Vec<u8> =
                            result.items.iter().flat_map(|item| printer.item(&item.text)).collect();
                        bytes.extend(printer.end());
                        Stdout::print(&bytes)?;
                        tell_warnings(&result.summary.warnings);
                        tell_changed(&out, result.summary.documents_changed);
                        self.tell_cost(&result.summary);
                        Ok(Exit::Ok)
                    }
                    Err(error) => refused(error, &source),
                }
            }
            Err(error) => refused(error, &source),
        }
    }
}

impl Query {
    fn tell_cost(&self, summary: &QuerySummary) {
        if self.profile {
            report(&profile::profile(summary));
        } else if self.timing {
            report(&profile::timing(summary));
        }
    }

    async fn print(&self, out: &Out, mut stream: QueryStream, source: &Source) -> Result<Exit, CliError> {
        let mut printer: Option<Printer> = None;
        loop {
            match stream.next().await {
                Ok(Some(item)) if self.cluster.records => {
                    if let Some(header) = item.form.as_ref().and_then(|form| form.header.as_ref()) {
                        out.line(&json!({ "text": header, "kind": "csv-header", "document": "" }).to_string())?;
                    }
                    out.line(&json!({ "text": item.text, "kind": item.kind, "document": item.document }).to_string())?;
                }
                Ok(Some(item)) => {
                    let printer = printer.get_or_insert_with(|| Printer::of_cluster(item.form.as_ref()));
                    Stdout::print(&printer.item(&item.text))?;
                }
                Ok(None) => break,
                Err(error) => return refused(error, source),
            }
        }
        if let Some(printer) = printer {
            Stdout::print(&printer.end())?;
        }
        let Some(summary) = stream.summary() else { return Ok(Exit::Ok) };
        tell_age(out, &summary.read.clone().unwrap_or_default());
        self.tell_cost(summary);
        if summary.missing_shards.is_empty() {
            return Ok(Exit::Ok);
        }
        report(&format!("partial result: shards {:?} were unavailable", summary.missing_shards));
        Ok(Exit::Partial)
    }
}

/// Whether a query was refused because it changes documents, which needs a transaction.
fn is_update(error: &ClientError) -> bool {
    matches!(error, ClientError::Refused { error, .. } if error.get("xquery_code") == Some("XUST0001"))
}

/// Reports an error of the query itself, with its place in the text. Error: the call failed for another reason.
fn refused(error: ClientError, source: &Source) -> Result<Exit, CliError> {
    let ClientError::Refused { error: public, .. } = &error else { return Err(error.into()) };
    let Some(code) = public.get("xquery_code") else { return Err(error.into()) };
    let number = |name: &str| public.get(name).and_then(|value| value.parse().ok());
    let help = if public.help.is_empty() { hint(code, &public.message) } else { public.help.as_str() };
    let mut problem = Problem::new(code, public.message.as_str()).help(help);
    if let (Some(line), Some(column), None) = (number("line"), number("column"), public.get("module")) {
        problem = problem.at(&source.name, &source.text, line, column);
    }
    problem.report();
    Ok(CliError::from(error).exit)
}
