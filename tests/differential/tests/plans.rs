//! What a query costs does not depend on how it is written.
//!
//! `O` stands for 400 orders, `C` for 100 customers and `P` for 50 products. `$v` is the key of one order.

use phoenixmldb_differential::{Case, Cost, MODULE_NAMESPACE, Model, Variable, Write};

fn shop() -> Model {
    let mut model = Model::default();
    let mut put = |container, number: usize, text| {
        model.apply(&Write { container, name: format!("{number:03}.xml"), text: Some(text) })
    };
    for n in 0..400 {
        let attributes = format!(
            "id='o{n}' xml:id='x{n}' customer='c{}' date='{}-03-01' status='s{}' refs='r{n} r{}'",
            n % 100,
            2000 + n,
            n % 5,
            n + 400
        );
        put(
            "orders",
            n,
            format!(
                "<order {attributes}><total>{}</total><line sku='p{}'/><note>word{n}</note></order>",
                n * 7 % 400,
                n % 50
            ),
        );
    }
    for n in 0..100 {
        put(
            "customers",
            n,
            format!(
                "<customer xmlns='urn:test:customers' id='c{n}'><login>u{n}</login><city>t{}</city></customer>",
                n % 4
            ),
        );
    }
    for n in 0..50 {
        put(
            "products",
            n,
            format!(
                "<!DOCTYPE product [<!ATTLIST product sku ID #IMPLIED>]><product sku='p{n}'><price>{n}</price></product>"
            ),
        );
    }
    model
}

/// Runs each query with and without the planner, and fails with those whose result differs or whose cost is too high.
fn assert_costs(queries: &[&str], is_cheap: impl Fn(&Cost) -> bool) {
    assert_costs_within(u64::MAX, queries, is_cheap);
}

/// The same on a node where an operator holds only 10 to 20 orders.
fn assert_costs_on_small_node(queries: &[&str], is_cheap: impl Fn(&Cost) -> bool) {
    assert_costs_within(5_000, queries, is_cheap);
}

fn assert_costs_within(held_bytes_max: u64, queries: &[&str], is_cheap: impl Fn(&Cost) -> bool) {
    let mut model = shop();
    let mut failures = Vec::new();
    for query in queries {
        let body = query.replace('O', "collection('orders')/order").replace('C', "collection('customers')/c:customer");
        let body = body.replace('P', "collection('products')/product");
        let import = format!("import module namespace shop = '{MODULE_NAMESPACE}';");
        let text = format!("{import} declare namespace c = 'urn:test:customers'; declare variable $v external; {body}");
        let case = Case {
            text,
            variables: vec![Variable { name: "v".into(), type_name: "string", values: vec!["o7".into()] }],
        };
        let expected = model.answer(&case);
        assert!(expected.as_ref().is_ok_and(|items| !items.is_empty()), "{query}: {expected:?}");
        let (found, cost) = model.planned_answer_within(&case, held_bytes_max);
        if found != expected {
            failures.push(format!("{query}\n  expected {expected:?}\n  found {found:?}"));
        } else if !is_cheap(&cost) {
            failures.push(format!("{query}\n  {cost:#?}"));
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n\n"));
}

#[test]
fn a_lookup_uses_an_index_in_every_spelling() {
    let queries = [
        "O[@id = $v]",
        "declare function local:get($k) { O[@id = $k] }; local:get($v)",
        "declare function local:get($k as xs:string) as element()? { O[@id eq $k] }; <r>{ local:get($v)/total }</r>",
        "declare function local:chain($k, $n) { if ($n = 0) then O[@id = $k] else local:chain($k, $n - 1) }; local:chain($v, 3)",
        "declare variable $all := O; $all[@id = $v]",
        "declare variable $name := 'orders'; collection($name)/order[@id = $v]",
        "let $get := function($k) { O[@id = $k] } return $get($v)",
        "let $k := map { 'id': $v }?id return O[@id = $k]",
        "let $all := O let $one := $all[@id = $v] return ($one/total, $one/note)",
        "shop:order($v)",
        "shop:customer('c3')",
        "shop:product('p3')",
        "O[@id = $v] ! <r xmlns='urn:r'>{ @id }</r>",
        "<r xmlns:x='urn:r'>{ O[@id = $v] }</r>",
        "O[@id = normalize-space($v)]",
        "O[string(@id) = $v]",
        "for $o in O where some $i in $o/@id satisfies $i = $v return $o",
        "for $o in O return if ($o/@id = $v) then $o else ()",
        "for $o in O let $id := $o/@id where $id = $v return $o",
        "let $k := $v return filter(O, function($o as element()) as xs:boolean { $o/@id = $k })",
        "for-each(O, function($o) { $o[@id = $v]/total })",
        "(O)[@id = $v][1]",
        "O/@id[. = $v]/..",
        "collection('orders')[order/@id = $v]",
        "C[c:login eq 'u3']",
        "C[c:login/text() = 'u3']",
        "C[*:login = 'u3']",
        "C[starts-with(c:login, 'u33')]",
        "O[@date = xs:date(concat(2007, '-03-01'))]",
        "O[xs:date(@date) = xs:date('2007-03-01')]",
        "collection('orders')//*[@xml:id = 'x7']",
        "collection('orders')/id('x7')",
        "<r>{ collection('products')/id('p7')/price }</r>",
        "let $found := for $d in collection('orders') return element-with-id('x7', $d) return ($found, $found/note)",
        r"O[tokenize(@refs, '\s+') = 'r407']",
        "<r>{ O[tokenize(@refs) = 'r7'] }</r>",
        "O[contains-token(@refs, 'r7')]",
        "<r>{ O[contains-token(@refs, 'r7')] }</r>",
        "O[.//text() contains text 'word7']",
        "<r>{ collection('orders')//*[text() contains text 'word7'] }</r>",
    ];
    assert_costs(&queries, |cost| cost.scans == 0 && cost.documents <= 1 && cost.requests == 1);
}

#[test]
fn each_collection_of_a_union_gets_the_condition() {
    let queries = [
        "(collection('orders'), collection('products'))/*[@id = $v]",
        "(collection('products') | collection('orders'))/*[@id = $v]/total/string()",
        "(collection('orders'), collection('orders'))/order[@id = $v]",
        "(O, C)[@id = $v][1]",
        "(O | C) ! self::*[@id = $v]",
        "for $r in (O, C) where $r/@id = $v return $r",
        "some $r in (O | C) satisfies $r/@id = $v",
        "declare variable $all := (collection('orders'), collection('products')); $all/*[@id = $v]",
        "let $all := collection('orders') | collection('products') return $all/id('x7')",
        "let $all := (O, C) return ($all[@id = $v], $all[@id = 'c1'])[2]",
        "declare function local:all() as element()* { O | C }; local:all()[@id = $v]",
        "(('orders', 'products') ! collection(.))/*[@id = $v]",
        "for $r in (for $name in ('orders', 'products') return collection($name))/* where $r/@id = $v return $r",
        "(if ($v) then collection('orders') else collection('products'))/*[@id = $v]",
    ];
    assert_costs(&queries, |cost| cost.scans == 0 && cost.documents <= 2 && cost.requests <= 4);
}

#[test]
fn an_aggregate_counts_each_node_as_often_as_its_union_has_it() {
    let separate = [
        "count((collection('orders'), collection('products'))/*)",
        "count((O, O))",
        "avg((collection('orders') | collection('products'))//(total | price))",
        "max((O/total, 0))",
        "sum(for $r in (O, C) return count($r/*))",
        "distinct-values((C | O)/*/local-name())",
    ];
    assert_costs(&separate, |cost| cost.documents == 0);
    let overlapping = [
        "count((collection('orders'), collection('orders'))/order)",
        "count(O[total < 9] | O[total < 5])",
        "count(O ! (., .) | C)",
    ];
    assert_costs(&overlapping, |_| true);
}

#[test]
fn an_aggregate_in_a_loop_takes_one_request_for_all_keys() {
    let queries = [
        "for $k in distinct-values(O/@customer) return count(O[@customer = $k])",
        "for $k in distinct-values(O/@customer) let $n := sum(O[total > 9 and @customer eq $k]/total) order by $n return $n",
        "for $k in (1 to 20) ! ('c' || .) return avg(for $o in O where $o/@customer = $k return $o/total)",
        "(390 to 410) ! (let $k := . return exists(O[total = $k]))",
        "for $k in (1 to 20) ! ('r' || .) return max(O[tokenize(@refs) = $k]/total)",
        "for $k in (1 to 20) ! <k>{ attribute id { 'c' || . }[. != 'c3'] }</k> return count(O[@customer = $k/@id])",
    ];
    assert_costs(&queries, |cost| {
        cost.documents == 0 && cost.requests <= 2 && cost.scans <= 1 && cost.unprojected == 0
    });
    let fetched = [
        "for $k in 1 to 20 return count(O[@customer = ('c' || $k, 'c' || $k + 1)])",
        "for $k in 1 to 20 return sum(O[@customer = 'c' || $k] ! (total * $k))",
        // Only the keys that the query does not reach raise an error.
        "for $k in (1 to 20) ! ('c' || .) return if ($k = 'c1') then 0 else sum(O[@customer = $k] ! (1 idiv (total - 7)))",
    ];
    assert_costs(&fetched, |cost| cost.requests <= 2);
}

#[test]
fn steps_up_to_the_root_run_on_projections() {
    let queries = [
        "count(O/line/root())",
        "for $l in O/line group by $k := $l/@sku return count(distinct-values($l ! root(.)/order/@customer))",
        "for $l in O/line group by $k := $l/@sku return count($l/root())",
        "for $l in O/line group by $k := $l/ancestor::order/@status return sum($l/root()/order/total)",
        "subsequence(for $l in O/line order by root($l)/order/@date descending return $l, 1, 10)",
        "declare function local:note($n as node()) as xs:string { string(($n/ancestor-or-self::order//note)[1]) };
         subsequence(for $l in O/line order by local:note($l) return $l, 1, 10)",
    ];
    assert_costs(&queries, |cost| cost.documents <= 10 && cost.requests == 1 && cost.unprojected == 0);
}

#[test]
fn a_page_fetches_only_its_own_documents() {
    let queries = [
        "subsequence(for $o in O order by xs:integer($o/total) return $o, 1, 20)",
        "let $size := string-length($v) * 10 return subsequence(for $o in O order by xs:integer($o/total) return $o, 41, $size)",
        "(for $o in O order by xs:integer($o/total) descending return $o)[position() = 101 to 120]",
        "(for $o in O order by $o/@status, $o/@id return $o/note)[position() le 20]",
        "let $sorted := for $o in O order by $o/@date return $o return <page>{ subsequence($sorted, 201, 20) }</page>",
        "for $o in O order by $o/@date descending count $n where $n le 20 return <r n='{ $n }'>{ $o/note }</r>",
        "shop:page(for $o in shop:orders() order by $o/@id return $o, 21, 20)",
        "head(for $o in O order by number($o/total) return $o)",
        "subsequence(O, 301, 20)",
        "sort(O, (), function($o) { $o/total })[position() le 20]",
        "subsequence(sort(O, (), function($o) { $o/@status[. != 's1'], string($o/@id) }), 71, 20)",
        "(O)[1]",
    ];
    assert_costs(&queries, |cost| cost.documents <= 20);
}

#[test]
fn a_page_of_sorted_lists_is_right_even_if_shards_cannot_rank_it() {
    let queries = [
        "sort(O, (), function($o) { $o/(@status, note) })[position() le 3]",
        "sort(O, (), function($o) { $o/@id, if ($o/total > 9) then 1 else 'a' })[position() le 3]",
        "sort(O, (), function($o) { $o/@id, xs:gYear('2000') })[position() le 3]",
    ];
    assert_costs(&queries, |_| true);
}

#[test]
fn labels_lists_and_plain_values_fetch_no_documents() {
    let queries = [
        "for $o in O group by $k := $o/@status return $o[1]/note || count($o)",
        "for $o in O group by $k := $o/@status order by $o[last()]/note descending return <g n='{ head($o)/(note, total) }'/>",
        "for $o in O group by $k := $o/@customer return string(($o/total[. > 390])[1])",
        "for $o in O group by $k := $o/@status return string-join(distinct-values($o/line/@sku), ' ')",
        "for $o in O let $n := string($o/note) group by $k := $o/@customer where $o/total[. = 7] return ($n, sum($o/total))",
        "for $o in O group by $k := $o/total mod 3 return string-join(sort($o/@id))",
        "for $o in O group by $k := $o/@status where $o[1]/total > 7 return 1",
        "sort(O/number(total))[200]",
        "string-join(O/@id)",
        "string-join(for $o in O order by $o/note descending return string($o/@id))",
    ];
    assert_costs(&queries, |cost| cost.documents == 0);
}

#[test]
fn only_a_number_in_a_predicate_selects_a_page() {
    let pages = ["(O)[string-length($v) * 100]", "(O)[xs:double(300)][@id]"];
    assert_costs(&pages, |cost| cost.documents <= 1);
    let conditions =
        ["(O/@id/string())[xs:untypedAtomic(4)]", "(O)[data(<n>4</n>)]/note", "count((O)[xs:untypedAtomic(1)])"];
    assert_costs(&conditions, |_| true);
}

#[test]
fn a_constructor_makes_a_new_node_for_each_document() {
    let queries = [
        "count(distinct-values(O ! generate-id(<e/>)))",
        "let $id := generate-id#1 return count(distinct-values(O ! string($id(<e/>))))",
    ];
    assert_costs(&queries, |_| true);
}

#[test]
fn aggregates_and_groups_fetch_no_documents() {
    let queries = [
        "count(O)",
        "<r n='{ count(O[total > 5]) }' sum='{ sum(O/total) }' top='{ max(O/total) }'>{ avg(O/total) }</r>",
        "let $all := O return (count($all), sum($all/total))",
        "exists(O[total = 399])",
        "every $o in O satisfies $o/total < 400",
        "distinct-values(O/@status)",
        "for $o in O group by $k := $o/@status return avg($o/total)",
        "for $p in O group by $n := $p/@status order by $n descending return <g n='{ $n }'>{ count($p), avg($p/total) }</g>",
        "let $all := O for $o in $all group by $k := $o/@status return sum($o/total)",
        "for $o in shop:orders() let $t := xs:integer($o/total) group by $k := $o/@status where sum($t) > 1 return max($t)",
        "declare variable $rates := map:merge((1 to 200) ! map { 's' || .: . }); count(for $o in O where map:contains($rates, $o/@status) return $o)",
        "let $n := 2 return sum(for-each(O/total, function($t as xs:integer) { $t * $n }))",
        "for $o in O order by $o/@status return string($o/@id)",
    ];
    assert_costs(&queries, |cost| cost.documents == 0);
}

#[test]
fn a_selective_join_looks_up_keys_whatever_its_order() {
    let queries = [
        "for $o in O, $c in C where $o/@id = $v and $o/@customer = $c/@id return $c/c:login",
        "for $c in C, $o in O where $o/@customer = $c/@id and $o/@id = $v return $c/c:login",
        "for $c in C[c:login = 'u3'] return <c>{ O[@customer = $c/@id]/total }</c>",
        "for $c in C where $c/c:login = 'u3' let $own := O[@customer = $c/@id] return count($own)",
        "for $p in P, $o in O, $c in C where $p/@sku = $o/line/@sku and $c/@id = $o/@customer and $c/c:login = 'u3' return $p/price",
        "for $c in C, $o in O, $p in P where $c/c:login = 'u3' and $c/@id = $o/@customer and $p/@sku = $o/line/@sku return $p/price",
        "C[@id = O[@id = $v]/@customer]",
        "shop:order($v) ! shop:customer(@customer)",
        "for $k in ('o1', 'o2', 'o3') return shop:order($k)/total",
        "for $k in 1 to 15 return collection('orders')/id('x' || $k)/total",
        "for $k in 1 to 15 return O[contains-token(@refs, 'r' || $k)]/total",
        "for $o in O[@customer = 'c3'], $p in collection('products')/id($o/line/@sku) return $p/price",
        "for $k in 1 to 15 return (O, C)[@id = 'o' || $k]/total",
    ];
    assert_costs(&queries, |cost| cost.documents <= 20 && cost.requests <= 8);
}

#[test]
fn a_join_of_whole_containers_takes_few_requests() {
    let queries = [
        "for $c in C return count(O[@customer = $c/@id])",
        "for $o in O, $c in C where $o/@customer = $c/@id group by $city := $c/c:city return sum($o/total)",
        "for $o in O return shop:customer($o/@customer)/c:city/string()",
        "count(C[not(@id = O[total < 10]/@customer)])",
    ];
    assert_costs(&queries, |cost| cost.requests <= 10);
}

#[test]
fn facets_and_pages_of_many_hits_fetch_only_the_page() {
    let queries = [
        "let $hits := O[total > 5] return (count($hits), shop:facet($hits/@status), shop:facet($hits//line/@sku))",
        "declare function local:facet($values) { <f>{ for $v in $values group by $k := string($v) return count($v) }</f> };
         let $hits := O[total > 5] let $lines := $hits/line return (local:facet($hits/@status), local:facet($lines/@sku))",
        "let $hits := O[total > 5] return (count($hits), for $k in distinct-values($hits/@customer) return count($hits[@customer = $k]))",
        "let $hits := for $o in O order by $o/@status, $o/@id return $o
         return (count($hits), subsequence($hits, 11, 5) ! shop:label(.), shop:facet($hits/@customer))",
        "let $facet := function($values) { <f>{ for $v in $values group by $k := string($v) return count($v) }</f> }
         let $hits := O[total > 5] return ($facet($hits/@status), $facet($hits/@customer))",
        "let $hits := O[shop:depth(.) > 0] return (count($hits), shop:facet($hits/@status))",
        "subsequence((for $o in O order by $o/@status return $o)[total > 5] ! shop:label(.), 11, 5)",
        "subsequence(sort(O, (), function($o) { string($o/@status), number($o/total) }), 11, 5)",
        "declare function local:key($o) as xs:string { $o/note }; head(sort(O, (), local:key#1))",
    ];
    // Finding out that the hits are many takes some of them.
    assert_costs_on_small_node(&queries, |cost| cost.documents <= 60);
}

#[test]
fn sorts_and_groups_on_the_coordinator_hold_few_documents() {
    let queries = [
        "<r>{ for $o in O order by $o/@status, $o/note return shop:label($o) }</r>",
        "<r>{ for $o in O order by $o/@status return $o }</r>",
        "<r>{ O ! <copy>{ . }</copy> }</r>",
        "<r>{ sort(O, (), function($o) { $o/(@status, note) }) ! shop:label(.) }</r>",
        "subsequence(sort(O, (), function($o) { $o/(@status, note) }), 391, 5)",
        "for $o at $n in (for $o in O order by $o/note return $o) return $n || $o/@id",
        "for $o in O group by $k := $o/@customer return <g>{ $o[1] }</g>",
        "for $o in O group by $k := $o/@customer order by $k descending return string-join($o/note)",
        "subsequence(for $o in O order by $o/note return (copy $c := $o modify () return $c), 391, 5)",
        "for $o in O order by string(copy $c := $o/note modify () return $c) count $n where $n le 5 return ($n, $o)",
    ];
    assert_costs_on_small_node(&queries, |cost| cost.held <= 70 && cost.documents <= 3 * 400);
}

#[test]
fn a_join_holds_few_documents_of_either_side() {
    let queries = [
        "shop:facet(for $o in O where empty(C[@id = $o/@customer][c:city = 't1']) return $o/@status)",
        "shop:facet(for $c in C, $o in O where $o/@customer = $c/@id return $o/@status)",
        "for $a in O, $b in O where $a/@refs = $b/@refs group by $k := $b/@status return count($a)",
        "for $c in C, $o in O where $o/@status = 's' || string-length($c/@id) and $o/total < 99 return string($o/@id)",
        "<r>{ for $a in O order by $a/note return O[@id = $a/@id]/total }</r>",
        "subsequence(for $o in O, $c in C where $o/@customer = $c/@id order by $c/c:login, $o/@id return $o, 201, 5)",
        "count(C[@id = O/@customer])",
    ];
    assert_costs_on_small_node(&queries, |cost| cost.held <= 120);
}

#[test]
fn groups_on_disk_can_drive_a_lookup() {
    // The simulated shards spill an odd number of partial groups.
    let groups = "for $o in O[total < 3] group by $k := string($o/@customer) order by $k return";
    let lookups = ["C[@id = $k]/c:login/string()", "count(C[@id = $k])"].map(|lookup| format!("{groups} {lookup}"));
    assert_costs(&lookups.each_ref().map(String::as_str), |cost| cost.documents <= 10);
}

#[test]
fn a_join_without_an_index_does_not_scan_for_each_batch() {
    let queries = ["for $a in O return <r>{ O[translate(@id, 'o', 'x') = $a/@xml:id]/total }</r>"];
    assert_costs_on_small_node(&queries, |cost| cost.scans <= 5);
}

#[test]
fn a_join_table_has_only_the_keys_that_the_conditions_admit() {
    // Every order has a `line` without text.
    let queries = ["for $a in O return <r>{ O[*[local-name() = 'note'] = ($a/note, '')]/total }</r>"];
    assert_costs_on_small_node(&queries, |cost| cost.requests <= 200);
}

#[test]
fn a_document_that_is_read_again_is_the_same_node() {
    let queries = [
        "let $last := (O)[400] for $o in O order by $o/note return $o is $last",
        "count((for $a in O, $n in 1 to 2 order by $n, $a/note return $a) | ())",
        "(for $o in O order by $o/note descending return ($o/total, $o/note)) / self::note/string()",
    ];
    assert_costs_on_small_node(&queries, |_| true);
}

#[test]
fn a_document_with_many_tuples_is_not_read_for_each_of_them() {
    let queries = ["<r>{ for $o in O, $n in 1 to 40 order by $n, $o/note return $o/total }</r>"];
    assert_costs_on_small_node(&queries, |cost| cost.documents <= 10 * 400);
}

#[test]
fn held_documents_have_only_the_parts_that_the_query_reads() {
    let queries = [
        "reverse(O)[1]/note",
        "declare variable $hits := O[@status != 's1']; count($hits), $hits[last()]/note",
        "map:get(map:merge(O ! map { string(@id): . }), $v)/total",
    ];
    assert_costs(&queries, |cost| (1..=5).contains(&cost.nodes));
}

#[test]
fn the_coordinator_does_not_evaluate_the_keys_of_a_page_again() {
    let queries = [
        "subsequence(for $o in O[@status = 's1'] order by KEY return $o/note, 3, 20)",
        "<p>{ (for $o in O where $o/@status = 's1' order by KEY descending return $o)[position() < 21] }</p>",
        "for $o in O[@status = 's1'] let $n := $o/note order by KEY count $c where $c le 20 return <r c='{$c}'>{$n}</r>",
        "subsequence(for $o in collection('orders')[*/@status = 's1'] order by KEY return ($o//note, $o//line), 2, 40)",
        "subsequence(for $o in O[@status = 's1'] let $k := KEY let $n := $o/note where $k ge 0 order by $k return ($n, $n), 1, 40)",
        "subsequence(for $o in collection('orders')/*[@status = 's1'] where KEY >= 0 return string($o/@id), 5, 20)",
    ];
    // It takes more than 500 steps for each of 20 winners.
    let queries = queries.map(|query| query.replace("KEY", "sum((1 to 500) ! (. * number($o//total)))"));
    assert_costs(&queries.each_ref().map(String::as_str), |cost| cost.steps < 4_000);
}

#[test]
fn a_page_of_whole_documents_needs_no_trees_on_the_coordinator() {
    let sorted = "for $o in O[@status = 's1'] order by number($o/total) descending return $o";
    let pages = |ranges: &[&str]| Vec::from_iter(ranges.iter().map(|range| range.replace('S', sorted)));
    let exact = pages(&[
        "subsequence(S, 1, 20)",
        "subsequence(S, -2, 5)",
        "subsequence(S, 79, 20)",
        "let $size := string-length($v) return if ($size) then subsequence(S, 3 * $size, $size) else ()",
        "head(S)",
        "(S)[7]",
        "(S)[position() le 5]",
        "(S)[position() = 4 to 6]",
        "(S)[position() >= 4 and 6 >= position()]",
        "subsequence(O, 21, 20)",
        "subsequence(for $d in collection('orders') order by $d/*/@date return $d, 2, 2)",
    ]);
    assert_costs(&Vec::from_iter(exact.iter().map(String::as_str)), |cost| cost.documents == 0);
    let others = pages(&[
        "subsequence(S, 1.5, 2.5)",
        "(S)[position() lt 5]",
        "(S)[position() gt 2 and position() le 5]",
        "(S)[position() le 9 and position() le 5]",
        "(S)[position() le 5][2]",
        "reverse(subsequence(S, 1, 3))",
        "subsequence((S, 1), 1, 3)",
        "subsequence(S, 1, 3), 1",
    ]);
    assert_costs(&Vec::from_iter(others.iter().map(String::as_str)), |cost| (1..10).contains(&cost.documents));
}
