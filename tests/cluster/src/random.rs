//! Random documents: trees of XML, JSON, names and metadata, all drawn from one seed.
//!
//! Two draws from one seed are equal, so that several clusters can be given the same documents. `PHOENIXMLDB_SEED`
//! repeats a run.

use phoenixmldb_types::DocumentName;
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};
use std::collections::{BTreeMap, BTreeSet};

/// The seed in `PHOENIXMLDB_SEED`; otherwise a new one in a long run, and a fixed one in others. Prints it, so that a
/// failing test shows it.
#[must_use]
#[allow(clippy::print_stdout)] // for whoever repeats the test
pub fn seed() -> u64 {
    let given = std::env::var("PHOENIXMLDB_SEED").ok();
    let default = if crate::is_long_run() { rand::rng().random() } else { 1 };
    let seed = given.map_or(default, |seed| seed.parse().expect("PHOENIXMLDB_SEED is a number"));
    println!("to repeat this run: PHOENIXMLDB_SEED={seed}");
    seed
}

/// Parts of document names. Some collide as names of files, some are too long for one, and some have what people write
/// in names.
const NAMES: [&str; 17] = [
    "a",
    "A",
    "a.",
    "o1",
    "o1.xml",
    "o1.json",
    "log.ndjson",
    "größe",
    "...",
    "Kant Briefe (draft) [2].xml",
    "Smith, J. & Co",
    "\"don't\" @ 1+1=2",
    "हिन्दी की किताब",
    "\u{1112}\u{1161}",
    "日本語",
    "x--x_x",
    "$HOME `ls` ;",
];

/// Names of elements and attributes.
const WORDS: [&str; 8] = ["a", "b", "k", "größe", "x-1.2", "_", "日本", "total"];

/// Text of elements, as it is written in XML.
const TEXTS: [&str; 18] = [
    "x",
    " ",
    "\n  ",
    "1.50",
    "é",
    "e\u{301}",
    "\u{1F600}",
    "\u{85}",
    "\u{2028}",
    "&amp;",
    "&lt;",
    "\"'",
    "]]&gt;",
    "&#13;",
    "&#9;",
    "&#x1F600;",
    "<![CDATA[<&]]>",
    "<![CDATA[ ]]>",
];

/// Values of attributes, as they are written between `"`.
const VALUES: [&str; 9] = ["", "1", " a  b ", "é", "&quot;'", "&#10;", "&#13;&#9;", "&lt;&amp;>", "\u{1F600}"];

const NUMBERS: [&str; 9] = ["0", "-0", "1.50", "1e3", "-1E-7", "0.1", "12345678901234567890", "1e300", "7"];

/// Texts in JSON, without their quotes.
const STRINGS: [&str; 11] = [
    "",
    "x",
    "é",
    "e\u{301}",
    "\u{1F600}",
    r"\u0000",
    r"\ud83d\ude00",
    r#"\"\\\/"#,
    r"\b\f\n\r\t",
    " \u{2028}",
    "</a>&<",
];

/// Keys in JSON, without their quotes.
const KEYS: [&str; 9] = ["k", "total", "", "unit price", "größe", "$x", r"\n", "_", "1"];

/// A document as a client puts it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct RandomDocument {
    pub name: String,
    pub text: String,
    pub metadata: BTreeMap<String, String>,
}

/// Draws documents from a seed.
pub struct Draw(SmallRng);

impl Draw {
    #[must_use]
    pub fn new(seed: u64) -> Self {
        Self(SmallRng::seed_from_u64(seed))
    }

    fn below(&mut self, count: usize) -> usize {
        self.0.random_range(0..count)
    }

    fn one<'a>(&mut self, of: &[&'a str]) -> &'a str {
        of[self.below(of.len())]
    }

    /// Documents with different names. Each has a number at `/map/k`, for containers whose shard key is there. `/map/@xml`
    /// tells XML from JSON.
    pub fn documents(&mut self, count: usize) -> Vec<RandomDocument> {
        let mut names = BTreeSet::new();
        while names.len() < count {
            names.insert(self.name());
        }
        // In an order of its own, so that names and contents do not grow together.
        let mut names: Vec<String> = names.into_iter().collect();
        (0..count)
            .map(|number| {
                let name = names.swap_remove(self.below(names.len()));
                let text = if self.below(3) == 0 { self.json(number) } else { self.xml(number) };
                RandomDocument { name, text, metadata: self.metadata() }
            })
            .collect()
    }

    /// A valid name, in the form in which the cluster lists it.
    fn name(&mut self) -> String {
        loop {
            let parts = (0..1 + self.below(3)).map(|_| match self.below(12) {
                0 => "é".repeat(100 + self.below(60)),
                1 => "x".repeat(235 + self.below(20)) + self.one(&["", ".", "..", ".xml"]),
                _ => self.one(&NAMES).to_owned(),
            });
            let name = parts.collect::<Vec<_>>().join("/");
            if let Ok(name) = DocumentName::parse(&name) {
                return name.in_normal_form().unwrap_or(name).into();
            }
        }
    }

    fn metadata(&mut self) -> BTreeMap<String, String> {
        let keys = ["status", "billing:note", "%metadata", "größe", "a b"];
        let values = ["paid", "", "line\n\t\"é\"\r", "<a>&amp;</a>", "\u{1F600}", "null"];
        (0..self.below(4)).map(|_| (self.one(&keys).to_owned(), self.one(&values).to_owned())).collect()
    }

    fn xml(&mut self, number: usize) -> String {
        let mut text = self.one(&["", "\u{FEFF}", "<?xml version=\"1.0\"?>\n", "<!--c-->", "<?p  i?>\n"]).to_owned();
        text.push_str(&format!("<map xml=\"1\"><k>{number}</k><v>"));
        let mut open = Vec::new();
        for _ in 0..self.below(4) {
            self.element(&mut text, 3, &mut open);
        }
        text + "</v></map>" + self.one(&["", "\n", "<!-- end -->"])
    }

    /// Writes an element. `open` are the prefixes that are declared around it.
    fn element(&mut self, text: &mut String, depth: usize, open: &mut Vec<&'static str>) {
        let declared = open.len();
        let mut start = String::new();
        if self.below(4) == 0 {
            start.push_str(self.one(&[" xmlns=\"urn:d\"", " xmlns=\"\""]));
        }
        for prefix in ["p", "q"] {
            if self.below(5) == 0 {
                start.push_str(&format!(" xmlns:{prefix}=\"{}\"", self.one(&["urn:p", "urn:q?a=1&amp;b=2"])));
                open.push(prefix);
            }
        }
        let prefix = match open.as_slice() {
            [] => String::new(),
            open if self.below(2) == 0 => format!("{}:", self.one(open)),
            _ => String::new(),
        };
        let name = prefix + self.one(&WORDS);
        let attributes: BTreeSet<&str> = (0..self.below(3)).map(|_| self.one(&WORDS)).collect();
        for attribute in attributes {
            start.push_str(&format!(" {attribute}=\"{}\"", self.one(&VALUES)));
        }
        if let Some(prefix) = open.last().filter(|_| self.below(3) == 0) {
            start.push_str(&format!(" {prefix}:a='{}'", self.below(100)));
        }
        start.push_str(self.one(&["", "", "", " xml:lang=\"de\"", " xml:space=\"preserve\""]));
        text.push_str(&format!("<{name}{start}>"));
        for _ in 0..self.below(5) {
            match self.below(8) {
                0 => text.push_str("<!-- c -->"),
                1 => text.push_str("<?p  i?>"),
                2..=4 if depth > 0 => self.element(text, depth - 1, open),
                _ => text.push_str(self.one(&TEXTS)),
            }
        }
        text.push_str(&format!("</{name}>"));
        open.truncate(declared);
    }

    fn json(&mut self, number: usize) -> String {
        let mut text = format!("{{\"k\":{number}");
        for key in ["v", "tags", "total"] {
            if self.below(2) == 0 {
                text.push_str(&format!(",\"{key}\":"));
                self.value(&mut text, 3);
            }
        }
        text + "}"
    }

    fn value(&mut self, text: &mut String, depth: usize) {
        match self.below(if depth > 0 { 7 } else { 4 }) {
            0 => text.push_str(self.one(&["null", "true", "false"])),
            1 => text.push_str(self.one(&NUMBERS)),
            2 | 3 => text.push_str(&format!("\"{}\"", self.one(&STRINGS))),
            4 => {
                text.push('[');
                for index in 0..self.below(4) {
                    text.push_str(if index > 0 { "," } else { "" });
                    self.value(text, depth - 1);
                }
                text.push(']');
            }
            _ => {
                text.push('{');
                let keys: BTreeSet<&str> = (0..self.below(4)).map(|_| self.one(&KEYS)).collect();
                for (index, key) in keys.into_iter().enumerate() {
                    text.push_str(&format!("{}\"{key}\":", if index > 0 { "," } else { "" }));
                    self.value(text, depth - 1);
                }
                text.push('}');
            }
        }
    }
}
