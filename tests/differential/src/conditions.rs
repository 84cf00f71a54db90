//! The lower half of the grammar: values, conditions, keys, and filtered collections.
//!
//! A `node` parameter is an expression for the root element of one document, such as `.` or `$v1`.

use crate::case::Variable;
use crate::random::Random;
use crate::schema::{Domain, Entity, Field, WORDS};

const GENERAL: [&str; 9] = ["=", "=", "=", "=", "<", "<=", ">", ">=", "!="];

/// One query while it is being generated.
pub(crate) struct Draft<'a> {
    pub(crate) random: &'a mut Random,
    pub(crate) declarations: Vec<String>,
    pub(crate) variables: Vec<Variable>,
    /// Local variables in scope that hold one value of a domain.
    pub(crate) locals: Vec<(String, Domain)>,
    names: usize,
}

pub(crate) fn below(node: &str, path: &str) -> String {
    if node == "." { path.to_owned() } else { format!("{node}/{path}") }
}

/// The value comparison that corresponds to a general one.
fn value_operator(general: &str) -> &'static str {
    match general {
        "=" => "eq",
        "<" => "lt",
        "<=" => "le",
        ">" => "gt",
        ">=" => "ge",
        _ => "ne",
    }
}

impl<'a> Draft<'a> {
    pub(crate) const fn new(random: &'a mut Random) -> Self {
        Self { random, declarations: Vec::new(), variables: Vec::new(), locals: Vec::new(), names: 0 }
    }

    pub(crate) fn name(&mut self, prefix: &str) -> String {
        self.names += 1;
        format!("{prefix}{}", self.names)
    }

    pub(crate) fn pick(&mut self, texts: &[&'static str]) -> &'static str {
        self.random.pick(texts)
    }

    pub(crate) fn external(&mut self, type_name: &'static str, values: Vec<String>) -> String {
        let name = self.name("e");
        let declared = if self.random.one_in(2) { format!(" as xs:{type_name}*") } else { String::new() };
        self.declarations.push(format!("declare variable ${name}{declared} external;"));
        self.variables.push(Variable { name: name.clone(), type_name, values });
        format!("${name}")
    }

    /// Declares a prolog variable. Its value must not use local variables.
    pub(crate) fn global(&mut self, value: &str) -> String {
        let name = self.name("$g");
        self.declarations.push(format!("declare variable {name} := {value};"));
        name
    }

    /// Generates something that does not see the local variables.
    pub(crate) fn closed<T>(&mut self, inside: impl FnOnce(&mut Self) -> T) -> T {
        let locals = std::mem::take(&mut self.locals);
        let made = inside(self);
        self.locals = locals;
        made
    }

    /// Generates something in whose scope a variable holds a value of a domain.
    pub(crate) fn with_local<T>(&mut self, name: &str, domain: Domain, inside: impl FnOnce(&mut Self) -> T) -> T {
        self.locals.push((name.to_owned(), domain));
        let made = inside(self);
        self.locals.pop();
        made
    }

    /// One of the spellings of a constant.
    pub(crate) fn constant(&mut self, type_name: &'static str, text: String) -> String {
        let literal = match type_name {
            "string" => format!("'{text}'"),
            "decimal" | "integer" => text.clone(),
            _ => format!("xs:{type_name}('{text}')"),
        };
        match self.random.below(12) {
            0 | 1 => self.external(type_name, vec![text]),
            2 => format!("xs:{type_name}({})", self.external("string", vec![text])),
            3 => self.global(&literal),
            4 => format!("shop:same({literal})"),
            5 => format!("map {{ 'k': {literal} }}?k"),
            6 if type_name == "string" => format!("normalize-space(' ' || {literal})"),
            _ => literal,
        }
    }

    pub(crate) fn value(&mut self, domain: Domain) -> String {
        if let Some((name, _)) = self.locals.iter().rev().find(|(_, of)| *of == domain) {
            return name.clone();
        }
        let text = match domain {
            Domain::Scores => self.pick(&["1", "2", "10", "-3.5", "INF", "NaN"]).to_owned(),
            _ => domain.value(self.random),
        };
        self.constant(domain.type_name(), text)
    }

    /// Up to four values.
    pub(crate) fn values(&mut self, domain: Domain) -> String {
        let count = self.random.below(5);
        if domain != Domain::Scores && self.random.one_in(3) {
            let values = (0..count).map(|_| domain.value(self.random)).collect();
            return self.external(domain.type_name(), values);
        }
        format!("({})", (0..count).map(|_| self.value(domain)).collect::<Vec<_>>().join(", "))
    }

    /// Prefers a field that a local variable can be compared with.
    pub(crate) fn field(&mut self, entity: &Entity) -> Field {
        let local =
            self.locals.last().and_then(|(_, domain)| entity.fields.iter().find(|field| field.domain == *domain));
        local.copied().filter(|_| !self.random.one_in(4)).unwrap_or_else(|| self.random.pick(entity.fields))
    }

    pub(crate) fn nodes(&mut self, node: &str, field: Field) -> String {
        below(node, self.pick(field.paths))
    }

    /// The values of nodes, converted to the type of their field. `is_single`: there is at most one node.
    pub(crate) fn typed(&mut self, nodes: &str, domain: Domain, is_single: bool) -> String {
        let cast = format!("xs:{}", domain.type_name());
        let function = match domain {
            Domain::Scores => "number",
            Domain::Keys(..) | Domain::Words if self.random.one_in(2) => "string",
            Domain::Decimals | Domain::Integers if self.random.one_in(2) => self.pick(&["number", "xs:double"]),
            _ => &cast,
        };
        match self.random.below(if is_single { 6 } else { 2 }) {
            0 => format!("{nodes}/{function}(.)"),
            1 => format!("({nodes} ! {function}(.))"),
            2 if function == cast => format!("({nodes} cast as {cast}?)"),
            _ => format!("{function}({nodes})"),
        }
    }

    fn comparison(&mut self, nodes: &str, domain: Domain, is_single: bool) -> String {
        let is_text = domain.type_name() == "string";
        let is_typed = domain == Domain::Scores || self.random.one_in(3);
        let left = match is_typed {
            true => self.typed(nodes, domain, is_single),
            false if self.random.one_in(8) => format!("data({nodes})"),
            false => nodes.to_owned(),
        };
        let operator = self.pick(&GENERAL);
        let (operator, right) = match self.random.below(6) {
            0 | 1 if is_single && (is_typed || is_text) => (value_operator(operator), self.value(domain)),
            2 => (operator, self.values(domain)),
            _ => (operator, self.value(domain)),
        };
        if self.random.one_in(5) { format!("{right} {operator} {left}") } else { format!("{left} {operator} {right}") }
    }

    /// A condition on at most one node.
    fn test(&mut self, node: &str, domain: Domain) -> String {
        let is_text = domain.type_name() == "string";
        let prefix: String = domain.value(self.random).chars().take(self.random.below(4)).collect();
        match self.random.below(12) {
            0 if is_text => format!("starts-with({node}, {})", self.constant("string", prefix)),
            1 if is_text => format!("substring({node}, 1, 2) {} '{prefix}'", self.pick(&GENERAL)),
            2 if is_text => format!("map:contains(map {{ {}: 1 }}, string({node}))", self.value(domain)),
            3 if is_text => format!("{}({node}, '{prefix}')", self.pick(&["contains", "ends-with"])),
            4 | 5 => {
                let typed = if domain == Domain::Scores { format!("number({node})") } else { node.to_owned() };
                format!("({typed} >= {} and {typed} < {})", self.value(domain), self.value(domain))
            }
            _ => self.comparison(node, domain, true),
        }
    }

    fn search(&mut self, node: &str) -> String {
        let note = below(node, self.pick(&["note", "note/b", "note/text()", "note//text()", ".//text()", "*/text()"]));
        let word = self.pick(&WORDS[..6]).to_owned();
        let word = self.constant("string", word);
        match self.random.below(4) {
            0 => format!("ft:contains({note}, {word})"),
            1 => format!("{note} contains text {{ {word} }} using stemming"),
            2 => format!("{note} contains text {{ {word}, 'car' }} {}", self.pick(&["any", "all"])),
            _ => format!("{note} contains text {{ {word} }}"),
        }
    }

    fn simple_condition(&mut self, node: &str, entity: &Entity) -> String {
        let field = self.field(entity);
        let (nodes, domain) = (self.nodes(node, field), field.domain);
        let variable = self.name("$v");
        match self.random.below(16) {
            0 => self.pick(&["#", "exists(#)", "not(empty(#))", "empty(#)", "count(#) > 1"]).replace('#', &nodes),
            1 => format!("{nodes}[{}]", self.test(".", domain)),
            2 => format!("exists({nodes}[{}][{}])", self.test(".", domain), self.test(".", domain)),
            3 | 4 => {
                let quantifier = self.pick(&["some", "some", "some", "every"]);
                format!("({quantifier} {variable} in {nodes} satisfies {})", self.test(&variable, domain))
            }
            5 => {
                format!("(let {variable} := {nodes} return {})", self.comparison(&variable, domain, !field.is_repeated))
            }
            6 if entity.container == "orders" => self.search(node),
            7 => format!("({} or {})", self.comparison(&nodes, domain, false), self.comparison(&nodes, domain, false)),
            8 | 9 => self.idiomatic_condition(node, entity),
            _ if field.is_repeated => self.comparison(&nodes, domain, false),
            _ => self.test(&nodes, domain),
        }
    }

    pub(crate) fn condition(&mut self, node: &str, entity: &Entity) -> String {
        let first = self.simple_condition(node, entity);
        match self.random.below(18) {
            0 | 1 => format!("{first} and {}", self.condition(node, entity)),
            2 => format!("({first} or {})", self.condition(node, entity)),
            3 => format!("not({first})"),
            4 => format!("({} = '' or {first})", self.value(Domain::Words)),
            5 => format!("(if ({}) then {first} else {})", self.value(Domain::Words), self.condition(node, entity)),
            6 => format!("(if ({first}) then {} else false())", self.condition(node, entity)),
            7 => {
                let function = self.name("local:test");
                let body = self.closed(|this| this.condition("$node", entity));
                let declared = self.pick(&["", " as element()"]);
                self.declarations.push(format!("declare function {function}($node{declared}) {{ boolean({body}) }};"));
                format!("{function}({node})")
            }
            _ => first,
        }
    }

    /// At most one value of a document, to sort or group by.
    pub(crate) fn key(&mut self, node: &str, entity: &Entity) -> String {
        let field = self.random.pick(entity.fields);
        let root = if self.random.one_in(5) { self.root_element(node) } else { node.to_owned() };
        let nodes = self.nodes(&root, field);
        let one = if field.is_repeated { format!("({nodes})[1]") } else { nodes.clone() };
        match self.random.below(8) {
            0 => format!("count({nodes})"),
            1 => format!("substring({one}, 1, 2)"),
            2..=4 => one,
            _ => self.typed(&one, field.domain, true),
        }
    }

    /// The root elements of all documents of a container.
    pub(crate) fn all(&mut self, entity: &Entity) -> String {
        let root = self.pick(entity.roots);
        let plain = format!("collection('{}'){root}", entity.container);
        match self.random.below(14) {
            0 => format!("shop:{}()", entity.container),
            1 => self.global(&plain),
            2 => format!("{}{root}", self.global(&format!("collection('{}')", entity.container))),
            3 => format!("collection({}){root}", self.constant("string", entity.container.to_owned())),
            _ => plain,
        }
    }

    /// The root elements of some documents, as an expression that a step or predicate can follow.
    pub(crate) fn some(&mut self, entity: &Entity) -> String {
        let variable = self.name("$v");
        match self.random.below(21) {
            0..=2 => self.all(entity),
            3 | 4 => {
                let all = self.all(entity);
                format!("(for {variable} in {all} where {} return {variable})", self.condition(&variable, entity))
            }
            5 => {
                let (all, condition) = (self.all(entity), self.condition(&variable, entity));
                format!("(for {variable} in {all} return if ({condition}) then {variable} else ())")
            }
            6 => {
                format!("(let {variable} := {} return {variable}[{}])", self.some(entity), self.condition(".", entity))
            }
            7 => format!("collection('{}')[*[{}]]/*", entity.container, self.condition(".", entity)),
            8 => format!("shop:{}({})", entity.singular, self.values(entity.fields[0].domain)),
            9 | 10 => {
                let (function, domain) = (self.name("local:find"), self.field(entity).domain);
                let body = self.closed(|this| this.with_local("$wanted", domain, |this| this.some(entity)));
                let declared =
                    if self.random.one_in(2) { format!(" as xs:{}", domain.type_name()) } else { String::new() };
                let result = self.pick(&["", " as element()*"]);
                self.declarations.push(format!("declare function {function}($wanted{declared}){result} {{ {body} }};"));
                format!("{function}({})", self.value(domain))
            }
            11 => {
                let operator = self.pick(&["|", "|", "intersect", "except", ","]);
                format!("({} {operator} {})", self.some(entity), self.some(entity))
            }
            12 => format!("({})[{}]", self.some(entity), self.condition(".", entity)),
            13 if ["orders", "products"].contains(&entity.container) => self.identified(entity),
            _ => format!("{}[{}]", self.all(entity), self.condition(".", entity)),
        }
    }
}
