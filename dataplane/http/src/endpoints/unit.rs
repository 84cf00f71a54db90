//! A stored module compiled together with the modules that it imports.

use super::annotations::PERMISSIONS_NAMESPACE;
use super::source::{Source, SourceId, Sources};
use parking_lot::Mutex;
use phoenixmldb_proto::problem::Problem;
use phoenixmldb_types::Code;
use phoenixmldb_xdm::error::{Location, fail};
use phoenixmldb_xdm::{Error, Str};
use phoenixmldb_xquery::Resolver;
use phoenixmldb_xquery::interface::Interface;
use phoenixmldb_xquery::survey::Survey;
use phoenixmldb_xquery::web::{CodeVersion, EndpointCode, REQUEST_NAMESPACE};
use sha2::{Digest, Sha256};
use std::collections::BTreeMap;

/// Distinguishes the location of a module from its namespace, which need not be an absolute URI.
const LOCATION_PREFIX: &str = "urn:phoenixmldb:module:";

pub(crate) struct Unit {
    /// The digests of the sources that the compiler has asked for, including its own. `None`: that one is missing.
    pub(crate) inputs: BTreeMap<SourceId, Option<[u8; 32]>>,
    pub(crate) interface: Result<Interface, Fault>,
    /// One of the texts mentions the functions that read the request.
    pub(crate) reads_request: bool,
    /// One of the texts mentions the header with which a response admits other sites.
    pub(crate) may_share: bool,
}

/// Why code cannot run.
#[derive(Clone, Debug)]
pub(crate) struct Fault {
    /// The source that has the fault, which may be an imported one.
    pub(crate) source: SourceId,
    pub(crate) problem: Problem,
}

impl Fault {
    pub(crate) fn of_engine(error: &Error, own: &SourceId) -> Self {
        let imported = error.location.as_ref().and_then(|it| it.module.as_ref()?.strip_prefix(LOCATION_PREFIX));
        let source = imported.map_or_else(|| own.clone(), |namespace| SourceId::Module(namespace.to_owned()));
        let problem = Problem::new(Code::QueryStatic, &error.message).with("xquery_code", &error.code.local);
        Self { source, problem }.at(error.location.as_ref())
    }

    pub(crate) fn at(mut self, location: Option<&Location>) -> Self {
        if let Some(Location { line, column, .. }) = location {
            self.problem = self.problem.with("line", line).with("column", column);
        }
        self
    }

    /// The problem, with a message that says where the fault is. `source` names the file or the stored code.
    pub(crate) fn located_in(&self, source: &str) -> Problem {
        let mut problem = self.problem.clone();
        let place = problem.error.get("line").zip(problem.error.get("column"));
        let place = place.map_or("in".to_owned(), |(line, column)| format!("line {line}, column {column} of"));
        problem.error.message = format!("{} ({place} {source})", problem.error.message);
        problem
    }

    pub(crate) fn to_problem(&self) -> Problem {
        self.located_in(&format!("the {} {}", self.source.kind(), self.source.name()))
    }
}

/// Finds modules in one snapshot, and records what was asked for.
struct Recorder<'a> {
    sources: &'a Sources,
    inputs: Mutex<BTreeMap<SourceId, Option<[u8; 32]>>>,
}

impl Resolver for Recorder<'_> {
    fn module(&self, namespace: &str, _: &[Str]) -> phoenixmldb_xdm::error::Result<Vec<(Option<Str>, String)>> {
        let id = SourceId::Module(namespace.to_owned());
        let source = self.sources.get(&id);
        self.inputs.lock().insert(id, source.map(|source| source.digest));
        let source = source.ok_or_else(|| fail("XQST0059", format!("no module has the namespace {namespace}")))?;
        Ok(vec![(Some(Str::from(format!("{LOCATION_PREFIX}{namespace}"))), source.text.to_string())])
    }
}

/// Everything in a text that does not work, with its imports taken from `sources`.
pub(crate) fn survey(text: &str, sources: &Sources) -> Survey {
    Survey::of(text, &Recorder { sources, inputs: Mutex::default() })
}

impl Unit {
    pub(crate) fn compile(id: &SourceId, source: &Source, sources: &Sources) -> Self {
        let recorder = Recorder { sources, inputs: Mutex::new([(id.clone(), Some(source.digest))].into()) };
        let interface = Interface::of(&source.text, &recorder).map_err(|error| Fault::of_engine(&error, id));
        let inputs = recorder.inputs.into_inner();
        let texts = inputs.keys().filter_map(|id| sources.get(id)).map(|source| &source.text);
        // Where the compiler cannot tell which functions are called, any mention of the namespace counts.
        let is_mentioned = || texts.clone().any(|text| text.contains("request:") || text.contains(REQUEST_NAMESPACE));
        let reads_request = match &interface {
            Ok(known) if known.directive.is_none() && !known.header_reads.is_open_ended => {
                known.header_reads.calls_request
            }
            _ => is_mentioned(),
        };
        let may_share = texts.clone().any(|text| text.to_ascii_lowercase().contains("access-control-allow-origin"));
        Self { inputs, interface, reads_request, may_share }
    }

    pub(crate) fn is_current(&self, sources: &Sources) -> bool {
        self.inputs.iter().all(|(id, digest)| sources.get(id).map(|source| source.digest) == *digest)
    }

    /// What a run of the unit needs of a snapshot in which it is current.
    pub(crate) fn code(&self, sources: &Sources) -> EndpointCode {
        let mut code = EndpointCode::default();
        let mut digest = Sha256::new();
        for (id, source) in self.inputs.keys().filter_map(|id| sources.get_key_value(id)) {
            let document = id.document();
            digest.update(Sha256::digest(&document));
            digest.update(source.digest);
            code.versions.push(CodeVersion { container: id.container().to_owned(), document, version: source.version });
            if let SourceId::Module(namespace) = id {
                code.modules.insert(namespace.clone(), source.text.clone());
            }
        }
        EndpointCode { digest: digest.finalize().into(), ..code }
    }
}

/// The string literals that follow `:path` in code that does not compile. Its paths must stay reserved, or their requests
/// would run another endpoint.
pub(crate) fn apparent_paths(text: &str) -> impl Iterator<Item = &str> {
    text.split(":path").skip(1).filter_map(|rest| {
        let rest = rest.trim_start_matches(|character: char| character.is_whitespace() || character == '(');
        let quote = rest.chars().next().filter(|quote| matches!(quote, '"' | '\''))?;
        Some(rest[1..].split_once(quote)?.0)
    })
}

/// Whether a library module can have resource functions. Most have none, and are compiled only when they are imported.
pub(crate) fn may_have_routes(text: &str) -> bool {
    text.contains('%')
        && (text.contains("rest:")
            || text.contains("restxq:")
            || text.contains("/restxq")
            // The BaseX dialect predeclares the prefix, and a guard needs no other annotation.
            || text.contains("perm:check")
            || text.contains(PERMISSIONS_NAMESPACE))
}
