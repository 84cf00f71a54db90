//! `transform`: applies a stored XSLT stylesheet to a document or a folder. The cluster runs it, as one query per document.

mod directory;
mod folder;
mod runner;

use crate::command::Command;
use crate::commands::query::variables;
use crate::consistency::{Reads, tell_age};
use crate::error::CliError;
use crate::exit::Exit;
use crate::global::Global;
use crate::output::{Out, report};
use crate::values::moment;
use directory::OutputDirectory;
use phoenixmldb_backup::job::{check_clocks, patient};
use phoenixmldb_client::transform::{self, ResultDocument};
use phoenixmldb_client::v1::QueryOptions;
use phoenixmldb_import::private_file;
use phoenixmldb_status::format::plural;
use phoenixmldb_types::{ContainerName, DocumentName};
use runner::{Runner, Transformed, encoded, report_warnings};
use serde_json::json;
use std::io::IsTerminal;
use std::io::Write;
use std::path::PathBuf;

/// Transform a document or a folder with a stored XSLT stylesheet
#[derive(clap::Parser)]
#[command(after_help = "\
Examples:
  phoenixmldb-cluster transform orders o1.xml --stylesheet styles/invoice.xsl
  phoenixmldb-cluster transform orders o1.xml -s styles/invoice.xsl --var currency=EUR --output-file o1.html
  phoenixmldb-cluster transform orders --prefix 2026/ -s styles/invoice.xsl --output-dir invoices")]
pub(crate) struct Transform {
    /// Container name
    container: String,
    /// Document name [default: all XML and JSON documents of the container]
    name: Option<String>,
    /// The stored stylesheet
    #[arg(short, long, value_name = "CONTAINER/NAME")]
    stylesheet: String,
    /// Transform only documents whose names start with this prefix
    #[arg(long, conflicts_with = "name")]
    prefix: Option<String>,
    /// Set a stylesheet parameter: NAME=TEXT, or NAME:=EXPRESSION for a typed value
    #[arg(long = "var", alias = "param", value_name = "NAME=VALUE")]
    parameters: Vec<String>,
    /// Write the principal result to this file instead of standard output
    #[arg(long, value_name = "FILE", conflicts_with = "output_dir")]
    output_file: Option<PathBuf>,
    /// Write all results, including those of xsl:result-document, below this directory; existing files are overwritten
    #[arg(long, value_name = "DIR")]
    output_dir: Option<PathBuf>,
    /// File extension of principal results in the directory [default: that of the output method]
    #[arg(long, requires = "output_dir", value_parser = extension)]
    extension: Option<String>,
    /// Read consistency; when writing files, auto does not fall back to stale data
    #[arg(long, value_enum, default_value = "auto")]
    consistency: Reads,
    /// Read documents and stylesheets as of a version, or a time such as 2026-01-31T12:00:00Z
    #[arg(long, value_name = "TIME", value_parser = moment)]
    at: Option<u64>,
}

fn extension(text: &str) -> Result<String, &'static str> {
    let text = text.strip_prefix('.').unwrap_or(text);
    let is_valid = text.split('.').all(|part| !part.is_empty() && part.chars().all(char::is_alphanumeric));
    if is_valid { Ok(text.to_owned()) } else { Err("expected letters and digits, such as html") }
}

impl Command for Transform {
    fn aim(&self) -> String {
        match self.name.as_ref().or(self.prefix.as_ref()) {
            Some(name) => format!("transform {}/{name}", self.container),
            None => format!("transform {}", self.container),
        }
    }

    async fn run(self, global: Global) -> Result<Exit, CliError> {
        self.check()?;
        let parameters = self.parameters.iter().map(|given| variables::wire(given)).collect::<Result<_, _>>()?;
        let (out, client) = (global.out()?, global.client()?);
        let client = if self.name.is_none() { patient(&client).await? } else { client };
        check_clocks(&client, self.at).await?;
        let writes_files = self.output_dir.is_some() || self.output_file.is_some();
        let consistency = if writes_files { self.consistency.without_fallback() } else { self.consistency.into() };
        let runner = Runner {
            client,
            container: &self.container,
            stylesheet: &self.stylesheet,
            parameters,
            options: QueryOptions { consistency: consistency.into(), at_timestamp: self.at, ..transform::options() },
            with_secondary: self.output_dir.is_some(),
        };
        let directory = self.output_dir.as_deref().map(|root| OutputDirectory::new(root, self.extension.as_deref()));
        let Some(name) = &self.name else {
            let directory = directory.expect("a folder without an output directory has been rejected");
            return Box::pin(folder::run(&out, runner, self.prefix.as_deref().unwrap_or_default(), directory)).await;
        };
        let relative = name.rsplit('/').next().unwrap_or(name);
        let Transformed { results, warnings, read } = match runner.transform(name, relative).await {
            Ok(outcome) => outcome,
            Err(error) => return Box::pin(runner.report(error)).await,
        };
        report_warnings(name, &warnings);
        tell_age(&read);
        let Some(mut directory) = directory else { return self.write_principal(&out, results) };
        directory.write(relative, results)?;
        directory.finish(&out, 0).map(|()| Exit::Ok)
    }
}

impl Transform {
    fn check(&self) -> Result<(), CliError> {
        let is_valid = |(container, name)| ContainerName::parse(container).is_ok() && DocumentName::parse(name).is_ok();
        if !self.stylesheet.split_once('/').is_some_and(is_valid) {
            let why = format!("--stylesheet {:?} is not the container and name of a stored document", self.stylesheet);
            let next = "store it with phoenixmldb-cluster put styles page.xsl FILE, and pass -s styles/page.xsl";
            return Err(CliError::usage(why).next(next));
        }
        ContainerName::parse(&self.container).map_err(|error| CliError::usage(error.to_string()))?;
        match &self.name {
            Some(name) => DocumentName::parse(name).map(drop).map_err(|error| {
                CliError::usage(error.to_string()).next("name one document, or select a folder with --prefix")
            }),
            None if self.output_dir.is_none() => {
                let error = CliError::usage("the results of several documents need a directory");
                Err(error.next("add --output-dir DIR, or name one document"))
            }
            None => Ok(()),
        }
    }

    /// Secondary results are left out: a stylesheet may choose file names only in a directory that was given to it.
    fn write_principal(&self, out: &Out, results: Vec<ResultDocument>) -> Result<Exit, CliError> {
        let secondary = results.iter().filter(|result| result.uri.is_some()).count();
        match (results.into_iter().find(|result| result.uri.is_none()), &self.output_file) {
            (None, _) => {}
            (Some(result), Some(file)) => {
                let bytes = encoded(result);
                private_file()
                    .create(true)
                    .truncate(true)
                    .open(file)
                    .and_then(|mut file| file.write_all(&bytes))
                    .map_err(|error| CliError::io(&error))?;
                if out.json() {
                    out.value("Transform", &json!({ "documents": 1, "failed": 0, "files": 1, "bytes": bytes.len() }))?;
                }
            }
            (Some(result), None) if out.json() => {
                out.value("TransformResult", &json!({ "mediaType": result.media_type, "content": result.text }))?;
            }
            (Some(result), None) if std::io::stdout().is_terminal() => out.line(result.text.trim_end_matches('\n'))?,
            (Some(result), None) => out.bytes(&encoded(result))?,
        }
        if secondary == 0 {
            return Ok(Exit::Ok);
        }
        report(&format!("not written: {}; use --output-dir DIR", plural(secondary, "secondary result")));
        Ok(Exit::Partial)
    }
}
