//! Translates the phases, patterns, rules and assertions of a schema.

use super::contexts::{ALL_NODES, add_candidates};
use super::documents::XSLT;
use super::outline::{Outline, count, kind};
use super::writer::{Check, Translation, Writer};
use super::xslt::{is_variable, name_of, unsupported};
use crate::element::Element;
use crate::error::SchemaError;
use crate::limits::SCHEMA_DEPTH_MAX;
use crate::sources::Sources;
use phoenixmldb_xquery::syntax::ast::{Expr, ExprKind, Span};
use phoenixmldb_xquery::syntax::parse_extended_xpath;
use phoenixmldb_xquery::xslt::is_pattern;
use std::collections::{BTreeSet, HashMap, HashSet};

/// The standard leaves roles to the application. These are the customary names of findings that are not errors.
const WARNING_ROLES: [&str; 8] =
    ["warning", "warn", "nonfatal", "caution", "info", "information", "informational", "hint"];

pub(crate) fn translate(uri: &str, phase: Option<&str>, sources: &mut Sources<'_>) -> Result<Translation, SchemaError> {
    translation(&Outline::load(uri, sources)?, phase, sources, false)
}

/// `is_lenient` is for a schema whose strict translation does not compile.
pub(crate) fn translation(
    schema: &Outline,
    phase: Option<&str>,
    sources: &mut Sources<'_>,
    is_lenient: bool,
) -> Result<Translation, SchemaError> {
    let phase = find_phase(schema, phase)?;
    let patterns = active_patterns(schema, phase)?;
    let below = |wanted| schema.children.iter().flat_map(move |child| child.all(wanted));
    let mut translator = Translator {
        writer: Writer::new(schema, sources)?,
        abstract_patterns: by_id(schema.all("pattern").filter(|pattern| pattern.is_abstract())),
        abstract_rules: by_id(below("rule").filter(|rule| rule.is_abstract())),
        diagnostics: by_id(below("diagnostic")),
        extending: Vec::new(),
        elements: 0,
        checks: Vec::new(),
        globals: HashMap::new(),
        aliases: Vec::new(),
        generated_names: 0,
    };
    translator.writer.is_lenient = is_lenient;
    translator.declarations(schema, phase, &patterns)?;
    let modes = patterns.into_iter().map(|pattern| translator.pattern(pattern)).collect::<Result<Vec<_>, _>>()?;
    let Translator { mut writer, checks, .. } = translator;
    writer.open(&schema.element, "template", &[("name", "_sch:main")])?;
    for Mode { name, candidates } in modes.into_iter().filter(|mode| !mode.candidates.is_empty()) {
        let nodes = Vec::from_iter(candidates).join(" | ");
        writer.leaf(&schema.element, "apply-templates", &[("mode", &name), ("select", &nodes)])?;
    }
    writer.close();
    // Templates that nothing invokes are meant for another implementation, and may not compile here.
    if writer.needs_templates {
        writer.parameters.clear();
        for template in schema.children.iter().filter(|child| child.element.name_in(XSLT) == "template") {
            writer.copy(&template.element)?;
        }
    }
    writer.finish(checks)
}

fn by_id<'s>(parts: impl Iterator<Item = &'s Outline>) -> HashMap<&'s str, &'s Outline> {
    parts.filter_map(|part| Some((part.id()?, part))).collect()
}

fn find_phase<'s>(schema: &'s Outline, wanted: Option<&str>) -> Result<Option<&'s Outline>, SchemaError> {
    let wanted = wanted.filter(|id| *id != "#DEFAULT").or_else(|| schema.element.attribute("defaultPhase"));
    let Some(id) = wanted.filter(|id| *id != "#ALL") else { return Ok(None) };
    schema.all("phase").find(|phase| phase.id() == Some(id)).map(Some).ok_or_else(|| {
        let known: Vec<&str> = schema.all("phase").filter_map(Outline::id).chain(["#ALL"]).collect();
        schema.element.invalid(format!("the phase {id} does not exist; use one of {}", known.join(", ")))
    })
}

fn active_patterns<'s>(schema: &'s Outline, phase: Option<&Outline>) -> Result<Vec<&'s Outline>, SchemaError> {
    let mut patterns: Vec<_> = schema.all("pattern").filter(|pattern| !pattern.is_abstract()).collect();
    if patterns.is_empty() {
        return Err(schema.element.invalid("the schema has no pattern, so it would accept every document"));
    }
    if let Some(phase) = phase {
        let (known, mut ids) = (by_id(schema.all("pattern")), HashSet::new());
        for active in phase.all("active") {
            ids.insert(referenced(&known, "pattern", active.element.required("pattern")?, &active.element)?.id());
        }
        patterns.retain(|pattern| ids.contains(&pattern.id()));
    }
    Ok(patterns)
}

fn referenced<'s>(
    known: &HashMap<&str, &'s Outline>,
    what: &str,
    id: &str,
    at: &Element,
) -> Result<&'s Outline, SchemaError> {
    known.get(id.trim()).copied().ok_or_else(|| at.invalid(format!("the {what} {id} does not exist")))
}

fn variables(parent: &Outline) -> impl Iterator<Item = &Element> {
    parent.children.iter().map(|child| &child.element).filter(|child| is_variable(child))
}

/// The template rules of one pattern.
struct Mode {
    name: String,
    /// Paths to the nodes that the rules are applied to.
    candidates: BTreeSet<String>,
}

/// A variable of the current pattern whose value differs from that of the global variable of its name.
struct Alias<'s> {
    name: &'s str,
    /// A reference to the global variable that has the value.
    value: String,
}

struct Translator<'s, 'a, 'l> {
    writer: Writer<'a, 'l>,
    abstract_patterns: HashMap<&'s str, &'s Outline>,
    abstract_rules: HashMap<&'s str, &'s Outline>,
    diagnostics: HashMap<&'s str, &'s Outline>,
    /// The rule that is being translated, and then the abstract rules through which it has come to the current assertion.
    extending: Vec<&'s Outline>,
    elements: usize,
    checks: Vec<Check>,
    /// The declaration that each global variable comes from.
    globals: HashMap<&'s str, &'s Element>,
    aliases: Vec<Alias<'s>>,
    generated_names: usize,
}

impl<'s> Translator<'s, '_, '_> {
    fn declarations(
        &mut self,
        schema: &'s Outline,
        phase: Option<&'s Outline>,
        patterns: &[&'s Outline],
    ) -> Result<(), SchemaError> {
        let parameters = schema.all("param").map(|parameter| &parameter.element);
        // The reference implementation makes the variables of patterns global, and schemas rely on that.
        let scopes = phase.into_iter().chain([schema]).chain(patterns.iter().copied());
        for variable in parameters.chain(scopes.flat_map(variables)) {
            if std::ptr::eq(*self.globals.entry(name_of(variable)?).or_insert(variable), variable) {
                self.writer.variable(variable)?;
            }
        }
        for Outline { element, .. } in &schema.children {
            match element.name_in(XSLT) {
                "" | "variable" | "param" | "output" | "template" => {}
                // Findings would refer to a stripped copy of the document.
                "strip-space" => return Err(unsupported(element)),
                "key" => self.key(element)?,
                _ => self.writer.copy(element)?,
            }
        }
        self.writer.regexp_test(&schema.element)
    }

    /// Like the context of a rule, the `match` of a key in a stored schema may be any path.
    fn key(&mut self, key: &Element) -> Result<(), SchemaError> {
        let parsed = parse_extended_xpath(key.required("match")?, Span::default());
        if parsed.ok().is_none_or(|expr| is_pattern(&expr)) {
            return self.writer.copy(key);
        }
        let pattern = self.match_pattern(key, "match", &mut BTreeSet::new())?;
        let values = self.writer.expression(key, "use")?;
        self.writer.leaf(key, "key", &[("name", name_of(key)?), ("match", &pattern), ("use", &values)])
    }

    fn new_name(&mut self) -> String {
        self.generated_names += 1;
        format!("_sch:n{}", self.generated_names)
    }

    fn declare_aliases(&mut self, at: &Element) -> Result<(), SchemaError> {
        for Alias { name, value } in &self.aliases {
            self.writer.leaf(at, "variable", &[("name", name), ("select", value)])?;
        }
        Ok(())
    }

    /// Starts a global variable whose content sees the variables of the current pattern. Returns a reference to it.
    fn open_global(&mut self, at: &Element) -> Result<String, SchemaError> {
        let name = self.new_name();
        self.writer.open(at, "variable", &[("name", &name), ("as", "item()*")])?;
        self.declare_aliases(at)?;
        Ok(format!("${name}"))
    }

    fn pattern_variable(&mut self, variable: &'s Element) -> Result<(), SchemaError> {
        let name = name_of(variable)?;
        let is_global = self.globals.get(name).is_some_and(|global| std::ptr::eq(*global, variable));
        if is_global && self.aliases.is_empty() && self.writer.parameters.is_empty() {
            return Ok(());
        }
        let value = self.open_global(variable)?;
        self.writer.variable(variable)?;
        self.writer.leaf(variable, "sequence", &[("select", &format!("${name}"))])?;
        self.writer.close();
        self.aliases.push(Alias { name, value });
        Ok(())
    }

    /// The match pattern for a rule or key. A path that XSLT cannot match is evaluated in a variable instead.
    fn match_pattern(
        &mut self,
        rule: &Element,
        attribute: &str,
        candidates: &mut BTreeSet<String>,
    ) -> Result<String, SchemaError> {
        let text = self.writer.expression(rule, attribute)?;
        let parsed = parse_extended_xpath(&text, Span::default())
            .map_err(|error| rule.error(&error.code.local, format!("in {attribute}: {}", error.message)))?;
        let is_alias = |expr: &Expr| {
            let ExprKind::Variable(name) = &expr.kind else { return false };
            let name = name.to_string();
            self.aliases.iter().any(|alias| alias.name == name)
        };
        if is_pattern(&parsed) && parsed.find(is_alias).is_none() {
            add_candidates(&parsed, candidates);
            return Ok(text);
        }
        let is_current = |expr: &Expr| matches!(&expr.kind, ExprKind::Call { name, .. } if name.local == "current");
        let (origins, nodes) = if parsed.find(is_current).is_some() {
            (ALL_NODES, format!(". intersect ancestor-or-self::node()/({text})"))
        } else if matches!(&parsed.kind, ExprKind::Path(path) if path.absolute) {
            ("/", text)
        } else {
            ("/", format!("//({text})"))
        };
        let reference = self.open_global(rule)?;
        self.writer.open(rule, "variable", &[("name", "_sch:nodes"), ("as", "node()*")])?;
        self.writer.open(rule, "for-each", &[("select", origins)])?;
        self.writer.leaf(rule, "sequence", &[("select", &nodes)])?;
        self.writer.close();
        self.writer.close();
        // The engine searches the result of a path without scanning it.
        self.writer.leaf(rule, "sequence", &[("select", "$_sch:nodes/self::node()")])?;
        self.writer.close();
        candidates.insert(reference.clone());
        Ok(reference)
    }

    fn pattern(&mut self, instance: &'s Outline) -> Result<Mode, SchemaError> {
        let pattern = match instance.element.attribute("is-a") {
            Some(id) => referenced(&self.abstract_patterns, "abstract pattern", id, &instance.element)?,
            None => instance,
        };
        if let Some(part) = [instance, pattern].iter().find(|part| part.element.attribute("documents").is_some()) {
            return Err(part.element.error(SchemaError::UNSUPPORTED, "a pattern cannot validate other documents"));
        }
        pattern.children.iter().try_for_each(|child| count(&mut self.elements, &child.element))?;
        self.writer.parameters.clear();
        for Outline { element, .. } in pattern.all("param").chain(instance.all("param")) {
            self.writer
                .parameters
                .insert(element.required("name")?.trim().to_owned(), element.required("value")?.to_owned());
        }
        // Several patterns may use the same id for their own abstract rules.
        self.abstract_rules.extend(by_id(pattern.all("rule").filter(|rule| rule.is_abstract())));
        self.aliases.clear();
        variables(pattern).try_for_each(|variable| self.pattern_variable(variable))?;
        let mut mode = Mode { name: self.new_name(), candidates: BTreeSet::new() };
        for (number, rule) in pattern.all("rule").filter(|rule| !rule.is_abstract()).enumerate() {
            let at = &rule.element;
            let context = self.match_pattern(at, "context", &mut mode.candidates)?;
            // Within a pattern, only the first rule that matches a node applies to it.
            let priority = (pattern.children.len() - number).to_string();
            self.writer.open(at, "template", &[("match", &context), ("mode", &mode.name), ("priority", &priority)])?;
            // The position among the candidates must not be visible.
            self.writer.open(at, "for-each", &[("select", ".")])?;
            self.declare_aliases(at)?;
            self.rule(rule)?;
            self.writer.close();
            self.writer.close();
        }
        // Even with `deep-skip`, the built-in rule for a document node would visit its children.
        self.writer.leaf(&pattern.element, "template", &[("match", "/"), ("mode", &mode.name), ("priority", "0")])?;
        self.writer.leaf(&pattern.element, "mode", &[("name", &mode.name), ("on-no-match", "deep-skip")])?;
        Ok(mode)
    }

    /// Writes the content of a rule.
    fn rule(&mut self, rule: &'s Outline) -> Result<(), SchemaError> {
        if self.extending.iter().any(|outer| std::ptr::eq(*outer, rule)) {
            return Err(rule.element.invalid("the rule extends itself"));
        }
        if self.extending.len() == SCHEMA_DEPTH_MAX {
            return Err(rule.element.too_deep("abstract rules"));
        }
        self.extending.push(rule);
        for Outline { element, .. } in &rule.children {
            count(&mut self.elements, element)?;
            match kind(element) {
                "assert" | "report" => self.assertion(element)?,
                "extends" => {
                    self.rule(referenced(&self.abstract_rules, "abstract rule", element.required("rule")?, element)?)?;
                }
                _ if is_variable(element) => self.writer.variable(element)?,
                _ if element.name().uri == XSLT => return Err(unsupported(element)),
                _ => {}
            }
        }
        self.extending.pop();
        Ok(())
    }

    /// The innermost element that states a known severity decides.
    fn is_warning(&self, assertion: &Element) -> bool {
        let owners = std::iter::once(assertion).chain(self.extending.iter().rev().map(|rule| &rule.element));
        let stated = owners.flat_map(|owner| ["severity", "role", "flag"].map(|name| owner.attribute(name))).flatten();
        stated
            .map(|role| role.trim().to_lowercase())
            .take_while(|role| role != "error" && role != "fatal")
            .any(|role| WARNING_ROLES.contains(&role.as_str()))
    }

    fn assertion(&mut self, assertion: &Element) -> Result<(), SchemaError> {
        let check = self.checks.len();
        let code = assertion.attribute("id").unwrap_or(kind(assertion)).to_owned();
        self.checks.push(Check { code, is_warning: self.is_warning(assertion), element: assertion.clone() });
        let test = self.writer.expression(assertion, "test")?;
        // A dynamic error becomes a finding, so that the other assertions still run.
        self.writer.open(assertion, "try", &[])?;
        self.writer.open(assertion, "choose", &[])?;
        self.writer.open(assertion, "when", &[("test", &test)])?;
        if kind(assertion) == "assert" {
            self.writer.close();
            self.writer.open(assertion, "otherwise", &[])?;
        }
        self.finding(assertion, check)?;
        self.writer.close();
        self.writer.close();
        let failure = format!("_sch:report({check}, ., $_err:description, local-name-from-QName($_err:code))");
        self.writer.leaf(assertion, "catch", &[("select", &failure)])?;
        self.writer.close();
        Ok(())
    }

    fn finding(&mut self, assertion: &Element, check: usize) -> Result<(), SchemaError> {
        let mut subject = ".";
        let rule = &self.extending[0].element;
        if let Some(owner) = [assertion, rule].into_iter().find(|each| each.attribute("subject").is_some()) {
            let nodes = self.writer.expression(owner, "subject")?;
            self.writer.leaf(owner, "variable", &[("name", "_sch:subject"), ("select", &nodes)])?;
            subject = "($_sch:subject, .)";
        }
        self.writer.open(assertion, "variable", &[("name", "_sch:message"), ("as", "item()*")])?;
        self.writer.open(assertion, "value-of", &[])?;
        self.writer.message(assertion)?;
        for id in assertion.attribute("diagnostics").unwrap_or_default().split_whitespace() {
            self.writer.text(assertion, " ")?;
            self.writer.message(&referenced(&self.diagnostics, "diagnostic", id, assertion)?.element)?;
        }
        self.writer.close();
        self.writer.close();
        let report = format!("_sch:report({check}, {subject}, $_sch:message, ())");
        self.writer.leaf(assertion, "sequence", &[("select", &report)])
    }
}
