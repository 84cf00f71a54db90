//! The elements of XSLT 3.0, with their attributes and the children they allow.
//!
//! An attribute is written `name`, with `!` if it is required, and with `=a|b` or `=bool` if its values are listed.
//! `~` in place of `=` also allows a value template.

use super::element::{Child, Element};
use crate::xslt::lexical::{self, XSLT_NAMESPACE};
use hashbrown::HashMap;
use phoenixmldb_xdm::error::{Result, quoted};
use std::sync::LazyLock;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Content {
    Any,
    Empty,
    Only(&'static [&'static str]),
}
use Content::{Any, Empty, Only};

const STANDARD: &str = "default-collation default-mode default-validation=preserve|strip exclude-result-prefixes \
    expand-text=bool extension-element-prefixes use-when version xpath-default-namespace";
const VALIDATION: &str = "type validation=strict|lax|preserve|strip";
const VISIBILITY: &str = "visibility=public|private|final|abstract";
const NEW_ELEMENT: &str = "inherit-namespaces=bool use-attribute-sets";
const MODULE: &str = "version! id input-type-annotations=preserve|strip|unspecified";
const ORDER: &str = "select lang order~ascending|descending collation case-order~upper-first|lower-first data-type";
const SERIALIZATION: &str = "method allow-duplicate-names build-tree byte-order-mark cdata-section-elements \
    doctype-public doctype-system encoding escape-uri-attributes html-version include-content-type indent \
    item-separator json-node-output-method media-type normalization-form omit-xml-declaration parameter-document \
    standalone suppress-indentation undeclare-prefixes use-character-maps";
const DECIMAL_FORMAT: &str = "name decimal-separator grouping-separator infinity minus-sign exponent-separator NaN \
    percent per-mille zero-digit digit pattern-separator";
const MODE: &str = "name streamable=bool use-accumulators on-multiple-match=use-last|fail warning-on-no-match=bool \
    on-no-match=deep-copy|shallow-copy|deep-skip|shallow-skip|text-only-copy|fail warning-on-multiple-match=bool \
    typed=bool|strict|lax|unspecified visibility=public|private|final";
const FUNCTION: &str = "name! as streamability override-extension-function=bool override=bool \
    new-each-time=bool|maybe cache=bool";
const NUMBER: &str = "value select level=single|multiple|any count from format lang \
    letter-value~alphabetic|traditional ordinal start-at grouping-separator grouping-size";
const GROUPING: &str = "select! group-by group-adjacent group-starting-with group-ending-with composite=bool collation";
const MERGE_SOURCE: &str =
    "name for-each-item for-each-source select! streamable=bool use-accumulators sort-before-merge=bool";
const EVALUATE: &str = "xpath! as base-uri with-params context-item namespace-context schema-aware~bool";

/// The row without a name describes literal result elements.
const ELEMENTS: &[(&str, &[&str], Content)] = &[
    ("", &[NEW_ELEMENT, VALIDATION], Any),
    ("accumulator", &["name! initial-value! as streamable=bool"], Only(&["accumulator-rule"])),
    ("accumulator-rule", &["match! phase=start|end select"], Any),
    ("analyze-string", &["select! regex! flags"], Only(&["matching-substring", "non-matching-substring", "fallback"])),
    ("apply-imports", &[], Only(&["with-param"])),
    ("apply-templates", &["select mode"], Only(&["sort", "with-param"])),
    ("assert", &["test! select error-code"], Any),
    ("attribute", &["name! namespace select separator", VALIDATION], Any),
    ("attribute-set", &["name! use-attribute-sets streamable=bool", VISIBILITY], Only(&["attribute"])),
    ("break", &["select"], Any),
    ("call-template", &["name!"], Only(&["with-param"])),
    ("catch", &["errors select"], Any),
    ("character-map", &["name! use-character-maps"], Only(&["output-character"])),
    ("choose", &[], Only(&["when", "otherwise"])),
    ("comment", &["select"], Any),
    ("context-item", &["as use=required|optional|absent"], Empty),
    ("copy", &["select copy-namespaces=bool", NEW_ELEMENT, VALIDATION], Any),
    ("copy-of", &["select! copy-accumulators=bool copy-namespaces=bool", VALIDATION], Empty),
    ("decimal-format", &[DECIMAL_FORMAT], Empty),
    ("document", &[VALIDATION], Any),
    ("element", &["name! namespace", NEW_ELEMENT, VALIDATION], Any),
    ("evaluate", &[EVALUATE], Only(&["with-param", "fallback"])),
    ("fallback", &[], Any),
    ("for-each", &["select!"], Any),
    ("for-each-group", &[GROUPING], Any),
    ("fork", &[], Only(&["sequence", "for-each-group", "fallback"])),
    ("function", &[FUNCTION, VISIBILITY], Any),
    ("global-context-item", &["as use=required|optional|absent"], Empty),
    ("if", &["test!"], Any),
    ("import", &["href!"], Empty),
    ("import-schema", &["namespace schema-location"], Any),
    ("include", &["href!"], Empty),
    ("iterate", &["select!"], Any),
    ("key", &["name! match! use composite=bool collation"], Any),
    ("map", &[], Any),
    ("map-entry", &["key! select"], Any),
    ("matching-substring", &[], Any),
    ("merge", &[], Only(&["merge-source", "merge-action", "fallback"])),
    ("merge-action", &[], Any),
    ("merge-key", &[ORDER], Any),
    ("merge-source", &[MERGE_SOURCE, VALIDATION], Only(&["merge-key"])),
    ("message", &["select terminate~bool error-code"], Any),
    ("mode", &[MODE], Empty),
    ("namespace", &["name! select"], Any),
    ("namespace-alias", &["stylesheet-prefix! result-prefix!"], Empty),
    ("next-iteration", &[], Only(&["with-param"])),
    ("next-match", &[], Only(&["with-param", "fallback"])),
    ("non-matching-substring", &[], Any),
    ("number", &[NUMBER], Empty),
    ("on-completion", &["select"], Any),
    ("on-empty", &["select"], Any),
    ("on-non-empty", &["select"], Any),
    ("otherwise", &[], Any),
    ("output", &["name", SERIALIZATION], Empty),
    ("output-character", &["character! string!"], Empty),
    ("package", &[MODULE, "name package-version declared-modes=bool"], Any),
    ("param", &["name! select as required=bool tunnel=bool static=bool"], Any),
    ("perform-sort", &["select"], Any),
    ("preserve-space", &["elements!"], Empty),
    ("processing-instruction", &["name! select"], Any),
    ("result-document", &["format href output-version", VALIDATION, SERIALIZATION], Any),
    ("sequence", &["select"], Any),
    ("sort", &[ORDER, "stable~bool"], Any),
    ("source-document", &["href! streamable=bool use-accumulators", VALIDATION], Any),
    ("strip-space", &["elements!"], Empty),
    ("stylesheet", &[MODULE], Any),
    ("template", &["match name priority mode as", VISIBILITY], Any),
    ("text", &["disable-output-escaping=bool"], Any),
    ("transform", &[MODULE], Any),
    ("try", &["select rollback-output=bool"], Any),
    ("value-of", &["select separator disable-output-escaping=bool"], Any),
    ("variable", &["name! select as static=bool", VISIBILITY], Any),
    ("when", &["test!"], Any),
    ("where-populated", &[], Any),
    ("with-param", &["name! select as tunnel=bool"], Any),
];

struct Attribute {
    name: &'static str,
    is_required: bool,
    values: Option<&'static str>,
    allows_template: bool,
}

impl Attribute {
    fn read(text: &'static str) -> Self {
        let (name, values) = text.split_once(['=', '~']).map_or((text, None), |(name, values)| (name, Some(values)));
        Self {
            name: name.trim_end_matches('!'),
            is_required: name.ends_with('!'),
            values,
            allows_template: text.contains('~'),
        }
    }

    fn check(&self, element: &Element, value: &str) -> Result<()> {
        let Some(values) = self.values.filter(|_| !(self.allows_template && value.contains('{'))) else {
            return Ok(());
        };
        let accepts =
            |valid| if valid == "bool" { lexical::boolean(value).is_some() } else { valid == value.trim_ascii() };
        if values.split('|').any(accepts) {
            return Ok(());
        }
        let valid = values.replace("bool", "yes|no").replace('|', ", ");
        Err(element.error("XTSE0020", format!("{} cannot be {}; valid values: {valid}", self.name, quoted(value))))
    }
}

struct Syntax {
    attributes: Vec<Attribute>,
    content: Content,
}

static SYNTAX: LazyLock<HashMap<&str, Syntax>> = LazyLock::new(|| {
    let row = |&(name, lists, content): &(&'static str, &[&'static str], Content)| {
        let attributes =
            lists.iter().chain(&[STANDARD]).flat_map(|list| list.split(' ')).map(Attribute::read).collect();
        (name, Syntax { attributes, content })
    };
    ELEMENTS.iter().map(row).collect()
});

pub(in crate::xslt) fn is_element(local: &str) -> bool {
    SYNTAX.contains_key(local)
}

pub(super) fn is_serialization_parameter(name: &str) -> bool {
    SERIALIZATION.split(' ').any(|known| known == name)
}

/// Whether white space in the element is insignificant even under `xml:space="preserve"`.
pub(super) fn has_element_content(element: &Element) -> bool {
    element.is_xslt() && SYNTAX.get(element.name.local.as_str()).is_some_and(|syntax| matches!(syntax.content, Only(_)))
}

/// Checks the attributes and the kinds of children. Whether the element may stand where it does is checked later.
pub(super) fn check(element: &Element) -> Result<()> {
    let is_xslt = element.is_xslt();
    let Some(syntax) = SYNTAX.get(if is_xslt { element.name.local.as_str() } else { "" }) else { return Ok(()) };
    let is_strict = |attribute| element.token(attribute) == Some("strict");
    let has_type = element.token("type").is_some() && syntax.attributes.iter().any(|known| known.name == "type");
    if has_type || is_strict("validation") || is_strict("default-validation") {
        return Err(
            element.error("XTSE1660", "schema-aware XSLT is not supported; check the result with dbxml:validate")
        );
    }
    if let Some(missing) = syntax.attributes.iter().find(|known| known.is_required && !element.has(known.name)) {
        return Err(element.error("XTSE0010", format!("the attribute {} is required", missing.name)));
    }
    for (name, value) in
        element.attributes.iter().filter(|(name, _)| name.uri == XSLT_NAMESPACE || is_xslt && name.uri.is_empty())
    {
        match syntax.attributes.iter().find(|known| name.local == known.name && name.uri.is_empty() == is_xslt) {
            Some(known) => known.check(element, value)?,
            None if element.is_forwards_compatible() || element.context().is_schematron => {}
            None => {
                let code = if is_xslt { "XTSE0090" } else { "XTSE0805" };
                return Err(element.error(code, format!("the attribute {} is not allowed here", name.lexical())));
            }
        }
    }
    let is_future = |child: &Child| {
        child
            .element()
            .is_some_and(|child| child.is_forwards_compatible() && child.is_xslt() && !is_element(&child.name.local))
    };
    match syntax.content {
        Empty if !element.children.is_empty() => Err(element.error("XTSE0260", "the element must be empty")),
        Only(names)
            if !element.children.iter().all(|child| names.iter().any(|name| child.is(name)) || is_future(child)) =>
        {
            Err(element.error("XTSE0010", format!("the element may contain only xsl:{}", names.join(", xsl:"))))
        }
        Any | Empty | Only(_) => Ok(()),
    }
}
