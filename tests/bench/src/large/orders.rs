//! Generates the orders, as XML and as equivalent JSON.
//!
//! An order is a function of its number and of the size of the container, so nothing is stored and every run gets the
//! same data. Prose and order lines come from precomputed pools, which keeps an unoptimized build fast enough.

use crate::applications_data::draw;

pub(super) const STATUSES: [&str; 5] = ["new", "paid", "packed", "shipped", "closed"];
pub(super) const COUNTRIES: [&str; 10] = ["AU", "BR", "CA", "DE", "FR", "GB", "IN", "JP", "US", "ZA"];

/// Below this size, page 500 of the sorted list would be close to its end or missing.
pub(super) const DOCUMENTS_MIN: u32 = 20_000;

/// Up to this size, identifiers have eight digits and no two totals are equal.
pub(super) const DOCUMENTS_MAX: u32 = 100_000_000;

/// The number of orders that repeat "lantern" more often than any other, each a different number of times.
const BEST_MATCHES: u32 = 10;

const FOLDER_DOCUMENTS: u32 = 1_000;
const POOL_ENTRIES: u32 = 32_768;
const VOCABULARY_WORDS: u32 = 20_000;
const SENTENCE_WORDS: u32 = 16;

/// An order line in both formats.
struct Line {
    xml: String,
    json: String,
}

/// The values of an order that both formats share.
struct Fields<'a> {
    customer: u32,
    date: &'a str,
    status: &'static str,
    country: &'static str,
    postcode: u32,
    euros: u32,
    cents: u32,
    lines: [&'a Line; 3],
    note: String,
}

pub(super) struct Orders {
    pub(super) count: u32,
    sentences: Vec<String>,
    lines: Vec<Line>,
    dates: Vec<String>,
}

/// A word of three syllables. It ends in a vowel, unlike every word that the queries search for.
fn word(rank: u32) -> String {
    const CONSONANTS: &[u8; 13] = b"bdfgklmnprstv";
    const VOWELS: &[u8; 5] = b"aeiou";
    // The factor is coprime to the number of syllables, so that words are distinct but not sorted by frequency.
    let mut digits = rank as usize * 7_919;
    let mut word = String::new();
    for _ in 0..3 {
        word.push(char::from(CONSONANTS[digits % 13]));
        word.push(char::from(VOWELS[digits / 13 % 5]));
        digits /= 65;
    }
    word
}

/// A sentence whose word frequencies are inversely proportional to their ranks, as in natural language.
fn sentence(number: u32, vocabulary: &[String]) -> String {
    const STEPS: u32 = 1 << 24;
    let mut sentence = String::with_capacity(128);
    for place in 0..SENTENCE_WORDS {
        let exponent = f64::from(draw(number, place, STEPS)) / f64::from(STEPS);
        sentence.push_str(&vocabulary[f64::from(VOCABULARY_WORDS).powf(exponent) as usize]);
        sentence.push(if place + 1 < SENTENCE_WORDS { ' ' } else { '.' });
    }
    sentence
}

fn line(number: u32) -> Line {
    let sku = format!("SKU-{:05}", draw(number, 20, 20_000));
    let quantity = 1 + draw(number, 21, 5);
    let price = format!("{}.{:02}", 1 + draw(number, 22, 299), draw(number, 23, 100));
    Line {
        xml: format!(
            "<line><sku>{sku}</sku><quantity>{quantity}</quantity><price currency='EUR'>{price}</price></line>"
        ),
        json: format!(r#"{{"sku":"{sku}","quantity":{quantity},"price":{price},"currency":"EUR"}}"#),
    }
}

fn date(day: u32) -> String {
    format!("{}-{:02}-{:02}", 2020 + day / (12 * 28), 1 + day / 28 % 12, 1 + day % 28)
}

pub(super) fn id(number: u32) -> String {
    format!("O{number:08}")
}

/// The total of an order, spread evenly up to a million euros. The modulus is prime, so all totals differ.
pub(super) fn total_cents(number: u32) -> u32 {
    (u64::from(number) * 2_654_435_761 % 100_000_007) as u32
}

/// The status of an order, as a position in [`STATUSES`].
pub(super) fn status(number: u32) -> usize {
    number as usize / 7 % STATUSES.len()
}

/// The destination of an order, as a position in [`COUNTRIES`].
pub(super) fn country(number: u32) -> usize {
    number as usize / 3 % COUNTRIES.len()
}

pub(super) fn has_rare_word(number: u32) -> bool {
    number % 10_000 == 7
}

pub(super) fn has_phrase(number: u32) -> bool {
    number % 1_000 == 3
}

impl Orders {
    pub(super) fn new(count: u32) -> Self {
        let vocabulary: Vec<String> = (0..=VOCABULARY_WORDS).map(word).collect();
        Self {
            count,
            sentences: (0..POOL_ENTRIES).map(|number| sentence(number, &vocabulary)).collect(),
            lines: (0..POOL_ENTRIES).map(line).collect(),
            dates: (0..6 * 12 * 28).map(date).collect(),
        }
    }

    pub(super) fn customers(&self) -> u32 {
        self.count / 10
    }

    pub(super) fn customer(&self, number: u32) -> u32 {
        (u64::from(number) * 7_919 % u64::from(self.customers())) as u32
    }

    /// Consecutive orders go to different folders, as those of many tenants do.
    pub(super) fn name(&self, number: u32) -> String {
        format!("f{:05}/o{number:08}.xml", number % (self.count / FOLDER_DOCUMENTS))
    }

    /// The orders that match "lantern" best, in descending order. They differ from other matches only in how often they
    /// repeat the word, so BM25 and PostgreSQL's `ts_rank` agree on them.
    pub(super) fn best_matches(&self) -> impl Iterator<Item = u32> {
        let stride = self.best_match_stride();
        (0..BEST_MATCHES).rev().map(move |place| place * stride + 1)
    }

    fn best_match_stride(&self) -> u32 {
        self.count / BEST_MATCHES / 100 * 100
    }

    fn lanterns(&self, number: u32) -> u32 {
        let stride = self.best_match_stride();
        if number % 100 != 1 {
            0
        } else if number % stride == 1 && number / stride < BEST_MATCHES {
            4 + number / stride
        } else {
            1 + number / 100 % 3
        }
    }

    /// Four sentences, with the words that the queries search for in the middle.
    fn note(&self, number: u32) -> String {
        let sentence = |place| &self.sentences[draw(number, place, POOL_ENTRIES) as usize];
        let planted = match number {
            _ if has_rare_word(number) => " zeppelin",
            _ if has_phrase(number) => " amber harbour",
            // A phrase search that ignores positions finds too many orders.
            _ if number % 10_000 == 8 => " harbour amber",
            _ if number % 50 == 4 => " amber",
            _ if number % 50 == 6 => " harbour",
            _ => "",
        };
        let lanterns = " lantern".repeat(self.lanterns(number) as usize);
        format!("{} {}{planted}{lanterns} {} {}", sentence(30), sentence(31), sentence(32), sentence(33))
    }

    fn fields(&self, number: u32) -> Fields<'_> {
        let line = |place| &self.lines[draw(number, place, POOL_ENTRIES) as usize];
        Fields {
            customer: self.customer(number),
            date: &self.dates[draw(number, 40, self.dates.len() as u32) as usize],
            status: STATUSES[status(number)],
            country: COUNTRIES[country(number)],
            postcode: draw(number, 41, 100_000),
            euros: total_cents(number) / 100,
            cents: total_cents(number) % 100,
            lines: [line(42), line(43), line(44)],
            note: self.note(number),
        }
    }

    /// No query reads the revision, so rewriting an order changes no answer.
    pub(super) fn xml(&self, number: u32, revision: u32) -> String {
        let Fields { customer, date, status, country, postcode, euros, cents, lines, note } = self.fields(number);
        format!(
            "<order id='O{number:08}' revision='{revision}'><customerId>C{customer:07}</customerId><date>{date}</date>\
             <status>{status}</status><shipTo country='{country}'><postcode>{postcode:05}</postcode></shipTo>\
             <total>{euros}.{cents:02}</total><lines>{}{}{}</lines><note>{note}</note></order>",
            lines[0].xml, lines[1].xml, lines[2].xml
        )
    }

    /// The result has no tab, backslash or apostrophe, so it needs no escaping in `COPY` or in an SQL literal.
    pub(super) fn json(&self, number: u32, revision: u32) -> String {
        let Fields { customer, date, status, country, postcode, euros, cents, lines, note } = self.fields(number);
        format!(
            "{{\"id\":\"O{number:08}\",\"revision\":{revision},\"customerId\":\"C{customer:07}\",\"date\":\"{date}\",\
             \"status\":\"{status}\",\"shipTo\":{{\"country\":\"{country}\",\"postcode\":\"{postcode:05}\"}},\
             \"total\":{euros}.{cents:02},\"lines\":[{},{},{}],\"note\":\"{note}\"}}",
            lines[0].json, lines[1].json, lines[2].json
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::Value;

    #[test]
    fn xml_and_json_hold_the_same_order_of_about_a_kilobyte() {
        let orders = Orders::new(DOCUMENTS_MAX);
        for number in [0, 1, 3, 7, 12_345, DOCUMENTS_MAX - 1] {
            let xml = orders.xml(number, 2);
            let json = orders.json(number, 2);
            assert!((900..1_100).contains(&xml.len()), "{xml}");
            assert!(!json.contains(['\t', '\n', '\\', '\'']), "{json}");
            let order: Value = serde_json::from_str(&json).unwrap();
            let text = |path: &str| order.pointer(path).unwrap().as_str().unwrap();
            for expected in [
                format!("<order id='{}' revision='{}'>", text("/id"), order["revision"]),
                format!("<customerId>{}</customerId><date>{}</date>", text("/customerId"), text("/date")),
                format!("<status>{}</status><shipTo country='{}'>", text("/status"), text("/shipTo/country")),
                format!("<total>{:.2}</total>", order["total"].as_f64().unwrap()),
                format!("<sku>{}</sku>", text("/lines/2/sku")),
                format!("<note>{}</note>", text("/note")),
            ] {
                assert!(xml.contains(&expected), "{expected}\n{xml}");
            }
        }
    }
}
