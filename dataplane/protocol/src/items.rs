//! Items of a result as text and kind, and atomic values as type and lexical form, which is how they travel between
//! nodes.

use phoenixmldb_xdm::atomic::{Atomic, AtomicType, json_number};
use phoenixmldb_xdm::error::{Result, fail};
use phoenixmldb_xdm::serialize::csv_layout::Layout;
use phoenixmldb_xdm::serialize::{Method, Parameters, auto, csv, sequence};
use phoenixmldb_xdm::{Function, Item, NodeKind, QueryBudget, Sequence};
use phoenixmldb_xquery::functions::parsing::item_parameters;
use phoenixmldb_xquery::{Query, Resolver};

#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct ResultItem {
    pub text: String,
    /// `element`, `attribute`, …, or the type of an atomic value. See also [`Style::value_types`].
    pub kind: String,
    /// Container and name of the document that contains the item; empty for an item that the query constructed.
    pub document: String,
}

/// The kind of all items with the method `csv`. They are encoded rows until the coordinator sends them as lines.
pub const CSV_ROW: &str = "csv-row";

/// What sort of item something is. Its text is [`ResultItem::kind`].
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum ItemKind {
    Node(NodeKind),
    Atomic(AtomicType),
    Function,
    Map,
    Array,
    CsvRow,
    /// A node of a JSON document that is written as JSON.
    Json,
}

impl ItemKind {
    /// Only the method `auto` distinguishes maps and arrays: released clients expect `function` for them.
    pub fn of(item: &Item, parameters: &Parameters) -> Self {
        match item {
            _ if parameters.method == Method::Csv => Self::CsvRow,
            Item::Function(Function::Map(_)) if parameters.is_auto => Self::Map,
            Item::Function(Function::Array(_)) if parameters.is_auto => Self::Array,
            Item::Node(node) => Self::Node(node.kind()),
            Item::Atomic(value) => Self::Atomic(value.type_of()),
            Item::Function(_) => Self::Function,
        }
    }

    pub fn name(self) -> String {
        match self {
            Self::Node(NodeKind::Document) => "document-node",
            Self::Node(NodeKind::Element) => "element",
            Self::Node(NodeKind::Attribute) => "attribute",
            Self::Node(NodeKind::Text) => "text",
            Self::Node(NodeKind::Comment) => "comment",
            Self::Node(NodeKind::ProcessingInstruction) => "processing-instruction",
            Self::Atomic(type_of) => return format!("xs:{}", type_of.local_name()),
            Self::Function => "function",
            Self::Map => "map",
            Self::Array => "array",
            Self::CsvRow => CSV_ROW,
            Self::Json => "json",
        }
        .to_owned()
    }
}

/// How the items of a result become one output. The reader of the result writes it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct OutputForm {
    /// What stands between two items; `None`: each item is a line.
    pub item_separator: Option<String>,
    pub encoding: String,
    pub byte_order_mark: bool,
    /// The line that precedes the rows of a CSV result.
    pub header: Option<String>,
    /// How the lines of a CSV result are written. The coordinator applies it.
    pub csv: Layout,
}

impl Default for OutputForm {
    fn default() -> Self {
        Self {
            item_separator: None,
            encoding: "UTF-8".to_owned(),
            byte_order_mark: false,
            header: None,
            csv: Layout::default(),
        }
    }
}

impl OutputForm {
    /// What the parameters say; `None` if that is what readers do anyway.
    #[must_use]
    pub fn of(parameters: &Parameters) -> Option<Box<Self>> {
        let (encoding, byte_order_mark) = (parameters.encoding.clone(), parameters.byte_order_mark);
        let item_separator = parameters.item_separator.as_ref().map(ToString::to_string);
        let is_usual = item_separator.is_none() && !byte_order_mark && encoding.eq_ignore_ascii_case("UTF-8");
        let csv = parameters.csv;
        let form = || Box::new(Self { item_separator, encoding, byte_order_mark, header: None, csv });
        (!is_usual || csv != Layout::default()).then(form)
    }
}

/// How a client wants the items of a result to be serialized. What it leaves open, the query can declare.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Style {
    /// `html`, `xhtml`, `text`, `json`, `adaptive`, `xml`, `csv`, `auto`, or empty for what the query declares.
    pub method: String,
    /// Line breaks and indentation for people.
    pub indent: bool,
    /// Whether the nodes of JSON documents are written as JSON.
    pub json_nodes: bool,
    /// With the method `auto`: whether the kind of a map or array is followed by a space and the types of its values.
    /// Shards of the previous release ignore it.
    pub value_types: bool,
    /// The delimiter of CSV, or empty. Only the coordinator applies it, so it is not sent to shards.
    pub field_delimiter: String,
    /// Whether CSV guards against formulas. It is not sent to shards either.
    pub escape_formulas: Option<bool>,
}

impl Style {
    /// Whether each item is written by its kind, whatever the query declares.
    pub fn is_auto(&self) -> bool {
        self.method == "auto"
    }

    /// The output parameters of a query in this style. Errors: those of the parameters, such as `SEPM0016` for an
    /// unknown method.
    pub fn parameters(&self, query: &Query, resolver: &dyn Resolver) -> Result<Parameters> {
        if self.is_auto() {
            let (json_nodes, value_types) = (self.json_nodes, self.value_types);
            return Ok(Parameters { json_nodes, value_types, ..auto::parameters(self.indent) });
        }
        let mut parameters = item_parameters(query.static_context(), resolver)?;
        if !self.method.is_empty() {
            parameters.set("method", &self.method)?;
        }
        if !self.field_delimiter.is_empty() {
            parameters.set("field-delimiter", &self.field_delimiter)?;
        }
        parameters.csv.escapes_formulas = self.escape_formulas.unwrap_or(parameters.csv.escapes_formulas);
        parameters.indent |= self.indent;
        parameters.json_nodes = self.json_nodes;
        Ok(parameters)
    }
}

/// Serializes one item, without the separator of items. An attribute is written as in a tag, because no document can
/// consist of an attribute. Errors: those of the output method, such as `SENR0001` for a function.
pub fn serialize(item: &Item, parameters: &Parameters) -> Result<ResultItem> {
    if let Some(text) = auto::json_node(item, parameters)? {
        return Ok(ResultItem { text, kind: ItemKind::Json.name(), document: String::new() });
    }
    if let Some((text, types)) = auto::with_value_types(item, parameters)? {
        let kind = format!("{} {types}", ItemKind::of(item, parameters).name());
        return Ok(ResultItem { text, kind, document: String::new() });
    }
    let whole = Sequence::One(item.clone());
    let is_attribute = item.as_node().is_some_and(|node| node.kind() == NodeKind::Attribute);
    let text = if parameters.is_auto {
        auto::item(item, parameters.indent)?
    } else if parameters.method == Method::Csv {
        csv::row(item, parameters, &QueryBudget::default())?
    } else if is_attribute && parameters.method != Method::Json {
        sequence(&whole, &Parameters { method: Method::Adaptive, ..parameters.clone() })?
    } else if parameters.item_separator.is_some() {
        sequence(&whole, &Parameters { item_separator: None, ..parameters.clone() })?
    } else {
        sequence(&whole, parameters)?
    };
    Ok(ResultItem { text, kind: ItemKind::of(item, parameters).name(), document: String::new() })
}

/// Stands for the type of a JSON number, which no query can name.
pub const JSON_NUMBER: &str = "JSON number";

/// The same for a JSON Boolean.
pub const JSON_BOOLEAN: &str = "JSON Boolean";

/// Type and lexical form of an atomic value.
#[must_use]
pub fn value_to_wire(value: &Atomic) -> (String, String) {
    let type_name = match value {
        Atomic::JsonNumber(_) => JSON_NUMBER,
        Atomic::JsonBoolean(_) => JSON_BOOLEAN,
        other => other.type_of().local_name(),
    };
    (type_name.to_owned(), value.to_str().to_string())
}

/// An atomic value from its type and lexical form. Error: the type is unknown, or has no such lexical form.
pub fn value_from_wire(type_name: &str, lexical: &str) -> Result<Atomic> {
    if type_name == JSON_NUMBER && json_number::is_valid(lexical) {
        return Ok(Atomic::JsonNumber(lexical.into()));
    }
    if type_name == JSON_BOOLEAN
        && let Ok(value) = lexical.parse()
    {
        return Ok(Atomic::JsonBoolean(value));
    }
    let name = if type_name.is_empty() { "string" } else { type_name.strip_prefix("xs:").unwrap_or(type_name) };
    let target = AtomicType::from_local_name(name)
        .ok_or_else(|| fail("XPST0051", format!("unknown atomic type {type_name}")))?;
    Atomic::string(lexical).cast_as(target, &|_| None)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn json_nodes_are_written_as_json_only_on_request() {
        let written = |text: &str, pre: u32, parameters: &Parameters| {
            let tree = phoenixmldb_xdm::json::parse_document(text.as_bytes(), &Default::default()).unwrap();
            let item = serialize(&Item::Node(phoenixmldb_xdm::Node { tree, pre }), parameters).unwrap();
            format!("{} {}", item.kind, item.text)
        };
        let json = r#"{"n":1.50}"#;
        let wanted = Parameters { json_nodes: true, ..auto::parameters(false) };
        assert_eq!(written(json, 0, &wanted), format!("json {json}"));
        assert_eq!(written(json, 2, &wanted), "json 1.50");
        assert_eq!(written(json, 3, &wanted), "attribute number");
        assert_eq!(written(json, 4, &wanted), "json 1.50");
        assert_eq!(written("<map/>", 1, &wanted), "element <map/>");
        assert_eq!(written(json, 2, &auto::parameters(false)), "element <n type=\"number\">1.50</n>");
    }

    #[test]
    fn values_keep_their_types_between_nodes() {
        for (type_name, lexical) in [
            ("integer", "12"),
            ("decimal", "1.50"),
            ("integer", "-1234567890123456789012345678901234567890123456789012345678901234567890"),
            ("decimal", "1234567890123456789012345678901234567890.1234567890123456789012345678901234567891"),
            ("double", "1.0E3"),
            (JSON_NUMBER, "1.50"),
            (JSON_BOOLEAN, "false"),
            ("string", "a b"),
            ("boolean", "true"),
            ("date", "2020-02-29"),
        ] {
            let value = value_from_wire(type_name, lexical).unwrap();
            let (again, text) = value_to_wire(&value);
            assert_eq!(again, type_name);
            assert_eq!(value_to_wire(&value_from_wire(&again, &text).unwrap()), (again, text));
        }
        assert!(value_from_wire("integer", "x").is_err());
        assert!(value_from_wire("nonsense", "x").is_err());
    }
}
