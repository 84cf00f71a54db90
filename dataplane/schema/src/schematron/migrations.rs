//! Decode: a second, lenient reading of embedded XSLT that does not compile.
//!
//! Release 0.4.0 understood a few instructions, and skipped whatever else they contained. Schemas that it accepted must
//! still compile, because a container with such a schema would otherwise reject every write.

use super::documents::XSLT;
use super::writer::Writer;
use super::xslt::unsupported;
use crate::element::Element;
use crate::error::SchemaError;

impl Writer<'_, '_> {
    /// Starts an instruction with only these of an element's attributes.
    fn start_with(&mut self, element: &Element, local: &str, names: &[&str]) -> Result<(), SchemaError> {
        self.start_copy_as(element, format!("_xsl:{local}"), |name| names.contains(&name))
    }

    /// Copies the parts of an XSLT element that determine its value.
    pub(super) fn copy_leniently(&mut self, element: &Element) -> Result<(), SchemaError> {
        let local = element.name_in(XSLT);
        match local {
            "param" => return Ok(()),
            "message" if element.attribute("terminate").is_none_or(|value| value == "no") => return Ok(()),
            "text" => return self.text(element, element.node.string_value()),
            "choose" => return self.choose(element),
            "key" => self.start_with(element, local, &["name", "match", "use"])?,
            "sequence" | "copy-of" | "value-of" if element.attribute("select").is_some() => {
                self.start_with(element, local, &["select", "separator"])?;
            }
            "function" => {
                self.start_with(element, local, &["name", "as"])?;
                let mut parameters = element.children().filter(|child| child.name_in(XSLT) == "param");
                parameters.try_for_each(|parameter| self.function_parameter(&parameter))?;
                self.content(element)?;
            }
            "if" | "for-each" | "value-of" => {
                self.start_with(element, local, &["test", "select"])?;
                self.content(element)?;
            }
            _ => return Err(unsupported(element)),
        }
        self.close();
        Ok(())
    }

    fn choose(&mut self, choose: &Element) -> Result<(), SchemaError> {
        self.open(choose, "choose", &[])?;
        self.leaf(choose, "when", &[("test", "false()")])?;
        for branch in choose.children() {
            let is_last = branch.name_in(XSLT) == "otherwise";
            self.start_with(&branch, if is_last { "otherwise" } else { "when" }, &["test"])?;
            self.content(&branch)?;
            self.close();
            if is_last {
                break;
            }
        }
        self.close();
        Ok(())
    }
}
