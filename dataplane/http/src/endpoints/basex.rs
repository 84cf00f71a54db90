//! What is different about the query of a resource function in the BaseX dialect.

use phoenixmldb_xquery::context::REST_NAMESPACE;
use phoenixmldb_xquery::interface::Interface;
use std::collections::BTreeMap;

/// With its annotations, BaseX chooses how a request body is parsed.
pub(super) const INPUT_NAMESPACE: &str = "http://basex.org/modules/input";

/// The serialization parameters of BaseX that only affect the layout.
const IGNORED_PARAMETERS: [&str; 6] = ["binary", "indent-attributes", "indents", "limit", "newline", "tabulator"];

pub(super) fn escaped(text: &str) -> String {
    text.replace('&', "&amp;").replace('"', "&quot;").replace('{', "&#123;").replace('}', "&#125;")
}

/// The options of the conversions around a call.
#[derive(Default)]
pub(super) struct Conversions {
    /// The parser options for each format of a body.
    pub(super) input: BTreeMap<String, String>,
    method: String,
    json_output: String,
}

impl Conversions {
    /// Takes the parameters that only BaseX has from `output`, and adds its defaults.
    pub(super) fn adapt(&mut self, output: &mut BTreeMap<String, String>) {
        self.method = output.get("method").cloned().unwrap_or_default();
        self.json_output = output.remove("json").unwrap_or_default();
        output.retain(|name, _| !IGNORED_PARAMETERS.contains(&name.as_str()));
        if !["html", "xhtml"].contains(&self.method.as_str()) {
            return;
        }
        let version = (!output.contains_key("version")).then_some(("html-version", "4.01"));
        for (name, value) in [("media-type", "text/html"), ("escape-uri-attributes", "no")].into_iter().chain(version) {
            output.entry(name.to_owned()).or_insert_with(|| value.to_owned());
        }
    }

    /// The argument for the request body, which `variable` has.
    pub(super) fn body(&self, variable: &str) -> String {
        let [json, csv] = ["json", "csv"].map(|format| escaped(self.input.get(format).map_or("", String::as_str)));
        format!("Q{{{REST_NAMESPACE}}}input({variable}, \"{json}\", \"{csv}\")")
    }

    /// The end of a query that makes this call of a function of a module.
    pub(super) fn around(&self, call: &str, module: &Interface) -> String {
        let mut directive = module.directive.clone().unwrap_or_default();
        if let Some(namespace) = &module.library_namespace {
            directive.imports =
                directive.location.take().map(|file| (namespace.to_string(), file)).into_iter().collect();
        }
        let [method, json] = [&self.method, &self.json_output].map(|text| escaped(text));
        format!("Q{{{REST_NAMESPACE}}}output({call}, \"{method}\", \"{json}\"){directive}")
    }
}
