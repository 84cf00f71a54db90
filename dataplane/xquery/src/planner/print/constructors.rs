//! Prints node constructors. Unlike other names, those of new nodes have to keep their prefixes.

use super::names::escaped;
use super::printer::Printer;
use crate::compile::plan::{Construct, Naming, Op, Plan};
use crate::context::StaticContext;
use phoenixmldb_xdm::{Atomic, Item, QName, Sequence, Str};

fn attribute_text(text: &str) -> String {
    escaped(text, |c| matches!(c, '"' | '<' | '{' | '}' | '\t' | '\n'))
}

impl Printer<'_> {
    pub(super) fn constructor(&mut self, construct: &Construct, context: &StaticContext) -> Option<()> {
        let main = &self.declarations.context;
        if (context.copy_namespaces, context.construction_preserve)
            != (main.copy_namespaces, main.construction_preserve)
        {
            return None;
        }
        self.has_foreign_base_uri |= context.base_uri != main.base_uri;
        match construct {
            Construct::Element { name, namespaces, around, attributes, content, .. } => {
                self.has_declarations_around(around, namespaces)?;
                let outside = self.direct_namespaces.len();
                self.direct_namespaces.extend_from_slice(namespaces);
                let direct_name = if let Naming::Fixed(name) = name { self.lexical_name(name, true) } else { None };
                match (direct_name, &content[..]) {
                    (Some(name), _) => self.direct_element(&name, namespaces, attributes, content)?,
                    (None, [content]) if namespaces.is_empty() && attributes.is_empty() => {
                        self.computed("element", name, content, context)?
                    }
                    (None, _) => return None,
                }
                self.direct_namespaces.truncate(outside);
                Some(())
            }
            Construct::Attribute(name, content) => self.computed("attribute", name, content, context),
            Construct::Pi(name, content) => self.computed("processing-instruction", name, content, context),
            Construct::Namespace(name, content) => self.computed("namespace", name, content, context),
            Construct::Text(content) => self.enclosed("text { ", content, " }"),
            Construct::Comment(content) => self.enclosed("comment { ", content, " }"),
            Construct::Document(content) => self.enclosed("document { ", content, " }"),
            Construct::Literal(_) => None,
        }
    }

    /// Checks that the constructors around an element declare the same in the fragment as in the query.
    fn has_declarations_around(&self, around: &[(Str, Str)], own: &[(Str, Str)]) -> Option<()> {
        let is_known = |prefix: &Str| around.iter().chain(own).any(|(known, _)| known == prefix);
        let is_declared = |(prefix, uri): &(Str, Str)| {
            self.direct_namespaces
                .iter()
                .rev()
                .find(|(declared, _)| declared == prefix)
                .is_some_and(|(_, bound)| bound == uri)
        };
        (around.iter().all(is_declared) && self.direct_namespaces.iter().all(|(prefix, _)| is_known(prefix)))
            .then_some(())
    }

    fn computed(&mut self, keyword: &str, name: &Naming, content: &Plan, context: &StaticContext) -> Option<()> {
        match name {
            Naming::Fixed(name) => {
                let written = self.name(name, keyword == "element");
                (name.prefix.is_empty() || written == name.lexical()).then_some(())?;
                self.write(&format!("{keyword} {written}"));
            }
            Naming::Computed(name) => {
                self.has_namespaces_of(context)?;
                self.enclosed(&format!("{keyword} {{ "), name, " }")?;
            }
        }
        self.enclosed(" { ", content, " }")
    }

    fn direct_element(
        &mut self,
        name: &str,
        namespaces: &[(Str, Str)],
        attributes: &[(QName, Plan)],
        content: &[Plan],
    ) -> Option<()> {
        self.write(&format!("<{name}"));
        for (prefix, uri) in namespaces {
            let colon = if prefix.is_empty() { "" } else { ":" };
            self.write(&format!(" xmlns{colon}{prefix}=\"{}\"", attribute_text(uri)));
        }
        for (name, value) in attributes {
            let name = self.lexical_name(name, false)?;
            self.write(&format!(" {name}=\""));
            let parts = if let Op::Join(parts) = &value.op { &parts[..] } else { std::slice::from_ref(value) };
            for part in parts {
                match &part.op {
                    Op::Const(Sequence::One(Item::Atomic(Atomic::String(text, _)))) => {
                        self.write(&attribute_text(text))
                    }
                    _ => self.enclosed("{", part, "}")?,
                }
            }
            self.write("\"");
        }
        self.write(">");
        for part in content {
            match &part.op {
                Op::Construct(inner, context) => match &**inner {
                    Construct::Literal(text) => {
                        // Boundary whitespace is stripped, unless it is written as a reference.
                        let is_blank = text.trim().is_empty();
                        self.write(&escaped(text, |c| is_blank || matches!(c, '<' | '>' | '{' | '}')));
                    }
                    Construct::Element { is_nested: true, .. } => {
                        let start = self.text.len();
                        crate::stack::deeper(|| self.constructor(inner, context))?;
                        self.text[start..].starts_with('<').then_some(())?;
                    }
                    _ => self.enclosed("{", part, "}")?,
                },
                _ => self.enclosed("{", part, "}")?,
            }
        }
        self.write(&format!("</{name}>"));
        Some(())
    }
}
