//! Finds the documents of a JSON Schema.

use super::dialect::normalize;
use super::value::{self, all, number_of};
use crate::error::SchemaError;
use crate::report::Violation;
use crate::sources::{Sources, outside, resolve};
use crate::text::Lines;
use jsonschema::{Draft, Registry, Retrieve, Uri};
use parking_lot::Mutex;
use phoenixmldb_xdm::events::Discard;
use phoenixmldb_xdm::json::parse_json_into;
use serde_json::Value;
use std::collections::BTreeSet;
use std::fmt::Display;
use std::sync::Arc;

#[derive(Clone)]
pub(super) struct Module {
    /// Where the document is stored.
    uri: String,
    /// The URI by which the library knows it.
    pub(super) alias: String,
    pub(super) value: Value,
    lines: Arc<Lines>,
}

impl Module {
    fn load(uri: &str, alias: String, sources: &mut Sources<'_>) -> Result<Arc<Self>, SchemaError> {
        let text = sources.text(uri)?;
        if !matches!(text.trim(), "true" | "false") {
            parse_json_into(text.as_bytes(), &mut Discard)
                .map_err(|error| SchemaError::new(uri, Some(error.line), SchemaError::MALFORMED, error.message))?;
        }
        let mut value = value::parse(text).map_err(|found| {
            let code = if found.code == Violation::LIMIT { SchemaError::LIMIT } else { SchemaError::MALFORMED };
            SchemaError::new(uri, None, code, format!("{}: {}", found.path, found.reason))
        })?;
        normalize(&mut value);
        let lines = Lines::of(text.as_bytes(), all(&value).count()).into();
        Ok(Arc::new(Self { uri: uri.to_owned(), alias, value, lines }))
    }

    pub(super) fn error(&self, at: Option<&Value>, code: &str, message: impl Display) -> SchemaError {
        let line = at.and_then(|at| self.lines.get(number_of(&self.value, at)?));
        SchemaError::new(&self.uri, line, code, message)
    }

    fn id(&self) -> Option<&str> {
        self.value.get("$id").or_else(|| self.value.get("id"))?.as_str()
    }

    /// The URI against which its references resolve.
    pub(super) fn base(&self) -> &str {
        self.id().filter(|id| id.contains(':')).map_or(&self.alias, |id| id.trim_end_matches('#'))
    }

    /// Published schemas have a web address as their `$id`, which turns their relative references into web addresses too. Returns
    /// the stored document that is in the same place relative to this one.
    fn neighbor(&self, address: &str) -> Option<String> {
        let id = self.id()?;
        let (own, other): (Vec<_>, Vec<_>) = (id.split('/').collect(), address.split('/').collect());
        let shared = own[..own.len() - 1].iter().zip(&other).take_while(|(own, other)| own == other).count();
        // The first three segments are the scheme and the host.
        let relative = (shared >= 3).then(|| "../".repeat(own.len() - 1 - shared) + &other[shared..].join("/"))?;
        resolve(&self.uri, &relative)
    }
}

/// All documents, beginning with the main one.
#[derive(Clone)]
pub(crate) struct Modules(pub(super) Vec<Arc<Module>>);

type Retrieved = Result<Value, Box<dyn std::error::Error + Send + Sync>>;

impl Retrieve for Modules {
    fn retrieve(&self, uri: &Uri<String>) -> Retrieved {
        let module = self.0.iter().find(|module| module.alias == uri.as_str());
        Ok(module.ok_or_else(|| outside(uri.as_str()))?.value.clone())
    }
}

/// Notes the documents that the library asks for. It cannot load them, because a retriever must own its data.
struct Scout {
    known: Modules,
    missing: Arc<Mutex<BTreeSet<String>>>,
}

impl Retrieve for Scout {
    fn retrieve(&self, uri: &Uri<String>) -> Retrieved {
        self.known.retrieve(uri).or_else(|_| {
            self.missing.lock().insert(uri.as_str().to_owned());
            Ok(Value::Bool(true))
        })
    }
}

impl Modules {
    pub(crate) fn load(uri: &str, sources: &mut Sources<'_>) -> Result<Self, SchemaError> {
        let ascii =
            |byte: u8| if byte.is_ascii_graphic() { char::from(byte).to_string() } else { format!("%{byte:02X}") };
        let root = Module::load(uri, uri.bytes().map(ascii).collect(), sources)?;
        let mut modules = Self(vec![root.clone()]);
        loop {
            let missing = Arc::new(Mutex::default());
            let scout = Scout { known: modules.clone(), missing: missing.clone() };
            let registry = Registry::new().retriever(scout).draft(Draft::default().detect(&root.value));
            // Compiling reports the errors.
            drop(registry.add(&root.alias, &root.value).and_then(|registry| registry.prepare()));
            let (known, mut unavailable) = (modules.0.len(), None);
            for alias in std::mem::take(&mut *missing.lock()) {
                match modules.referenced(&alias, sources) {
                    Ok(module) => modules.0.push(module),
                    // Another document of this round may have it as its `$id`.
                    Err(error) if error.code == SchemaError::UNAVAILABLE => unavailable = unavailable.or(Some(error)),
                    Err(error) => return Err(error),
                }
            }
            if modules.0.len() == known {
                return unavailable.map_or(Ok(modules), Err);
            }
        }
    }

    fn referenced(&self, alias: &str, sources: &mut Sources<'_>) -> Result<Arc<Module>, SchemaError> {
        let name = alias.rsplit('/').next().unwrap_or_default();
        let unavailable = |message| self.reference_error(name, SchemaError::UNAVAILABLE, message);
        let main = &self.0[0].uri;
        let mut stored = resolve(main, alias);
        if stored.is_none() {
            stored = self.0.iter().find_map(|module| module.neighbor(alias));
            if stored
                .as_ref()
                .is_none_or(|uri| sources.text(uri).is_err_and(|error| error.code == SchemaError::UNAVAILABLE))
            {
                stored = sources.mapped(main, alias)?.or(stored);
            }
        }
        let stored = stored.ok_or_else(|| unavailable(outside(alias)))?;
        Module::load(&stored, alias.to_owned(), sources).map_err(|error| match error.code.as_str() {
            SchemaError::UNAVAILABLE => unavailable(format!("cannot read {stored}: {}", error.message)),
            _ => error,
        })
    }

    /// An error at the first reference whose path or fragment ends with `end`. The library does not say which it followed.
    pub(super) fn reference_error(&self, end: &str, code: &str, message: String) -> SchemaError {
        let is_it = |text: &&Value| text.as_str().is_some_and(|text| text.split('#').any(|part| part.ends_with(end)));
        let found = self.0.iter().find_map(|module| {
            let keywords =
                all(&module.value).flat_map(|each| ["$ref", "$dynamicRef", "$schema"].map(|key| each.get(key)));
            Some(module.error(Some(keywords.flatten().find(is_it)?), code, &message))
        });
        found.unwrap_or_else(|| self.0[0].error(None, code, message))
    }
}
