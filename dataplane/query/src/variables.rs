//! The values of external variables, from the types and texts that clients send.

use crate::request::QueryRequest;
use phoenixmldb_protocol::items::value_from_wire;
use phoenixmldb_runtime::blocking::run_blocking;
use phoenixmldb_xdm::atomic::{Moment, json_number};
use phoenixmldb_xdm::error::Result;
use phoenixmldb_xdm::{Item, QName, Sequence};
use phoenixmldb_xquery::{DynamicContext, NoResolver, Options, Query};
use std::sync::Arc;

/// One item of a variable as a client sends it.
#[derive(Clone, Copy, Debug)]
pub struct Value<'a> {
    /// An atomic type, `document-node()`, `element()` or `json`. Empty for a string. `files` is a JSON array of
    /// pairs of a name and Base64, which becomes a map, and `error-code` is a name with a predeclared prefix or a URI.
    pub type_name: &'a str,
    pub text: &'a str,
}

impl Value<'_> {
    fn parse(self) -> Result<Sequence> {
        // The standard functions define the conversions, and already limit nesting and entity expansion.
        let conversion = match self.type_name {
            "document-node()" => "parse-xml(.)",
            "element()" => "parse-xml(.)/*",
            "files" => "map:merge(parse-json(.)?* ! map:entry(?1, xs:base64Binary(?2)))",
            "error-code" => {
                "if (starts-with(., 'Q{')) then QName(substring-before(substring(., 3), '}'), substring-after(., '}')) else xs:QName(.)"
            }
            "json" if json_number::is_valid(self.text) => return Ok(json_number::typed(self.text).into()),
            "json" => "parse-json(., map { 'number-format': 'adaptive', 'keep-control-characters': true() })",
            atomic => return Ok(value_from_wire(atomic, self.text)?.into()),
        };
        let mut context = DynamicContext::new(Moment::DEFAULT, Arc::new(NoResolver));
        context.context_item = Some(Item::string(self.text.trim_start_matches('\u{feff}')));
        Query::compile(conversion, &Options::default(), &NoResolver)?.run(&context)
    }
}

impl QueryRequest {
    /// Binds an external variable. Error: a type is unknown, or a text is not valid for its type.
    pub fn bind(&mut self, name: QName, values: &[Value<'_>]) -> Result<()> {
        let bytes = values.iter().map(|value| value.text.len()).sum();
        self.variable_bytes += bytes;
        let parsed: Vec<Sequence> =
            run_blocking(bytes, || values.iter().map(|value| value.parse()).collect::<Result<_>>())?;
        let items: Vec<Item> = parsed.iter().flat_map(Sequence::iter).collect();
        // Clients pass null as no values. For an endpoint, that is an omitted parameter, and null is passed as JSON.
        if items.is_empty() && (self.invocation.is_none() || !values.is_empty()) {
            self.structured_variables.push((name.clone(), Sequence::Null));
        }
        match items.iter().map(|item| item.as_atomic().cloned()).collect() {
            Some(atomic) => self.variables.push((name, atomic)),
            None => self.structured_variables.push((name, Sequence::from(items))),
        }
        Ok(())
    }
}
