//! The queries and the indexes, in the languages of both systems.

use super::orders::{self, Orders};

/// The most runs of one query. Each run of a lookup, a range or a page has another parameter.
pub(super) const RUNS_MAX: u32 = 7;

pub(super) const PAGE_ITEMS: usize = 20;

const ORDERS: &str = "collection('orders')/order";
pub(super) const SQL_TOTAL: &str = "(doc->'total')::numeric";
const SQL_WORDS: &str = "to_tsvector('simple', doc->>'note')";

pub(super) struct Index {
    pub(super) name: &'static str,
    pub(super) definition: &'static str,
    /// What follows `create index NAME on orders`.
    pub(super) sql: &'static str,
}

/// The three value indexes, then the text index.
pub(super) static INDEXES: [Index; 4] = [
    Index { name: "id", definition: "order/@id as string", sql: "((doc->>'id'))" },
    Index { name: "total", definition: "total", sql: "(((doc->'total')::numeric))" },
    Index { name: "status", definition: "status as string", sql: "((doc->>'status'))" },
    Index { name: "note", definition: "note as text", sql: "using gin (to_tsvector('simple', doc->>'note'))" },
];

pub(super) fn value_indexes() -> &'static [Index] {
    &INDEXES[..3]
}

pub(super) fn text_indexes() -> &'static [Index] {
    &INDEXES[3..]
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Query {
    Count,
    Lookup,
    Range,
    TopTen,
    FilteredTopTen,
    Page,
    TenGroups,
    ManyGroups,
    Distinct,
    Equality,
    StatusGroups,
    RareWord,
    Phrase,
    Ranked,
}

/// All queries in the order of the report. The steps each run a slice of them.
pub(super) static QUERIES: [Query; 14] = [
    Query::Count,
    Query::Lookup,
    Query::Range,
    Query::TopTen,
    Query::FilteredTopTen,
    Query::Page,
    Query::TenGroups,
    Query::ManyGroups,
    Query::Distinct,
    Query::Equality,
    Query::StatusGroups,
    Query::RareWord,
    Query::Phrase,
    Query::Ranked,
];

pub(super) fn scans() -> &'static [Query] {
    &QUERIES[..9]
}

pub(super) fn indexed() -> &'static [Query] {
    &QUERIES[..11]
}

pub(super) fn searches() -> &'static [Query] {
    &QUERIES[11..]
}

/// One run of a query. Both texts return the same list of strings.
pub(super) struct Statement {
    pub(super) xquery: String,
    pub(super) sql: String,
}

/// The number of the order that a run looks up.
pub(super) fn wanted_order(orders: &Orders, run: u32) -> u32 {
    orders.count / (RUNS_MAX + 1) * (run + 1) + 7 * run
}

/// The totals that a run counts, which are 1% of all.
pub(super) fn range_euros(run: u32) -> std::ops::Range<u32> {
    let low = 100_000 * (run + 1);
    low..low + 10_000
}

/// The first run reads page 500, and later runs the following pages.
pub(super) fn page_offset(run: u32) -> usize {
    (499 + run as usize) * PAGE_ITEMS
}

fn sorted_by_total(offset: usize, limit: usize) -> Statement {
    Statement {
        xquery: format!(
            "subsequence(for $o in {ORDERS} order by number($o/total[1]) descending return string($o/@id), {}, {limit})",
            offset + 1
        ),
        sql: format!("select doc->>'id' from orders order by {SQL_TOTAL} desc offset {offset} limit {limit}"),
    }
}

fn count_where(predicate: &str, condition: &str) -> Statement {
    Statement {
        xquery: format!("count({ORDERS}[{predicate}])"),
        sql: format!("select count(*) from orders where {condition}"),
    }
}

fn count_by(path: &str, column: &str) -> Statement {
    Statement {
        xquery: format!(
            "for $o in {ORDERS} group by $k := string($o/{path}) order by $k return $k || ' ' || count($o)"
        ),
        sql: format!("select ({column}) || ' ' || count(*) from orders group by {column} order by {column}"),
    }
}

fn search(words: &str) -> Statement {
    count_where(
        &format!("note contains text '{words}'"),
        &format!("{SQL_WORDS} @@ phraseto_tsquery('simple', '{words}')"),
    )
}

impl Query {
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Count => "count",
            Self::Lookup => "lookup",
            Self::Range => "range of 1%",
            Self::TopTen => "top ten",
            Self::FilteredTopTen => "filtered top ten",
            Self::Page => "page 500",
            Self::TenGroups => "ten groups",
            Self::ManyGroups => "n/10 groups",
            Self::Distinct => "distinct values",
            Self::Equality => "equality count of 20%",
            Self::StatusGroups => "five groups",
            Self::RareWord => "rare word",
            Self::Phrase => "phrase",
            Self::Ranked => "ranked top ten",
        }
    }

    pub(super) fn statement(self, orders: &Orders, run: u32) -> Statement {
        match self {
            Self::Count => Statement {
                xquery: "count(collection('orders'))".to_owned(),
                sql: "select count(*) from orders".to_owned(),
            },
            Self::Lookup => {
                let id = orders::id(wanted_order(orders, run));
                Statement {
                    xquery: format!("{ORDERS}[@id = '{id}']/customerId/string()"),
                    sql: format!("select doc->>'customerId' from orders where doc->>'id' = '{id}'"),
                }
            }
            Self::Range => {
                let std::ops::Range { start, end } = range_euros(run);
                count_where(
                    &format!("total >= {start} and total < {end}"),
                    &format!("{SQL_TOTAL} >= {start} and {SQL_TOTAL} < {end}"),
                )
            }
            Self::TopTen => sorted_by_total(0, 10),
            Self::FilteredTopTen => Statement {
                xquery: format!(
                    "subsequence(for $o in {ORDERS}[status = 'paid'][shipTo/@country = 'DE'] \
                     order by number($o/total[1]) descending return string($o/@id), 1, 10)"
                ),
                sql: format!(
                    "select doc->>'id' from orders where doc->>'status' = 'paid' and doc->'shipTo'->>'country' = 'DE' \
                     order by {SQL_TOTAL} desc limit 10"
                ),
            },
            Self::Page => sorted_by_total(page_offset(run), PAGE_ITEMS),
            Self::TenGroups => count_by("shipTo/@country", "doc->'shipTo'->>'country'"),
            Self::ManyGroups => Statement {
                xquery: format!(
                    "subsequence(for $o in {ORDERS} group by $c := string($o/customerId) \
                     let $s := sum($o/total/xs:decimal(.)) order by $s descending, $c return $c, 1, 10)"
                ),
                sql: format!(
                    "select doc->>'customerId' from orders group by 1 order by sum({SQL_TOTAL}) desc, 1 limit 10"
                ),
            },
            Self::Distinct => Statement {
                xquery: format!("count(distinct-values({ORDERS}/status))"),
                // `count(distinct ...)` would always sort, whereas this form can hash.
                sql: "select count(*) from (select distinct doc->>'status' from orders) statuses".to_owned(),
            },
            Self::Equality => count_where("status = 'paid'", "doc->>'status' = 'paid'"),
            Self::StatusGroups => count_by("status", "doc->>'status'"),
            Self::RareWord => search("zeppelin"),
            Self::Phrase => search("amber harbour"),
            Self::Ranked => Statement {
                xquery: format!(
                    "for $o score $s in {ORDERS}[note contains text 'lantern'] order by $s descending \
                     count $rank where $rank le 10 return string($o/@id)"
                ),
                sql: format!(
                    "select doc->>'id' from orders where {SQL_WORDS} @@ to_tsquery('simple', 'lantern') \
                     order by ts_rank({SQL_WORDS}, to_tsquery('simple', 'lantern')) desc limit 10"
                ),
            },
        }
    }
}
