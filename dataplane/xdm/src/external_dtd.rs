//! The external subset and external parameter entities, for callers that provide their texts (XML 1.0 §2.8, §3.4 and
//! §4.4).
//!
//! Only these may have conditional sections, and references to parameter entities inside declarations. Each declaration
//! is expanded here, and then read like one of the internal subset.

use crate::cursor::{Cursor, ParseError, line_ends};
use crate::dtd::{Dtd, Origin, Parameter};
use crate::error::quoted;
use crate::names::is_name_start;
use crate::reference::join;

/// The text of a file without its text declaration; `None` if it is not available.
pub(crate) fn load(origin: Origin<'_>, system: &str) -> Option<String> {
    let text = (origin.loader?.load)(system).ok()?;
    let text = text.strip_prefix('\u{FEFF}').unwrap_or(&text);
    let declared = text.strip_prefix("<?xml").filter(|rest| rest.starts_with(char::is_whitespace));
    Some(line_ends(declared.and_then(|rest| rest.split_once("?>")).map_or(text, |(_, rest)| rest)).into_owned())
}

/// Places an error of a file at the reference to it.
fn within(cursor: &Cursor<'_>, system: &str, error: &ParseError) -> ParseError {
    // The reason comes first, because a long message is cut off.
    cursor.error(format!("{}, at line {} of {}", error.message, error.line, quoted(system)))
}

/// Reads up to and including the `>` that ends a declaration.
fn declaration_text<'t>(cursor: &mut Cursor<'t>) -> Result<&'t str, ParseError> {
    let begin = cursor.at;
    loop {
        if cursor.rest().starts_with(['"', '\'']) {
            cursor.quoted()?;
            continue;
        }
        match cursor.next_char() {
            Some('>') => return Ok(&cursor.text[begin..cursor.at]),
            Some(_) => {}
            None => return Err(cursor.error("a declaration is not closed")),
        }
    }
}

/// Skips the rest of an ignored section, in which only the delimiters of other sections count.
fn skip_section(cursor: &mut Cursor<'_>) -> Result<(), ParseError> {
    let mut open = 1_usize;
    while open > 0 {
        if cursor.eat("<![") {
            open += 1;
        } else if cursor.eat("]]>") {
            open -= 1;
        } else if cursor.next_char().is_none() {
            return Err(cursor.error("a conditional section is not closed"));
        }
    }
    Ok(())
}

/// Reads a reference to a parameter entity, if one stands here, and returns its name.
fn reference<'t>(cursor: &mut Cursor<'t>) -> Result<Option<&'t str>, ParseError> {
    if !cursor.rest().strip_prefix('%').is_some_and(|rest| rest.starts_with(is_name_start)) {
        return Ok(None);
    }
    cursor.advance(1);
    let name = cursor.name()?;
    cursor.require(";").map(|()| Some(name))
}

impl Dtd {
    /// Reads the declarations of a file, and returns whether it is available.
    pub(crate) fn read_file(
        &mut self,
        cursor: &Cursor<'_>,
        system: &str,
        origin: Origin<'_>,
    ) -> Result<bool, ParseError> {
        let Some(text) = load(origin, system) else { return Ok(false) };
        self.count_expansion(cursor, &quoted(system), &text, origin)?;
        // Without its dot segments, the URI of a file that exists is short.
        let base = join("", system);
        let read = self.external_declarations(&text, Origin { base: &base, ..origin.deeper() });
        read.map(|()| true).map_err(|error| within(cursor, system, &error))
    }

    pub(crate) fn external_declarations(&mut self, text: &str, origin: Origin<'_>) -> Result<(), ParseError> {
        let cursor = &mut Cursor::new(text);
        let mut open_sections = 0_usize;
        // Declarations behind a file that is not available are ignored.
        while !self.is_cut() {
            cursor.skip_space();
            if cursor.at_end() {
                return if open_sections == 0 {
                    Ok(())
                } else {
                    Err(cursor.error("a conditional section is not closed"))
                };
            }
            if cursor.eat("<!--") {
                cursor.comment()?;
            } else if cursor.eat("<?") {
                cursor.processing_instruction()?;
            } else if cursor.eat("<![") {
                let keyword = cursor.until("[")?;
                let mut expanded = String::new();
                self.expand_markup(keyword, origin, &mut expanded).map_err(|error| cursor.error(error.message))?;
                match expanded.trim() {
                    "INCLUDE" => open_sections += 1,
                    "IGNORE" => skip_section(cursor)?,
                    _ => return Err(cursor.error("expected INCLUDE or IGNORE")),
                }
            } else if open_sections > 0 && cursor.eat("]]>") {
                open_sections -= 1;
            } else if let Some(name) = reference(cursor)? {
                self.parameter(cursor, name, origin)?;
            } else if !self.is_recording() && cursor.eat("<!ELEMENT") {
                // Content models are most of a large DTD, and only validation needs them.
                declaration_text(cursor)?;
            } else if cursor.rest().starts_with("<!") {
                let declaration = declaration_text(cursor)?;
                let mut expanded = String::new();
                self.expand_markup(declaration, origin, &mut expanded)
                    .and_then(|()| self.declarations(&mut Cursor::new(&expanded), false, origin.deeper()))
                    .map_err(|error| cursor.error(error.message))?;
            } else {
                return Err(cursor.error("expected a declaration"));
            }
        }
        Ok(())
    }

    /// The replacement text of a parameter entity that is used inside a declaration.
    fn replacement(&mut self, cursor: &Cursor<'_>, name: &str, origin: Origin<'_>) -> Result<String, ParseError> {
        let text = match self.parameter_named(cursor, name)? {
            Parameter::Internal(text) => Some(text.clone()),
            Parameter::External(system) => load(origin, system),
            Parameter::Characters => None,
        };
        let text =
            text.ok_or_else(|| cursor.error(format!("the file of parameter entity %{name}; is not available")))?;
        self.count_expansion(cursor, &format!("parameter entity %{name};"), &text, origin)?;
        Ok(text)
    }

    /// Appends a declaration, or a part of one, with its parameter entities replaced (§4.4.8).
    fn expand_markup(&mut self, text: &str, origin: Origin<'_>, out: &mut String) -> Result<(), ParseError> {
        let cursor = &mut Cursor::new(text);
        loop {
            if let Some(name) = reference(cursor)? {
                let replacement = self.replacement(cursor, name, origin)?;
                out.push(' ');
                self.expand_markup(&replacement, origin.deeper(), out)?;
                out.push(' ');
            } else if cursor.rest().starts_with(['"', '\'']) {
                let begin = cursor.at;
                let literal = cursor.quoted()?;
                if is_before_entity_value(out) {
                    out.push('"');
                    self.expand_value(literal, origin, out)?;
                    out.push('"');
                } else {
                    out.push_str(&text[begin..cursor.at]);
                }
            } else if let Some(c) = cursor.next_char() {
                out.push(c);
            } else {
                return Ok(());
            }
        }
    }

    /// Appends the value of an entity, with its parameter entities replaced (§4.4.5).
    fn expand_value(&mut self, text: &str, origin: Origin<'_>, out: &mut String) -> Result<(), ParseError> {
        let cursor = &mut Cursor::new(text);
        loop {
            if let Some(name) = reference(cursor)? {
                let replacement = self.replacement(cursor, name, origin)?;
                self.expand_value(&replacement, origin.deeper(), out)?;
                continue;
            }
            match cursor.next_char() {
                Some('"') => out.push_str("&#34;"),
                Some('%') => out.push_str("&#37;"),
                Some(c) => out.push(c),
                None => return Ok(()),
            }
        }
    }
}

/// Whether the beginning of a declaration is that of an entity up to its name. Other literals have no parameter entities.
fn is_before_entity_value(begun: &str) -> bool {
    // Only the first literal can be the value. Searching from the end keeps a declaration with many literals linear.
    let rest = begun.strip_prefix("<!ENTITY").filter(|rest| rest.rfind(['"', '\'']).is_none());
    rest.is_some_and(|rest| rest.split_ascii_whitespace().filter(|word| *word != "%").count() == 1)
}

#[cfg(test)]
mod tests {
    use crate::parse::parse_with_dtd;
    use crate::serialize::xml::to_xml;
    use crate::{Node, ParseOptions, TreeBuilder};

    fn read(document: &str, files: &[(&str, &str)]) -> Result<String, String> {
        let loader = |system: &str| {
            let file = files.iter().find(|(name, _)| *name == system);
            file.map(|(_, text)| (*text).to_owned()).ok_or_else(|| "no such file".to_owned())
        };
        let mut builder = TreeBuilder::new(None);
        parse_with_dtd(document.as_bytes(), &ParseOptions::default(), &mut builder, &loader)
            .map_err(|it| it.message)?;
        Ok(to_xml(&Node::root_of(&builder.finish())))
    }

    #[test]
    fn a_modular_dtd_declares_entities_and_defaults() {
        let main = "<?xml encoding='UTF-8'?><!ENTITY % draft 'IGNORE'><!ENTITY % common 'lang CDATA \"en\"'>
            <!ENTITY % all '%common; kind CDATA \"half\"'><!ELEMENT a (%undeclared;)*><!ATTLIST a %all;>
            <![%draft;[ <![INCLUDE[ ]]> <!ENTITY state 'draft'> ]]><![ INCLUDE [<!ENTITY state 'final'>]]>
            <!ENTITY % names SYSTEM 'sets/names.txt'>%names;";
        let names = "<!ENTITY own 'theirs'><!ENTITY part SYSTEM '../part.xml'>";
        let files = [("dtd/a.dtd", main), ("dtd/sets/names.txt", names), ("dtd/part.xml", "<b/>")];
        let document = "<!DOCTYPE a SYSTEM 'dtd/a.dtd' [<!ENTITY own 'ours'>]><a>&state; &own;&part;</a>";
        assert_eq!(read(document, &files).unwrap(), "<a lang=\"en\" kind=\"half\">final ours<b/></a>");
    }

    #[test]
    fn an_entity_file_is_read_although_the_dtd_is_not_available() {
        let document = "<!DOCTYPE a SYSTEM 'elsewhere' [<!ENTITY % n SYSTEM 'n.txt'> %n;]><a>&e;</a>";
        assert_eq!(read(document, &[("n.txt", "<!ENTITY e 'x'>")]).unwrap(), "<a>x</a>");
        assert!(read(document, &[]).unwrap_err().contains("n.txt"));
    }

    #[test]
    fn a_file_that_is_only_named_like_a_set_of_characters_is_read() {
        let document = "<!DOCTYPE a [<!ENTITY % n PUBLIC '-//X//ENTITIES MathML Domain//EN' 'n'> %n;]><a>&e;</a>";
        assert_eq!(read(document, &[("n", "<!ENTITY e 'x'>")]).unwrap(), "<a>x</a>");
        let module = document.replace("-//X//", "-//W3C//").replace("'n'", "'n.mod'");
        assert_eq!(read(&module, &[("n.mod", "<!ENTITY e 'x'>")]).unwrap(), "<a>x</a>");
        assert_eq!(read(&document.replace("&e;", "&alpha;"), &[]).unwrap(), "<a>α</a>");
    }

    #[test]
    fn loops_and_bombs_of_parameter_entities_end_with_an_error() {
        let level = |n: usize| format!("<!ENTITY % e{} '{}'>", n + 1, format!("%e{n};").repeat(10));
        let bomb = format!("<!ENTITY % e0 'xxxxxxxxxx'>{}", (0..12).map(level).collect::<String>());
        for dtd in [bomb.as_str(), "<!ENTITY % me SYSTEM 'a.dtd'>%me;", "<!ENTITY % a '&#37;a;'><!ENTITY b '%a;'>"] {
            let error = read("<!DOCTYPE a SYSTEM 'a.dtd'><a/>", &[("a.dtd", dtd)]).unwrap_err();
            assert!(error.contains("exceeds the expansion limit"), "{error}");
        }
    }
}
