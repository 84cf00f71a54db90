//! Copies variables, messages and embedded XSLT into the stylesheet.

use super::documents::{XSLT, is_expression};
use super::outline::kind;
use super::writer::Writer;
use crate::element::{Content, Element};
use crate::error::SchemaError;

pub(super) fn unsupported(element: &Element) -> SchemaError {
    let name = element.name().lexical();
    let message =
        format!("<{name}> is not supported here in a Schematron schema; remove it, or use an XPath expression");
    element.error(SchemaError::UNSUPPORTED, message)
}

pub(super) fn is_variable(element: &Element) -> bool {
    kind(element) == "let" || matches!(element.name_in(XSLT), "variable" | "param")
}

pub(super) fn name_of(variable: &Element) -> Result<&str, SchemaError> {
    variable.required("name").map(str::trim)
}

impl Writer<'_, '_> {
    pub(super) fn variable(&mut self, element: &Element) -> Result<(), SchemaError> {
        let name = name_of(element)?;
        let mut attributes = vec![("name".to_owned(), name.to_owned())];
        if let Some(declared) = element.attribute("as") {
            attributes.push(("as".to_owned(), self.instantiated(element, declared)?));
        }
        let source = ["value", "select"].into_iter().find(|each| element.attribute(each).is_some());
        let value = source.map(|source| self.expression(element, source)).transpose()?;
        self.documents.note_variable(name, value.as_deref().unwrap_or_default());
        attributes.extend(value.map(|value| ("select".to_owned(), value)));
        if element.name().uri == XSLT {
            attributes.extend(self.declarations_of(element));
        }
        self.start_tag(element, "_xsl:variable".to_owned(), &attributes)?;
        if source.is_none() {
            self.content(element)?;
        }
        self.close();
        Ok(())
    }

    /// Copies an XSLT element or a literal result element.
    pub(super) fn copy(&mut self, element: &Element) -> Result<(), SchemaError> {
        let local = element.name_in(XSLT);
        if local == "variable" {
            return self.variable(element);
        }
        if self.is_lenient && !local.is_empty() {
            return self.copy_leniently(element);
        }
        if local == "param" && element.parent().is_some_and(|parent| parent.name_in(XSLT) == "function") {
            return self.function_parameter(element);
        }
        self.start_copy(element)?;
        // XSLT rejects content beside `select`, which stored schemas may have.
        if !matches!(local, "sequence" | "copy-of" | "value-of") || element.attribute("select").is_none() {
            self.content(element)?;
        }
        self.close();
        Ok(())
    }

    /// Leaves out any default, which XSLT rejects and stored schemas may have.
    pub(super) fn function_parameter(&mut self, parameter: &Element) -> Result<(), SchemaError> {
        let declared = parameter.attribute("as").unwrap_or("item()*");
        self.documents.note_variable(name_of(parameter)?, "");
        self.leaf(parameter, "param", &[("name", name_of(parameter)?), ("as", declared)])
    }

    pub(super) fn content(&mut self, parent: &Element) -> Result<(), SchemaError> {
        for content in parent.content() {
            match content {
                Content::Text(text) => self.characters(text),
                Content::Element(child) => self.copy(&child)?,
            }
        }
        Ok(())
    }

    fn start_copy(&mut self, element: &Element) -> Result<(), SchemaError> {
        self.start_copy_as(element, element.name().lexical(), |_| true)
    }

    pub(super) fn start_copy_as(
        &mut self,
        element: &Element,
        tag: String,
        is_kept: impl Fn(&str) -> bool,
    ) -> Result<(), SchemaError> {
        let local = element.name_in(XSLT);
        self.needs_templates |= matches!(local, "call-template" | "apply-templates" | "include" | "import");
        let mut attributes = self.declarations_of(element);
        for (name, value) in element.attributes() {
            let name = name.lexical();
            let value = match local {
                _ if !is_kept(&name) => continue,
                "" if !value.contains('{') => value.replace('}', "}}"),
                "include" | "import" if name == "href" => self.documents.module(element)?.to_string(),
                _ if !local.is_empty() && is_expression(&name) => self.expression(element, &name)?,
                _ => self.instantiated(element, value)?,
            };
            attributes.push((name, value));
        }
        self.start_tag(element, tag, &attributes)
    }

    /// The namespace declarations that the copy of an element needs.
    fn declarations_of(&self, element: &Element) -> Vec<(String, String)> {
        let names: Vec<_> = element.attributes().map(|(name, _)| name).chain([element.name()]).collect();
        let mut declarations = vec![("xmlns".to_owned(), String::new())];
        for (prefix, uri) in element.node.tree.namespaces_in_scope(element.node.pre) {
            let is_new = !self.declared_prefixes.contains(&prefix) && self.namespaces.get(&prefix) != Some(&uri);
            if prefix.is_empty() {
                declarations[0].1 = uri.to_string();
            } else if is_new || names.iter().any(|name| name.prefix == prefix) {
                declarations.push((format!("xmlns:{prefix}"), uri.to_string()));
            }
        }
        declarations
    }

    pub(super) fn text(&mut self, origin: &Element, text: &str) -> Result<(), SchemaError> {
        let text = self.instantiated(origin, text)?;
        self.open(origin, "text", &[])?;
        self.characters(&text);
        self.close();
        Ok(())
    }

    /// Writes the content of an assertion or a diagnostic, without its markup.
    pub(super) fn message(&mut self, parent: &Element) -> Result<(), SchemaError> {
        for content in parent.content() {
            match content {
                Content::Text(text) if text.trim_ascii().is_empty() && parent.name().uri == XSLT => {}
                Content::Text(text) => self.text(parent, text)?,
                Content::Element(child) => self.message_part(&child)?,
            }
        }
        Ok(())
    }

    fn message_part(&mut self, part: &Element) -> Result<(), SchemaError> {
        match (kind(part), part.name_in(XSLT)) {
            ("value-of", _) | (_, "copy-of") => {
                let value = self.expression(part, "select")?;
                let mut attributes = vec![("select", value.as_str())];
                attributes.extend(part.attribute("separator").map(|separator| ("separator", separator)));
                self.leaf(part, "value-of", &attributes)
            }
            ("name", _) if part.attribute("path").is_some() => {
                let path = self.expression(part, "path")?;
                self.leaf(part, "variable", &[("name", "_sch:named"), ("select", &path)])?;
                self.leaf(
                    part,
                    "value-of",
                    &[("select", "head($_sch:named) ! (if (. instance of node()) then name() else .)")],
                )
            }
            ("name", _) => self.leaf(part, "value-of", &[("select", "name()")]),
            (_, "text") => self.text(part, part.node.string_value()),
            (_, "value-of") => self.copy(part),
            _ if self.is_lenient => self.leaf(part, "text", &[]).and_then(|()| self.message(part)),
            (_, "variable") => self.copy(part),
            // Writing an element makes empty markup count towards the size limit.
            (_, "") => self.leaf(part, "text", &[]).and_then(|()| self.message(part)),
            _ => {
                self.start_copy(part)?;
                self.message(part)?;
                self.close();
                Ok(())
            }
        }
    }

    /// Declares `regexp:test` of EXSLT.
    pub(super) fn regexp_test(&mut self, root: &Element) -> Result<(), SchemaError> {
        for (parameters, body) in [
            (&["text", "pattern"][..], "matches($text, $pattern)"),
            (&["text", "pattern", "flags"][..], "matches($text, $pattern, translate($flags, 'g', ''))"),
        ] {
            self.open(
                root,
                "function",
                &[("name", "Q{http://exslt.org/regular-expressions}test"), ("version", "1.0")],
            )?;
            parameters.iter().try_for_each(|name| self.leaf(root, "param", &[("name", name)]))?;
            self.leaf(root, "sequence", &[("select", body)])?;
            self.close();
        }
        Ok(())
    }
}
