//! The flags of `query`, and the text of the query, whether it runs in a cluster or on this machine.

use crate::commands::txn::Isolation;
use crate::consistency::Reads;
use crate::error::CliError;
use crate::files::read_text;
use crate::values::moment;
use phoenixmldb_types::units::size_bytes;
use phoenixmldb_xdm::serialize::csv_layout::Layout;
use std::path::{Path, PathBuf};

/// Run an XQuery query or update
#[derive(clap::Parser)]
#[command(after_help = "\
Variables: --var n=5 is cast to the type that the query declares for $n;
--var 'd:=xs:date(\"2024-02-29\")' is evaluated as an expression.
-o table aligns the rows of -o csv in columns.
To query a file without a server, name it with --input.

Examples:
  phoenixmldb-cluster query \"count(collection('orders')//order)\"
  phoenixmldb-cluster query --explain \"collection('orders')//order[total > 1000]\"
  phoenixmldb-cluster query --bulk \"delete nodes collection('orders')[order/@year < 2020]\"
  phoenixmldb-cluster query --bulk --file migrate.xq --resume 65a1c0de4200001-19687037908-9f3c5a7e12d04b68")]
pub(crate) struct Query {
    /// Query text, or - for standard input
    #[arg(required_unless_present = "file")]
    pub(super) query: Option<String>,
    /// Read the query from this file
    #[arg(short, long, conflicts_with = "query")]
    pub(super) file: Option<PathBuf>,
    /// Bind an external variable: name=value or name:=expression; write a namespaced name as Q{uri}local
    #[arg(short = 'v', long = "var", alias = "variable", value_name = "NAME=VALUE")]
    pub(super) variables: Vec<String>,
    /// Print the query plan instead of running the query
    #[arg(long, aliases = ["plan", "dry-run"])]
    pub(super) explain: bool,
    /// Default collation for comparing and sorting strings [default: Unicode code points]
    #[arg(long, value_name = "URI")]
    pub(super) collation: Option<String>,
    /// Evaluate the query as it is written, without indexes, pushdown or rewrites
    #[arg(long)]
    pub(super) no_optimize: bool,
    /// Indent the output
    #[arg(long)]
    pub(super) indent: bool,
    /// Print the nodes of JSON documents as JSON instead of XML
    #[arg(long)]
    pub(super) json_nodes: bool,
    /// Maximum number of result items [default: 10000 in a cluster, unlimited locally]
    #[arg(long, value_name = "ITEMS", value_parser = clap::value_parser!(u64).range(1..))]
    pub(super) max_results: Option<u64>,
    /// Truncate the result at the limit instead of failing
    #[arg(long)]
    pub(super) truncate: bool,
    /// Print timings and per-shard statistics to stderr
    #[arg(long)]
    pub(super) timing: bool,
    /// Run the query, and print its plan and each shard's access path to stderr
    #[arg(long, conflicts_with_all = ["explain", "timing", "input", "local"])]
    pub(super) profile: bool,
    /// Field delimiter of CSV output: one character, or tab [default: a comma]
    #[arg(long, value_name = "CHAR", value_parser = delimiter)]
    pub(super) delimiter: Option<char>,
    /// Do not prefix CSV values that a spreadsheet could evaluate with an apostrophe
    #[arg(long)]
    pub(super) no_escape_formulas: bool,
    #[command(flatten)]
    pub(super) cluster: ClusterFlags,
    #[command(flatten)]
    pub(super) bulk: BulkFlags,
    #[command(flatten)]
    pub(super) local: LocalFlags,
}

fn delimiter(text: &str) -> Result<char, String> {
    Layout::parse_delimiter(text).map_err(|valid| format!("expected {valid}"))
}

#[derive(clap::Args)]
#[command(next_help_heading = "Cluster options")]
pub(crate) struct ClusterFlags {
    /// Default container for collection() without an argument, and for paths that begin with /
    #[arg(long, default_value = "", conflicts_with = "local_only")]
    pub(super) container: String,
    /// Select only the documents with this shard key; containers without a shard key path are not restricted
    #[arg(long, conflicts_with = "local_only")]
    pub(super) shard_key: Option<String>,
    /// Read consistency
    #[arg(long, value_enum, default_value = "auto", conflicts_with = "local_only")]
    pub(super) consistency: Reads,
    /// Isolation level of an update
    #[arg(long, value_enum, default_value = "serializable", conflicts_with = "local_only")]
    pub(super) isolation: Isolation,
    /// Query as of a version, or a time such as 2026-01-31T12:00:00Z, within 20 minutes or the retained history
    #[arg(long, value_name = "TIME", value_parser = moment, conflicts_with = "local_only")]
    pub(super) at: Option<u64>,
    /// Return partial results if shards are unavailable
    #[arg(long, conflicts_with = "local_only")]
    pub(super) allow_partial: bool,
    /// Print one JSON object per item, with the fields text, kind and document
    #[arg(long, conflicts_with = "local_only")]
    pub(super) records: bool,
}

#[derive(clap::Args)]
#[command(next_help_heading = "Bulk update options")]
pub(crate) struct BulkFlags {
    /// Run an update of any number of documents in atomic, resumable batches; --timeout applies to each batch
    #[arg(long = "bulk", id = "bulk", conflicts_with_all = [
        "local_only", "explain", "indent", "max_results", "truncate", "timing", "profile", "consistency", "at",
        "allow_partial", "records", "collation", "no_optimize",
    ])]
    pub(super) is_on: bool,
    /// Maximum number of documents in a batch, up to 10000 [default: 1000]
    #[arg(long, value_name = "DOCUMENTS", requires = "bulk", value_parser = clap::value_parser!(u32).range(1..))]
    pub(super) batch_size: Option<u32>,
    /// Continue the bulk update that printed this token; the query and its variables must be the same
    #[arg(long, value_name = "TOKEN", requires = "bulk")]
    pub(super) resume: Option<String>,
    /// Skip the documents up to and including this name
    #[arg(long, value_name = "NAME", requires = "bulk")]
    pub(super) start_after: Option<String>,
}

#[derive(clap::Args)]
#[command(next_help_heading = "Local options (without a cluster)")]
pub(crate) struct LocalFlags {
    /// Evaluate locally, without an input document
    #[arg(long, group = "local_only")]
    local: bool,
    /// Evaluate locally with this document as the context item; - reads standard input
    #[arg(long, value_name = "FILE", group = "local_only")]
    pub(super) input: Option<PathBuf>,
    /// Allow doc(), collection() and unparsed-text() to read files under this directory; repeatable
    #[arg(long, value_name = "DIR")]
    pub(super) allow_files: Vec<PathBuf>,
    /// Directory to search for imported modules; repeatable
    #[arg(long, value_name = "DIR")]
    pub(super) module_path: Vec<PathBuf>,
    /// Memory limit for values, such as 256MB or 1GiB [default: 1GiB]
    #[arg(long, value_name = "BYTES", value_parser = size_bytes)]
    pub(super) limit_memory: Option<u64>,
    /// Stack limit for nested function calls [default: 256MiB]
    #[arg(long, value_name = "BYTES", value_parser = size_bytes)]
    pub(super) limit_stack: Option<u64>,
    /// Maximum number of evaluation steps [default: unlimited]
    #[arg(long, value_name = "STEPS")]
    pub(super) limit_steps: Option<u64>,
    /// Maximum size of the serialized result [default: unlimited]
    #[arg(long, value_name = "BYTES", value_parser = size_bytes)]
    pub(super) limit_output: Option<u64>,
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
pub(crate) struct Source {
    /// Line ends are `\n`, as the engine counts them.
    pub(crate) text: String,
    /// A file name, `stdin` or `query`.
    pub(crate) name: String,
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
}
