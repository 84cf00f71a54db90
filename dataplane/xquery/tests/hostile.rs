//! Hostile arguments: every function, operator and cast ends with a value or an error code, whatever it is given.
//!
//! Arguments are drawn from values at the edges of their types: smallest and largest numbers, widths beyond every
//! formatter, characters of several bytes, empty sequences, references to nothing. The draw is seeded, so that every
//! run is the same. Tests are built with checks for overflow.

use phoenixmldb_xdm::atomic::Moment;
use phoenixmldb_xdm::{QueryBudget, Sequence};
use phoenixmldb_xquery::functions::signature::{FUNCTIONS, FunctionEntry};
use phoenixmldb_xquery::{DynamicContext, ENGINE_FAULT, NoResolver, Options, Query};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

/// Number of calls of each function, and of pairs for each operator.
fn draws() -> usize {
    phoenixmldb_scale::drill_size(6, 100)
}

const NUMBERS: &[&str] = &[
    "0",
    "-1",
    "2",
    "65536",
    "9223372036854775807",
    "-9223372036854775808",
    "-9223372036854775809",
    "170141183460469231731687303715884105727",
    "xs:integer('-170141183460469231731687303715884105728')",
    "xs:decimal(xs:integer('-170141183460469231731687303715884105728'))",
    "xs:integer('-9' || string-join((1 to 500) ! '7'))",
    "xs:decimal('1' || string-join((1 to 90) ! '0') || '.' || string-join((1 to 90) ! '3'))",
    "0.0000000000000000000000000000000000001",
    "-99999999999999999999.99999999999999999",
    "0.5",
    "xs:double('NaN')",
    "xs:double('INF')",
    "xs:double('-INF')",
    "-0e0",
    "1e308",
    "-5e-324",
    "xs:float('3.4028235E38')",
    "xs:unsignedByte(255)",
];

const TEXTS: &[&str] = &[
    "''",
    "'a'",
    "'\u{1F600}\u{e9}a'",
    "'e\u{301}\u{df}\u{130}'",
    "' \t '",
    "'a.b?c#d/../%zz'",
    "'http://example.com/a/../b?q#f'",
    "'http://www.w3.org/2013/collation/UCA?lang=de;strength=primary'",
    "'http://www.w3.org/2005/xpath-functions/collation/html-ascii-case-insensitive'",
    "'(a|b)*?\\1'",
    "'[\\p{Lu}-[A-C]]{2,}$'",
    "'$0\\$1'",
    "'imsxq'",
    "'NFKD'",
    "'{\"a\":[1e999,\"\\ud800\",null]}'",
    "'<a b=\"1\">&lt;</a>'",
    "'Q{u}a'",
    "'xs:integer'",
    "'Wed, 06 Jun 1994 07:29:35 +9999:59'",
    "'06-Jun-94 07:29 GMT'",
    "'2024-02-30T24:00:00+14:00'",
    "'-P9223372036854775807M'",
    "'PT1152921504606846975.999999999S'",
    "'#,##0.00e0;(0)'",
    "'0e' || string-join((1 to 70000) ! '0')",
    "string-join((1 to 70000) ! '0')",
    "'[Y,70000]'",
    "'[MNn,70000-80000]'",
    "'[f,70000]'",
    "'[H1,99999999999999999999]'",
    "'[Z' || string-join((1 to 70000) ! '0') || ':00]'",
    "'[D' || string-join((1 to 70000) ! '0') || ']'",
    "'[Yw][dI][F\u{e9},*-1][W\u{661}][ZN][zZ][C][E,1-1]'",
    "'Ww;o(-er)'",
    "'\u{3b1}'",
    "'#\u{1F600}#\u{1D7CE}'",
    "'ISO'",
];

const OTHERS: &[&str] = &[
    "()",
    "(1, 'a', <a/>)",
    "(1 to 3)",
    "(1e0, 2.5, 3)",
    "('a', 'b\u{1F600}')",
    "true()",
    "xs:date('-9999999999-01-01Z')",
    "xs:date('9999999999-12-31-14:00')",
    "xs:dateTime('2024-02-29T23:59:59.999999999+14:00')",
    "xs:time('00:00:00')",
    "xs:dayTimeDuration('-PT14H')",
    "xs:dayTimeDuration('PT1152921504606846975S')",
    "xs:yearMonthDuration('-P1152921504606846975M')",
    "xs:duration('P1Y2DT3S')",
    "xs:gMonthDay('--02-29')",
    "xs:hexBinary('00ff')",
    "xs:base64Binary('AP8=')",
    "xs:QName('xml:id')",
    "xs:anyURI('a b')",
    "xs:untypedAtomic('1e3')",
    "<a b='1' xml:id='i'>t<c/><!--x--><?p d?></a>",
    "<a b='1'/>/@b",
    "text { '\u{e9}' }",
    "document { <r><a/><b/></r> }",
    "namespace p { 'u' }",
    "map { }",
    "map { 'a': 1, 2: (), xs:double('NaN'): [1] }",
    "map { 'method': 'html', 'indent': true(), 'duplicates': 'use-last', 'escape': true(), 'liberal': true() }",
    "[ ]",
    "[1, (2, 3), ['a']]",
    "array { 1 to 5 }",
    "abs#1",
    "function($a) { $a }",
    "function($a, $b) { ($a, $b) }",
    "function($a) { error() }",
    "concat#2",
];

const ATOMIC_TYPES: &[&str] = &[
    "string",
    "boolean",
    "decimal",
    "integer",
    "byte",
    "unsignedLong",
    "positiveInteger",
    "float",
    "double",
    "duration",
    "yearMonthDuration",
    "dayTimeDuration",
    "dateTime",
    "dateTimeStamp",
    "date",
    "time",
    "gYear",
    "gYearMonth",
    "gMonthDay",
    "hexBinary",
    "base64Binary",
    "anyURI",
    "QName",
    "NCName",
    "language",
    "untypedAtomic",
];

const OPERATORS: &[&str] =
    &["+", "-", "*", "div", "idiv", "mod", "eq", "lt", "=", "<=", "to", "||", "<<", "is", "union", "!", "=>"];

/// A small generator of random numbers, so that a seed always gives the same calls (xorshift64*).
struct Random(u64);

impl Random {
    fn below(&mut self, bound: usize) -> usize {
        self.0 ^= self.0 >> 12;
        self.0 ^= self.0 << 25;
        self.0 ^= self.0 >> 27;
        usize::try_from(self.0.wrapping_mul(0x2545_F491_4F6C_DD1D) % bound as u64).unwrap()
    }

    fn one<'a>(&mut self, of: &[&'a str]) -> &'a str {
        of[self.below(of.len())]
    }

    fn any(&mut self) -> &'static str {
        let pool = [NUMBERS, TEXTS, OTHERS][self.below(3)];
        self.one(pool)
    }

    /// Draws an argument. Mostly it can be converted to the type of the parameter.
    fn of_type(&mut self, wanted: &str) -> &'static str {
        let kind = match wanted.trim_end_matches(['?', '*', '+']) {
            _ if self.below(8) == 0 => None,
            "xs:string" | "xs:anyURI" => Some(TEXTS),
            "xs:integer" | "xs:double" | "xs:numeric" | "xs:decimal" => Some(NUMBERS),
            _ => None,
        };
        match kind {
            Some(pool) => self.one(pool),
            None => self.any(),
        }
    }
}

fn evaluate(query: &str) -> Result<Sequence, Box<phoenixmldb_xdm::Error>> {
    let query = Query::compile(query, &Options::default(), &NoResolver)?;
    let now = Moment { year: 2024, zone: Some(0), ..Moment::DEFAULT };
    let mut context = DynamicContext::new(now, Arc::new(NoResolver));
    context.budget = Arc::new(QueryBudget::new(1_000_000, None).with_memory(16 << 20).with_stack(16 << 20));
    query.run(&context)
}

/// Runs a query. Returns it if that panics or gives an error without a code.
fn survives(query: &str) -> Option<String> {
    match catch_unwind(AssertUnwindSafe(|| evaluate(query))) {
        Ok(Err(error)) if error.code.local.is_empty() => Some(format!("no code: {query}")),
        Ok(Err(error)) if error.is(ENGINE_FAULT) => Some(format!("{}: {query}", error.message)),
        Ok(_) => None,
        Err(_) => Some(query.to_owned()),
    }
}

fn report(failed: &[String]) {
    assert!(failed.is_empty(), "{} calls do not end with a value or an error:\n{}", failed.len(), failed.join("\n"));
}

fn call(random: &mut Random, entry: &FunctionEntry, arity: usize) -> String {
    let args: Vec<&str> = (0..arity).map(|at| random.of_type(entry.params[at.min(entry.params.len() - 1)])).collect();
    format!("(<a>x</a>, 1)[1] ! Q{{{}}}{}({})", entry.namespace, entry.local, args.join(", "))
}

#[test]
fn functions_survive_every_argument() {
    let mut random = Random(0x9E37_79B9_7F4A_7C15);
    let mut failed = Vec::new();
    for entry in FUNCTIONS.iter().flat_map(|file| file.iter()) {
        for arity in (0..=entry.params.len()).filter(|arity| entry.accepts(*arity)) {
            let draws = if arity == 0 { 1 } else { draws() };
            failed.extend((0..draws).filter_map(|_| survives(&call(&mut random, entry, arity))));
        }
    }
    report(&failed);
}

#[test]
fn operators_survive_every_operand() {
    let mut random = Random(0xD1B5_4A32_D192_ED03);
    let mut failed = Vec::new();
    for operator in OPERATORS {
        for _ in 0..draws() * 10 {
            let (a, b) = (random.any(), random.any());
            failed.extend(survives(&format!("({a}) {operator} ({b})")));
        }
    }
    // All pairs of numbers, durations and dates, because their arithmetic can overflow.
    let edges: Vec<&str> = NUMBERS.iter().chain(&OTHERS[6..14]).copied().collect();
    for operator in &OPERATORS[..8] {
        for a in &edges {
            failed.extend(edges.iter().filter_map(|b| survives(&format!("({a}) {operator} ({b})"))));
        }
    }
    report(&failed);
}

#[test]
fn casts_survive_every_operand() {
    let mut failed = Vec::new();
    for target in ATOMIC_TYPES {
        for value in NUMBERS.iter().chain(TEXTS).chain(OTHERS) {
            failed.extend(survives(&format!("({value}) ! xs:{target}(.)")));
            failed.extend(survives(&format!("({value}) castable as xs:{target}?")));
        }
    }
    for value in NUMBERS.iter().chain(OTHERS) {
        for expression in ["-({v})", "({v})[{v}]", "sum(({v}, {v}))", "avg(({v}, {v}))", "max(({v}, {v}))"] {
            failed.extend(survives(&expression.replace("{v}", value)));
        }
    }
    report(&failed);
}

fn code_of(query: &str) -> String {
    evaluate(query).map_or_else(|error| error.code.local.to_string(), |_| "a value".to_owned())
}

#[test]
fn pictures_wider_than_any_value_are_refused() {
    let zeros = "string-join((1 to 70000) ! '0')";
    for (query, code) in [
        (format!("format-number(1, '0e' || {zeros})"), "FODF1310"),
        (format!("format-number(1, {zeros})"), "FODF1310"),
        (format!("format-integer(1, {zeros})"), "FODF1310"),
        (format!("format-dateTime(current-dateTime(), '[Z' || {zeros} || ':00]')"), "FOFD1340"),
        (format!("format-date(current-date(), '[D' || {zeros} || ']')"), "FOFD1340"),
        ("format-date(current-date(), '[D01,70000]')".to_owned(), "FOFD1340"),
        ("format-date(current-date(), '[MNn,70000]')".to_owned(), "FOFD1340"),
        ("format-time(current-time(), '[f,70000]')".to_owned(), "FOFD1340"),
        ("format-date(current-date(), '[D01,4096]')".to_owned(), "a value"),
        ("format-number(1, string-join((1 to 4096) ! '0'))".to_owned(), "a value"),
    ] {
        assert_eq!(code_of(&query), code, "{query}");
    }
}

#[test]
fn numeric_overflow_is_an_error_with_a_code() {
    let least = "xs:integer('-170141183460469231731687303715884105728')";
    for (query, code) in [
        (format!("-xs:decimal({least})"), "a value"),
        (format!("abs(xs:decimal({least}))"), "a value"),
        (format!("ceiling(xs:decimal({least}))"), "a value"),
        (format!("round(1.5, {least})"), "a value"),
        (format!("xs:yearMonthDuration('P1M') div {least}"), "a value"),
        ("xs:yearMonthDuration('P1M') * 170141183460469231731687303715884105727".to_owned(), "FODT0002"),
        (format!("(1, 2)[{least}], insert-before((1, 2), {least}, 3)"), "a value"),
        ("(1)[-9223372036854775808], (<a><b/></a>/b)[-9223372036854775808]".to_owned(), "a value"),
        ("parse-ietf-date('Wed, 06 Jun 1994 07:29:35 +99900')".to_owned(), "FORG0010"),
    ] {
        assert_eq!(code_of(&query), code, "{query}");
    }
}
