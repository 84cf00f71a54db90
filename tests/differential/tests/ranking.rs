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
