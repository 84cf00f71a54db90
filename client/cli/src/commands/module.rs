//! `module`: stores library modules of XQuery in the cluster, where queries import them by their namespaces.

use crate::applications::{read_source, warn_of_broken};
use crate::command::Command;
use crate::consistency::tell_age;
use crate::error::CliError;
use crate::exit::Exit;
use crate::global::Global;
use phoenixmldb_client::documents::{ListOptions, ReadOptions};
use phoenixmldb_client::v1::PutModuleResponse;
use phoenixmldb_client::{Client, Code};
use phoenixmldb_types::xquery_module::{MODULES_CONTAINER, document_of, namespace_of};
use phoenixmldb_xdm::{Node, ParseOptions, parse_xml};
use phoenixmldb_xquery::NoResolver;
use phoenixmldb_xquery::interface::Interface;
use phoenixmldb_xquery::syntax::ast::{DeclarationKind, ModuleKind};
use phoenixmldb_xquery::syntax::parse_module;
use serde_json::json;
use std::path::{Path, PathBuf};

/// Manage XQuery library modules
#[derive(clap::Parser)]
#[command(after_help = "\
Examples:
  phoenixmldb-cluster module put shop.xqm
  phoenixmldb-cluster module ls")]
pub(crate) enum Module {
    /// Store a library module, replacing any module with the same namespace
    #[command(after_help = "\
Examples:
  phoenixmldb-cluster module put shop.xqm
  phoenixmldb-cluster module put shop.xqm --json")]
    Put {
        /// File containing the module, or - for standard input
        file: PathBuf,
    },
    /// List the namespaces of stored modules
    #[command(after_help = "\
Examples:
  phoenixmldb-cluster module ls
  phoenixmldb-cluster module ls --json")]
    Ls,
    /// Print a module
    #[command(after_help = "\
Examples:
  phoenixmldb-cluster module get urn:shop
  phoenixmldb-cluster module get http://example.com/shop")]
    Get {
        /// Module namespace
        namespace: String,
    },
    /// Delete a module
    #[command(after_help = "\
Examples:
  phoenixmldb-cluster module rm urn:shop
  phoenixmldb-cluster module rm http://example.com/shop")]
    Rm {
        /// Module namespace
        namespace: String,
    },
}

impl Command for Module {
    fn aim(&self) -> String {
        match self {
            Self::Put { file } => format!("store the module in {}", file.display()),
            Self::Ls => "list modules".to_owned(),
            Self::Get { namespace } => format!("read module {namespace}"),
            Self::Rm { namespace } => format!("delete module {namespace}"),
        }
    }

    async fn run(self, global: Global) -> Result<Exit, CliError> {
        let (out, client) = (global.out()?, global.client()?);
        match self {
            Self::Put { file } => {
                let stored = put(&client, &library(&file)?).await?;
                let namespace = &stored.namespace;
                if out.json() {
                    out.value("Module", &json!({ "namespace": namespace, "replaced": !stored.created }))?;
                } else if stored.created {
                    out.note(&format!("stored module {namespace}"));
                } else {
                    out.note(&format!("replaced module {namespace}; a namespace has only one module"));
                }
                if !stored.warning.is_empty() {
                    out.note(&format!("warning: queries cannot import the module yet: {}", stored.warning));
                }
                warn_of_broken(&out, &stored.broken_endpoints);
            }
            Self::Ls => {
                for namespace in namespaces(&client).await? {
                    match out.json() {
                        true => out.value("Module", &json!({ "namespace": namespace }))?,
                        false => out.line(&namespace)?,
                    }
                }
            }
            Self::Get { namespace } => {
                let name = name(&namespace)?;
                let found = client.get_document_with(MODULES_CONTAINER, &name, ReadOptions::default()).await?;
                tell_age(&found.read.unwrap_or_default());
                let tree = parse_xml(&found.content, &ParseOptions::default());
                let tree = tree.map_err(|error| CliError::new(Exit::Failed, error.to_string()))?;
                out.text(Node::root_of(&tree).string_value())?;
            }
            Self::Rm { namespace } => {
                name(&namespace)?;
                warn_of_broken(&out, &client.delete_module(&namespace, false).await?.broken_endpoints);
            }
        }
        Ok(Exit::Ok)
    }
}

fn name(namespace: &str) -> Result<String, CliError> {
    document_of(namespace).map(|name| name.to_string()).map_err(|error| CliError::usage(error.to_string()))
}

async fn put(client: &Client, text: &str) -> Result<PutModuleResponse, CliError> {
    // The modules that it imports may be stored later.
    match client.put_module(text, true).await {
        // The same exit status as for an error that `library` finds.
        Err(error) if error.code() == Some(Code::QueryStatic) => {
            let error = CliError::from(error);
            let next = if error.next.is_empty() { "correct the module".to_owned() } else { error.next };
            Err(CliError::usage(error.why).next(next))
        }
        stored => Ok(stored?),
    }
}

/// Reads a module. Errors: the file has no library module, or one that imports nothing and does not compile.
fn library(file: &Path) -> Result<String, CliError> {
    let text = read_source(file)?;
    let wrong = |why: String| CliError::usage(why).next("a module begins with: module namespace shop = \"urn:shop\";");
    let module = parse_module(&text, None).map_err(|error| wrong(error.to_string()))?;
    let ModuleKind::Library { uri, .. } = &module.kind else {
        return Err(wrong("the file contains a query, not a library module".to_owned()));
    };
    let has_imports = module.prolog.iter().any(|declared| matches!(declared.kind, DeclarationKind::ImportModule(_)));
    if !has_imports && let Err(error) = Interface::of(&text, &NoResolver) {
        return Err(CliError::usage(error.to_string()).next("correct the module; no query could import it"));
    }
    name(uri)?;
    Ok(text)
}

/// The namespaces of all modules, sorted.
async fn namespaces(client: &Client) -> Result<Vec<String>, CliError> {
    let (mut found, mut options) = (Vec::new(), ListOptions::default());
    loop {
        let page = match client.list_documents_with(MODULES_CONTAINER, options.clone()).await {
            // The container comes with the first module.
            Err(error) if error.code() == Some(Code::ContainerNotFound) => return Ok(found),
            page => page?,
        };
        if options.page_token.is_empty() {
            tell_age(&page.read.unwrap_or_default());
        }
        found.extend(page.documents.iter().filter_map(|info| namespace_of(&info.name)));
        if page.next_page_token.is_empty() {
            found.sort();
            return Ok(found);
        }
        options.page_token = page.next_page_token;
    }
}
