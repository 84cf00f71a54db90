//! The documents of the application workload: a billing system, and the manuals of the articles that it sells. Every
//! document is a function of its number, so all systems and runs get the same data.

use std::fmt::Write as _;

/// The containers, each with its share of the documents in percent.
pub(crate) const CONTAINERS: [(&str, u32); 4] = [("invoices", 55), ("accounts", 20), ("articles", 10), ("manuals", 15)];

pub(crate) const SYLLABLES: [&str; 12] = ["ba", "del", "fi", "gor", "ka", "lum", "mo", "nis", "pe", "ru", "sol", "ti"];
const CURRENCIES: [&str; 5] = ["EUR", "USD", "GBP", "CHF", "JPY"];
const SECTIONS: u32 = 4;

/// A pseudorandom number below `bound` for one property of one document.
pub(crate) fn draw(number: u32, property: u32, bound: u32) -> u32 {
    let mut mixed = (u64::from(number) << 32 | u64::from(property)).wrapping_mul(0x9E37_79B9_7F4A_7C15);
    mixed = (mixed ^ mixed >> 31).wrapping_mul(0xBF58_476D_1CE4_E5B9);
    (mixed >> 32) as u32 % bound
}

fn pick(of: &[&'static str], number: u32, property: u32) -> &'static str {
    of[draw(number, property, of.len() as u32) as usize]
}

/// One of 1,728 words.
fn word(number: u32, property: u32) -> String {
    (0..3).map(|place| pick(&SYLLABLES, number, 3 * property + place)).collect()
}

fn words(number: u32, first_property: u32, count: u32) -> String {
    (0..count).map(|place| word(number, first_property + place)).collect::<Vec<_>>().join(" ")
}

fn day(number: u32) -> String {
    format!("{}-{:02}-{:02}", 2024 + draw(number, 1, 2), 1 + draw(number, 2, 12), 1 + draw(number, 3, 28))
}

fn money(cents: u32) -> String {
    format!("{}.{:02}", cents / 100, cents % 100)
}

/// A data set of a given total number of documents.
#[derive(Clone, Copy)]
pub(crate) struct Data(pub(crate) u32);

impl Data {
    pub(crate) fn count(self, container: &str) -> u32 {
        let share = CONTAINERS.iter().find(|(name, _)| *name == container).map_or(0, |(_, share)| *share);
        (self.0 / 100 * share).max(1)
    }

    fn reference(self, container: &str, number: u32, property: u32) -> u32 {
        draw(number, property, self.count(container))
    }

    /// The value of `$value` in one run of a query. `None`: there is no such kind.
    pub(crate) fn value(self, kind: &str, run: u32) -> Option<String> {
        Some(match kind {
            "invoice" => format!("INV-{:07}", self.reference("invoices", run, 900)),
            "account" => format!("AC{}", self.reference("accounts", run, 901)),
            "email" => format!("user{}@example.com", self.reference("accounts", run, 902)),
            "article" => format!("art{}", self.reference("articles", run, 903)),
            "manual" => format!("m{}", self.reference("manuals", run, 904)),
            "section" => format!("m{}s{}", self.reference("manuals", run, 905), run % SECTIONS),
            "day" => day(run),
            "currency" => pick(&CURRENCIES, run, 906).to_owned(),
            "offset" => (1 + 20 * draw(run, 907, 25)).to_string(),
            "word" => word(run, 908),
            "prefix" => word(run, 909)[..4].to_owned(),
            _ => return None,
        })
    }

    pub(crate) fn document(self, container: &str, number: u32) -> String {
        match container {
            "invoices" => self.invoice(number),
            "accounts" => format!(
                "<account xmlns='urn:bench:account' id='AC{number}'><name>{}</name><email>user{number}@example.com</email>\
                 <address country='{}'><street>{}</street><city>{}</city></address><notes>{}</notes></account>",
                words(number, 10, 2),
                pick(&["DE", "FR", "GB", "JP", "US", "CH"], number, 4),
                words(number, 12, 2),
                word(number, 14),
                words(number, 20, 40)
            ),
            "articles" => format!(
                "<article code='art{number}'><title>{}</title><family>{}</family><price>{}</price>\
                 <description>{}</description></article>",
                words(number, 70, 3),
                pick(&SYLLABLES, number, 5),
                money(100 + draw(number, 6, 50_000)),
                words(number, 80, 60)
            ),
            _ => self.manual(number),
        }
    }

    fn invoice(self, number: u32) -> String {
        let mut lines = String::new();
        let mut total = 0;
        for line in 0..=draw(number, 7, 8) {
            let article = self.reference("articles", number, 100 + line);
            let (quantity, cents) = (1 + draw(number, 120 + line, 9), 100 + draw(article, 6, 50_000));
            total += quantity * cents;
            let (title, price) = (words(article, 70, 3), money(cents));
            write!(
                lines,
                "<line article='art{article}' quantity='{quantity}'><text>{title}</text><price>{price}</price></line>"
            )
            .expect("writing to a string cannot fail");
        }
        format!(
            "<invoice xmlns='urn:bench:invoice' number='INV-{number:07}' issued='{}' currency='{}' state='{}'>\
             <buyer ref='AC{}'/><lines>{lines}</lines><total>{}</total></invoice>",
            day(number),
            pick(&CURRENCIES, number, 8),
            pick(&["paid", "paid", "paid", "open", "overdue", "cancelled"], number, 9),
            self.reference("accounts", number, 10),
            money(total)
        )
    }

    fn manual(self, number: u32) -> String {
        let section = |section: u32| {
            let first = 1_000 * (section + 1);
            format!(
                "<section xml:id='m{number}s{section}'><title>{}</title>\
                 <para>{} <link target='#art{}'>{}</link> {}</para><para>{}</para></section>",
                words(number, first, 3),
                words(number, first + 10, 30),
                self.reference("articles", number, first),
                word(number, first + 50),
                words(number, first + 60, 20),
                words(number, first + 100, 50)
            )
        };
        // Few words are keywords, so that each has many manuals.
        let keywords: String =
            (0..3).map(|place| format!("<keyword>{}</keyword>", word(draw(number, 11 + place, 200), 908))).collect();
        format!(
            "<manual xmlns='urn:bench:manual' xml:id='m{number}' xml:lang='{}'>{keywords}<supersedes>m{}</supersedes>{}</manual>",
            pick(&["en", "de", "fr"], number, 15),
            self.reference("manuals", number, 16),
            (0..SECTIONS).map(section).collect::<String>()
        )
    }
}
