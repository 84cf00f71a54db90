//! Computes the answer that each query must return, from the generator's functions and without building documents.

use super::orders::{self, COUNTRIES, Orders, STATUSES};
use super::queries::{PAGE_ITEMS, Query, page_offset, range_euros, wanted_order};
use std::cmp::Reverse;
use std::collections::BinaryHeap;

/// The `count` largest items in descending order, in memory proportional to `count`.
fn largest<T: Ord>(items: impl Iterator<Item = T>, count: usize) -> Vec<T> {
    let mut heap = BinaryHeap::with_capacity(count + 1);
    for item in items {
        if heap.len() < count {
            heap.push(Reverse(item));
        } else if let Some(mut smallest) = heap.peek_mut().filter(|smallest| smallest.0 < item) {
            *smallest = Reverse(item);
        }
    }
    heap.into_sorted_vec().into_iter().map(|item| item.0).collect()
}

fn count(orders: &Orders, matches: impl Fn(u32) -> bool) -> Vec<String> {
    vec![(0..orders.count).filter(|number| matches(*number)).count().to_string()]
}

fn sorted_by_total(numbers: impl Iterator<Item = u32>, offset: usize, limit: usize) -> Vec<String> {
    let totals = numbers.map(|number| (orders::total_cents(number), number));
    largest(totals, offset + limit).into_iter().skip(offset).map(|(_, number)| orders::id(number)).collect()
}

fn groups(orders: &Orders, keys: &[&str], key_of: fn(u32) -> usize) -> Vec<String> {
    let mut sizes = vec![0u32; keys.len()];
    for number in 0..orders.count {
        sizes[key_of(number)] += 1;
    }
    let mut groups: Vec<String> = keys.iter().zip(sizes).map(|(key, size)| format!("{key} {size}")).collect();
    groups.sort_unstable();
    groups
}

fn customer_id(customer: u32) -> String {
    format!("C{customer:07}")
}

fn best_customers(orders: &Orders) -> Vec<String> {
    let mut spent_cents = vec![0u64; orders.customers() as usize];
    for number in 0..orders.count {
        spent_cents[orders.customer(number) as usize] += u64::from(orders::total_cents(number));
    }
    let customers = spent_cents.into_iter().zip((0..orders.customers()).map(Reverse));
    largest(customers, 10).into_iter().map(|(_, customer)| customer_id(customer.0)).collect()
}

pub(super) fn expected(orders: &Orders, query: Query, run: u32) -> Vec<String> {
    match query {
        Query::Count => vec![orders.count.to_string()],
        Query::Lookup => vec![customer_id(orders.customer(wanted_order(orders, run)))],
        Query::Range => {
            let range = range_euros(run);
            count(orders, |number| range.contains(&(orders::total_cents(number) / 100)))
        }
        Query::TopTen => sorted_by_total(0..orders.count, 0, 10),
        Query::FilteredTopTen => {
            let matches = |number: &u32| {
                STATUSES[orders::status(*number)] == "paid" && COUNTRIES[orders::country(*number)] == "DE"
            };
            sorted_by_total((0..orders.count).filter(matches), 0, 10)
        }
        Query::Page => sorted_by_total(0..orders.count, page_offset(run), PAGE_ITEMS),
        Query::TenGroups => groups(orders, &COUNTRIES, orders::country),
        Query::ManyGroups => best_customers(orders),
        Query::Distinct => vec![STATUSES.len().to_string()],
        Query::Equality => count(orders, |number| STATUSES[orders::status(number)] == "paid"),
        Query::StatusGroups => groups(orders, &STATUSES, orders::status),
        Query::RareWord => count(orders, orders::has_rare_word),
        Query::Phrase => count(orders, orders::has_phrase),
        Query::Ranked => orders.best_matches().map(orders::id).collect(),
    }
}

#[cfg(test)]
mod tests {
    use super::super::queries::RUNS_MAX;
    use super::*;
    use std::collections::BTreeMap;
    use std::sync::LazyLock;

    /// Not a round number, so that the last group of every cycle is incomplete.
    const DOCUMENTS: u32 = 20_345;

    /// An order as read back from its XML, independently of the functions that the answers use.
    struct Parsed {
        id: String,
        customer: String,
        status: String,
        country: String,
        total_cents: u64,
        note: String,
    }

    static ORDERS: LazyLock<Orders> = LazyLock::new(|| Orders::new(DOCUMENTS));
    static PARSED: LazyLock<Vec<Parsed>> = LazyLock::new(|| (0..DOCUMENTS).map(parse).collect());

    fn parse(number: u32) -> Parsed {
        let xml = ORDERS.xml(number, 1);
        let after = |start: &str| xml.split_once(start).unwrap().1.split(['<', '\'']).next().unwrap().to_owned();
        Parsed {
            id: after("id='"),
            customer: after("<customerId>"),
            status: after("<status>"),
            country: after("country='"),
            total_cents: after("<total>").replace('.', "").parse().unwrap(),
            note: after("<note>"),
        }
    }

    fn matching(matches: impl Fn(&Parsed) -> bool) -> usize {
        PARSED.iter().filter(|order| matches(order)).count()
    }

    fn number(query: Query, run: u32) -> usize {
        expected(&ORDERS, query, run).concat().parse().unwrap()
    }

    fn sums(key: fn(&Parsed) -> &str, value: fn(&Parsed) -> u64) -> Vec<(&'static str, u64)> {
        let mut sums = BTreeMap::new();
        for order in PARSED.iter() {
            *sums.entry(key(order)).or_default() += value(order);
        }
        sums.into_iter().collect()
    }

    #[test]
    fn counts_and_lookups_match_the_documents() {
        assert_eq!(number(Query::Count, 0), PARSED.len());
        assert_eq!(number(Query::Equality, 0), matching(|order| order.status == "paid"));
        assert!(number(Query::Equality, 0).abs_diff(PARSED.len() / 5) < 10);
        for run in 0..RUNS_MAX {
            let low_cents = 10_000_000 * u64::from(run + 1);
            let hits = matching(|order| (low_cents..low_cents + 1_000_000).contains(&order.total_cents));
            assert_eq!(number(Query::Range, run), hits);
            assert!(hits.abs_diff(PARSED.len() / 100) < 20, "{hits}");
            let statement = Query::Lookup.statement(&ORDERS, run);
            let wanted = PARSED.iter().find(|order| statement.xquery.contains(&order.id)).unwrap();
            assert!(statement.sql.contains(&wanted.id));
            assert_eq!(expected(&ORDERS, Query::Lookup, run), [wanted.customer.as_str()]);
        }
    }

    #[test]
    fn pages_match_a_full_sort_without_ties() {
        let mut sorted: Vec<&Parsed> = PARSED.iter().collect();
        sorted.sort_by_key(|order| Reverse(order.total_cents));
        assert!(sorted.windows(2).all(|pair| pair[0].total_cents > pair[1].total_cents));
        let ids: Vec<&str> = sorted.iter().map(|order| order.id.as_str()).collect();
        assert_eq!(expected(&ORDERS, Query::TopTen, 0), ids[..10]);
        assert_eq!(expected(&ORDERS, Query::Page, 0), ids[9_980..10_000]);
        assert_eq!(expected(&ORDERS, Query::Page, 6), ids[10_100..10_120]);
    }

    #[test]
    fn groups_match_the_documents() {
        let lines = |key: fn(&Parsed) -> &str| -> Vec<String> {
            sums(key, |_| 1).iter().map(|(key, size)| format!("{key} {size}")).collect()
        };
        assert_eq!(expected(&ORDERS, Query::TenGroups, 0), lines(|order| &order.country));
        assert_eq!(expected(&ORDERS, Query::StatusGroups, 0), lines(|order| &order.status));
        assert_eq!(number(Query::Distinct, 0), lines(|order| &order.status).len());
        let mut customers = sums(|order| &order.customer, |order| order.total_cents);
        assert_eq!(customers.len(), PARSED.len() / 10);
        customers.sort_by_key(|(_, spent_cents)| Reverse(*spent_cents));
        let best: Vec<&str> = customers[..10].iter().map(|(customer, _)| *customer).collect();
        assert_eq!(expected(&ORDERS, Query::ManyGroups, 0), best);
    }

    #[test]
    fn searches_match_the_notes() {
        assert_eq!(number(Query::RareWord, 0), matching(|order| order.note.contains("zeppelin")));
        assert_eq!(number(Query::Phrase, 0), matching(|order| order.note.contains("amber harbour")));
        let both_words = matching(|order| order.note.contains("amber") && order.note.contains("harbour"));
        assert!(both_words > number(Query::Phrase, 0));
    }

    #[test]
    fn the_ten_best_matches_have_no_ties() {
        let mut hits: Vec<(usize, &str)> =
            PARSED.iter().map(|order| (order.note.matches("lantern").count(), order.id.as_str())).collect();
        hits.sort_by_key(|hit| Reverse(hit.0));
        assert!(hits[..11].windows(2).all(|pair| pair[0].0 > pair[1].0), "{:?}", &hits[..11]);
        let best: Vec<&str> = hits[..10].iter().map(|hit| hit.1).collect();
        assert_eq!(expected(&ORDERS, Query::Ranked, 0), best);
    }
}
