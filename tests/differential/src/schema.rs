//! The containers of the test, their documents, and what queries may ask of them.
//!
//! Domains are small, so that comparisons and joins often match. Numbers are multiples of one half, so that sums do not
//! depend on the order of addition.

use crate::random::Random;

pub struct Container {
    pub name: &'static str,
    /// Empty if documents are placed by name.
    pub shard_key_path: &'static str,
    pub indexes: &'static [&'static str],
}

pub const CONTAINERS: [Container; 5] = [
    Container {
        name: "orders",
        shard_key_path: "",
        indexes: &["@id", "total", "tag", "@date as date", "note as text", "@refs as text"],
    },
    Container { name: "customers", shard_key_path: "", indexes: &[] },
    Container { name: "products", shard_key_path: "/product/@category", indexes: &["/product/@sku"] },
    Container { name: "readings", shard_key_path: "/map/sensor", indexes: &["amount"] },
    Container { name: EVENTS, shard_key_path: "/map/sensor", indexes: &[] },
];

/// The only container whose joins run on the shards: the coordinator joins up to a thousand documents itself. It is too
/// large for the nested loops of the model, so queries only join it by its shard key, and it is never written again.
pub(crate) const EVENTS: &str = "events";
const EVENT_DOCUMENTS: usize = 1_040;

pub const MODULE_NAMESPACE: &str = "urn:test:shop";

/// The library module that queries import.
pub const MODULE: &str = "module namespace shop = 'urn:test:shop';
declare default element namespace 'urn:test:customers';
declare variable $shop:customers := collection('customers')/customer;
declare function shop:same($value) { $value };
declare function shop:orders() { collection('orders')/Q{}order };
declare function shop:customers() as element()* { $shop:customers };
declare function shop:products() { collection('products')/* };
declare function shop:readings() { collection('readings')/Q{}map };
declare function shop:reading($id) { shop:readings()[Q{}id = $id] };
declare function shop:order($id as xs:string*) as element()* { shop:orders()[@id = $id] };
declare function shop:customer($id as xs:string*) { $shop:customers[@id = $id] };
declare function shop:product($sku) { for $p in shop:products() where $p/@sku = $sku return $p };
declare function shop:page($items, $from as xs:integer, $size as xs:integer) { subsequence($items, $from, $size) };
declare function shop:depth($node) { if ($node/*) then 1 + max($node/* ! shop:depth(.)) else 0 };
declare function shop:facet($values as item()*) as element(Q{}facet) { element Q{}facet { subsequence(
  for $value in $values group by $key := string($value) stable order by count($value) descending
  return <value count='{ count($value) }'>{ $key }</value>, 1, 5) } };
declare function shop:label($node as element()) { <label>{ string($node/(@id, @sku)) }</label> };";

/// A put or, without a text, a deletion.
#[derive(Clone, Debug)]
pub struct Write {
    pub container: &'static str,
    pub name: String,
    pub text: Option<String>,
}

/// The values of a field.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Domain {
    /// A prefix, followed by a number below a bound.
    Keys(&'static str, usize),
    Words,
    Decimals,
    Integers,
    /// Numbers in unusual notations, and texts that are none.
    Scores,
    /// Several spellings of the same numbers, which JSON documents contain both as numbers and as strings.
    Amounts,
    Dates,
    Instants,
}

pub(crate) const WORDS: [&str; 7] = ["red", "reds", "Red", "green", "car", "élan", ""];

impl Domain {
    pub(crate) fn value(self, random: &mut Random) -> String {
        match self {
            Self::Keys(prefix, count) => format!("{prefix}{}", random.below(count)),
            Self::Words => random.pick(&WORDS).to_owned(),
            Self::Decimals => format!("{}{}", random.below(24), random.pick(&["", ".5", ".0"])),
            Self::Integers => random.below(6).to_string(),
            Self::Scores => random.pick(&["1", " 2 ", "1e1", "10", "-3.5", "NaN", "INF", "n/a", ""]).to_owned(),
            Self::Amounts if random.one_in(8) => format!("8944500102198304820{}", random.below(3)),
            Self::Amounts => format!("{}{}", random.below(8), random.pick(&["", "", ".0", "e0"])),
            Self::Dates => format!("2026-03-0{}{}", 1 + random.below(9), random.pick(&["", "", "Z", "+14:00"])),
            Self::Instants => {
                format!(
                    "2026-03-0{}T{}:00:00{}",
                    1 + random.below(3),
                    10 + random.below(14),
                    random.pick(&["", "-11:00"])
                )
            }
        }
    }

    /// The type that values are cast to.
    pub(crate) const fn type_name(self) -> &'static str {
        match self {
            Self::Keys(..) | Self::Words => "string",
            Self::Decimals => "decimal",
            Self::Integers => "integer",
            Self::Scores | Self::Amounts => "double",
            Self::Dates => "date",
            Self::Instants => "dateTime",
        }
    }
}

/// Nodes below the root element of a document.
#[derive(Clone, Copy)]
pub(crate) struct Field {
    /// Spellings of the path. They need not select the same nodes.
    pub(crate) paths: &'static [&'static str],
    pub(crate) domain: Domain,
    pub(crate) is_repeated: bool,
}

const fn single(paths: &'static [&'static str], domain: Domain) -> Field {
    Field { paths, domain, is_repeated: false }
}

const fn repeated(paths: &'static [&'static str], domain: Domain) -> Field {
    Field { paths, domain, is_repeated: true }
}

/// The documents of one container.
pub(crate) struct Entity {
    pub(crate) container: &'static str,
    /// The name of the module's function that looks one up by its key.
    pub(crate) singular: &'static str,
    /// Spellings of the path to the root element.
    pub(crate) roots: &'static [&'static str],
    /// The first is the key.
    pub(crate) fields: &'static [Field],
    pub(crate) documents: usize,
}

const ORDER_IDS: Domain = Domain::Keys("o", 60);
const CUSTOMER_IDS: Domain = Domain::Keys("c", 16);
pub(crate) const SKUS: Domain = Domain::Keys("p", 12);
pub(crate) const XML_IDS: Domain = Domain::Keys("x", 60);
const CATEGORIES: Domain = Domain::Keys("k", 4);

/// The attribute of an order that lists products as tokens.
pub(crate) const REFERENCES: &str = "@refs";

const ORDER_ID: Field = single(&["@id", "attribute(id)"], ORDER_IDS);
const BUYER: Field = single(&["@customer"], CUSTOMER_IDS);
const REPLACED: Field = single(&["x:replaces", "*:replaces", "x:replaces/text()"], ORDER_IDS);
const ORDERED: Field = repeated(&["lines/line/@sku", ".//line/@sku", "*/*/@sku", "lines/line[@count > 1]/@sku"], SKUS);
const TAGS: Field = repeated(&["tag", "tag/text()", "*:tag", "(tag | note/b)", "tag[1]", ".//tag"], Domain::Words);
const CUSTOMER_ID: Field = single(&["@id"], CUSTOMER_IDS);
const FAVORITES: Field = repeated(&["c:favorite", "*:favorite", "c:favorite[last()]"], SKUS);
const AGE: Field = single(&["c:years", "c:years/text()"], Domain::Integers);
const SKU: Field = single(&["@sku"], SKUS);
const CATEGORY: Field = single(&["@category"], CATEGORIES);
const COLOR: Field = single(&["color"], Domain::Words);
const STOCK: Field = single(&["stock"], Domain::Decimals);
const SENSOR: Field = single(&["sensor"], Domain::Amounts);
const AMOUNT: Field = single(&["amount", "amount", "amount/text()"], Domain::Amounts);
const PEERS: Field = repeated(&["peers/_", ".//_"], Domain::Amounts);

pub(crate) const ORDERS: Entity = Entity {
    container: "orders",
    singular: "order",
    roots: &["/order", "/order", "//order", "/*", "/(order | quote)"],
    fields: &[
        ORDER_ID,
        BUYER,
        REPLACED,
        ORDERED,
        TAGS,
        single(&["@xml:id"], XML_IDS),
        single(&["@status"], Domain::Words),
        single(&["total", "total[1]", "total/text()", "./total"], Domain::Decimals),
        single(&["total"], Domain::Decimals),
        single(&["score"], Domain::Scores),
        single(&["@date"], Domain::Dates),
        single(&["shipped"], Domain::Instants),
        repeated(&["lines/line/@count", "*/line/@count", "lines/line[1]/@count"], Domain::Integers),
        repeated(&["lines/line/price", ".//price", "lines/*[@sku]/price"], Domain::Decimals),
    ],
    documents: 60,
};

pub(crate) const CUSTOMERS: Entity = Entity {
    container: "customers",
    singular: "customer",
    roots: &["/c:customer", "/*:customer", "//c:customer", "/*"],
    fields: &[CUSTOMER_ID, FAVORITES, AGE, single(&["c:address/c:city", "*/c:city", ".//*:city"], Domain::Words)],
    documents: 16,
};

pub(crate) const PRODUCTS: Entity = Entity {
    container: "products",
    singular: "product",
    roots: &["/product", "/product", "//product"],
    fields: &[SKU, CATEGORY, COLOR, STOCK],
    documents: 12,
};

pub(crate) const READINGS: Entity = Entity {
    container: "readings",
    singular: "reading",
    roots: &["/map", "/map", "/*"],
    fields: &[single(&["id"], Domain::Keys("r", 24)), SENSOR, AMOUNT, PEERS],
    documents: 24,
};

/// Two fields with common values.
#[derive(Clone, Copy)]
pub(crate) struct Link {
    pub(crate) from: &'static Entity,
    pub(crate) from_field: Field,
    pub(crate) to: &'static Entity,
    pub(crate) to_field: Field,
}

impl Link {
    pub(crate) const fn reversed(self) -> Self {
        Self { from: self.to, from_field: self.to_field, to: self.from, to_field: self.from_field }
    }
}

pub(crate) const LINKS: [Link; 11] = [
    Link { from: &ORDERS, from_field: BUYER, to: &CUSTOMERS, to_field: CUSTOMER_ID },
    Link { from: &ORDERS, from_field: ORDERED, to: &PRODUCTS, to_field: SKU },
    Link { from: &ORDERS, from_field: REPLACED, to: &ORDERS, to_field: ORDER_ID },
    Link { from: &ORDERS, from_field: TAGS, to: &PRODUCTS, to_field: COLOR },
    Link { from: &CUSTOMERS, from_field: FAVORITES, to: &PRODUCTS, to_field: SKU },
    Link { from: &CUSTOMERS, from_field: AGE, to: &PRODUCTS, to_field: STOCK },
    Link { from: &PRODUCTS, from_field: CATEGORY, to: &PRODUCTS, to_field: CATEGORY },
    Link { from: &READINGS, from_field: SENSOR, to: &READINGS, to_field: AMOUNT },
    Link { from: &READINGS, from_field: SENSOR, to: &READINGS, to_field: PEERS },
    Link { from: &READINGS, from_field: SENSOR, to: &READINGS, to_field: SENSOR },
    Link { from: &READINGS, from_field: AMOUNT, to: &PRODUCTS, to_field: STOCK },
];

/// Fills in the `#` of a template up to `count` times. A single value is usually present.
fn some(random: &mut Random, template: &str, domain: Domain, count: usize) -> String {
    let count = if count == 1 { usize::from(!random.one_in(6)) } else { random.below(count + 1) };
    (0..count).map(|_| template.replace('#', &domain.value(random))).collect()
}

fn order(random: &mut Random, number: usize) -> String {
    let root = if random.one_in(10) { "quote" } else { "order" };
    // Keys are not always unique.
    let id = if random.one_in(12) { ORDER_IDS.value(random) } else { format!("o{number}") };
    let mut text = format!("<{root} id='{id}' xml:id='x{number}'");
    text += &some(random, " customer='#'", CUSTOMER_IDS, 1);
    text += &some(random, " status='#'", Domain::Words, 1);
    text += &some(random, " date='#'", Domain::Dates, 1);
    if !random.one_in(6) {
        let template = random.pick(&["# ", " #", "#  ", "#\t", "#,"]);
        let listed = some(random, template, SKUS, 3).replace('\t', "&#9;");
        text += &format!(" refs='{listed}{}'", some(random, "#", SKUS, 1));
    }
    text += ">";
    text += &some(random, "<total>#</total>", Domain::Decimals, 1);
    text += &some(random, "<score>#</score>", Domain::Scores, 1);
    text += &some(random, "<shipped>#</shipped>", Domain::Instants, 1);
    text += &some(random, "<tag>#</tag>", Domain::Words, 2);
    text +=
        random.pick(&["", "", "", "<tag>re<!---->d</tag>", "<tag>red<b>s</b></tag>", "<tag xmlns='urn:x'>car</tag>"]);
    text += &some(random, "<x:replaces xmlns:x='urn:x'>#</x:replaces>", ORDER_IDS, 1);
    text += "<lines>";
    for _ in 0..random.below(4) {
        let (sku, count) = (SKUS.value(random), Domain::Integers.value(random));
        text += &format!("<line sku='{sku}' count='{count}'><price>{}</price></line>", Domain::Decimals.value(random));
    }
    let [first, second, third] = [(); 3].map(|()| random.pick(&WORDS));
    // Inline markup within a word ends a text node, but not the word.
    let space = random.pick(&[" ", " ", ""]);
    text + &format!("</lines><note>{first}{space}<b>{second}</b> {third}</note></{root}>")
}

fn customer(random: &mut Random, number: usize) -> String {
    let city = some(random, "<address><city>#</city></address>", Domain::Words, 1);
    let years = some(random, "<years>#</years>", Domain::Integers, 1);
    let favorites = some(random, "<favorite>#</favorite>", SKUS, 3);
    format!("<customer xmlns='urn:test:customers' id='c{number}'>{city}{years}{favorites}</customer>")
}

fn product(random: &mut Random, number: usize) -> String {
    let color = some(random, "<color>#</color>", Domain::Words, 1);
    let stock = some(random, "<stock>#</stock>", Domain::Decimals, 1);
    let doctype = if random.one_in(4) { "" } else { "<!DOCTYPE product [<!ATTLIST product sku ID #IMPLIED>]>" };
    // A document keeps its shard key.
    format!("{doctype}<product sku='p{number}' category='k{}'>{color}{stock}</product>", number % 4)
}

fn json_amount(random: &mut Random) -> String {
    match random.below(8) {
        0 => "null".to_owned(),
        1 | 2 => format!("\"{}\"", Domain::Amounts.value(random)),
        _ => Domain::Amounts.value(random),
    }
}

fn reading(random: &mut Random, number: usize) -> String {
    // The string and the number have the same text, but only the number equals the third spelling.
    let sensor = ["\"#.0\"", "#.0", "\"#\""][number % 3].replace('#', &(number / 3).to_string());
    let amount = json_amount(random);
    let peers: Vec<String> = (0..random.below(3)).map(|_| json_amount(random)).collect();
    format!(r#"{{"id": "r{number}", "sensor": {sensor}, "amount": {amount}, "peers": [{}]}}"#, peers.join(", "))
}

/// Pairs of documents whose shard keys are equal. A few pairs spell them differently.
pub(crate) fn events() -> impl Iterator<Item = Write> {
    (0..EVENT_DOCUMENTS).map(|number| {
        let fraction = if number % 50 == 1 { ".0" } else { "" };
        let text = format!(r#"{{"sensor": {}{fraction}, "number": {number}}}"#, number / 2);
        Write { container: EVENTS, name: format!("{number}.json"), text: Some(text) }
    })
}

impl Entity {
    pub(crate) fn put(&self, random: &mut Random, number: usize) -> Write {
        let text = match self.container {
            "orders" => order(random, number),
            "customers" => customer(random, number),
            "readings" => reading(random, number),
            _ => product(random, number),
        };
        let extension = if text.starts_with('{') { "json" } else { "xml" };
        Write { container: self.container, name: format!("{number}.{extension}"), text: Some(text) }
    }
}
