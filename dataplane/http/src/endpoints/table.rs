//! All endpoints and static files of one snapshot of the stored code.

use super::application::{Application, INDEX_FILE, Settings};
use super::definition::Definition;
use super::source::{Source, SourceId, Sources};
use super::template::Template;
use super::unit::{Fault, Unit, apparent_paths, may_have_routes};
use super::{annotations, approval};
use crate::limits::ROUTES_MAX;
use phoenixmldb_access::{EndpointCall, roles};
use phoenixmldb_proto::problem::Problem;
use phoenixmldb_types::{Access, Code};
use phoenixmldb_xquery::approval::Subject;
use phoenixmldb_xquery::header_reads::HeaderReads;
use phoenixmldb_xquery::interface::Interface;
use phoenixmldb_xquery::syntax::{locate, normalize_lines};
use phoenixmldb_xquery::web::{CodeVersion, EndpointCode};
use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;

pub(crate) struct Endpoint {
    pub(crate) name: String,
    pub(crate) source: SourceId,
    pub(crate) version: u64,
    pub(crate) application: Option<String>,
    /// The path of its application: empty, or without a final slash.
    pub(crate) mount: String,
    /// The path that a main module has by its name.
    pub(crate) named_path: Option<Template>,
    /// Its templates. A broken endpoint keeps them.
    pub(crate) templates: Vec<Template>,
    pub(crate) definition: Result<Definition, Fault>,
    pub(crate) call: Arc<EndpointCall>,
    pub(crate) code: Arc<EndpointCode>,
    /// Its code calls functions that read the request, so it can use parameters and headers that it does not declare.
    pub(crate) reads_request: bool,
    pub(crate) header_reads: Arc<HeaderReads>,
}

impl Endpoint {
    pub(crate) fn paths(&self) -> impl Iterator<Item = &Template> {
        self.named_path.iter().chain(&self.templates)
    }

    /// The approval without which it cannot use its role, if it needs one.
    pub(crate) fn approval(&self, access: &Access) -> Option<String> {
        let function = self.definition.as_ref().ok().filter(|definition| definition.is_function);
        let subject = approval::Subject {
            call: &self.call,
            mount: &self.mount,
            source: &self.source,
            function_call: function.map_or("", |function| &function.body),
            code_digest: &self.code.digest,
        };
        subject.approval(access)
    }

    /// Whether it runs the body of a main module, as far as that is known.
    pub(crate) fn is_main_module(&self) -> bool {
        self.named_path.is_some()
    }
}

#[derive(Clone, PartialEq, Eq)]
pub(crate) struct StaticFile {
    pub(crate) application: String,
    /// Its path below `static/`.
    pub(crate) file: String,
}

#[derive(Default)]
pub(crate) struct Table {
    pub(crate) sources: Sources,
    pub(crate) applications: BTreeMap<String, Application>,
    /// In name order, so that every node breaks a tie in the same way.
    pub(crate) endpoints: Vec<Endpoint>,
    /// By decoded path. That of an index file is also listed without its last segment.
    pub(crate) files: HashMap<String, StaticFile>,
    pub(crate) units: HashMap<SourceId, Arc<Unit>>,
    approvals: HashSet<String>,
}

/// The files that the code of an application may read.
pub(crate) struct Files {
    documents: Arc<BTreeMap<String, String>>,
    pub(crate) subject: Arc<Subject>,
}

impl Files {
    pub(crate) fn of(name: &str, application: &Application, sources: &Sources) -> Self {
        let documents = application.resource_documents(name);
        let record = sources.get(&SourceId::Application(name.to_owned()));
        let approvals = record.map(|record| record.file_approvals.clone()).unwrap_or_default();
        let subject = Arc::new(Subject::files(name, &documents).with_approvals(approvals));
        Self { documents: Arc::new(documents), subject }
    }
}

/// Builds the endpoints of one source.
struct Builder<'a> {
    id: &'a SourceId,
    source: &'a Source,
    application: Option<&'a str>,
    settings: &'a Settings,
    code: Arc<EndpointCode>,
    reads_request: bool,
    header_reads: Arc<HeaderReads>,
}

impl Builder<'_> {
    fn endpoint(&self, name: String, templates: Vec<Template>, definition: Result<Definition, Fault>) -> Endpoint {
        let mut names = vec![name.clone()];
        names.extend(self.application.filter(|_| !name.contains('.')).map(|owner| format!("{owner}.{name}")));
        // A visitor of a public site learns that a page is broken, and is not asked for a password.
        let (role, is_public) = match &definition {
            Ok(definition) => (definition.rights.role.clone(), definition.rights.is_public),
            Err(_) => (self.settings.role.clone(), self.settings.is_public),
        };
        Endpoint {
            name,
            source: self.id.clone(),
            version: self.source.version,
            application: self.application.map(str::to_owned),
            mount: self.settings.path.clone(),
            named_path: None,
            templates,
            definition,
            call: Arc::new(EndpointCall { names, role, is_public }),
            code: self.code.clone(),
            reads_request: self.reads_request,
            header_reads: self.header_reads.clone(),
        }
    }

    fn apparent_templates(&self) -> Vec<Template> {
        apparent_paths(&self.source.text).filter_map(|path| Template::parse(&self.settings.path, path).ok()).collect()
    }

    fn main_module(&self, name: &str, interface: &Result<Interface, Fault>) -> Endpoint {
        let definition = interface.as_ref().map_err(Fault::clone).and_then(|interface| {
            let definition = Definition::of_main_module(&self.source.text, interface, self.settings);
            definition.map_err(|problem| Fault { source: self.id.clone(), problem })
        });
        let templates = match &definition {
            Ok(definition) => definition.template.iter().cloned().collect(),
            Err(_) => self.apparent_templates(),
        };
        let named_path = Template::parse(&self.settings.path, name).ok();
        Endpoint { named_path, ..self.endpoint(name.to_owned(), templates, definition) }
    }

    fn functions(&self, interface: &Interface) -> Vec<Endpoint> {
        let own =
            if interface.library_namespace.is_some() { interface.library_prefix.as_str() } else { self.id.name() };
        let functions = interface.functions.iter().filter(|function| annotations::is_resource_function(function));
        let prolog = interface.prolog.as_str().into();
        let text = normalize_lines(&self.source.text);
        // One more than fit, so that storing them is rejected.
        let endpoints = functions.take(ROUTES_MAX + 1).map(|function| {
            let definition =
                annotations::definition(function, interface, &prolog, self.settings).map_err(|mut problem| {
                    problem.error.code = Code::QueryStatic;
                    problem.error.message = format!("function {}: {}", function.name.lexical(), problem.error.message);
                    let location = locate(&text, function.offset, None);
                    Fault { source: self.id.clone(), problem }.at(Some(&location))
                });
            let name = format!("{}.{}", self.application.unwrap_or(own), function.name.local);
            self.endpoint(name, annotations::templates(function, &self.settings.path), definition)
        });
        endpoints.collect()
    }

    fn endpoints(&self, unit: &Unit) -> Vec<Endpoint> {
        let mut endpoints = unit.interface.as_ref().map(|interface| self.functions(interface)).unwrap_or_default();
        match (self.id, &unit.interface) {
            (SourceId::Endpoint(name), interface) => endpoints.push(self.main_module(name, interface)),
            (SourceId::Module(namespace), Err(fault)) => {
                let templates = Some(self.apparent_templates()).filter(|templates| !templates.is_empty());
                endpoints.extend(templates.map(|it| self.endpoint(namespace.clone(), it, Err(fault.clone()))));
            }
            (SourceId::Module(_), Ok(_)) | (SourceId::Application(_), _) => {}
        }
        endpoints
    }
}

impl Table {
    /// Compiles the sources that differ from those of `previous`, or whose imports do.
    pub(crate) fn build(sources: Sources, previous: &Self) -> Self {
        let approvals = sources.values().flat_map(|source| source.approvals.iter().cloned()).collect();
        let mut table = Self { approvals, ..Self::default() };
        let mut owners = HashMap::new();
        for (id, source) in &sources {
            if let SourceId::Application(name) = id {
                let application: Application = serde_json::from_str(&source.text).unwrap_or_default();
                application.sources().for_each(|owned| _ = owners.entry(owned).or_insert(name));
                table.add_application(name, application);
            }
        }
        let standalone = Settings::default();
        let readers = table.applications.iter().filter(|(_, application)| application.settings.dialect.is_some());
        let resources: HashMap<String, _> =
            readers.map(|(name, application)| (name.clone(), Files::of(name, application, &sources))).collect();
        for (id, source) in &sources {
            let is_served = match id {
                SourceId::Application(_) => false,
                SourceId::Endpoint(_) => true,
                SourceId::Module(_) => may_have_routes(&source.text),
            };
            if !is_served {
                continue;
            }
            let known = previous.units.get(id).filter(|unit| unit.is_current(&sources)).cloned();
            let unit = known.unwrap_or_else(|| Arc::new(Unit::compile(id, source, &sources)));
            let application = owners.get(id).map(|name| name.as_str());
            let settings = application.map_or(&standalone, |name| &table.applications[name].settings);
            let mut code = unit.code(&sources);
            if let Some((name, files)) = application.and_then(|name| resources.get_key_value(name)) {
                // The record lists the files, so a request has to verify its version too.
                let record = SourceId::Application(name.clone());
                let version = sources[&record].version;
                code.versions.push(CodeVersion {
                    container: record.container().to_owned(),
                    document: record.document(),
                    version,
                });
                code.files = Some(files.documents.clone());
                code.files_subject = Some(files.subject.clone());
            }
            let code = Arc::new(code);
            let header_reads = Arc::new(unit.interface.as_ref().map(|it| it.header_reads.clone()).unwrap_or_default());
            let builder =
                Builder { id, source, application, settings, code, reads_request: unit.reads_request, header_reads };
            table.endpoints.extend(builder.endpoints(&unit));
            table.units.insert(id.clone(), unit);
        }
        table.endpoints.sort_by(|one, other| one.name.cmp(&other.name));
        Self { sources, ..table }
    }

    fn add_application(&mut self, name: &str, application: Application) {
        for file in application.files.keys() {
            let path = application.path_of_file(file);
            let directory = path.strip_suffix(INDEX_FILE).and_then(|directory| directory.strip_suffix('/'));
            for path in directory.into_iter().chain([path.as_str()]) {
                let file = StaticFile { application: name.to_owned(), file: file.clone() };
                self.files.entry(path.to_owned()).or_insert(file);
            }
        }
        self.applications.insert(name.to_owned(), application);
    }

    pub(crate) fn has_approval(&self, approval: &str) -> bool {
        self.approvals.contains(approval)
    }

    /// The definition of an endpoint that can run.
    pub(crate) fn runnable<'a>(&self, endpoint: &'a Endpoint, access: &Access) -> Result<&'a Definition, Problem> {
        let definition = endpoint.definition.as_ref().map_err(Fault::to_problem)?;
        let (Some(approval), Some(role)) = (endpoint.approval(access), &endpoint.call.role) else {
            return Ok(definition);
        };
        check_role_exists(access, role, endpoint)?;
        if self.has_approval(&approval) {
            return Ok(definition);
        }
        let message = format!("the code of the endpoint {} has not been approved for the role {role}", endpoint.name);
        Err(Problem::new(Code::Refused, message).help("deploy or store it again, as a user who holds the role"))
    }
}

pub(crate) fn check_role_exists(access: &Access, role: &str, endpoint: &Endpoint) -> Result<(), Problem> {
    if roles::exists(access, role) {
        return Ok(());
    }
    let message = format!("the endpoint {} runs with the role {role}, which does not exist", endpoint.name);
    Err(Problem::new(Code::Refused, message)
        .help(format!("create it with: phoenixmldb-cluster role set {role} GRANT...")))
}
