//! From stylesheet modules to a [`Program`].
//!
//! ```text
//!  load.rs (element.rs, grammar.rs, lines.rs) ─► declarations.rs ─┬─ templates.rs  modes.rs  formats.rs
//!                                                                 └─ instructions.rs ─┬─ constructors.rs  loops.rs
//!                                                                                     └─ expressions.rs  patterns.rs
//! ```

mod constructors;
mod declarations;
mod element;
mod expressions;
mod formats;
mod grammar;
mod instructions;
mod load;
mod loops;
mod modes;
mod patterns;
mod templates;
mod variables;

pub(super) use grammar::is_element;
pub use patterns::is_pattern;

use super::invocation::{CompileOptions, Source};
use super::plan::{Declarations, Framed, Mode, ParamId};
use crate::compile::plan::Program;
use crate::compile::xpath::XPathCompiler;
use crate::context::{DynamicContext, Options, StaticContext};
use element::Element;
use hashbrown::HashMap;
use load::{Declaration, Loader};
use phoenixmldb_xdm::error::Result;
use phoenixmldb_xdm::{QName, QueryBudget, Str};
use std::hash::Hash;
use std::sync::Arc;

pub(super) struct Compiled {
    pub(super) program: Arc<Program>,
    /// The documents on which the program depends; `None` if it also depends on something else.
    pub(super) module_uris: Option<Vec<Str>>,
    /// The static variables and parameters. Values that were supplied for other names had no effect.
    pub(super) static_names: Vec<QName>,
    pub(super) size_bytes: u64,
}

struct Compiler<'a> {
    source: &'a [Declaration],
    budget: &'a QueryBudget,
    xpath: XPathCompiler,
    program: Program,
    declared: Declarations,
    /// The declaration of each template, by its index.
    templates: Vec<&'a Declaration>,
    attribute_set_names: HashMap<QName, usize>,
    /// The prefix and namespace that replace a namespace in literal result elements.
    aliases: HashMap<Str, (Str, Str)>,
    /// The modes of a package that requires them to be declared.
    declared_modes: Option<Vec<Option<QName>>>,
    /// The parameters of the innermost `xsl:iterate`.
    iteration_params: Option<Vec<ParamId>>,
    cache_ids: usize,
}

pub(super) fn compile(
    source: &Source,
    text: Option<&str>,
    options: &CompileOptions,
    dynamic: &DynamicContext,
) -> Result<Compiled> {
    let held = dynamic.budget.held_bytes();
    let dynamic = Arc::new(DynamicContext { context_item: None, ..dynamic.clone() });
    let mut loader = Loader::new(options, &dynamic);
    let compiled =
        loader.level(source, text).and_then(|()| Compiler::new(&loader, &dynamic.budget).declarations(&loader));
    let size_bytes = dynamic.budget.held_bytes().saturating_sub(held);
    dynamic.budget.shrink_to(held);
    let (mut program, mut declared) = compiled.map_err(|mut error| {
        error.location = error.span.and_then(|(index, _)| loader.locations.get(index as usize).cloned());
        error
    })?;
    declared.defers_errors = options.is_schematron;
    declared.locations = loader.locations;
    declared.loaded = loader.loaded;
    // New handles, so that a cached stylesheet does not keep what the query has attached to its documents.
    let detached = |(uri, node): (Str, phoenixmldb_xdm::Node)| {
        (uri, phoenixmldb_xdm::Node::root_of(&node.tree.handle(None, None)))
    };
    declared.modules = loader.documents.into_iter().map(detached).collect();
    program.stylesheet = Some(Arc::new(declared));
    Ok(Compiled {
        program: Arc::new(program),
        module_uris: (!loader.is_volatile).then_some(loader.read_uris),
        static_names: loader.statics.into_keys().collect(),
        size_bytes,
    })
}

impl<'a> Compiler<'a> {
    fn new(loader: &'a Loader<'_>, budget: &'a QueryBudget) -> Self {
        let context = Arc::new(StaticContext::new(&Options::default()));
        Self {
            source: &loader.declarations,
            budget,
            xpath: XPathCompiler::new(&context),
            program: Program::empty(context),
            declared: Declarations { modes: vec![Mode::default()], ..Declarations::default() },
            templates: Vec::new(),
            attribute_set_names: HashMap::new(),
            aliases: HashMap::new(),
            declared_modes: None,
            iteration_params: None,
            cache_ids: 0,
        }
    }

    fn all(&self, local: &'static str) -> impl Iterator<Item = &'a Declaration> + use<'a> {
        self.source.iter().filter(move |declaration| declaration.element.is(local))
    }

    fn framed<T>(&mut self, compile: impl FnOnce(&mut Self) -> Result<T>) -> Result<Framed<T>> {
        self.xpath.scopes().push_frame();
        let code = compile(self)?;
        Ok(Framed { code, slots: self.xpath.scopes().pop_frame().1 })
    }

    const fn new_cache_id(&mut self) -> usize {
        self.cache_ids += 1;
        self.cache_ids
    }
}

/// Selects, for each key, the value that is declared with the highest import precedence.
struct Precedence<'a, K, V> {
    best: HashMap<K, Candidate<'a, V>>,
}

struct Candidate<'a, V> {
    value: V,
    precedence: usize,
    conflict: Option<&'a Element>,
}

impl<'a, K: Hash + Eq, V: PartialEq> Precedence<'a, K, V> {
    fn new() -> Self {
        Self { best: HashMap::new() }
    }

    /// Declarations must be offered in ascending order of precedence.
    fn offer(&mut self, key: K, value: V, declaration: &'a Declaration) {
        let precedence = declaration.precedence();
        match self.best.get_mut(&key).filter(|known| known.precedence == precedence) {
            Some(known) if known.value != value => known.conflict = Some(&declaration.element),
            Some(_) => {}
            None => drop(self.best.insert(key, Candidate { value, precedence, conflict: None })),
        }
    }

    /// Error: `code` if the highest precedence has two different values.
    fn winners(self, code: &'static str) -> Result<HashMap<K, V>> {
        if let Some(element) =
            self.best.values().filter_map(|best| best.conflict).min_by_key(|element| element.span.start)
        {
            let subject = element.token("name").unwrap_or("the declaration");
            return Err(element.error(
                code,
                format!("{subject} conflicts with another declaration of the same import precedence; remove one"),
            ));
        }
        Ok(self.best.into_iter().map(|(key, best)| (key, best.value)).collect())
    }
}

/// Orders nodes so that each follows those that it uses. The error is a node that depends on a cycle.
fn dependency_order(uses: &[Vec<usize>]) -> std::result::Result<Vec<usize>, usize> {
    let mut waiting: Vec<usize> = uses.iter().map(Vec::len).collect();
    let mut users = vec![Vec::new(); uses.len()];
    for (user, used) in uses.iter().enumerate() {
        used.iter().for_each(|used| users[*used].push(user));
    }
    let mut ready: Vec<usize> = (0..uses.len()).filter(|node| waiting[*node] == 0).collect();
    let mut order = Vec::new();
    while let Some(node) = ready.pop() {
        order.push(node);
        for &user in &users[node] {
            waiting[user] -= 1;
            ready.extend((waiting[user] == 0).then_some(user));
        }
    }
    waiting.iter().position(|count| *count > 0).map_or(Ok(order), Err)
}
