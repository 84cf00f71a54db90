//! Entities for characters, such as `&nbsp;` and `&mdash;`, that well-known document types declare in their external
//! subsets. External subsets are never read, but documents use these entities all the time.
//!
//! XHTML, MathML, DocBook and JATS take the names from the same sets, which W3C publishes as "XML Entity Definitions
//! for Characters". The table of HTML therefore serves all of them, together with the entities of ISO 8879 that it
//! lacks.

use crate::document_types::file_name;
use hashbrown::HashMap;
use std::sync::LazyLock;

/// Parts of public identifiers that identify sets of character entities.
const CHARACTER_SETS: [&str; 7] = ["ISO 8879", "ISO 9573", "XHTML", "HTML", "MathML", "Character", "Combined Set"];

static HTML: LazyLock<HashMap<&str, &str>> = LazyLock::new(|| {
    // The table also has names that HTML accepts without a semicolon.
    let entities = entities::ENTITIES.iter();
    entities.filter_map(|known| Some((known.entity.strip_prefix('&')?.strip_suffix(';')?, known.characters))).collect()
});

/// Extracted from the entity sets of OASIS and ISO, whose notices are in the same directory.
static ISO_ONLY: LazyLock<HashMap<&str, &str>> = LazyLock::new(|| {
    include_str!("../iso-entities/entities.txt").lines().filter_map(|line| line.split_once(' ')).collect()
});

fn characters(name: &str) -> Option<&'static str> {
    HTML.get(name).or_else(|| ISO_ONLY.get(name)).copied()
}

/// Whether a reference to any known set is taken to declare this entity. Documents may declare the rarer ones
/// themselves.
pub(crate) fn is_common(name: &str) -> bool {
    HTML.contains_key(name)
}

/// What the names of files begin with that declare sets of character entities.
const SET_FILES: [&str; 5] = ["iso", "xhtml-", "htmlmathml", "mml", "dbcent"];

/// Whether the parameter entity with these identifiers declares entities for characters and nothing else.
pub(crate) fn is_character_set(public: Option<&str>, system: &str) -> bool {
    match public {
        Some(public) => public.contains("//ENTITIES ") && CHARACTER_SETS.iter().any(|part| public.contains(part)),
        None => {
            let file = file_name(system);
            let is_set = file.ends_with(".ent") || file.ends_with(".mod");
            is_set && SET_FILES.iter().any(|start| file.starts_with(start))
        }
    }
}

/// An entity for a character as references to its characters, which need no declaration: `&#xA0;` for `nbsp`.
pub(crate) fn references(name: &str) -> Option<String> {
    let characters = characters(name)?;
    Some(characters.chars().map(|c| format!("&#x{:X};", u32::from(c))).collect())
}

/// The text that replaces an entity for a character. A few entities stand for two characters.
pub(crate) fn replacement(name: &str) -> Option<String> {
    let characters = characters(name)?;
    // The replacement text is parsed again, so characters that begin markup have to be escaped.
    Some(characters.replace('&', "&#38;").replace('<', "&#60;"))
}

#[cfg(test)]
mod tests {
    use super::{is_character_set, references, replacement};
    use crate::serialize::xml::to_xml;
    use crate::{Node, ParseOptions, parse_xml};

    fn text(document: &str) -> String {
        match parse_xml(document.as_bytes(), &ParseOptions::default()) {
            Ok(tree) => Node::root_of(&tree).string_value().to_string(),
            Err(error) => error.message,
        }
    }

    #[test]
    fn sets_are_known_by_either_identifier() {
        for public in [
            "ISO 8879:1986//ENTITIES Added Latin 1//EN//XML",
            "-//W3C//ENTITIES Latin 1 for XHTML//EN",
            "-//W3C//ENTITIES HTML MathML Set//EN//XML",
            "-//OASIS//ENTITIES DocBook Character Entities V4.5//EN",
        ] {
            assert!(is_character_set(Some(public), ""), "{public}");
        }
        for public in ["-//OASIS//ENTITIES DITA Topic Class//EN", "-//OASIS//DTD DocBook XML V4.5//EN"] {
            assert!(!is_character_set(Some(public), "iso-lat1.ent"), "{public}");
        }
        for file in ["iso-lat1.ent", "../ent/isonum.ent", "xhtml-lat1.ent", "dbcentx.mod"] {
            assert!(is_character_set(None, file), "{file}");
        }
        for file in ["xhtml1-strict.dtd", "sets.ent", "isolated.dtd", ""] {
            assert!(!is_character_set(None, file), "{file}");
        }
    }

    #[test]
    fn character_entities_work_in_known_document_types() {
        let xhtml = r#"<!DOCTYPE html PUBLIC "-//W3C//DTD XHTML 1.0 Strict//EN" "xhtml1-strict.dtd""#;
        assert_eq!(text(&format!("{xhtml}><p>a&nbsp;b &mdash; &Auml;&lt;&LT;&AMP;</p>")), "a\u{A0}b — Ä<<&");
        assert_eq!(text(&format!("{xhtml} [<!ENTITY mdash '-'>]><p>a&mdash;b</p>")), "a-b");
        let unknown = text(&format!("{xhtml}><p>&company;</p>"));
        assert!(unknown.starts_with("entity &company; is not declared, unless in \"xhtml1-strict.dtd\""), "{unknown}");
        assert_eq!(text("<!DOCTYPE html><html>a&nbsp;b</html>"), "a\u{A0}b");
        assert_eq!(text("<p>&nbsp;</p>"), "entity &nbsp; is not declared: write &#xA0; instead");
        let other = text("<!DOCTYPE TEI SYSTEM 'tei.dtd'><p>&eacute;</p>");
        assert!(other.ends_with("declare it in the document, or write &#xE9; instead"), "{other}");
        // A long article has that many references, also in attributes.
        let many = format!("{xhtml}><p t='&eacute;'>{}</p>", "&nbsp;".repeat(100_000));
        assert_eq!(text(&many).chars().count(), 100_000);
        let tree = parse_xml(many.as_bytes(), &ParseOptions::default()).unwrap();
        assert!(to_xml(&Node::root_of(&tree)).starts_with("<p t=\"é\">"));
    }

    #[test]
    fn character_entities_work_behind_a_known_entity_set() {
        let set = r#"<!ENTITY % latin PUBLIC "ISO 8879:1986//ENTITIES Added Latin 1//EN//XML" "iso-lat1.ent">"#;
        let document = |declared: &str| text(&format!("<!DOCTYPE a [{declared}]><a>&eacute;&v;</a>"));
        // Declarations behind a known set count, unless the set declares the same entity.
        assert_eq!(document(&format!("{set} %latin; <!ENTITY v '1'><!ENTITY eacute 'e'>")), "é1");
        assert_eq!(document(&format!("<!ENTITY eacute 'e'><!ENTITY v '1'> {set} %latin;")), "e1");
        assert!(document(&format!("{set} <!ENTITY v '1'>")).starts_with("entity &eacute; is not declared"));
    }

    #[test]
    fn docbook_and_dita_have_the_iso_entities() {
        let docbook = r#"<!DOCTYPE para PUBLIC "-//OASIS//DTD DocBook XML V4.2//EN" "docbookx.dtd">"#;
        assert_eq!(text(&format!("{docbook}<para>&agr;&OHacgr;&b.pi;&darr2;</para>")), "αΏπ⇊");
        for id in ["PUBLIC '-//OASIS//DTD DITA Concept//EN' 'c.dtd'", "SYSTEM '../dtd/concept.dtd'"] {
            assert_eq!(text(&format!("<!DOCTYPE concept {id}><concept>&nbsp;</concept>")), "\u{A0}");
        }
        let own = "<!DOCTYPE a [<!ENTITY % l SYSTEM 'isolat1.ent'> %l; <!ENTITY agr 'agreement'>]><a>&agr;</a>";
        assert_eq!(text(own), "agreement");
    }

    #[test]
    fn markup_is_escaped() {
        assert_eq!(replacement("LT").as_deref(), Some("&#60;"));
        assert_eq!(replacement("nbsp").as_deref(), Some("\u{A0}"));
        assert_eq!((replacement("nonsense"), references("nonsense")), (None, None));
    }
}
