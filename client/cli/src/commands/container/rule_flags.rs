//! The flags for the schemas and default namespaces of a container.

use crate::output::printable;
use phoenixmldb_client::v1::{ContainerRules, IgnoredChecks, RulesChange, ValidationMode};

#[derive(clap::Args)]
pub(crate) struct RuleFlags {
    /// Validate writes against this stored XML Schema, RELAX NG schema, DTD, JSON Schema or Schematron schema; repeatable, once per language
    #[arg(long, value_name = "CONTAINER/NAME", value_parser = printable)]
    schema: Vec<String>,
    /// Use this Schematron phase instead of the default one
    #[arg(long, value_name = "NAME", value_parser = printable)]
    phase: Option<String>,
    /// Leave out this check: missing-id, duplicate-id or embedded-rules; repeatable; none restores them all
    #[arg(long, value_name = "CHECK", value_parser = printable, value_delimiter = ',')]
    ignore: Vec<String>,
    /// Store invalid documents, and report their violations as warnings
    #[arg(long)]
    warn: bool,
    /// Reject invalid documents; the default with --schema
    #[arg(long, conflicts_with = "warn")]
    strict: bool,
    /// Bind a prefix for queries and index definitions; =URI is the default element namespace; repeatable
    #[arg(long, value_name = "PREFIX=URI", value_parser = binding)]
    namespace: Vec<(String, String)>,
}

#[derive(Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
enum Language {
    All,
    // A container has only one of these grammars at a time.
    #[value(aliases = ["rng", "rnc", "dtd"])]
    Xsd,
    Json,
    #[value(alias = "sch")]
    Schematron,
}

#[derive(clap::Args, Default)]
pub(crate) struct RemovalFlags {
    /// Remove all schemas, or that of one language; xsd, rng, rnc and dtd each remove the XML Schema, RELAX NG schema or DTD
    #[arg(long, value_name = "LANGUAGE", num_args = 0..=1, require_equals = true, default_missing_value = "all")]
    no_schema: Vec<Language>,
    /// Remove all default namespaces; --namespace PREFIX= removes one
    #[arg(long)]
    no_namespaces: bool,
}

fn binding(text: &str) -> Result<(String, String), String> {
    let (prefix, uri) = text.split_once('=').ok_or("expected PREFIX=URI, or =URI for the default element namespace")?;
    Ok((printable(prefix)?, printable(uri)?))
}

impl RuleFlags {
    /// The default value if no flag is given.
    pub(super) fn into_change(self, removal: &RemovalFlags) -> RulesChange {
        let removed = |language| removal.no_schema.contains(&language).then(String::new);
        let mode = match (self.warn, self.strict || !self.schema.is_empty()) {
            (true, _) => ValidationMode::Warn,
            (false, true) => ValidationMode::Strict,
            (false, false) => ValidationMode::Unspecified,
        };
        let rules = ContainerRules {
            xml_schema: removed(Language::Xsd),
            json_schema: removed(Language::Json),
            schematron: removed(Language::Schematron),
            schematron_phase: self.phase,
            ignored_checks: IgnoredChecks::unless_empty(self.ignore).map(|mut checks| {
                checks.names.retain(|name| name != "none");
                checks
            }),
            validation_mode: mode.into(),
            namespaces: self.namespace.into_iter().collect(),
            schema_digest: String::new(),
        };
        RulesChange {
            rules: Some(rules).filter(|rules| *rules != ContainerRules::default()),
            schemas: self.schema,
            clear_schemas: removal.no_schema.contains(&Language::All),
            clear_namespaces: removal.no_namespaces,
            ..RulesChange::default()
        }
    }
}
