//! Queries on this machine, over files and without a cluster.
//!
//! ```text
//!  query, input document ─► compile ─► evaluate under limits ─► one item per line on stdout
//!                              └── files.rs reads only below the folders that were named
//! ```
//!
//! A query runs on a thread of its own. At the deadline its budget ends it. A single step that takes longer than that is
//! left behind when the command ends.

mod files;

use super::flags::{Query as Flags, Source};
use super::printer::Printer;
use super::variables;
use crate::diagnostic::{Problem, hint};
use crate::error::CliError;
use crate::exit::Exit;
use crate::files::read_input;
use crate::output::{Output, Stdout, report};
use files::{Files, file_uri};
use phoenixmldb_client::ErrorClass;
use phoenixmldb_status::format::plural;
use phoenixmldb_xdm::error::{Cause, Error};
use phoenixmldb_xdm::input::decode_text;
use phoenixmldb_xdm::json::parse_document;
use phoenixmldb_xdm::serialize::{Method, Parameters, csv, sequence_within};
use phoenixmldb_xdm::{Item, Limit, Node, NodeKind, ParseOptions, QueryBudget, Sequence, Str, limits};
use phoenixmldb_xquery::functions::parsing::item_parameters;
use phoenixmldb_xquery::syntax::parse_module;
use phoenixmldb_xquery::{DynamicContext, Options, Query};
use std::io::Write;
use std::path::Path;
use std::sync::Arc;
use std::sync::mpsc::{RecvTimeoutError, sync_channel};
use std::time::Duration;
use tokio::time::Instant;

/// Time that the evaluation has to end by itself after the deadline.
const GRACE: Duration = Duration::from_millis(200);

/// Stack of the thread that runs a query, in bytes. Deeper recursion allocates more.
const STACK_BYTES: usize = 16 * 1024 * 1024;

/// Why the result is missing or incomplete.
enum Failure {
    Problem(Box<Problem>, Exit),
    Other(CliError),
}

struct Done {
    parse: Duration,
    compile: Duration,
    evaluate: Duration,
    print: Duration,
    items: u64,
    truncated: bool,
}

struct Job {
    flags: Flags,
    output: Option<Output>,
    query: Source,
    input: Option<Vec<u8>>,
    files: Arc<Files>,
    budget: Arc<QueryBudget>,
}

/// Runs a query. Errors: a file cannot be read, or the command line is wrong. Errors of the query are reported here.
pub(super) fn run(flags: Flags, output: Option<Output>, timeout: Duration) -> Result<Exit, CliError> {
    let reads_stdin = flags.query.as_deref() == Some("-") || flags.file.as_deref() == Some(Path::new("-"));
    let input = match flags.local.input.as_deref() {
        Some(path) if path == Path::new("-") && reads_stdin => {
            return Err(CliError::usage("the query and the input document cannot both be read from standard input"));
        }
        Some(path) => Some(read_input(path)?),
        None => None,
    };
    let query = flags.source()?;
    let files = Files::new(&flags.local.allow_files, &flags.local.module_path).map_err(|error| CliError::io(&error))?;
    let deadline = Instant::now() + timeout;
    let probe: Box<dyn Fn() -> bool + Send + Sync> = Box::new(move || Instant::now() >= deadline);
    let budget = QueryBudget::new(flags.local.limit_steps.unwrap_or(u64::MAX), Some(probe))
        .with_memory(flags.local.limit_memory.unwrap_or(limits::QUERY_MEMORY_BYTES_DEFAULT))
        .with_stack(flags.local.limit_stack.unwrap_or(limits::QUERY_STACK_BYTES_DEFAULT));
    let budget = Arc::new(budget);
    let timing = flags.timing;
    let job = Job { flags, output, query, input, files: Arc::new(files), budget: budget.clone() };
    let (sender, receiver) = sync_channel(1);
    let thread = std::thread::Builder::new().name("query".to_owned()).stack_size(STACK_BYTES);
    thread.spawn(move || drop(sender.send(job.run()))).map_err(|error| CliError::io(&error))?;
    let done = receiver.recv_timeout(timeout + GRACE).unwrap_or_else(|error| {
        let problem = match error {
            RecvTimeoutError::Timeout => {
                Problem::new(Limit::Deadline.code(), "the query exceeded its deadline").help("raise --timeout")
            }
            RecvTimeoutError::Disconnected => Problem::new("", "the query ended without a result; please report it"),
        };
        let exit = if error == RecvTimeoutError::Timeout { Exit::Timeout } else { Exit::Failed };
        Err(Failure::Problem(Box::new(problem), exit))
    });
    match done {
        Ok(done) => {
            if timing {
                report(&summary(&done, &budget));
            } else if done.truncated {
                report(&format!("the result was truncated to {}", plural(done.items as usize, "item")));
            }
            Ok(Exit::Ok)
        }
        Err(Failure::Other(error)) => Err(error),
        Err(Failure::Problem(problem, exit)) => {
            problem.report();
            Ok(exit)
        }
    }
}

fn summary(done: &Done, budget: &QueryBudget) -> String {
    let ms = |time: Duration| format!("{:.1} ms", time.as_secs_f64() * 1000.0);
    format!(
        "{}{}: parse {}, compile {}, evaluate {}, print {}; {}, peak memory {}",
        plural(done.items as usize, "item"),
        if done.truncated { " (truncated)" } else { "" },
        ms(done.parse),
        ms(done.compile),
        ms(done.evaluate),
        ms(done.print),
        plural(budget.spent() as usize, "step"),
        phoenixmldb_xdm::budget::bytes_text(budget.peak_bytes()),
    )
}

impl Job {
    fn run(self) -> Result<Done, Failure> {
        let started = Instant::now();
        let context_item = self.context_item()?;
        let parsed = Instant::now();
        let options = Options {
            base_uri: Some(Str::from(self.base_uri()?)),
            default_collation: self.flags.collation.as_deref().map(Str::from),
            optimize: !self.flags.no_optimize,
            ..Options::default()
        };
        let query = Query::compile(&self.query.text, &options, &*self.files).map_err(|error| self.problem(&error))?;
        if self.flags.explain {
            let plan = query.explain();
            let compiled = Instant::now();
            wrote(Stdout.write_all(&Printer::of_cluster(None).item(plan.trim_end())))?;
            return Ok(Done {
                parse: parsed - started,
                compile: compiled - parsed,
                evaluate: Duration::ZERO,
                print: compiled.elapsed(),
                items: 0,
                truncated: false,
            });
        }
        let parameters = self.parameters(&query).map_err(|error| self.problem(&error))?;
        let mut context = DynamicContext::new(variables::now(), self.files.clone());
        context.context_item = context_item;
        context.budget = self.budget.clone();
        for given in &self.flags.variables {
            let (name, value) = variables::binding(given).map_err(Failure::Other)?;
            context.variables.insert(name, value);
        }
        let compiled = Instant::now();
        let result = query.run(&context).map_err(|error| self.problem(&error))?;
        let evaluated = Instant::now();
        let (items, truncated) = self.print(&result, &parameters)?;
        Ok(Done {
            parse: parsed - started,
            compile: compiled - parsed,
            evaluate: evaluated - compiled,
            print: evaluated.elapsed(),
            items,
            truncated,
        })
    }

    fn context_item(&self) -> Result<Option<Item>, Failure> {
        let (Some(path), Some(bytes)) = (&self.flags.local.input, &self.input) else { return Ok(None) };
        let is_stdin = path == Path::new("-");
        let real = if is_stdin { None } else { path.canonicalize().ok() };
        let options =
            ParseOptions { document_uri: real.map(|path| Str::from(file_uri(&path))), ..ParseOptions::default() };
        let tree = parse_document(bytes, &options).map_err(|error| {
            let name = if is_stdin { "stdin".to_owned() } else { path.display().to_string() };
            let verdict = match error.needs_other_files {
                _ if error.is_no_document => "is not a document",
                true => "depends on external files",
                false => "is not well-formed",
            };
            let problem = Problem::new("FODC0002", format!("the input {verdict}: {}", error.message));
            let text = decode_text(bytes, None).unwrap_or_else(|_| String::from_utf8_lossy(bytes).into_owned());
            let text = text.replace("\r\n", "\n");
            let problem = problem.at(&name, &text, error.line as usize, error.column as usize);
            Failure::Problem(Box::new(problem), Exit::Query)
        })?;
        Ok(Some(Item::Node(Node::root_of(&tree))))
    }

    /// The URI of the query's file, or of the current folder.
    fn base_uri(&self) -> Result<String, Failure> {
        let wrong = |error: std::io::Error| Failure::Other(CliError::io(&error));
        match &self.flags.file {
            Some(file) if file != Path::new("-") => Ok(file_uri(&file.canonicalize().map_err(wrong)?)),
            _ => Ok(format!("{}/", file_uri(&std::env::current_dir().map_err(wrong)?))),
        }
    }

    fn is_table(&self) -> bool {
        self.output.is_some_and(Output::is_table)
    }

    /// The output parameters that the query declares, overridden by the command line.
    fn parameters(&self, query: &Query) -> phoenixmldb_xdm::error::Result<Parameters> {
        let mut parameters = item_parameters(query.static_context(), &*self.files)?;
        if let Some(method) = self.output.map(Output::method) {
            parameters.set("method", method)?;
        }
        parameters.indent |= self.flags.indent;
        parameters.json_nodes = self.flags.json_nodes;
        parameters.csv.delimiter = self.flags.delimiter.unwrap_or(parameters.csv.delimiter);
        parameters.csv.escapes_formulas &= !(self.flags.no_escape_formulas || self.is_table());
        Ok(parameters)
    }

    /// The columns of the items that will be printed; `None` unless the output method is `csv`.
    fn table(&self, result: &Sequence, parameters: &Parameters) -> phoenixmldb_xdm::error::Result<Option<csv::Table>> {
        if parameters.method != Method::Csv {
            return Ok(None);
        }
        let mut table = csv::Table::new(parameters.csv);
        for (item, _) in result.into_iter().zip(0..self.flags.max_results.unwrap_or(u64::MAX)) {
            self.budget.charge(1)?;
            table.add_columns(&csv::row(&item, parameters, &self.budget)?)?;
        }
        Ok(Some(table))
    }

    /// Writes the items. Returns their number, and whether the result was truncated.
    fn print(&self, result: &Sequence, parameters: &Parameters) -> Result<(u64, bool), Failure> {
        let mut out = std::io::BufWriter::new(Stdout);
        let (max, bytes_max) = (self.flags.max_results.unwrap_or(u64::MAX), self.flags.local.limit_output);
        let (mut items, mut written) = (0_u64, 0_u64);
        let as_item = Parameters { item_separator: None, ..parameters.clone() };
        let table = self.table(result, parameters).map_err(|error| self.problem(&self.of_the_whole(error)))?;
        let mut printer = Printer::new(parameters).with_table(self.is_table());
        printer.header = table.as_ref().and_then(csv::Table::header);
        for item in result {
            if items == max {
                if self.flags.truncate {
                    wrote(out.write_all(&printer.end()))?;
                    wrote(out.flush())?;
                    return Ok((items, true));
                }
                let error =
                    Limit::ResultItems.exceeded(format!("the result has more than {}", plural(max as usize, "item")));
                return Err(self.problem_with(&self.of_the_whole(error), "raise --max-results, or add --truncate"));
            }
            self.budget.charge(1).map_err(|error| self.problem(&error))?;
            let text = match &table {
                Some(table) => csv::row(&item, parameters, &self.budget).and_then(|row| table.line(&row)),
                None => text_of(item, &as_item, &self.budget),
            };
            let text = text.map_err(|error| self.problem(&self.of_the_whole(error)))?;
            let bytes = printer.item(&text);
            // A table holds its rows back, so the limit applies to their text without the padding.
            let length = if self.is_table() { text.len() + 1 } else { bytes.len() };
            written += length as u64;
            if let Some(bytes_max) = bytes_max.filter(|max| written > *max) {
                let bytes_max = bytesize::ByteSize(bytes_max);
                let error = Limit::ResultBytes.exceeded(format!("the serialized result exceeds {bytes_max}"));
                return Err(self.problem_with(&self.of_the_whole(error), "raise --limit-output"));
            }
            wrote(out.write_all(&bytes))?;
            items += 1;
        }
        wrote(out.write_all(&printer.end()))?;
        wrote(out.flush())?;
        Ok((items, false))
    }

    /// Places an error of the result as a whole at the query's body.
    fn of_the_whole(&self, error: Box<Error>) -> Box<Error> {
        let span = parse_module(&self.query.text, None).ok().and_then(|module| module.body().map(|body| body.span));
        match span {
            Some(span) => error.at(span.start, span.end),
            None => error,
        }
    }

    fn problem(&self, error: &Error) -> Failure {
        let help = match Limit::of(error) {
            Some(Limit::Fuel) if self.flags.local.limit_steps.is_some() => "raise --limit-steps",
            Some(Limit::Memory) => "raise --limit-memory, or reduce the data that the query holds at once",
            Some(Limit::Stack) => "raise --limit-stack, or use tail recursion",
            Some(Limit::Deadline) => "raise --timeout",
            Some(Limit::Fuel | Limit::Cancelled | Limit::ResultItems | Limit::ResultBytes | Limit::NodeMemory) => "",
            None => hint((error.cause == Some(Cause::UnserializableMap)).then_some(ErrorClass::MapNotSerializable)),
        };
        self.problem_with(error, help)
    }

    fn problem_with(&self, error: &Error, help: &str) -> Failure {
        let mut problem = Problem::new(shown_code(error), &error.message).help(help);
        let module = error.location.as_ref().and_then(|location| location.module.as_ref());
        let imported = module.and_then(|uri| Some((uri.to_string(), self.files.module_text(uri)?)));
        if let Some((uri, location)) = module.zip(error.location.as_ref())
            && let Some(text) = self.files.document_text(uri)
        {
            let name = uri.strip_prefix("file://").unwrap_or(uri);
            problem = problem.at(name, &text, location.line as usize, location.column as usize);
        } else if let Some((start, end)) = error.span {
            let (name, text) = match &imported {
                Some((uri, text)) => (uri.strip_prefix("file://").unwrap_or(uri), text.as_str()),
                None => (self.query.name.as_str(), self.query.text.as_str()),
            };
            problem = problem.within(name, text, start as usize, end as usize);
        }
        let exit = if Limit::of(error) == Some(Limit::Deadline) { Exit::Timeout } else { Exit::Query };
        Failure::Problem(Box::new(problem), exit)
    }
}

fn wrote(done: std::io::Result<()>) -> Result<(), Failure> {
    done.map_err(|error| Failure::Other(CliError::io(&error)))
}

/// The code of a W3C error without its namespace: `XPST0003`. Codes of `fn:error` keep theirs.
fn shown_code(error: &Error) -> String {
    let code = &error.code;
    if code.uri == phoenixmldb_xdm::error::ERROR_NAMESPACE || code.uri.is_empty() {
        code.local.to_string()
    } else {
        format!("Q{{{}}}{}", code.uri, code.local)
    }
}

/// Writes one item. An attribute cannot stand alone in a document: it is written as in a tag, `name="value"`.
fn text_of(item: Item, parameters: &Parameters, budget: &QueryBudget) -> phoenixmldb_xdm::error::Result<String> {
    if let Some(json) = phoenixmldb_xdm::serialize::auto::json_node(&item, parameters)? {
        return Ok(json);
    }
    let is_attribute = item.as_node().is_some_and(|node| node.kind() == NodeKind::Attribute);
    let whole = Sequence::One(item);
    if is_attribute && parameters.method != Method::Json {
        sequence_within(&whole, &Parameters { method: Method::Adaptive, ..parameters.clone() }, budget)
    } else {
        sequence_within(&whole, parameters, budget)
    }
}
