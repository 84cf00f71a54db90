//! Random trees, and expressions from `grammar.txt` in which any construct can appear inside any other.

use crate::case::Case;
use crate::random::Random;
use crate::schema::Write;
use phoenixmldb_xdm::limits::SUMMARY_ROWS_MIN;
use std::collections::BTreeMap;

/// Longer expressions are discarded, because they are often empty and hard to debug.
const EXPRESSION_BYTES_MAX: usize = 400;

/// `local:label` identifies a node in a result.
const PROLOG: &str = "declare function local:same($s as node()*) as node()* { $s }; \
    declare function local:with($s, $k as xs:string) { $s[@k = $k] }; \
    declare function local:label($n) { concat(name($n), '#', ($n/@u, $n/../@u, $n/*/@u)[1], $n/self::text()) };";

struct Alternative {
    required: &'static str,
    text: &'static str,
}

pub struct Grammar {
    random: Random,
    /// Each alternative is repeated according to its weight.
    rules: BTreeMap<&'static str, Vec<Alternative>>,
    elements: usize,
}

impl Grammar {
    #[must_use]
    pub fn new(seed: u64) -> Self {
        let mut rules = BTreeMap::new();
        for block in include_str!("grammar.txt").split("\n\n").skip(1) {
            let (name, lines) = block.split_once('\n').expect("a rule has alternatives");
            let mut alternatives = Vec::new();
            for line in lines.lines() {
                let fields = Vec::from_iter(line.trim_start().splitn(3, ' '));
                let weight: usize = fields[0].parse().expect("an alternative begins with its weight");
                alternatives.extend(
                    (0..weight).map(|_| Alternative { required: fields[1].trim_matches('-'), text: fields[2] }),
                );
            }
            rules.insert(name, alternatives);
        }
        Self { random: Random::new(seed), rules, elements: 0 }
    }

    /// New content for all documents, in document order.
    pub fn documents(&mut self) -> Vec<Write> {
        let mut writes = Vec::new();
        for (number, container) in
            ["customers", "customers", "orders", "orders", "orders", "orders"].into_iter().enumerate()
        {
            // Every other document has a path summary. No expression selects the attributes that make it large enough.
            let padding = if number % 2 == 0 { SUMMARY_ROWS_MIN } else { 0 };
            let attributes = Vec::from_iter((0..padding).map(|index| format!(" p{index}=''"))).concat();
            let text = self.element(3, format!(" xmlns:x='urn:x'{attributes}"), &mut vec![2, 0, 3, 1]);
            writes.push(Write { container, name: format!("{number}.xml"), text: Some(text) });
        }
        writes
    }

    fn element(&mut self, depth: usize, mut attributes: String, unused_ids: &mut Vec<u8>) -> String {
        self.elements += 1;
        let name = self.random.pick(&["a", "a", "b", "b", "c", "c", "x:c"]);
        attributes += &format!(" u='{}'", self.elements);
        for (attribute, prefix) in [("k", "k"), ("n", ""), ("r", "i2 i")] {
            if !self.random.one_in(4) {
                attributes += &format!(" {attribute}='{prefix}{}'", self.random.below(4));
            }
        }
        if let Some(id) = unused_ids.pop_if(|_| self.random.one_in(3)) {
            attributes += &format!(" xml:id='i{id}'");
        }
        let mut content = String::new();
        for _ in 0..depth + self.random.below(2) {
            if depth == 0 || self.random.one_in(3) {
                content += self.random.pick(&["k0", "k1", "k2", "<!--k1-->"]);
            } else {
                content += &self.element(depth - 1, String::new(), unused_ids);
            }
        }
        format!("<{name}{attributes}>{content}</{name}>")
    }

    /// A query on one line that returns atomic values.
    pub fn query(&mut self) -> Case {
        loop {
            let depth = 1 + self.random.below(4);
            let mut text = String::new();
            self.expand("query", "", depth, &mut text);
            if text.len() <= EXPRESSION_BYTES_MAX {
                return Case::new(format!("{PROLOG} {text}"));
            }
        }
    }

    fn expand(&mut self, rule: &str, features: &str, depth: usize, out: &mut String) {
        let is_available = |feature: char| if feature == '+' { depth > 0 } else { features.contains(feature) };
        let usable = Vec::from_iter(self.rules[rule].iter().filter(|it| it.required.chars().all(is_available)));
        let &Alternative { required, text } = self.random.pick(&usable);
        let depth = depth - usize::from(required.contains('+'));
        for (index, part) in text.split('`').enumerate() {
            if index % 2 == 0 {
                out.push_str(part);
            } else {
                let (rule, added) = part.split_once(' ').unwrap_or((part, ""));
                self.expand(rule, &format!("{features}{added}"), depth, out);
            }
        }
    }
}
