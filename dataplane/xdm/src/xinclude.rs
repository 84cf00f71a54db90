//! XInclude 1.0: copies a tree, and replaces its `xi:include` elements with what they refer to.
//!
//! Pointers are IDs or use the `element()` scheme. Included elements from another folder get `xml:base`, so that their
//! links still resolve. The caller provides the resources, and so decides what can be reached.

use crate::error::{Error, Result, fail, quoted};
use crate::limits::{XINCLUDE_BYTES_MAX, XINCLUDE_COUNT_MAX, XINCLUDE_DEPTH_MAX, XINCLUDE_NODE_BYTES};
use crate::names::{XML_NAMESPACE, find_non_xml_char};
use crate::reference::join;
use crate::{EventSink, Node, NodeKind, QName, QueryBudget, SinkError, Str, Tree, TreeBuilder};
use hashbrown::HashMap;
use std::sync::Arc;

/// The namespace of `xi:include` and `xi:fallback`.
pub const NAMESPACE: &str = "http://www.w3.org/2001/XInclude";

/// The error of a resource that does not exist or may not be read. Only this one selects `xi:fallback`.
pub const UNAVAILABLE: &str = "FODC0002";

/// The error of every other inclusion that fails.
pub const INVALID: &str = "FODC0006";

/// What inclusions refer to.
pub trait Resources {
    /// The document node at a URI.
    fn document(&self, uri: &str) -> Result<Node>;
    /// The text at a URI.
    fn text(&self, uri: &str, encoding: Option<&str>) -> Result<String>;
}

/// What a node inherits from its place in the result.
#[derive(Clone)]
struct Place {
    /// The base URI of its parent in its own document.
    base: Str,
    /// Present if its parent in the result is not its own: the URI of its own parent, relative to the one in the result.
    moved_from: Option<Str>,
    /// Whether its parent in the result has a default namespace.
    has_default_namespace: bool,
}

/// A stack of these replaces recursion.
enum Task {
    /// Copies a node, and its following siblings up to the row `last`.
    Copy {
        node: Node,
        last: u32,
        place: Place,
    },
    EndElement,
    EndInclusion,
}

/// What an `xi:include` refers to.
enum Content {
    Text(String),
    Node(Node, String),
}

fn attributes(element: &Node) -> impl Iterator<Item = (u32, &QName)> {
    let tree = &*element.tree;
    let rows = (element.pre + 1..=element.pre + tree.size(element.pre))
        .take_while(|row| tree.kind(*row) == NodeKind::Attribute);
    rows.filter_map(|row| Some((row, tree.names().get(tree.name_id(row))?)))
}

fn attribute<'n>(element: &'n Node, uri: &str, local: &str) -> Option<&'n str> {
    let (row, _) = attributes(element).find(|(_, name)| name.uri == uri && name.local == local)?;
    Some(element.tree.string_value(row))
}

fn children(parent: &Node) -> impl Iterator<Item = Node> {
    let tree = &parent.tree;
    let last = parent.pre + tree.size(parent.pre);
    let within = move |row: u32| (row <= last).then_some(row);
    let rows = std::iter::successors(within(parent.pre + 1), move |row| within(row + tree.size(*row) + 1));
    rows.filter(|row| tree.kind(*row) != NodeKind::Attribute).map(|pre| Node { tree: tree.clone(), pre })
}

fn is_named(node: &Node, local: &str) -> bool {
    node.kind() == NodeKind::Element && node.name().is_some_and(|name| name.uri == NAMESPACE && name.local == local)
}

/// A base URI, as changed by the `xml:base` of an element.
fn rebased(base: &Str, element: &Node) -> Str {
    attribute(element, XML_NAMESPACE, "base").map_or_else(|| base.clone(), |own| Str::from(join(base, own)))
}

/// The URI of a document, as changed by the ancestors of one of its nodes.
fn base_of_parent(uri: &str, node: &Node) -> Str {
    let ancestors: Vec<Node> = std::iter::successors(node.parent(), Node::parent).collect();
    ancestors.iter().rev().fold(Str::from(uri), |base, ancestor| rebased(&base, ancestor))
}

/// The rows of a tree's elements by their IDs.
fn ids(tree: &Arc<Tree>) -> HashMap<String, u32> {
    let mut ids = HashMap::new();
    for pre in (0..tree.len()).filter(|row| tree.kind(*row) == NodeKind::Element) {
        let element = Node { tree: tree.clone(), pre };
        for (id, _) in attributes(&element).filter(|(id, _)| tree.is_id(*id)) {
            ids.entry(tree.string_value(id).to_owned()).or_insert(pre);
        }
    }
    ids
}

/// Splits a pointer into the scheme and the data of its first part, and the other parts (XPointer Framework, §3.1).
fn split_part(pointer: &str) -> Option<[&str; 3]> {
    let (scheme, rest) = pointer.split_once('(')?;
    let mut depth = 0_usize;
    let mut characters = rest.char_indices();
    loop {
        match characters.next()? {
            (_, '^') => _ = characters.next(),
            (_, '(') => depth += 1,
            (end, ')') if depth == 0 => return Some([scheme.trim(), &rest[..end], &rest[end + 1..]]),
            (_, ')') => depth -= 1,
            _ => {}
        }
    }
}

fn unbuildable(error: SinkError) -> Box<Error> {
    fail(INVALID, format!("the result of XInclude is not a valid document: {error}"))
}

struct Expansion<'a> {
    resources: &'a dyn Resources,
    budget: &'a QueryBudget,
    out: TreeBuilder,
    tasks: Vec<Task>,
    /// The nodes that are being included, each with the URI of its document. The first is the start.
    chain: Vec<(Node, String)>,
    /// Each document is read once, so that its nodes can be recognized in `chain`.
    documents: HashMap<String, Node>,
    /// The elements of documents by their IDs, once a pointer has needed them.
    ids: HashMap<String, HashMap<String, u32>>,
    inclusions: usize,
    included_bytes: usize,
}

impl Expansion<'_> {
    fn count(&mut self, text_bytes: usize) -> Result<()> {
        let bytes = XINCLUDE_NODE_BYTES + text_bytes;
        self.budget.charge(1)?;
        self.budget.hold(bytes as u64)?;
        self.included_bytes += if self.inclusions > 0 { bytes } else { 0 };
        if self.included_bytes > XINCLUDE_BYTES_MAX {
            let message =
                format!("the result of XInclude exceeds {XINCLUDE_BYTES_MAX} bytes; expand its parts separately");
            return Err(fail(INVALID, message));
        }
        Ok(())
    }

    fn push_children(&mut self, parent: &Node, place: Place) {
        let last = parent.pre + parent.tree.size(parent.pre);
        self.tasks.extend(children(parent).next().map(|node| Task::Copy { node, last, place }));
    }

    fn copy(&mut self, node: &Node, place: Place) -> Result<()> {
        let value = match node.kind() {
            NodeKind::Document => {
                self.push_children(node, place);
                return Ok(());
            }
            NodeKind::Element if is_named(node, "include") => return self.include(node, &place),
            NodeKind::Element if is_named(node, "fallback") => {
                return Err(fail(INVALID, "xi:fallback must be a child of xi:include"));
            }
            NodeKind::Element => return self.element(node, &place),
            NodeKind::Attribute | NodeKind::Text | NodeKind::Comment | NodeKind::ProcessingInstruction => {
                node.string_value()
            }
        };
        self.count(value.len())?;
        node.send(&mut self.out).map_err(unbuildable)
    }

    fn element(&mut self, element: &Node, place: &Place) -> Result<()> {
        let tree = &*element.tree;
        let mut bindings = tree.declarations(element.pre).to_vec();
        if place.moved_from.is_some() {
            bindings = tree.namespaces_in_scope(element.pre);
            bindings.retain(|(prefix, uri)| prefix != "xml" && !uri.is_empty());
            if place.has_default_namespace && !bindings.iter().any(|(prefix, _)| prefix.is_empty()) {
                bindings.push((Str::new(), Str::new()));
            }
        }
        let name = element.name().expect("elements have names");
        self.count(name.local.len())?;
        self.out.start_element(name).map_err(unbuildable)?;
        for (prefix, uri) in &bindings {
            self.count(prefix.len() + uri.len())?;
            self.out.namespace(prefix, uri).map_err(unbuildable)?;
        }
        // Within one folder, links resolve alike without it.
        let new_base = place.moved_from.as_ref().filter(|from| from.contains('/')).map(|from| rebased(from, element));
        let xml_base = QName::new("xml", XML_NAMESPACE, "base");
        for (row, name) in attributes(element) {
            if new_base.is_none() || name.uri != XML_NAMESPACE || name.local != "base" {
                self.count(name.local.len() + tree.string_value(row).len())?;
                Node { tree: element.tree.clone(), pre: row }.send(&mut self.out).map_err(unbuildable)?;
            }
        }
        if let Some(base) = new_base {
            self.count(base.len())?;
            self.out.attribute(&xml_base, &base, false).map_err(unbuildable)?;
        }
        let default = bindings.iter().find(|(prefix, _)| prefix.is_empty());
        let has_default_namespace = default.map_or(place.has_default_namespace, |(_, uri)| !uri.is_empty());
        let base = rebased(&place.base, element);
        if !Str::ptr_eq(&base, &place.base) {
            self.count(base.len())?;
        }
        self.tasks.push(Task::EndElement);
        self.push_children(element, Place { base, moved_from: None, has_default_namespace });
        Ok(())
    }

    fn with_id(&mut self, root: &Node, uri: &str, id: &str) -> Option<Node> {
        let tree = &root.tree;
        let ids = self.ids.entry_ref(uri).or_insert_with(|| ids(tree));
        ids.get(id).map(|pre| Node { tree: tree.clone(), pre: *pre })
    }

    /// The element that a pointer selects. Of several parts, the first that selects one decides.
    fn pointed(&mut self, root: &Node, uri: &str, pointer: &str) -> Result<Node> {
        let shorthand = (!pointer.contains('(')).then_some(["element", pointer, ""]);
        let parts = std::iter::successors(shorthand.or_else(|| split_part(pointer)), |part| split_part(part[2]));
        let mut is_supported = false;
        for [_, path, _] in parts.filter(|part| part[0] == "element") {
            is_supported = true;
            if let Some(element) = self.at_path(root, uri, path)? {
                return Ok(element);
            }
        }
        let message = match is_supported {
            true => format!("the xpointer {} selects no element in {uri}", quoted(pointer)),
            false => format!("the xpointer {} is not supported; use an ID, or element(/1/2)", quoted(pointer)),
        };
        Err(fail(UNAVAILABLE, message))
    }

    /// The element at `intro`, `intro/2` or `/1/2`.
    fn at_path(&mut self, root: &Node, uri: &str, path: &str) -> Result<Option<Node>> {
        let mut steps = path.split('/');
        let mut found = match steps.next().unwrap_or_default() {
            "" => Some(root.clone()),
            id => self.with_id(root, uri, id),
        };
        for step in steps {
            let position = step.parse::<usize>().ok().and_then(|number| number.checked_sub(1));
            found = found.zip(position).and_then(|(parent, position)| {
                children(&parent).filter(|child| child.kind() == NodeKind::Element).nth(position)
            });
            self.budget.probe()?;
        }
        Ok(found.filter(|node| node.kind() == NodeKind::Element))
    }

    fn content(&mut self, include: &Node, href: &str, base: &str) -> Result<Content> {
        let pointer = attribute(include, "", "xpointer");
        if href.contains('#') {
            return Err(fail(INVALID, format!("the href {} has a fragment identifier; use xpointer", quoted(href))));
        }
        let (current, current_uri) = self.chain.last().cloned().expect("the start stays in the chain");
        let uri = if href.is_empty() { current_uri } else { join(base, href) };
        match attribute(include, "", "parse").unwrap_or("xml") {
            "xml" => {}
            "text" if pointer.is_some() => return Err(fail(INVALID, "xpointer cannot be used with parse=\"text\"")),
            "text" => return self.resources.text(&uri, attribute(include, "", "encoding")).map(Content::Text),
            other => return Err(fail(INVALID, format!("parse must be \"xml\" or \"text\", not {}", quoted(other)))),
        }
        let root = match self.documents.get(&uri) {
            _ if href.is_empty() => Node::root_of(&current.tree),
            Some(root) => root.clone(),
            None => {
                let root = self.resources.document(&uri)?;
                self.documents.insert(uri.clone(), root.clone());
                root
            }
        };
        let node = match pointer {
            Some(pointer) => self.pointed(&root, &uri, pointer)?,
            None => root,
        };
        Ok(Content::Node(node, uri))
    }

    fn include(&mut self, include: &Node, place: &Place) -> Result<()> {
        self.inclusions += 1;
        if self.inclusions > XINCLUDE_COUNT_MAX {
            let message = format!("there are more than {XINCLUDE_COUNT_MAX} inclusions; expand the parts separately");
            return Err(fail(INVALID, message));
        }
        self.budget.probe()?;
        let href = attribute(include, "", "href").unwrap_or_default();
        let base = rebased(&place.base, include);
        let moved_from = rebased(&place.moved_from.clone().unwrap_or_default(), include);
        self.count(base.len() + moved_from.len())?;
        let (node, uri) = match self.content(include, href, &base) {
            Ok(Content::Node(node, uri)) => (node, uri),
            Ok(Content::Text(text)) => {
                if find_non_xml_char(&text).is_some() {
                    return Err(fail(INVALID, format!("{} has a character that XML does not allow", quoted(href))));
                }
                self.count(text.len())?;
                return self.out.text(text.strip_prefix('\u{FEFF}').unwrap_or(&text)).map_err(unbuildable);
            }
            Err(error) if error.code.local == UNAVAILABLE => {
                let Some(fallback) = children(include).find(|child| is_named(child, "fallback")) else {
                    return Err(fail(UNAVAILABLE, format!("cannot include {}: {}", quoted(href), error.message)));
                };
                let moved_from = Some(rebased(&moved_from, &fallback));
                self.push_children(&fallback, Place { base: rebased(&base, &fallback), moved_from, ..*place });
                return Ok(());
            }
            Err(error) => return Err(error),
        };
        if self.chain.iter().any(|(open, _)| *open == node) {
            return Err(fail(INVALID, format!("{uri} includes itself; remove the loop")));
        }
        if self.chain.len() > XINCLUDE_DEPTH_MAX {
            return Err(fail(INVALID, format!("inclusions are nested more than {XINCLUDE_DEPTH_MAX} levels deep")));
        }
        let moved_from = Some(base_of_parent(&join(&moved_from, href), &node));
        let place = Place { base: base_of_parent(&uri, &node), moved_from, ..*place };
        self.tasks.push(Task::EndInclusion);
        self.tasks.push(Task::Copy { node: node.clone(), last: node.pre, place });
        self.chain.push((node, uri));
        Ok(())
    }
}

/// Builds a document with the content of `start`, a document or an element, after its inclusions. `uri` is that of its
/// document. Errors: [`UNAVAILABLE`], [`INVALID`], and those of the resources and of the budget.
pub fn expand(start: &Node, uri: &str, resources: &dyn Resources, budget: &QueryBudget) -> Result<Arc<Tree>> {
    let base = base_of_parent(uri, start);
    let mut out = TreeBuilder::default().with_base_uri(Some(base.clone()).filter(|base| !base.is_empty()));
    if let Some(doctype) = start.tree.doctype().filter(|_| start.kind() == NodeKind::Document) {
        out.doctype(doctype).map_err(unbuildable)?;
    }
    out.start_document().map_err(unbuildable)?;
    let place = Place { base, moved_from: Some(Str::new()), has_default_namespace: false };
    let mut expansion = Expansion {
        resources,
        budget,
        out,
        tasks: vec![Task::Copy { node: start.clone(), last: start.pre, place }],
        chain: vec![(start.clone(), uri.to_owned())],
        documents: HashMap::new(),
        ids: HashMap::new(),
        inclusions: 0,
        included_bytes: 0,
    };
    while let Some(task) = expansion.tasks.pop() {
        match task {
            Task::Copy { node, last, place } => {
                let pre = node.pre + node.tree.size(node.pre) + 1;
                if pre <= last {
                    let node = Node { tree: node.tree.clone(), pre };
                    expansion.tasks.push(Task::Copy { node, last, place: place.clone() });
                }
                expansion.copy(&node, place)?;
            }
            Task::EndElement => expansion.out.end_element().map_err(unbuildable)?,
            Task::EndInclusion => drop(expansion.chain.pop()),
        }
    }
    expansion.out.end_document().map_err(unbuildable)?;
    Ok(expansion.out.finish())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::serialize::xml::to_xml;
    use crate::{ParseOptions, parse_xml};

    /// Files in which `<inc ` stands for an `xi:include` with its namespace.
    struct Files<'a>(&'a [(&'a str, &'a str)]);

    impl Resources for Files<'_> {
        fn document(&self, uri: &str) -> Result<Node> {
            let text = self.text(uri, None)?.replace("<inc ", &format!("<xi:include xmlns:xi='{NAMESPACE}' "));
            Ok(Node::root_of(&parse_xml(text.as_bytes(), &ParseOptions::default()).unwrap()))
        }

        fn text(&self, uri: &str, _: Option<&str>) -> Result<String> {
            let file = self.0.iter().find(|(name, _)| *name == uri);
            file.map(|(_, text)| (*text).to_owned()).ok_or_else(|| fail(UNAVAILABLE, "no such file"))
        }
    }

    /// The first file after its inclusions, or the error.
    fn expanded(files: &[(&str, &str)]) -> String {
        let start = Files(files).document(files[0].0).unwrap();
        match expand(&start, files[0].0, &Files(files), &QueryBudget::default()) {
            Ok(tree) => to_xml(&Node::root_of(&tree)),
            Err(error) => error.message,
        }
    }

    #[test]
    fn included_parts_keep_their_namespaces_and_their_base() {
        let files = [
            ("book.xml", "<book xmlns='b'><inc href='parts/one.xml'/>.</book>"),
            ("parts/one.xml", "<one n='1'><inc href='code.txt' parse='text'/><inc href='two.xml'/></one>"),
            ("parts/code.txt", "a < b"),
            ("parts/two.xml", "<two/>"),
        ];
        let one = "<one xmlns=\"\" n=\"1\" xml:base=\"parts/one.xml\">a &lt; b<two/></one>";
        assert_eq!(expanded(&files), format!("<book xmlns=\"b\">{one}.</book>"));
    }

    #[test]
    fn pointers_select_elements_and_fallbacks_replace_what_is_missing() {
        let part = ("b.xml", "<b><c xml:id='x'>t<d/><e/></c></b>");
        let with = |include: &str| expanded(&[("a.xml", &format!("<a>{include}</a>")), part]);
        assert_eq!(with("<inc href='b.xml' xpointer='element(x/2)'/>"), "<a><e/></a>");
        assert_eq!(with("<inc href='b.xml' xpointer='element(/1/1/1)'/>"), "<a><d/></a>");
        for skipped in ["element(y) ", "xmlns(a=b)xpointer(id('^)'))", "element(/9)element(x/9)"] {
            let include = format!("<inc href='b.xml' xpointer=\"{skipped}element(x/2) element(x)\"/>");
            assert_eq!(with(&include), "<a><e/></a>", "{skipped}");
        }
        assert_eq!(with("<f/><inc xpointer='element(/1/1)'/>"), "<a><f/><f/></a>");
        assert_eq!(with("<inc href='b.xml' xpointer='y'><xi:fallback>none</xi:fallback></xi:include>"), "<a>none</a>");
        assert!(with("<inc href='c.xml'/>").ends_with("no such file"));
    }

    #[test]
    fn loops_and_bombs_end_with_an_error() {
        let files = [("a.xml", "<a><inc href='b.xml'/></a>"), ("b.xml", "<b><inc href='./a.xml'/></b>")];
        assert!(expanded(&files).contains("includes itself"));
        assert!(expanded(&[("a.xml", "<a><inc /></a>")]).contains("includes itself"));
        let level = |n: usize| (n.to_string(), format!("<a>{}</a>", format!("<inc href='{}'/>", n + 1).repeat(10)));
        let levels: Vec<(String, String)> = (0..12).map(level).chain([("12".to_owned(), "<a/>".to_owned())]).collect();
        let files: Vec<(&str, &str)> = levels.iter().map(|(name, text)| (name.as_str(), text.as_str())).collect();
        assert!(expanded(&files).contains("more than 100000 inclusions"));
    }
}
