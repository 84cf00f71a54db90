//! What a request does to the session of its visitor. Only the attributes that it touches are saved, so that concurrent
//! requests do not undo each other's changes.

use phoenixmldb_xdm::axes::{Axis, walk};
use phoenixmldb_xdm::serialize::{self, Parameters};
use phoenixmldb_xdm::{Item, Node, ParseOptions, parse_xml};
use std::collections::BTreeMap;

/// One call of a session function.
#[derive(Debug)]
pub enum SessionEdit {
    /// Begins a session at this `xs:dateTime`, unless there is one.
    Begin(String),
    /// Replaces an attribute by the text of an `entry` element.
    Set {
        /// The name of the attribute.
        name: String,
        /// `None` deletes the attribute.
        entry: Option<String>,
    },
    /// Ends the session.
    Close,
}

/// The edits of one evaluation.
#[derive(Debug, Default)]
pub struct SessionChange {
    /// The session with which the request began has been closed. The other changes belong to a new one.
    pub is_closed: bool,
    begun_at: Option<String>,
    attributes: BTreeMap<String, Option<String>>,
}

impl SessionChange {
    /// Adds an edit.
    pub fn record(&mut self, edit: SessionEdit) {
        match edit {
            SessionEdit::Begin(at) => self.begun_at = Some(at),
            SessionEdit::Set { name, entry } => drop(self.attributes.insert(name, entry)),
            SessionEdit::Close => *self = Self { is_closed: true, ..Self::default() },
        }
    }

    /// Whether an attribute has been set or deleted.
    #[must_use]
    pub fn has_attributes(&self) -> bool {
        !self.attributes.is_empty()
    }

    /// The text of the session that the request has begun, if it has.
    #[must_use]
    pub fn new_session(&self) -> Option<String> {
        self.begun_at.as_ref().map(|created| self.text(created, String::new()))
    }

    /// The text of a stored session with the changed attributes. `None`: it is not the text of a session.
    #[must_use]
    pub fn applied_to(&self, saved: &str) -> Option<String> {
        let tree = parse_xml(saved.as_bytes(), &ParseOptions { is_restored: true, ..ParseOptions::default() }).ok()?;
        let only_attribute =
            |element: u32| walk(&tree, element, Axis::Attribute).next().map(|at| tree.string_value(at));
        let session = walk(&tree, 0, Axis::Child).next()?;
        let mut kept = String::new();
        for entry in walk(&tree, session, Axis::Child) {
            if !self.attributes.contains_key(only_attribute(entry)?) {
                let node = Item::Node(Node::root_of(&tree).at(entry));
                kept += &serialize::sequence(&node.into(), &Parameters::default()).ok()?;
            }
        }
        Some(self.text(only_attribute(session)?, kept))
    }

    fn text(&self, created: &str, mut entries: String) -> String {
        entries.extend(self.attributes.values().flatten().map(String::as_str));
        format!(r#"<session created="{created}">{entries}</session>"#)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entry(name: &str, text: &str) -> String {
        format!(r#"<entry name="{name}"><string>{text}</string></entry>"#)
    }

    fn set(name: &str, text: Option<&str>) -> SessionEdit {
        SessionEdit::Set { name: name.to_owned(), entry: text.map(|text| entry(name, text)) }
    }

    fn session(entries: &[String]) -> String {
        format!(r#"<session created="T">{}</session>"#, entries.concat())
    }

    #[test]
    fn only_the_touched_attributes_change() {
        let mut change = SessionChange::default();
        [set("user", None), set("search", Some("new"))].into_iter().for_each(|edit| change.record(edit));
        let cart = entry("cart", "a &amp; b");
        let saved = session(&[entry("user", "ada"), cart.clone(), entry("search", "old")]);
        assert_eq!(change.applied_to(&saved), Some(session(&[cart, entry("search", "new")])));
        assert_eq!(change.applied_to("<session"), None);
    }

    #[test]
    fn a_close_discards_the_edits_before_it() {
        let mut change = SessionChange::default();
        [SessionEdit::Begin("S".into()), set("user", Some("ada")), SessionEdit::Close]
            .into_iter()
            .for_each(|edit| change.record(edit));
        assert_eq!((change.is_closed, change.new_session()), (true, None));
        [SessionEdit::Begin("T".into()), set("user", Some("bo"))].into_iter().for_each(|edit| change.record(edit));
        assert_eq!(change.new_session(), Some(session(&[entry("user", "bo")])));
    }
}
