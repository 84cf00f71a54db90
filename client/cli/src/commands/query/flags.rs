//! The flags of `query`, and what they say whether the query runs in a cluster or on this machine: its text and its
//! output method.

use crate::consistency::Reads;
use crate::error::CliError;
use crate::files::read_text;
use crate::output::Output;
use crate::values::moment;
use std::path::{Path, PathBuf};

/// Run a query
#[derive(clap::Parser)]
#[command(after_help = "\
Examples:
  phoenixmldb-cluster query \"count(collection('orders')//order)\"
  phoenixmldb-cluster query --container orders --timing 'sum(collection()//total)'
  phoenixmldb-cluster query --input order.xml '//total/string()'
  phoenixmldb-cluster query --local -o json 'map { \"a\": 1 }'
Values: --var n=5 has the type the query declares for $n; --var 'd:=xs:date(\"2024-02-29\")' is an expression.
Examples:
  phoenixmldb-cluster query \"count(collection('orders')//order)\"
  phoenixmldb-cluster query --file report.xq -v year=2026 --method json
  phoenixmldb-cluster query --explain \"collection('orders')//order[total > 1000]\"")]
pub(crate) struct Query {
    /// The query; - for standard input
    #[arg(required_unless_present = "file")]
    pub(super) query: Option<String>,
    /// File with the query
    #[arg(short, long, conflicts_with = "query")]
    pub(super) file: Option<PathBuf>,
    /// External variable: name=value, or name:=expression; Q{uri}local for a name in a namespace
    #[arg(short = 'v', long = "var", alias = "variable", value_name = "NAME=VALUE")]
    pub(super) variables: Vec<String>,
    /// Print how it would run instead
    #[arg(long, aliases = ["plan", "dry-run"])]
    pub(super) explain: bool,
    /// Lines and indentation for people
    #[arg(long)]
    pub(super) indent: bool,
    /// Most items [default: 10000 in a cluster, no bound here]
    #[arg(long, value_name = "ITEMS", value_parser = clap::value_parser!(u64).range(1..))]
    pub(super) max_results: Option<u64>,
    /// Stop at the bound instead of failing
    #[arg(long)]
    pub(super) truncate: bool,
    /// Print times on stderr, and what each shard did
    #[arg(long)]
    pub(super) timing: bool,
    /// Run it, and print on stderr how it was split and how each shard found its documents
    #[arg(long, conflicts_with_all = ["explain", "timing", "input", "local"])]
    pub(super) profile: bool,
    /// The output method, as -o
    #[arg(long, hide = true, value_parser = ["xml", "html", "xhtml", "text", "json", "adaptive"])]
    method: Option<String>,
    #[command(flatten)]
    pub(super) cluster: ClusterFlags,
    #[command(flatten)]
    pub(super) local: LocalFlags,
}

#[derive(clap::Args)]
#[command(next_help_heading = "In a cluster")]
pub(crate) struct ClusterFlags {
    /// Container of collection() without argument
    #[arg(long, default_value = "", conflicts_with = "local_only")]
    pub(super) container: String,
    /// Ask only the shard of this shard key; where names place documents, of this document
    #[arg(long, conflicts_with = "local_only")]
    pub(super) shard_key: Option<String>,
    /// What is read while a shard has no quorum
    #[arg(long, value_enum, default_value = "auto", conflicts_with = "local_only")]
    pub(super) consistency: Reads,
    /// Over what was there then: a version, or a time such as 2026-01-31T12:00:00Z; 20 minutes back at most
    #[arg(long, value_name = "TIME", value_parser = moment, conflicts_with = "local_only")]
    pub(super) at: Option<u64>,
    /// Answer without the shards that are down
    #[arg(long, conflicts_with = "local_only")]
    pub(super) allow_partial: bool,
    /// One JSON object per item: text, kind, document
    #[arg(long, conflicts_with = "local_only")]
    pub(super) records: bool,
}

#[derive(clap::Args)]
#[command(next_help_heading = "On this machine, without a cluster")]
pub(crate) struct LocalFlags {
    /// Evaluate here, without an input document
    #[arg(long, group = "local_only")]
    local: bool,
    /// Evaluate here, with this document as context item; - for standard input
    #[arg(long, value_name = "FILE", group = "local_only")]
    pub(super) input: Option<PathBuf>,
    /// Let doc(), collection() and unparsed-text() read below this folder; repeatable
    #[arg(long, value_name = "DIR")]
    pub(super) allow_files: Vec<PathBuf>,
    /// Where imported modules are found; repeatable
    #[arg(long, value_name = "DIR")]
    pub(super) module_path: Vec<PathBuf>,
    /// Most memory that values may hold, such as 256MB or 1GiB [default: 1GiB]
    #[arg(long, value_name = "BYTES")]
    pub(super) limit_memory: Option<bytesize::ByteSize>,
    /// Most stack for functions that call each other [default: 256MiB]
    #[arg(long, value_name = "BYTES")]
    pub(super) limit_stack: Option<bytesize::ByteSize>,
    /// Most steps of evaluation [default: no bound]
    #[arg(long, value_name = "STEPS")]
    pub(super) limit_steps: Option<u64>,
    /// Longest written result [default: no bound]
    #[arg(long, value_name = "BYTES")]
    pub(super) limit_output: Option<bytesize::ByteSize>,
}

impl LocalFlags {
    /// The first of the flags that are given and have no meaning for a query in a cluster.
    pub(super) fn misplaced(&self) -> Option<&'static str> {
        let given = [
            ("--allow-files", !self.allow_files.is_empty()),
            ("--module-path", !self.module_path.is_empty()),
            ("--limit-memory", self.limit_memory.is_some()),
            ("--limit-stack", self.limit_stack.is_some()),
            ("--limit-steps", self.limit_steps.is_some()),
            ("--limit-output", self.limit_output.is_some()),
        ];
        given.into_iter().find(|(_, is_given)| *is_given).map(|(flag, _)| flag)
    }
}

/// The text of a query, and what messages call it.
pub(super) struct Source {
    /// Line ends are `\n`, as the engine counts them.
    pub(super) text: String,
    /// A file name, `stdin` or `query`.
    pub(super) name: String,
}

impl Query {
    /// Whether the query runs on this machine.
    pub(super) fn is_local(&self) -> bool {
        self.local.local || self.local.input.is_some()
    }

    pub(super) fn source(&self) -> Result<Source, CliError> {
        let stdin = Path::new("-");
        let (text, name) = match (&self.file, self.query.as_deref()) {
            (Some(file), _) if file != stdin => {
                let name = file.display().to_string();
                (read_text(file, &name)?, name)
            }
            (Some(_), _) | (None, Some("-")) => (read_text(stdin, "stdin")?, "stdin".to_owned()),
            (None, Some(text)) => (text.to_owned(), "query".to_owned()),
            (None, None) => return Err(CliError::usage("no query given")),
        };
        Ok(Source { text: text.replace("\r\n", "\n").replace('\r', "\n"), name })
    }

    /// The name of the output method, from `--method` or `--output`. `None`: the query declares it.
    pub(super) fn method(&self, output: Option<Output>) -> Option<&str> {
        let named = output.map(|output| match output {
            Output::Text | Output::Table | Output::Wide => "text",
            Output::Json => "json",
            Output::Xml => "xml",
            Output::Html => "html",
            Output::Xhtml => "xhtml",
            Output::Adaptive => "adaptive",
        });
        self.method.as_deref().or(named)
    }
}
