//! Scores do not depend on the plan, and a ranking fetches only its best documents.
//!
//! `ALL` stands for 300 articles.

use phoenixmldb_differential::{Case, Model, Write};

fn articles() -> Model {
    let mut model = Model::default();
    for n in 0..300_usize {
        let body = format!("{}{}{}", "red ".repeat(n % 4), "pen ".repeat(n % 7), "ink ".repeat(n % 5));
        let text = format!("<article year='{}'><title>t{n}</title><body>{body}</body></article>", n % 3);
        model.apply(&Write { container: "orders", name: format!("{n:03}.xml"), text: Some(text) });
    }
    model
}

#[test]
fn the_best_hits_are_chosen_on_the_shards_in_every_spelling() {
    let mut model = articles();
    for query in [
        "subsequence(for $a score $s in ALL[body contains text 'red'] order by $s descending return $a/title, 1, 10)",
        "for $a score $s in ALL[body contains text 'red pen'] order by $s descending count $n where $n le 10 return $s",
        "(for $a score $s in ALL[@year = 1][ft:contains(body, 'red OR ink')] order by $s descending, $a/title \
         return <hit score='{ $s }'>{ $a/title }</hit>)[position() le 10]",
        "let $q := 'pens' return head(for $a in ALL let score $s := $a/body contains text { $q } using stemming \
         where $s > 0 order by $s descending return $s)",
        "subsequence(for $t score $s in ALL[body contains text 'ink']/title order by $s descending return $t, 11, 10)",
        "sum(for $a score $s in ALL[body contains text 'red'] return round($s * 1000))",
        "let $all := ALL/body let $scores := ft:score($all, 'red ink') \
         for $body at $i in $all order by $scores[$i] descending count $n where $n le 10 return $scores[$i]",
    ] {
        let case = Case { text: query.replace("ALL", "collection('orders')/article"), variables: Vec::new() };
        let expected = model.answer(&case);
        assert!(expected.as_ref().is_ok_and(|items| !items.is_empty()), "{query}: {expected:?}");
        let (found, cost) = model.planned_answer(&case);
        assert_eq!(found, expected, "{query}");
        assert!(cost.documents <= 10, "{query}: {cost:#?}");
    }
}

#[test]
fn scores_that_are_read_by_position_stay_relative_to_their_items() {
    let mut model = articles();
    for result in ["$scores[$i]", "($i, $scores[$i])", "$scores[$i] div max($scores)"] {
        let text = format!(
            "let $found := collection('orders')/article[ft:contains(., 'red')] let $scores := ft:score($found, 'red') \
             return subsequence(for $a at $i in $found order by $scores[$i] descending return {result}, 1, 10)"
        );
        let case = Case { text, variables: Vec::new() };
        let expected = model.answer(&case);
        assert!(expected.as_ref().is_ok_and(|items| items.len() == 10), "{result}: {expected:?}");
        assert_eq!(model.planned_answer(&case).0, expected, "{result}");
    }
}

#[test]
fn the_parts_of_a_search_page_fetch_one_page_from_each_container() {
    const SCORES: &str = "let score $b := ft:contains($a/body, 'red ink', map { 'any-word': true() }) \
                          let score $t := $a/title contains text 't7' ftor 'u7'";
    let mut model = articles();
    for n in 0..40_usize {
        let text = format!("<article year='1'><title>u{n}</title><body>{}pen</body></article>", "red ".repeat(n % 6));
        model.apply(&Write { container: "customers", name: format!("{n:02}.xml"), text: Some(text) });
    }
    for (query, documents_max) in [
        ("subsequence(for $a in HITS SCORES order by $b + 3 * $t descending return $a/title, 1, 10)", 10),
        ("(for $a in HITS SCORES order by $b * (1 + $a/@year) + $t descending return ($b, $t))[position() le 10]", 10),
        (
            "subsequence(for $a in HITS SCORES order by $b + $t descending return ft:snippets($a/body, 'red'), 1, 10)",
            10,
        ),
        (
            "let $hits := HITS return (count($hits), \
             for $a in $hits group by $year := string($a/@year) order by $year return $year || ' ' || count($a), \
             subsequence(for $a in $hits SCORES order by $b + 3 * $t descending return $a/title, 1, 10))",
            10,
        ),
        (
            "subsequence(for $a in (collection('orders'), collection('customers'))/article[body contains text 'red'] \
             SCORES order by $b + 3 * $t descending, $a/title return $a/title, 1, 10)",
            22,
        ),
        (
            "let $hits := (collection('orders'), collection('customers'))/article[body contains text 'red'] return \
             (count($hits), subsequence(for $a in $hits SCORES order by $b + 3 * $t descending return $a/title, 1, 10))",
            22,
        ),
        (
            "let $hits := (collection('orders'), collection('customers'))/article[body contains text 'red'] return \
             (for $a in $hits group by $year := string($a/@year) COLLATED order by $year return $year || ' ' || count($a), \
             for $a in $hits where $a/@year = 1 group by $k := string-length($a/title) COLLATED \
             order by $k return ($k, max($a/@year), min($a/title/string())), \
             count(distinct-values($hits/@year)), \
             subsequence(for $a in $hits SCORES order by $b + 3 * $t descending return $a/title, 1, 10))",
            22,
        ),
        (
            "declare variable $hits := HITS; (count($hits), \
             subsequence(for $a in $hits SCORES order by $b + 3 * $t descending return $a/title, 1, 10))",
            10,
        ),
        (
            "declare function local:page($hits as element()*) { \
             subsequence(for $a in $hits SCORES order by $b + 3 * $t descending return $a/title, 1, 10) }; \
             declare function local:hits() { HITS }; \
             let $found := local:hits() return (count($found), local:page($found))",
            10,
        ),
        (
            "let $hits := if (year-from-date(current-date()) > 0) then HITS else collection('orders')/article return \
             (count($hits), subsequence(for $a in $hits SCORES order by $b + 3 * $t descending return $a/title, 1, 10))",
            10,
        ),
    ] {
        let text = query.replace("HITS", "collection('orders')/article[body contains text 'red']");
        let text = text.replace("SCORES", SCORES);
        // These shards spill many groups that have no collation, and a union then reads its hits.
        let spilled = Case::new(text.replace("COLLATED", ""));
        assert_eq!(model.planned_answer(&spilled).0, model.answer(&spilled), "{query}");
        let case = Case::new(text.replace("COLLATED", "collation 'http://www.w3.org/2013/collation/UCA'"));
        let expected = model.answer(&case);
        assert!(expected.as_ref().is_ok_and(|items| items.len() >= 10), "{query}: {expected:?}");
        let (found, cost) = model.planned_answer(&case);
        assert_eq!(found, expected, "{query}");
        assert!(cost.documents <= documents_max, "{query}: {cost:#?}");
    }
}
