//! Takes the values of some elements and attributes from the events of a document, so that no tree is needed to compare them.

use phoenixmldb_coordinator::limits::INDEXED_VALUES_MAX;
use phoenixmldb_xdm::{EventSink, QName, SinkError};
use std::ops::Range;

/// The elements or attributes of a name.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) struct NamedNodes {
    pub(super) name: QName,
    pub(super) is_attribute: bool,
}

/// The string values of the wanted nodes in one document. Of each name it keeps one value more than an index does.
#[derive(Default)]
pub(super) struct NamedValues {
    /// With the place of each value in `attributes` or `text`.
    wanted: Vec<(NamedNodes, Vec<Range<usize>>)>,
    attributes: String,
    /// All text inside of wanted elements, which may lie in each other.
    text: String,
    /// The wanted elements that are open: their depth, their name's place in `wanted`, and the place of their value.
    open: Vec<(usize, usize, usize)>,
    depth: usize,
}

impl NamedValues {
    pub(super) fn want(&mut self, nodes: &NamedNodes) {
        if self.wanted.iter().all(|(known, _)| known != nodes) {
            self.wanted.push((nodes.clone(), Vec::new()));
        }
    }

    /// Makes room for the next document.
    pub(super) fn clear(&mut self) {
        self.wanted.iter_mut().for_each(|(_, values)| values.clear());
        self.attributes.clear();
        self.text.clear();
    }

    /// The values of these nodes in document order; none if they were not wanted.
    pub(super) fn of(&self, nodes: &NamedNodes) -> Vec<&str> {
        let heap = if nodes.is_attribute { &self.attributes } else { &self.text };
        let found = self.wanted.iter().filter(|(known, _)| known == nodes);
        found.flat_map(|(_, values)| values).map(|value| &heap[value.clone()]).collect()
    }

    /// The place in `wanted` of a name that takes more values.
    fn place(&self, name: &QName, is_attribute: bool) -> Option<usize> {
        self.wanted.iter().position(|(nodes, values)| {
            nodes.is_attribute == is_attribute && nodes.name == *name && values.len() <= INDEXED_VALUES_MAX
        })
    }
}

impl EventSink for NamedValues {
    fn start_element(&mut self, name: &QName) -> Result<(), SinkError> {
        self.depth += 1;
        if let Some(place) = self.place(name, false) {
            let values = &mut self.wanted[place].1;
            self.open.push((self.depth, place, values.len()));
            values.push(self.text.len()..self.text.len());
        }
        Ok(())
    }

    fn attribute(&mut self, name: &QName, value: &str, _: bool) -> Result<(), SinkError> {
        if let Some(place) = self.place(name, true) {
            self.wanted[place].1.push(self.attributes.len()..self.attributes.len() + value.len());
            self.attributes.push_str(value);
        }
        Ok(())
    }

    fn end_element(&mut self) -> Result<(), SinkError> {
        if let Some((_, place, value)) = self.open.pop_if(|(depth, ..)| *depth == self.depth) {
            self.wanted[place].1[value].end = self.text.len();
        }
        self.depth = self.depth.saturating_sub(1);
        Ok(())
    }

    fn text(&mut self, text: &str) -> Result<(), SinkError> {
        if !self.open.is_empty() {
            self.text.push_str(text);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use phoenixmldb_xdm::ParseOptions;
    use phoenixmldb_xdm::parse::parse_into;

    #[test]
    fn values_are_the_string_values_of_one_document() {
        let [element, attribute] =
            [false, true].map(|is_attribute| NamedNodes { name: QName::local("v"), is_attribute });
        let mut values = NamedValues::default();
        [&element, &attribute, &element].into_iter().for_each(|nodes| values.want(nodes));
        let mut read = |text: &str| {
            values.clear();
            parse_into(text.as_bytes(), &ParseOptions::default(), &mut values).unwrap();
            [&element, &attribute].map(|nodes| values.of(nodes).join("|"))
        };
        assert_eq!(
            read("<r v='a'>x<v>1<!--c--><v v='b'>2</v><w>3</w></v>y<v/><v xmlns='u'>4</v></r>"),
            ["123|2|", "a|b"]
        );
        assert_eq!(read("<v>5</v>"), ["5", ""]);
        let [many, _] = read(&format!("<r>{}</r>", "<v>1</v>".repeat(2 * INDEXED_VALUES_MAX)));
        assert_eq!(many.matches('1').count(), INDEXED_VALUES_MAX + 1);
    }
}
