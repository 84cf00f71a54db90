//! The upper half of the grammar: lists, pages, aggregates, groups, joins and updates.

use crate::case::Case;
use crate::conditions::Draft;
use crate::random::Random;
use crate::schema::{
    CUSTOMERS, Domain, EVENTS, Entity, LINKS, Link, MODULE_NAMESPACE, ORDERS, PRODUCTS, READINGS, Write, events,
};

const CASE_BLIND: &str = "'http://www.w3.org/2005/xpath-functions/collation/html-ascii-case-insensitive'";

/// Generates writes and queries. Equal seeds give equal sequences.
pub struct Generator {
    random: Random,
}

impl Generator {
    #[must_use]
    pub fn new(seed: u64) -> Self {
        Self { random: Random::new(seed) }
    }

    /// The initial content of all containers.
    pub fn documents(&mut self) -> Vec<Write> {
        let all = [&ORDERS, &CUSTOMERS, &PRODUCTS, &READINGS].into_iter();
        let numbered = all.flat_map(|entity| (0..entity.documents).map(move |number| (entity, number)));
        numbered.map(|(entity, number)| entity.put(&mut self.random, number)).chain(events()).collect()
    }

    pub fn write(&mut self) -> Write {
        let entity = entity(&mut self.random);
        let number = self.random.below(entity.documents);
        let put = entity.put(&mut self.random, number);
        if self.random.one_in(6) { Write { text: None, ..put } } else { put }
    }

    pub fn query(&mut self) -> Case {
        let mut draft = Draft::new(&mut self.random);
        let body = if draft.random.one_in(50) { draft.large_join() } else { draft.wrapped() };
        draft.finish(&body)
    }

    pub fn update(&mut self) -> Case {
        let mut draft = Draft::new(&mut self.random);
        let body = draft.update();
        draft.finish(&body)
    }
}

fn entity(random: &mut Random) -> &'static Entity {
    random.pick(&[&ORDERS, &ORDERS, &ORDERS, &ORDERS, &CUSTOMERS, &PRODUCTS, &READINGS, &READINGS])
}

impl Draft<'_> {
    fn finish(self, body: &str) -> Case {
        let rest = format!("{}\n{body}", self.declarations.join("\n"));
        let mut text = "declare namespace c = 'urn:test:customers'; declare namespace x = 'urn:x';".to_owned();
        if rest.contains("shop:") {
            text += &format!(" import module namespace shop = '{MODULE_NAMESPACE}';");
        }
        match self.random.below(40) {
            0 => text += &format!(" declare default collation {CASE_BLIND};"),
            1 => text += " declare default order empty greatest;",
            _ => {}
        }
        Case { text: format!("{text}\n{rest}"), variables: self.variables }
    }

    fn count(&mut self, below: usize) -> String {
        let count = self.random.below(below).to_string();
        self.constant("integer", count)
    }

    /// A predicate without a focus. Only a number is a position; any other value counts by its truth.
    fn position(&mut self) -> String {
        let digit = self.random.below(6).to_string();
        match self.random.below(8) {
            0 | 1 => self.constant("untypedAtomic", digit),
            2 => format!("data(<n>{digit}</n>)"),
            3 => self.constant("string", digit),
            4 => self.constant("double", digit),
            _ => self.constant("integer", digit),
        }
    }

    /// A join that is too large for the coordinator, so that the shards get the other side or join their own documents.
    fn large_join(&mut self) -> String {
        let other = self.pick(&[EVENTS, EVENTS, "readings"]);
        let operator = self.pick(&["=", "eq"]);
        let pairs = format!(
            "for $a in collection('{EVENTS}')/map, $b in collection('{other}')/map where $a/sensor {operator} $b/sensor"
        );
        match self.random.below(3) {
            0 => format!("count({pairs} return $b)"),
            1 => format!("sum({pairs} return $a/number)"),
            _ => format!("{pairs} return $a/number || ' ' || $b/sensor"),
        }
    }

    /// A query in the surroundings that applications give it.
    fn wrapped(&mut self) -> String {
        let variable = self.name("$v");
        match self.random.below(24) {
            0 => format!("<r>{{ {} }}</r>", self.body()),
            1 => format!("<z:r xmlns:z='urn:z'>{{ {} }}</z:r>", self.body()),
            2 => format!("({}) ! <r xmlns='urn:r'>{{ . }}</r>", self.body()),
            3 => format!("({}), ({})", self.body(), self.body()),
            4 => format!("map {{ 'found': ({}) }}?found", self.body()),
            5 => format!("if ({} > 0) then ({}) else 'none'", self.count(4), self.body()),
            6 => format!("let {variable} := function() {{ {} }} return {variable}()", self.body()),
            7 => format!("try {{ {} }} catch err:FOAR0001 {{ 'caught' }}", self.body()),
            8..=10 => {
                let domain = self.random.pick(ORDERS.fields).domain;
                let binding = match self.random.one_in(3) {
                    true => format!("let {variable} := {}", self.value(domain)),
                    false => format!("for {variable} in {}", self.values(domain)),
                };
                format!("{binding} return ({})", self.with_local(&variable, domain, Self::body))
            }
            _ => self.body(),
        }
    }

    fn body(&mut self) -> String {
        let entity = entity(self.random);
        match self.random.below(24) {
            0 | 1 => format!("{} ! {}", self.some(entity), self.output(".", entity)),
            2 => self.list(entity),
            3..=5 => {
                let list = self.list(entity);
                self.page(&list)
            }
            6 | 7 => {
                let nodes = self.some(entity);
                self.aggregate(&nodes, entity)
            }
            8 | 9 => self.groups(entity),
            10 => self.shared(entity),
            11 => self.observed(entity),
            12 | 13 => self.across(entity),
            14 | 15 => self.facet(entity),
            16 => self.references(),
            17 | 18 => self.sorted(entity),
            _ => self.join(),
        }
    }

    /// Queries that could tell where, or how often, an expression has been evaluated.
    fn observed(&mut self, entity: &Entity) -> String {
        let nodes = self.some(entity);
        if self.random.one_in(2) {
            return format!("count(distinct-values({nodes} ! generate-id(<e/>)))");
        }
        let failing = format!("({nodes} ! error(QName('urn:x', 'x:closed'), 'closed', count(.)))");
        let used = match self.random.one_in(2) {
            true => format!("sum({failing})"),
            false => format!("subsequence({failing}, 2, 1)"),
        };
        format!("try {{ {used} }} catch x:closed {{ string($err:code), $err:description, $err:value }}")
    }

    /// Items for one document: atomic values and elements.
    fn output(&mut self, node: &str, entity: &Entity) -> String {
        let key = format!("{node}/{}", entity.fields[0].paths[0]);
        let field = self.random.pick(entity.fields);
        let nodes = self.nodes(node, field);
        match self.random.below(12) {
            0 => node.to_owned(),
            1 => format!("<row key='{{ {key} }}'>{{ data({nodes}) }}</row>"),
            2 => format!("({nodes} ! string())"),
            3 => format!("(string({key}), count({nodes}))"),
            4 => format!("shop:{}({node})", self.pick(&["label", "depth"])),
            5 => format!("{node}/*[{}]", self.pick(&["1", "2", "last()"])),
            6 => format!("(if ({}) then string({key}) else ())", self.condition(node, entity)),
            _ => format!("string({key})"),
        }
    }

    fn order_by(&mut self, node: &str, entity: &Entity) -> String {
        let mut keys = Vec::new();
        for _ in 0..=self.random.below(2) {
            let key = self.key(node, entity);
            let direction = self.pick(&["", " descending"]);
            let empty = self.pick(&["", "", " empty greatest", " empty least"]);
            let collation = if self.random.one_in(15) { format!(" collation {CASE_BLIND}") } else { String::new() };
            keys.push(format!("{key}{direction}{empty}{collation}"));
        }
        format!(" stable order by {}", keys.join(", "))
    }

    fn list(&mut self, entity: &Entity) -> String {
        let (node, other) = (self.name("$v"), self.name("$v"));
        let is_numbered = self.random.one_in(10);
        let position = if is_numbered { format!(" at {other}") } else { String::new() };
        let mut text = format!("for {node}{position} in {}", self.some(entity));
        if self.random.one_in(3) {
            text += &format!(" where {}", self.condition(&node, entity));
        }
        match self.random.below(10) {
            _ if is_numbered => return format!("{text} return ({other}, {})", self.output(&node, entity)),
            0 | 1 => {}
            2 => text += &format!(" let {other} := {} stable order by {other}", self.key(&node, entity)),
            3 => text += &format!("{} count {other} where {other} <= {}", self.order_by(&node, entity), self.count(8)),
            4 => {
                let field = self.random.pick(entity.fields);
                let empty = self.pick(&["", " allowing empty"]);
                text += &format!(" for {other}{empty} in {} stable order by {other}", self.nodes(&node, field));
            }
            _ => text += &self.order_by(&node, entity),
        }
        format!("{text} return {}", self.output(&node, entity))
    }

    fn page(&mut self, items: &str) -> String {
        let (from, size, variable) = (self.count(6), self.count(12), self.name("$v"));
        match self.random.below(12) {
            0 => format!("head({items})"),
            1 | 8 | 9 => format!("({items})[{}]", self.position()),
            2 => format!("({items})[position() {} {size}]", self.pick(&["<", "le", "="])),
            3 => format!("({items})[position() = {from} to {size}]"),
            4 => format!("({items})[position() > {from} and position() <= {from} + {size}]"),
            5 => format!("shop:page({items}, {from}, {size})"),
            6 => format!(
                "let {variable} := ({items}) return (count({variable}), subsequence({variable}, {from}, {size}))"
            ),
            7 => format!("({items})[last()]"),
            _ => format!("subsequence({items}, {from}, {size})"),
        }
    }

    /// An aggregate over a field of some root elements.
    pub(crate) fn aggregate(&mut self, roots: &str, entity: &Entity) -> String {
        let field = self.random.pick(entity.fields);
        let nodes = self.nodes(roots, field);
        let is_number = matches!(field.domain, Domain::Decimals | Domain::Integers);
        let values =
            if is_number && self.random.one_in(2) { nodes.clone() } else { self.typed(&nodes, field.domain, false) };
        // Equal instants can be written differently, and either may be the minimum.
        let is_moment = matches!(field.domain, Domain::Dates | Domain::Instants);
        match self.random.below(10) {
            0 => format!("{}({nodes})", self.pick(&["count", "exists", "empty"])),
            1 => format!("distinct-values({nodes})"),
            2 => format!("count(distinct-values({values}))"),
            3..=5 if is_number => format!("{}({values})", self.pick(&["sum", "avg"])),
            3..=7 if is_moment => {
                format!("adjust-dateTime-to-timezone({}({values}) ! xs:dateTime(.))", self.pick(&["min", "max"]))
            }
            3..=7 => format!("{}({values})", self.pick(&["min", "max"])),
            8 => format!("string-join({nodes}, ' ')"),
            _ => format!("count({roots})"),
        }
    }

    fn grouped(&mut self, clauses: &str, node: &str, entity: &Entity, key: &str) -> String {
        let group = self.name("$v");
        let mut text = match self.random.one_in(3) {
            true => format!("{clauses} let {group} := {key} group by {group}"),
            false => format!("{clauses} group by {group} := {key}"),
        };
        if self.random.one_in(5) {
            text += &format!(", {} := {}", self.name("$v"), self.key(node, entity));
        }
        text += &match self.random.below(6) {
            0 => format!(" where count({node}) > 1"),
            1 | 2 => format!(" stable order by {group}"),
            3 => format!(" stable order by count({node}) descending"),
            _ => String::new(),
        };
        let first = self.aggregate(node, entity);
        let second = match self.random.below(12) {
            0 => self.output(&format!("{node}[1]"), entity),
            8 | 9 => {
                let field = self.random.pick(entity.fields);
                let end = self.pick(&["[1]", "[last()]"]);
                format!("string-join({}, ' ')", self.nodes(&format!("{node}{end}"), field))
            }
            10 | 11 => {
                let field = self.random.pick(entity.fields);
                let nodes = self.nodes(node, field);
                format!("data(({nodes}){})", self.pick(&["", "[1]", "[last()]"]))
            }
            1 => format!("count({node}[count(*) > avg({node}/count(*))])"),
            2 => format!("count({node}/{})", self.pick(&["root()", "total/root(.)", "lines/line/ancestor::order"])),
            _ => self.aggregate(node, entity),
        };
        let text = format!("{text} return <group key='{{ {group} }}'>{{ {first}, '|', {second} }}</group>");
        if self.random.one_in(6) { self.page(&text) } else { text }
    }

    fn groups(&mut self, entity: &Entity) -> String {
        let node = self.name("$v");
        let clauses = format!("for {node} in {}", self.some(entity));
        let key = self.key(&node, entity);
        self.grouped(&clauses, &node, entity, &key)
    }

    /// Several uses of one variable, which must all see the same nodes.
    fn shared(&mut self, entity: &Entity) -> String {
        let (hits, node) = (self.name("$v"), self.name("$v"));
        let bound = format!("let {hits} := {}", self.some(entity));
        let second = match self.random.below(5) {
            0 => format!("count({hits} intersect {})", self.some(entity)),
            1 => format!("{hits}[1] << head({})", self.some(entity)),
            2 => format!("{hits}[{}] ! {}", self.condition(".", entity), self.output(".", entity)),
            3 => {
                let field = self.random.pick(entity.fields);
                format!("shop:facet({})", self.nodes(&hits, field))
            }
            _ => {
                let key = self.key(&node, entity);
                self.grouped(&format!("for {node} in {hits}"), &node, entity, &key)
            }
        };
        format!("{bound} return ({}, {second})", self.aggregate(&hits, entity))
    }

    /// Uses of sorted root elements, directly or through a variable.
    fn sorted(&mut self, entity: &Entity) -> String {
        let node = self.name("$v");
        let roots = self.some(entity);
        let keys = match self.random.below(6) {
            0 => {
                let field = self.random.pick(entity.fields);
                Some(self.nodes(&node, field))
            }
            1 => Some(format!("string({}), count({node}/*)", self.key(&node, entity))),
            2 => Some(self.key(&node, entity)),
            _ => None,
        };
        let sorted = match keys {
            Some(keys) => format!("sort({roots}, (), function({node}) {{ {keys} }})"),
            None => format!("(for {node} in {roots}{} return {node})", self.order_by(&node, entity)),
        };
        if self.random.one_in(2) {
            return self.use_of_sorted(&sorted, entity);
        }
        let hits = self.name("$v");
        let first = self.use_of_sorted(&hits, entity);
        format!("let {hits} := {sorted} return (({first}), ({}))", self.use_of_sorted(&hits, entity))
    }

    fn use_of_sorted(&mut self, sorted: &str, entity: &Entity) -> String {
        let node = self.name("$v");
        let field = self.random.pick(entity.fields);
        let items = match self.random.below(8) {
            0 => return format!("shop:facet({})", self.nodes(sorted, field)),
            1 => return self.aggregate(sorted, entity),
            2 => {
                let key = self.key(&node, entity);
                return self.grouped(&format!("for {node} in {sorted}"), &node, entity, &key);
            }
            3 => format!("for {node} at $position in {sorted} return ($position, {})", self.output(&node, entity)),
            4 => format!("{sorted}[{}] ! {}", self.condition(".", entity), self.output(".", entity)),
            5 => format!("for {node} in {sorted} return {}", self.output(&node, entity)),
            6 => return format!("({}) ! {}", self.page(sorted), self.output(".", entity)),
            _ => format!("{sorted} ! {}", self.output(".", entity)),
        };
        if self.random.one_in(2) { self.page(&items) } else { items }
    }

    /// A link, in either direction, that starts at a given container if there is one.
    fn link(&mut self, from: Option<&Entity>) -> Link {
        loop {
            let link = self.random.pick(&LINKS);
            let link = if self.random.one_in(2) { link.reversed() } else { link };
            if from.is_none_or(|from| from.container == link.from.container) {
                return link;
            }
        }
    }

    /// The condition that joins two documents.
    fn linked(&mut self, link: Link, from: &str, to: &str) -> String {
        let mut sides = [(from, link.from_field), (to, link.to_field)].map(|(node, field)| {
            let nodes = self.nodes(node, field);
            if self.random.one_in(4) { self.typed(&nodes, field.domain, !field.is_repeated) } else { nodes }
        });
        if self.random.one_in(2) {
            sides.reverse();
        }
        let [left, right] = sides;
        let are_texts = link.from_field.domain.type_name() == "string";
        let are_single = !link.from_field.is_repeated && !link.to_field.is_repeated;
        let variable = self.name("$v");
        match self.random.below(12) {
            0..=2 if are_texts && are_single => format!("{left} eq {right}"),
            3 => format!("(some {variable} in {left} satisfies {variable} = {right})"),
            4 if !are_texts => format!("{left} > {right}"),
            _ => format!("{left} = {right}"),
        }
    }

    /// The documents that are linked to the one in `from`.
    fn partners(&mut self, link: Link, from: &str) -> String {
        let variable = self.name("$v");
        let side = if self.random.one_in(3) { self.some(link.to) } else { self.all(link.to) };
        match self.random.below(6) {
            0 | 1 => {
                format!("(for {variable} in {side} where {} return {variable})", self.linked(link, from, &variable))
            }
            2 if link.to_field.paths == link.to.fields[0].paths => {
                format!("shop:{}({})", link.to.singular, self.nodes(from, link.from_field))
            }
            3 => {
                let function = self.name("local:partners");
                let body = self.closed(|this| format!("{}[{}]", this.all(link.to), this.linked(link, "$from", ".")));
                self.declarations.push(format!("declare function {function}($from) {{ {body} }};"));
                format!("{function}({from})")
            }
            _ => format!("{side}[{}]", self.linked(link, from, ".")),
        }
    }

    /// Clauses that bind pairs of linked documents.
    fn pairs(&mut self, link: Link, from: &str, to: &str) -> String {
        let first = format!("for {from} in {}", self.some(link.from));
        match self.random.below(7) {
            0 | 1 => format!("{first} for {to} in {}", self.partners(link, from)),
            2 => format!("{first}, {to} in {} where {}", self.some(link.to), self.linked(link, from, to)),
            3 => {
                let mut conditions =
                    [self.linked(link, from, to), self.condition(to, link.to), self.condition(from, link.from)];
                conditions.rotate_left(self.random.below(3));
                format!(
                    "for {from} in {}, {to} in {} where {}",
                    self.all(link.from),
                    self.all(link.to),
                    conditions.join(" and ")
                )
            }
            4 => {
                let (next, third) = (self.link(Some(link.to)), self.name("$v"));
                let others = format!("{to} in {}, {third} in {}", self.all(link.to), self.some(next.to));
                // The model evaluates the cross product, so three large containers need a filter in between.
                match [link.from, link.to, next.to].iter().filter(|entity| entity.container == "orders").count() {
                    0 | 1 => format!(
                        "{first}, {others} where {} and {}",
                        self.linked(next, to, &third),
                        self.linked(link, from, to)
                    ),
                    _ => format!(
                        "{first} for {to} in {} for {third} in {}",
                        self.partners(link, from),
                        self.partners(next, to)
                    ),
                }
            }
            _ => format!("{first} for {to} in {} where {}", self.all(link.to), self.linked(link, from, to)),
        }
    }

    fn join(&mut self) -> String {
        let (link, from, to) = (self.link(None), self.name("$v"), self.name("$v"));
        let output = self.output(&from, link.from);
        match self.random.below(12) {
            0 | 1 => {
                let (outer, partners) = (self.some(link.from), self.partners(link, &from));
                let order = if self.random.one_in(2) { format!(" stable order by count({to})") } else { String::new() };
                let inner = self.aggregate(&to, link.to);
                format!("for {from} in {outer} let {to} := {partners}{order} return <row>{{ {output}, {inner} }}</row>")
            }
            2 => {
                let (outer, test) = (self.some(link.from), self.pick(&["exists", "empty", "not", "boolean"]));
                format!("for {from} in {outer} where {test}({}) return {output}", self.partners(link, &from))
            }
            3 => {
                let others = self.some(link.to);
                let keys = self.nodes(&others, link.to_field);
                let own = self.nodes(".", link.from_field);
                format!("{}[{own} = {keys}] ! {}", self.all(link.from), self.output(".", link.from))
            }
            4 => {
                let (outer, inner) = (self.some(link.from), self.some(link.to));
                let linked = self.linked(link, &from, &to);
                format!("for {from} in {outer} where some {to} in {inner} satisfies {linked} return {output}")
            }
            5 => {
                let (outer, partners) = (self.some(link.from), self.partners(link, &from));
                let inner = self.output(".", link.to);
                format!(
                    "for {from} in {outer} return <row>{{ {output}, {} }}</row>",
                    self.page(&format!("{partners} ! {inner}"))
                )
            }
            6 => format!("count({} return {to})", self.pairs(link, &from, &to)),
            7 => {
                let (clauses, key) = (self.pairs(link, &from, &to), self.key(&to, link.to));
                self.grouped(&clauses, &from, link.from, &key)
            }
            _ => {
                let clauses = self.pairs(link, &from, &to);
                let order = match self.random.below(4) {
                    0 => self.order_by(&from, link.from),
                    1 => self.order_by(&to, link.to),
                    _ => String::new(),
                };
                let list = format!("{clauses}{order} return ({output}, {})", self.output(&to, link.to));
                if self.random.one_in(4) { self.page(&list) } else { list }
            }
        }
    }

    /// An update of some orders that keeps them within the schema.
    fn update(&mut self) -> String {
        let (order, other) = (self.name("$v"), self.name("$v"));
        let targets = match self.random.below(4) {
            0 => {
                let link = self.link(Some(&ORDERS));
                format!("for {order} in ({} return {other}) | ()", self.pairs(link, &other, "$partner"))
            }
            1 => {
                let sorted =
                    format!("for {other} in {}{} return {other}", self.some(&ORDERS), self.order_by(&other, &ORDERS));
                format!("for {order} in subsequence({sorted}, 1, 3)")
            }
            _ => format!("for {order} in {} where {}", self.some(&ORDERS), self.condition(&order, &ORDERS)),
        };
        let action = match self.random.below(5) {
            0 => format!("{order}/total ! (replace value of node . with {})", self.value(Domain::Decimals)),
            1 => format!("insert node <tag>{{ {} }}</tag> into {order}", self.value(Domain::Words)),
            2 => format!("delete node {order}/tag[1]"),
            3 => format!("{order}/@status ! (replace value of node . with {})", self.value(Domain::Words)),
            _ => format!("replace node {order}/note with <note>{{ {order}/tag[1]/text() }} <b>car</b></note>"),
        };
        format!("{targets} return {action}")
    }
}
