//! Text indexes and cached words change the result of no search.

use crate::fixture_test::{Replica, request, without_indexes};
use phoenixmldb_protocol::transport::Output;
use proptest::prelude::*;
use proptest::sample::select;
use proptest::test_runner::RngSeed;

/// Parts of words, which markup joins or separates, and spellings that normalization makes equal.
const TEXTS: &[&str] = &[
    "har",
    "bour",
    "harbour",
    " ",
    "l’été",
    "ETE",
    "sécurité",
    "securites",
    "Straße",
    "strasse",
    "so\u{ad}ft",
    "ﬁn",
    "the",
    "图书",
    "3.5",
    "a.b",
    r"\u0001",
    r"\\",
];

const NAMES: &[&str] = &["t", "p", "b", "i", "x", "_"];

const ATTRIBUTES: &[&str] = &["", "", "", " escaped='true'", " break='no'"];

const SEARCHES: &[&str] = &[
    "t contains text WORD",
    ".//t contains text WORD using case sensitive using diacritics sensitive",
    ".//t contains text WORD using stemming using language 'fr'",
    ".//t contains text WORD using wildcards",
    ".//t contains text { WORD || '.*' } using wildcards using stemming using language 'fr'",
    ".//t contains text WORD using fuzzy",
    ".//t contains text WORD occurs at most 1 times",
    ".//t contains text WORD not in 'the harbour'",
    ".//t/text() contains text WORD",
    "t[string(.) contains text WORD]",
    "t[. contains text WORD without content x]",
    "ft:contains(.//t, WORD || '*')",
];

const WORDS: &[&str] = &[
    "har",
    "bour",
    "harbour",
    "été",
    "securite",
    "sécurités",
    "STRASSE",
    "soft",
    "fin",
    "图书",
    "3.5",
    "a.b",
    "u0001",
];

fn content() -> impl Strategy<Value = String> {
    select(TEXTS).prop_map(str::to_owned).prop_recursive(3, 12, 4, |inner| {
        let element = (select(NAMES), select(ATTRIBUTES), inner.clone())
            .prop_map(|(name, attributes, content)| format!("<{name}{attributes}>{content}</{name}>"));
        prop::collection::vec(prop_oneof![1 => inner, 2 => element], 0..4).prop_map(|parts| parts.concat())
    })
}

/// The root `map` stands for a JSON document.
fn document() -> impl Strategy<Value = String> {
    (select(vec!["r", "map"]), content(), content())
        .prop_map(|(root, first, second)| format!("<{root}><o><t>{first}</t>{second}</o></{root}>"))
}

proptest! {
    // Each case runs more than a hundred fragments.
    #![proptest_config(ProptestConfig { cases: phoenixmldb_scale::cases(8, 96), rng_seed: RngSeed::Fixed(34), ..ProptestConfig::default() })]

    #[test]
    fn searches_find_the_same_documents_with_and_without_an_index(
        documents in prop::collection::vec(document(), 30),
        words in prop::collection::vec(select(WORDS), 2),
    ) {
        let indexed = || Replica::with_indexes(&["t as text in fr"], false);
        for replica in [Replica::new(), indexed()] {
            let replica = replica.with_documents(documents.len(), |number| documents[number].clone());
            for search in SEARCHES {
                for (word, fragment) in words.iter().zip(["count($D//o[SEARCH]/..)", "count($D/*/o[SEARCH])"]) {
                    let condition = search.replace("WORD", &format!("'{word}'"));
                    let request = request(&fragment.replace("SEARCH", &condition), Output::Items);
                    let expected = replica.answer(&without_indexes(&request), replica.now).result;
                    prop_assert!(expected.is_ok(), "{}: {:?}", condition, expected);
                    // The first run fills the cache that the second one uses.
                    for _ in 0..2 {
                        let found = replica.answer(&request, replica.now).result;
                        prop_assert_eq!(&found, &expected, "{}", condition);
                    }
                }
            }
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: phoenixmldb_scale::cases(4, 32), rng_seed: RngSeed::Fixed(71), ..ProptestConfig::default() })]

    #[test]
    fn columns_find_the_same_nodes_whichever_segments_lag_behind(
        documents in prop::collection::vec(document(), 30),
        writes in prop::collection::vec((0_usize..34, prop::option::weighted(0.8, document()), 0..4), 0..10),
        word in select(WORDS),
    ) {
        for indexes in [&[][..], &["t as text in fr"], &["o/t as text"]] {
            let replica = Replica::with_indexes(indexes, false);
            let mut replica = replica.with_documents(30, |number| documents[number].clone()).with_columns();
            for (number, text, flushed) in &writes {
                replica.write(*number, text.as_deref());
                match flushed {
                    0 => replica.update_columns(),
                    1 => drop(replica.update_segments()),
                    _ => {}
                }
            }
            for search in SEARCHES.iter().chain(&[". contains text WORD", "t[last()] contains text WORD ftor 'the'"]) {
                let condition = search.replace("WORD", &format!("'{word}'"));
                let request = request(&format!("sum($D//*[not({condition})]/(1 + 100 * count(*)))"), Output::Items);
                for at in [30, replica.now] {
                    let found = replica.answer(&request, at);
                    prop_assert_eq!(&found.result, &replica.answer(&without_indexes(&request), at).result, "{}", condition);
                    prop_assert!(found.result.is_ok() && found.summary.found_by.starts_with("columns"));
                }
            }
        }
    }
}

#[test]
fn an_index_selects_the_words_that_markup_separates() {
    let text = |number: usize| format!("<o><t><_>brass</_><_>n{number}</_></t></o>");
    let replica = Replica::with_indexes(&["t as text"], false).with_documents(100, text);
    let answer = replica.ask("count($D//o[t contains text 'n7']/..)");
    assert_eq!((answer.result.unwrap().as_str(), answer.summary.documents), ("1", 1));
}

#[test]
fn an_index_looks_up_the_words_that_markup_separates_in_a_search_term() {
    let text = |number: usize| format!("<o><t>brass n{number}</t></o>");
    let replica = Replica::with_indexes(&["t as text"], false).with_documents(100, text);
    let fragment = "declare variable $q := <q><_>brass</_><_>n7</_></q>; count($D//o[t contains text { $q }]/..)";
    assert_eq!(replica.ask(fragment).result.as_deref(), Ok("1"));
}

#[test]
fn words_do_not_depend_on_other_documents_in_a_projection() {
    let json = r#"{"p": {"b": "t", "i": "wo"}}"#;
    let xml = "<r><p><b>t</b><i>wo</i></p></r>";
    for documents in [[json, xml], [xml, json]] {
        let replica = Replica::new().with_documents(100, |number| documents[number % 2].to_owned());
        for _ in 0..2 {
            let answer = replica.ask("count($D//p[count(ft:tokenize(.)) = 2])");
            assert_eq!((answer.result.as_deref(), answer.summary.found_by.as_str()), (Ok("50"), "cached projection"));
        }
    }
}
