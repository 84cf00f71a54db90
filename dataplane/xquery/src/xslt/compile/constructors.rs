//! Compiles the instructions that create nodes (XSLT 3.0 §11, §12).

use super::Compiler;
use super::element::{Child, Element};
use super::instructions::selected;
use crate::compile::xpath::{first_plain, first_written};
use crate::xslt::lexical::{self, XSLT_NAMESPACE};
use crate::xslt::plan::{
    self, Block, DeepCopy, Instruction, Kind, Level, Name, Number, ShallowCopy, SimpleContent, ValueTemplate,
};
use phoenixmldb_xdm::error::Result;
use phoenixmldb_xdm::{QName, Str};

impl Compiler<'_> {
    pub(super) fn text(&mut self, parent: &Element, text: &Str) -> Result<Kind> {
        if !parent.scope.expands_text {
            return Ok(Kind::Text(text.clone()));
        }
        self.value_template(parent, text, false).map(Kind::TextTemplate)
    }

    pub(super) fn text_instruction(&mut self, element: &Element) -> Result<Kind> {
        let kind = match &element.children[..] {
            [] => Kind::Text(Str::new()),
            [Child::Text(text)] => self.text(element, text)?,
            _ => return Err(element.error("XTSE0010", "the element may contain only text")),
        };
        if !element.is_set("disable-output-escaping") {
            return Ok(kind);
        }
        let content = vec![Instruction { kind, span: element.span }];
        Ok(Kind::Unescaped(Box::new(SimpleContent { content, separator: ValueTemplate::Fixed(Str::new()) })))
    }

    /// Error: `code` if the element has both a `select` attribute and content.
    pub(super) fn simple_content(&mut self, element: &Element, code: &'static str) -> Result<Box<SimpleContent>> {
        let only_first = element.is("value-of") && element.is_version_1() && !element.has("separator");
        let first = if element.context().is_schematron { first_plain } else { first_written };
        let content = match element.token("select") {
            Some(text) if only_first && !element.has_content() => selected(self.xpath_with(element, text, first)?),
            _ => self.select_or_content(element, code)?,
        };
        let is_joined = !element.has("select") && (element.is("value-of") || element.is("attribute"));
        let default = || ValueTemplate::Fixed(if is_joined { "" } else { " " }.into());
        Ok(Box::new(SimpleContent {
            content,
            separator: self.optional_template(element, "separator")?.unwrap_or_else(default),
        }))
    }

    pub(super) fn node_name(&mut self, element: &Element) -> Result<Name> {
        let name = self.attribute_template(element, "name")?;
        let namespace = self.optional_template(element, "namespace")?;
        let resolve = |text, uri| lexical::node_name(text, uri, element.is("element"), element.context()).ok();
        // An invalid name is an error only if the instruction is evaluated.
        let fixed = match (&name, &namespace) {
            (ValueTemplate::Fixed(text), None) => resolve(text, None),
            (ValueTemplate::Fixed(text), Some(ValueTemplate::Fixed(uri))) => resolve(text, Some(uri.clone())),
            _ => None,
        };
        Ok(fixed.map_or_else(|| Name::Computed { name, namespace, context: element.context().clone() }, Name::Fixed))
    }

    pub(super) fn used_attribute_sets(&self, element: &Element) -> Result<Vec<usize>> {
        let find = |token| {
            let index = element.resolve(token).ok().and_then(|name| self.attribute_set_names.get(&name).copied());
            index.ok_or_else(|| element.error("XTSE0710", format!("attribute set {token} is not declared")))
        };
        element.tokens("use-attribute-sets").map(find).collect()
    }

    pub(super) fn attribute_set_calls(&self, element: &Element) -> Result<Block> {
        let call = |index| Instruction { kind: Kind::AttributeSet(index), span: element.span };
        Ok(self.used_attribute_sets(element)?.into_iter().map(call).collect())
    }

    fn aliased(&self, name: &QName) -> QName {
        match self.aliases.get(&name.uri) {
            Some((prefix, uri)) => QName::new(prefix.clone(), uri.clone(), name.local.clone()),
            None => name.clone(),
        }
    }

    pub(super) fn literal_element(&mut self, element: &Element) -> Result<Kind> {
        let mut attributes = self.attribute_set_calls(element)?;
        for (name, text) in element.attributes.iter().filter(|(name, _)| name.uri != XSLT_NAMESPACE) {
            let name = if name.uri.is_empty() { name.clone() } else { self.aliased(name) };
            let kind = Kind::LiteralAttribute(name, self.value_template(element, text, element.is_version_1())?);
            attributes.push(Instruction { kind, span: element.span });
        }
        let name = self.aliased(&element.name);
        let is_copied = |(prefix, uri): &(Str, Str)| {
            let is_target = self.aliases.values().any(|(_, target)| target == uri);
            let is_excluded = self.aliases.contains_key(uri) || element.scope.excluded_namespaces.contains(uri);
            let hides_name = *prefix == name.prefix && *uri != name.uri;
            prefix != "xml" && !uri.is_empty() && !hides_name && (is_target || !is_excluded)
        };
        let namespaces = element.context().namespaces.clone().into_iter().filter(is_copied).collect();
        self.new_element(element, Name::Fixed(name), namespaces, attributes)
    }

    pub(super) fn computed_element(&mut self, element: &Element) -> Result<Kind> {
        let name = self.node_name(element)?;
        self.new_element(element, name, Vec::new(), self.attribute_set_calls(element)?)
    }

    fn new_element(
        &mut self,
        element: &Element,
        name: Name,
        namespaces: Vec<(Str, Str)>,
        mut content: Block,
    ) -> Result<Kind> {
        content.extend(self.content(element)?);
        let inherits_namespaces = element.flag("inherit-namespaces").unwrap_or(true);
        Ok(Kind::Element(Box::new(plan::Element {
            name,
            namespaces,
            inherits_namespaces,
            content,
            base_uri: element.base_uri(),
        })))
    }

    pub(super) fn copy(&mut self, element: &Element) -> Result<Kind> {
        Ok(Kind::Copy(Box::new(ShallowCopy {
            select: self.optional_expr(element, "select")?,
            copies_namespaces: element.flag("copy-namespaces").unwrap_or(true),
            inherits_namespaces: element.flag("inherit-namespaces").unwrap_or(true),
            attribute_sets: self.attribute_set_calls(element)?,
            content: self.content(element)?,
        })))
    }

    pub(super) fn copy_of(&mut self, element: &Element) -> Result<Kind> {
        Ok(Kind::CopyOf(Box::new(DeepCopy {
            select: self.expr(element, "select")?,
            copies_namespaces: element.flag("copy-namespaces").unwrap_or(true),
            copies_accumulators: element.is_set("copy-accumulators"),
            base_uri: element.base_uri(),
        })))
    }

    pub(super) fn number(&mut self, element: &Element) -> Result<Kind> {
        if element.has("value") && ["select", "level", "count", "from"].iter().any(|other| element.has(other)) {
            return Err(element.error("XTSE0975", "value cannot be combined with select, level, count or from"));
        }
        if element.token("start-at").is_some_and(|text| !text.contains('{') && !lexical::is_integer_list(text)) {
            return Err(element.error("XTSE0020", "start-at must be a list of integers"));
        }
        let count = self.optional_pattern(element, "count")?;
        let from = self.optional_pattern(element, "from")?;
        Ok(Kind::Number(Box::new(Number {
            value: self.optional_expr(element, "value")?,
            select: self.optional_expr(element, "select")?,
            level: match element.token("level") {
                Some("multiple") => Level::Multiple,
                Some("any") => Level::Any,
                _ => Level::Single,
            },
            cache_id: count.iter().chain(&from).all(|pattern| !pattern.reads_locals).then(|| self.new_cache_id()),
            count,
            from,
            format: self.optional_template(element, "format")?,
            lang: self.optional_template(element, "lang")?,
            ordinal: self.optional_template(element, "ordinal")?,
            start_at: self.optional_template(element, "start-at")?,
            grouping_separator: self.optional_template(element, "grouping-separator")?,
            grouping_size: self.optional_template(element, "grouping-size")?,
            is_version_1: element.is_version_1(),
        })))
    }
}
