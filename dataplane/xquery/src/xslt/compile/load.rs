//! Reads the modules of a stylesheet into one list of declarations, evaluating static variables, `use-when` and shadow
//! attributes on the way (XSLT 3.0 §3.11, §3.13).

use super::element::{Child, Element, Scope};
use super::expressions::{TemplatePart, template_parts};
use super::grammar;
use crate::approval::Provenance;
use crate::confined::LoadedModule;
use crate::context::{Dialect, DynamicContext, Options, StaticContext};
use crate::functions::nodes::base_of;
use crate::functions::parsing::{attribute, elements};
use crate::limits::{STYLESHEET_BYTES_PER_ELEMENT, STYLESHEET_DEPTH_MAX, STYLESHEET_MODULES_MAX};
use crate::syntax::ast::{Expr, Span};
use crate::syntax::parse_xpath;
use crate::xslt::catalogs::Unreadable;
use crate::xslt::invocation::{CompileOptions, Source};
use crate::xslt::lexical::{self, XSLT_NAMESPACE, is_blank};
use crate::xslt::run::{checked, evaluate_alone};
use phoenixmldb_xdm::atomic::compare::{Comparison, deep_equal};
use phoenixmldb_xdm::axes::{Axis, walk};
use phoenixmldb_xdm::catalog::Catalogs;
use phoenixmldb_xdm::error::{Location, Result, fail};
use phoenixmldb_xdm::lines::{Position, positions};
use phoenixmldb_xdm::serialize::{self, Parameters};
use phoenixmldb_xdm::{Atomic, ErrorCode, Item, Node, NodeKind, QName, Sequence, Str};
use std::collections::HashMap;
use std::ops::Range;
use std::sync::Arc;

pub(super) struct Declaration {
    pub(super) element: Element,
    /// The precedences of the modules that its stylesheet level imports. The end is its own.
    pub(super) imports: Range<usize>,
}

impl Declaration {
    pub(super) const fn precedence(&self) -> usize {
        self.imports.end
    }
}

/// A module with the modules that it includes.
struct Level {
    id: usize,
    elements: Vec<Element>,
}

struct Module {
    uri: Option<Str>,
    positions: Vec<Position>,
}

struct OpenModule {
    root: Node,
    uri: Option<Str>,
    level: usize,
}

struct StaticOrigin {
    level: usize,
    is_param: bool,
}

pub(super) struct Loader<'a> {
    options: &'a CompileOptions,
    dynamic: &'a Arc<DynamicContext>,
    /// In ascending order of import precedence, and then in declaration order.
    pub(super) declarations: Vec<Declaration>,
    /// The outermost element of the principal module, without its children.
    pub(super) principal: Option<Element>,
    pub(super) statics: HashMap<QName, Sequence>,
    pub(super) locations: Vec<Location>,
    pub(super) documents: hashbrown::HashMap<Str, Node>,
    pub(super) loaded: Vec<LoadedModule>,
    /// The context of static expressions, once a module has been read that may not use the role of the query.
    confined: Option<Arc<DynamicContext>>,
    /// Everything that was read through the resolver.
    pub(super) read_uris: Vec<Str>,
    /// Whether a static expression has read something that may differ in the next query.
    pub(super) is_volatile: bool,
    static_origins: HashMap<QName, StaticOrigin>,
    open: Vec<OpenModule>,
    catalogs: Catalogs,
    module_count: usize,
    next_precedence: usize,
    type_annotations: Option<Str>,
}

impl<'a> Loader<'a> {
    pub(super) fn new(options: &'a CompileOptions, dynamic: &'a Arc<DynamicContext>) -> Self {
        Self {
            options,
            dynamic,
            declarations: Vec::new(),
            principal: None,
            statics: HashMap::new(),
            locations: Vec::new(),
            documents: hashbrown::HashMap::new(),
            loaded: Vec::new(),
            confined: None,
            read_uris: Vec::new(),
            is_volatile: false,
            static_origins: HashMap::new(),
            open: Vec::new(),
            catalogs: Catalogs::default(),
            module_count: 0,
            next_precedence: 0,
            type_annotations: None,
        }
    }

    /// Reads a stylesheet level. `text` is what a [`Source::Node`] was parsed from, if that is known.
    pub(super) fn level(&mut self, source: &Source, text: Option<&str>) -> Result<()> {
        let lowest = self.next_precedence;
        let mut level = Level { id: self.module_count, elements: Vec::new() };
        self.module(source, text, &mut level)?;
        let imports = lowest..self.next_precedence;
        self.next_precedence += 1;
        self.declarations
            .extend(level.elements.into_iter().map(|element| Declaration { element, imports: imports.clone() }));
        Ok(())
    }

    /// The stored copy of a module that cannot be read at its address. `refusal` says why.
    fn copy_of(&mut self, uri: &str, refusal: &str) -> Result<Option<Str>> {
        let referrers = self.open.iter().rev().filter_map(|open| open.root.tree.base_uri().map(Str::as_str)).collect();
        // The copy is no longer the right one once a document is stored at the address itself.
        let is_storable = |base: &&str| base.split(':').next() == uri.split(':').next();
        let unreadable = Unreadable { uri, refusal, referrers };
        self.read_uris.extend(unreadable.referrers.iter().any(is_storable).then(|| uri.into()));
        unreadable.copy(&mut self.catalogs, &*self.dynamic.resolver, &mut self.read_uris)
    }

    fn document(&mut self, uri: &str) -> Result<Node> {
        let mut found = self.dynamic.resolver.document(uri);
        let copy = match &found {
            Err(error) if error.is(ErrorCode("FODC0002")) => self.copy_of(uri, &error.message)?,
            _ => None,
        };
        if let Some(copy) = &copy {
            found = self.dynamic.resolver.document(copy);
        }
        self.read_uris.push(copy.unwrap_or_else(|| uri.into()));
        found
    }

    fn fetch(&mut self, location: &str) -> Result<Node> {
        let (uri, id) = location.split_once('#').unwrap_or((location, ""));
        let document = self.document(uri).map_err(|error| {
            if !error.is(ErrorCode("FODC0002")) {
                return error;
            }
            let code = if self.open.is_empty() { "FOXT0002" } else { "XTSE0165" };
            fail(code, format!("cannot read the stylesheet module: {}", error.message))
        })?;
        if id.is_empty() {
            return Ok(document);
        }
        let has_id =
            |node: &Node| ["id", "xml:id"].iter().any(|name| attribute(node, name).is_some_and(|own| own == id));
        let found = (0..document.tree.len()).map(|pre| document.at(pre)).find(has_id);
        found.ok_or_else(|| fail("XTSE0165", format!("{uri} has no element with the id {id}")))
    }

    fn module(&mut self, source: &Source, text: Option<&str>, level: &mut Level) -> Result<()> {
        self.module_count += 1;
        if self.module_count > STYLESHEET_MODULES_MAX {
            let message = format!(
                "the stylesheet imports or includes more than {STYLESHEET_MODULES_MAX} modules; remove repeated imports"
            );
            return Err(fail("XTSE0165", message));
        }
        let (node, location) = match source {
            Source::Location(uri) => (self.fetch(uri)?, Some(uri.clone())),
            Source::Node(node) => (node.clone(), None),
        };
        let root = if node.kind() == NodeKind::Element { Some(node) } else { elements(&node).into_iter().next() };
        let root = root.ok_or_else(|| fail("XTSE0165", "the stylesheet module has no element"))?;
        if let Some(open) =
            self.open.iter().find(|open| open.root == root || location.is_some() && open.uri == location)
        {
            let (code, verb) = if open.level == level.id { ("XTSE0180", "includes") } else { ("XTSE0210", "imports") };
            return Err(fail(code, format!("{} {verb} itself; remove the cycle", location.unwrap_or_default())));
        }
        self.add_loaded(&root, location.is_some());
        let given = self.options.base_uri.clone().filter(|_| self.open.is_empty());
        let uri = given.clone().or_else(|| root.tree.base_uri().cloned()).or_else(|| location.clone());
        let base_uri = given.or_else(|| base_of(&root.parent()?, uri.as_ref())).or_else(|| uri.clone());
        if root.tree.document_uri().is_none() || root.tree.document_uri() != uri.as_ref() {
            self.documents.entry(uri.clone().unwrap_or_default()).or_insert_with(|| root.at(0));
        }
        let module =
            Module { uri, positions: positions(&root.tree, &text.map_or_else(|| self.text_of(&root), str::to_owned)) };
        self.open.push(OpenModule { root: root.clone(), uri: location, level: level.id });
        self.root(&root, &self.outer_scope(&root, base_uri), &module, level)?;
        self.open.pop();
        Ok(())
    }

    fn add_loaded(&mut self, root: &Node, is_fetched: bool) {
        let resolver = &self.dynamic.resolver;
        // A stylesheet can give any URI to a document that it constructs.
        let is_file = |uri: &&Str| {
            uri.starts_with("file:")
                && resolver.application_files().is_some()
                && (is_fetched || resolver.document(uri).is_ok_and(|file| file == root.at(0)))
        };
        let provenance = match root.tree.document_uri().filter(is_file) {
            Some(_) => Provenance::File,
            None => Provenance::of(root),
        };
        let is_whole = !matches!(provenance, Provenance::Computed) && root.tree.parent(root.pre) == Some(0);
        self.loaded.push(LoadedModule { provenance, own_uri: root.tree.document_uri().filter(|_| is_whole).cloned() });
        if self.confined.is_none() {
            self.confined = self.dynamic.for_modules(&self.loaded[self.loaded.len() - 1..]).map(Arc::new);
        }
    }

    fn text_of(&self, node: &Node) -> String {
        let stored = node.tree.document_uri().and_then(|uri| self.dynamic.resolver.text(uri, None).ok());
        stored.or_else(|| serialize::sequence(&node.at(0).into(), &Parameters::default()).ok()).unwrap_or_default()
    }

    fn outer_scope(&self, root: &Node, base_uri: Option<Str>) -> Arc<Scope> {
        let mut context = StaticContext::new(&Options {
            base_uri,
            collations: self.options.collations.clone(),
            ..Options::default()
        });
        context.dialect = Dialect::Xslt;
        context.is_schematron = self.options.is_schematron;
        context.namespaces.retain(|prefix, _| prefix == "xml");
        context.namespaces.extend(root.tree.namespaces_in_scope(root.pre));
        Arc::new(Scope {
            context: Arc::new(context),
            version: 3.0,
            expands_text: false,
            preserves_space: false,
            excluded_namespaces: vec![XSLT_NAMESPACE.into()],
            extension_namespaces: Vec::new(),
            default_mode: None,
        })
    }

    fn root(&mut self, node: &Node, scope: &Arc<Scope>, module: &Module, level: &mut Level) -> Result<()> {
        let Some(mut root) = self.start(node, scope, module)? else { return Ok(()) };
        let is_principal = self.open.len() == 1;
        if root.is("stylesheet") || root.is("transform") || root.is("package") && is_principal {
            grammar::check(&root)?;
            if let Some(value) = root.token("input-type-annotations").filter(|value| *value != "unspecified")
                && self.type_annotations.get_or_insert_with(|| value.into()) != value
            {
                return Err(root.error("XTSE0265", "the modules disagree on input-type-annotations"));
            }
            for child in walk(&node.tree, node.pre, Axis::Child).map(|pre| node.at(pre)) {
                self.declaration(&child, &root, module, level)?;
            }
        } else if root.is_xslt() || root.token("version").is_none() {
            let code = if root.is_xslt() { if is_principal { "XTSE0010" } else { "XTSE0165" } } else { "XTSE0150" };
            let message = "this is not a stylesheet: the outermost element must be xsl:stylesheet, or have an xsl:version attribute";
            return Err(root.error(code, message));
        } else {
            self.complete(&mut root, node, module, 0)?;
            let wrapper = || Element {
                name: QName::new("xsl", XSLT_NAMESPACE, "template"),
                attributes: vec![(QName::local("match"), "/".into())],
                children: Vec::new(),
                scope: root.scope.clone(),
                span: root.span,
            };
            let mut template = wrapper();
            let outermost = wrapper();
            template.children.push(Child::Element(std::mem::replace(&mut root, outermost)));
            level.elements.push(template);
        }
        if is_principal {
            self.principal = Some(root);
        }
        Ok(())
    }

    fn declaration(&mut self, node: &Node, root: &Element, module: &Module, level: &mut Level) -> Result<()> {
        if node.kind() == NodeKind::Text && !is_blank(node.string_value()) {
            return Err(root.error("XTSE0120", "text is not allowed between declarations"));
        }
        let is_data = node.name().is_some_and(|name| !name.uri.is_empty() && name.uri != XSLT_NAMESPACE);
        let is_future = root.is_forwards_compatible()
            && node.name().is_some_and(|name| name.uri == XSLT_NAMESPACE && !grammar::is_element(&name.local));
        if node.kind() != NodeKind::Element || is_data || is_future {
            return Ok(());
        }
        let Some(mut element) = self.start(node, &root.scope, module)? else { return Ok(()) };
        match element.name.local.as_str() {
            _ if !element.is_xslt() => {
                return Err(element.error("XTSE0130", "a top-level element must be in a namespace"));
            }
            "import-schema" => {
                return Err(element
                    .error("XTSE1650", "schema-aware XSLT is not supported; check documents with dbxml:validate"));
            }
            "use-package" | "expose" => {
                return Err(element.error("XTSE3000", "packages are not supported; use xsl:import or xsl:include"));
            }
            "accumulator"
            | "attribute-set"
            | "character-map"
            | "decimal-format"
            | "function"
            | "global-context-item"
            | "import"
            | "include"
            | "key"
            | "mode"
            | "namespace-alias"
            | "output"
            | "param"
            | "preserve-space"
            | "strip-space"
            | "template"
            | "variable" => self.complete(&mut element, node, module, 0)?,
            _ if element.is_forwards_compatible() => return Ok(()),
            _ => return Err(element.error("XTSE0010", "the element is not allowed at the top level of a stylesheet")),
        }
        if let Some(href) = element.token("href").filter(|_| element.is("import") || element.is("include")) {
            let source = Source::Location(lexical::absolute(href, element.base_uri().as_deref()));
            let read = if element.is("import") { self.level(&source, None) } else { self.module(&source, None, level) };
            return read.map_err(|error| error.at(element.span.start, element.span.end));
        }
        if element.is_set("static") {
            self.static_variable(&element, level.id)?;
        }
        level.elements.push(element);
        Ok(())
    }

    /// Reads an element without its children. `None` if `use-when` excludes it.
    fn start(&mut self, node: &Node, scope: &Arc<Scope>, module: &Module) -> Result<Option<Element>> {
        let Position { line, column } = module.positions[node.pre as usize];
        let index = u32::try_from(self.locations.len()).expect("the memory limit bounds the number of elements");
        self.locations.push(Location { module: module.uri.clone(), line, column });
        let read = |node: Node| (node.name().cloned().unwrap_or_default(), Str::from(node.string_value()));
        let mut element = Element {
            name: node.name().cloned().unwrap_or_default(),
            attributes: walk(&node.tree, node.pre, Axis::Attribute).map(|pre| read(node.at(pre))).collect(),
            children: Vec::new(),
            scope: scope.clone(),
            span: Span::new(index, index + 1),
        };
        // A static context or a literal result element may copy all namespaces, and plans outgrow their text.
        let parts =
            scope.context.namespaces.len() + element.attributes.iter().map(|(_, text)| text.len()).sum::<usize>();
        self.dynamic
            .budget
            .hold(STYLESHEET_BYTES_PER_ELEMENT + parts as u64 * crate::limits::LOADED_BYTES_PER_TEXT_BYTE)?;
        self.dynamic.budget.charge(parts as u64)?;
        element.enter_namespaces(node.tree.declarations(node.pre));
        self.shadow_attributes(&mut element, |name| name == "use-when")?;
        if let Some(condition) = element.token("use-when") {
            let holds = parse_xpath(condition, element.span)
                .and_then(|expr| self.evaluate(&expr, &element)?.effective_boolean_value());
            if !holds.map_err(|error| element.locate(error))? {
                return Ok(None);
            }
        }
        self.shadow_attributes(&mut element, |name| !name.starts_with('_'))?;
        element.enter_standard_attributes()?;
        Ok(Some(element))
    }

    fn shadow_attributes(&mut self, element: &mut Element, is_wanted: fn(&str) -> bool) -> Result<()> {
        let is_shadow =
            |(name, _): &(QName, Str)| name.uri.is_empty() && name.local.strip_prefix('_').is_some_and(is_wanted);
        while let Some(index) = element.attributes.iter().position(is_shadow).filter(|_| element.is_xslt()) {
            let (shadow, template) = element.attributes.remove(index);
            let mut value = String::new();
            for part in template_parts(element, &template)? {
                match part {
                    TemplatePart::Text(text) => value.push_str(&text),
                    TemplatePart::Expr(expr) => {
                        let values = self.evaluate(&expr, element)?.atomize()?;
                        value.push_str(&values.iter().map(Atomic::to_str).collect::<Vec<_>>().join(" "));
                    }
                }
            }
            let name = QName::local(&shadow.local[1..]);
            element.attributes.retain(|(other, _)| *other != name);
            element.attributes.push((name, value.into()));
        }
        Ok(())
    }

    /// Reads the children of an element, and checks its syntax.
    fn complete(&mut self, element: &mut Element, node: &Node, module: &Module, depth: usize) -> Result<()> {
        if depth > STYLESHEET_DEPTH_MAX {
            return Err(
                element.error("XTSE0010", format!("elements are nested more than {STYLESHEET_DEPTH_MAX} levels deep"))
            );
        }
        let keeps_space = element.is("text") || element.scope.preserves_space && !grammar::has_element_content(element);
        let mut text = String::new();
        let end_text = |children: &mut Vec<Child>, text: &mut String, keeps: bool| {
            if !is_blank(text) || keeps && !text.is_empty() && !children.last().is_some_and(|last| last.is("catch")) {
                children.push(Child::Text(text.as_str().into()));
            }
            text.clear();
        };
        for child in walk(&node.tree, node.pre, Axis::Child).map(|pre| node.at(pre)) {
            if child.kind() == NodeKind::Text {
                self.dynamic.budget.hold(child.string_value().len() as u64)?;
                text.push_str(child.string_value());
            } else if child.kind() == NodeKind::Element
                && let Some(mut inner) = self.start(&child, &element.scope, module)?
            {
                let is_leading = ["param", "sort", "context-item", "on-completion"].iter().any(|name| inner.is(name));
                end_text(&mut element.children, &mut text, keeps_space && !is_leading);
                // Only the fallback of an unknown instruction has to make sense.
                if !element.is_xslt() || grammar::is_element(&element.name.local) || inner.is("fallback") {
                    self.complete(&mut inner, &child, module, depth + 1)?;
                }
                element.children.push(Child::Element(inner));
            }
        }
        end_text(&mut element.children, &mut text, keeps_space);
        element.span.end = element.elements().last().map_or(element.span.end, |last| last.span.end);
        grammar::check(element)
    }

    fn evaluate(&mut self, expr: &Expr, element: &Element) -> Result<Sequence> {
        let context = StaticContext { dialect: Dialect::XsltStatic, ..StaticContext::clone(element.context()) };
        let dynamic = self.confined.as_ref().unwrap_or(self.dynamic);
        let evaluated = evaluate_alone(expr, context, &self.statics, dynamic).map_err(|error| element.locate(error))?;
        self.is_volatile |= evaluated.is_volatile;
        Ok(evaluated.value)
    }

    fn static_variable(&mut self, element: &Element, level: usize) -> Result<()> {
        let name = element.declared_name()?;
        let is_param = element.is("param");
        if !element.children.is_empty() || element.is_set("required") && element.has("select") {
            let code = if element.has("select") && !element.children.is_empty() { "XTSE0620" } else { "XTSE0010" };
            return Err(
                element.error(code, "a static variable cannot have content, and a required one cannot have a default")
            );
        }
        if element.token("visibility").is_some_and(|visibility| visibility != "private") {
            return Err(element.error("XTSE0020", "a static variable must be private"));
        }
        let (value, code) = match (self.options.static_params.get(&name).filter(|_| is_param), element.token("select"))
        {
            (Some(value), _) => (value.clone(), "XTTE0590"),
            (None, Some(select)) => {
                let expr = parse_xpath(select, element.span).map_err(|error| element.locate(error))?;
                (self.evaluate(&expr, element)?, if is_param { "XTTE0600" } else { "XTTE0570" })
            }
            (None, None) if element.is_set("required") => {
                return Err(element.error("XTDE0050", format!("supply a value for the static parameter ${name}")));
            }
            (None, None) if element.has("as") => (Sequence::Empty, if is_param { "XTDE0700" } else { "XTTE0570" }),
            (None, None) => (Sequence::string(""), "XTTE0570"),
        };
        let value = checked(value, element.type_check(code)?.as_ref(), &self.dynamic.budget)
            .map_err(|error| element.locate(error))?;
        if let Some(earlier) = self.static_origins.get(&name).filter(|earlier| earlier.level != level) {
            // A level that is still being read imports this one, and so takes precedence.
            if self.open.iter().any(|open| open.level == earlier.level) {
                return Ok(());
            }
            if earlier.is_param != is_param || !is_identical(&self.statics[&name], &value) {
                return Err(element
                    .error("XTSE3450", format!("an imported module gives the static variable ${name} another value")));
            }
        }
        self.static_origins.insert(name.clone(), StaticOrigin { level, is_param });
        self.statics.insert(name, value);
        Ok(())
    }
}

fn is_identical(one: &Sequence, other: &Sequence) -> bool {
    let same_item = |pair| match pair {
        (Item::Atomic(a), Item::Atomic(b)) => deep_equal(&a, &b, &Comparison::default()),
        (Item::Node(a), Item::Node(b)) => a == b,
        _ => false,
    };
    one.is_same(other) || one.len() == other.len() && one.iter().zip(other).all(same_item)
}
