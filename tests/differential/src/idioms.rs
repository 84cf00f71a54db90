//! The idioms of applications for marked-up text: several containers at once, IDs, lists of tokens, steps up to the
//! root, and facets that are counted key by key.

use crate::conditions::{Draft, below};
use crate::schema::{CUSTOMERS, Domain, Entity, ORDERS, PRODUCTS, READINGS, REFERENCES, SKUS, XML_IDS};

const CODEPOINTS: &str = "'http://www.w3.org/2005/xpath-functions/collation/codepoint'";

impl Draft<'_> {
    /// A list of IDs, of which documents have some as `xml:id` and some by a DTD.
    fn ids(&mut self) -> String {
        let domain = self.random.pick(&[XML_IDS, SKUS]);
        match self.random.below(4) {
            0 => self.values(domain),
            1 => format!("{} || ' ' || {}", self.value(domain), self.value(SKUS)),
            _ => self.value(domain),
        }
    }

    /// A condition that compares a token of at most one node with a value.
    fn token_test(&mut self, nodes: &str, value: &str) -> String {
        let variable = self.name("$v");
        match self.random.below(8) {
            0 => format!("tokenize({nodes}) = {value}"),
            1 => format!("tokenize(normalize-space({nodes}), ' ') = {value}"),
            2 => format!("(some {variable} in {nodes} ! tokenize(.) satisfies {variable} = {value})"),
            3 => format!("normalize-space({nodes}) = {value}"),
            4 | 5 => format!("contains-token({nodes}, {value})"),
            _ => format!("tokenize({nodes}, '{}') = {value}", self.pick(&[r"\s+", r"\s+", r"\s", " ", "1"])),
        }
    }

    pub(crate) fn idiomatic_condition(&mut self, node: &str, entity: &Entity) -> String {
        match self.random.below(6) {
            0 => below(node, &format!("id({})", self.ids())),
            1 => format!("exists(element-with-id({}, {node}))", self.ids()),
            2 if entity.container == ORDERS.container => {
                let word = self.value(Domain::Words);
                self.token_test(&below(node, "note"), &word)
            }
            3 | 4 if entity.container == ORDERS.container => {
                let sku = self.value(SKUS);
                self.token_test(&below(node, REFERENCES), &sku)
            }
            _ => {
                let root = self.root_element(node);
                format!("boolean({})", self.condition(&root, entity))
            }
        }
    }

    /// The root element of a document, reached from itself or from a child by way of its ancestors.
    pub(crate) fn root_element(&mut self, node: &str) -> String {
        match self.random.below(7) {
            0 => format!("root({node})/*"),
            1 => format!("{node}/root()/*"),
            2 => format!("root({node})//order"),
            3 => format!("{node}/ancestor-or-self::order"),
            4 => format!("{node}/lines/line/ancestor::*[last()]"),
            5 => format!("{node}/total/parent::order"),
            _ => format!("root({node})/*:{}", self.pick(&["order", "order", "customer", "product"])),
        }
    }

    /// The root elements that have some IDs.
    pub(crate) fn identified(&mut self, entity: &Entity) -> String {
        let documents = format!("collection('{}')", entity.container);
        let variable = self.name("$v");
        match self.random.below(3) {
            0 => format!("(for {variable} in {documents} return id({}, {variable}))", self.ids()),
            _ => format!("{documents}/id({})", self.ids()),
        }
    }

    /// The root elements of several containers, which need not be different ones.
    fn union(&mut self, first: &Entity) -> String {
        let mut entities = vec![first];
        for _ in 0..=self.random.below(2) {
            entities.push(self.random.pick(&[&ORDERS, &CUSTOMERS, &PRODUCTS, &READINGS]));
        }
        entities.rotate_left(self.random.below(2));
        let separator = self.pick(&[", ", ", ", " | "]);
        let names: Vec<String> = entities.iter().map(|entity| format!("'{}'", entity.container)).collect();
        let calls: Vec<String> = names.iter().map(|name| format!("collection({name})")).collect();
        let documents = format!("({})", calls.join(separator));
        let variable = self.name("$v");
        match self.random.below(9) {
            0 => format!("{}/*", self.global(&documents)),
            1 => format!("(let {variable} := {documents} return {variable}/*)"),
            2 => format!("(({}) ! collection(.))/*", names.join(", ")),
            3 => format!("(for {variable} in ({}) return collection({variable}))/*", names.join(", ")),
            4 => format!("(if ({}) then {} else {})/*", self.value(Domain::Words), calls[0], calls[1]),
            5 | 6 => {
                let members: Vec<String> = entities.iter().map(|entity| self.some(entity)).collect();
                format!("({})", members.join(separator))
            }
            _ => format!("{documents}/*"),
        }
    }

    /// A query over several containers. Their order is not specified, so the result does not depend on it.
    pub(crate) fn across(&mut self, entity: &Entity) -> String {
        let union = self.union(entity);
        let node = self.name("$v");
        let roots = match self.random.below(4) {
            0 => format!("(for {node} in {union} where {} return {node})", self.condition(&node, entity)),
            1 => format!("({union} ! self::*[{}])", self.condition(".", entity)),
            _ => format!("{union}[{}]", self.condition(".", entity)),
        };
        match self.random.below(7) {
            0 => format!("{}({roots})", self.pick(&["count", "count", "exists", "empty"])),
            1 => format!("count({roots}/*)"),
            2 => format!("{}({roots} ! count(*))", self.pick(&["sum", "avg", "min", "max"])),
            3 => format!("sort(distinct-values({roots}/*/local-name()), {CODEPOINTS})"),
            _ => format!("sort({roots} ! string-join((@id, @sku, id)), {CODEPOINTS})"),
        }
    }

    /// An aggregate for each value of a field.
    pub(crate) fn facet(&mut self, entity: &Entity) -> String {
        let field = self.random.pick(entity.fields);
        let key = self.name("$v");
        let node = self.name("$v");
        let source = self.all(entity);
        let found = self.nodes(&source, field);
        let keys = match self.random.below(4) {
            0 => format!("distinct-values({})", self.typed(&found, field.domain, false)),
            1 => format!("subsequence({found}, 1, 20)"),
            _ => format!("distinct-values({found})"),
        };
        let all = if self.random.one_in(3) { self.some(entity) } else { self.all(entity) };
        let selected = match self.random.below(5) {
            0 => format!("(for {node} in {all} where {} = {key} return {node})", self.nodes(&node, field)),
            1 => format!("{all}[{} and {key} = {}]", self.condition(".", entity), self.nodes(".", field)),
            2 => format!("{all}[{} = {key}][{}]", self.nodes(".", field), self.condition(".", entity)),
            _ => format!("{all}[{} = {key}]", self.nodes(".", field)),
        };
        format!("for {key} in {keys} return <key>{{ {} }}</key>", self.aggregate(&selected, entity))
    }

    /// A join that follows references: to IDs, or from the tokens of a list.
    pub(crate) fn references(&mut self) -> String {
        let from = self.name("$v");
        let (entity, target) = match self.random.below(3) {
            0 => (&ORDERS, format!("collection('products')/id({from}/{REFERENCES})")),
            1 => (&ORDERS, format!("collection('orders')/id({from}/x:replaces ! translate(., 'o', 'x'))")),
            _ => {
                let test = self.token_test(REFERENCES, &format!("{from}/@sku"));
                (&PRODUCTS, format!("{}[{test}]", self.all(&ORDERS)))
            }
        };
        let sources = self.some(entity);
        let node = self.name("$v");
        match self.random.below(3) {
            0 => format!("for {from} in {sources} return count({target})"),
            1 => format!("for {from} in {sources}, {node} in {target} return string({node}/(@id, @sku))"),
            _ => format!("for {from} in {sources} return <row>{{ {target}/(@id, @sku) ! string() }}</row>"),
        }
    }
}
