//! Runs the transformation of one document in the cluster, and reports its errors.

use crate::diagnostic::Problem;
use crate::error::CliError;
use crate::exit::Exit;
use crate::output::report;
use phoenixmldb_client::documents::ReadOptions;
use phoenixmldb_client::transform::{self, ResultDocument, Transformation};
use phoenixmldb_client::v1::{QueryOptions, ReadInfo, Variable};
use phoenixmldb_client::{Client, ClientError};
use phoenixmldb_types::escapes::unescaped;
use phoenixmldb_xdm::serialize::Parameters;

pub(super) struct Runner<'a> {
    pub(super) client: Client,
    pub(super) container: &'a str,
    pub(super) stylesheet: &'a str,
    pub(super) parameters: Vec<Variable>,
    pub(super) options: QueryOptions,
    pub(super) with_secondary: bool,
}

pub(super) struct Transformed {
    pub(super) results: Vec<ResultDocument>,
    pub(super) warnings: Vec<String>,
    pub(super) read: ReadInfo,
}

/// Even with `--quiet`, because the exit status does not show them.
pub(super) fn report_warnings(name: &str, warnings: &[String]) {
    for warning in warnings {
        report(&format!("warning: {name}: {}", warning.trim()));
    }
}

/// The bytes of a result, in the encoding that the stylesheet declares.
pub(super) fn encoded(ResultDocument { encoding, byte_order_mark, text, .. }: ResultDocument) -> Vec<u8> {
    Parameters { encoding, byte_order_mark, ..Parameters::default() }.encode(text, true)
}

/// A name up to and including its last slash.
pub(super) fn folder_of(name: &str) -> &str {
    name.trim_end_matches(|character| character != '/')
}

/// Whether the time ran out although no attempt to reach a node has failed.
pub(super) const fn is_slow(error: &ClientError) -> bool {
    matches!(error, ClientError::Timeout { tried, .. } if tried.is_empty())
}

pub(super) fn failure_of(error: ClientError) -> CliError {
    if is_slow(&error) {
        CliError::from(error).next("raise --timeout, or simplify the stylesheet")
    } else {
        error.into()
    }
}

impl Runner<'_> {
    /// `relative` is the part of the name that is repeated below the output directory.
    pub(super) async fn transform(&self, name: &str, relative: &str) -> Result<Transformed, ClientError> {
        let transformation = Transformation {
            source: &format!("{}/{name}", self.container),
            stylesheet: self.stylesheet,
            parameters: &self.parameters,
            directory: folder_of(relative),
            with_secondary: self.with_secondary,
        };
        let query = self.client.query_with(transform::QUERY, transformation.variables(), self.options.clone());
        let result = Box::pin(query).await?;
        Ok(Transformed {
            warnings: transform::warnings(&result.items),
            results: transform::results(result.items),
            read: result.summary.read.unwrap_or_default(),
        })
    }

    /// The name and the stored text of a module. Line numbers refer to that text, which can differ from the user's file.
    async fn module(&self, uri: &str) -> Option<(String, String)> {
        let path = unescaped(uri.strip_prefix("phoenixmldb:///")?, '%')?;
        let (container, name) = path.split_once('/')?;
        let options = ReadOptions { at_timestamp: self.options.at_timestamp, ..ReadOptions::default() };
        let found = self.client.get_document_with(container, name, options).await.ok()?;
        Some((path, String::from_utf8_lossy(&found.content).into_owned()))
    }

    /// Prints an error with its line of the stylesheet. Any other error is returned.
    pub(super) async fn report(&self, error: ClientError) -> Result<Exit, CliError> {
        const ADVICE: &str = "check the stylesheet, its parameters and the documents that it reads";
        let mut failure = failure_of(error.clone());
        let ClientError::Refused { error, .. } = error else { return Err(failure) };
        let Some(code) = error.get("xquery_code") else { return Err(failure) };
        if failure.next.is_empty() {
            failure = failure.next(ADVICE);
        }
        let number = |name: &str| error.get(name).and_then(|value| value.parse().ok());
        let Some((uri, line)) = error.get("module").zip(number("line")) else { return Err(failure) };
        let Some((name, text)) = self.module(uri).await else { return Err(failure) };
        let problem = Problem::new(code, error.message.as_str()).help(failure.next);
        problem.at(&name, &text, line, number("column").unwrap_or(1)).report();
        Ok(failure.exit)
    }
}
