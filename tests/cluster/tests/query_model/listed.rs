//! A query gives the same result on one shard, on many shards of three nodes, and over fetched documents.

use super::comparisons::Comparisons;
use crate::shared::{Servers, create, document, load};
use phoenixmldb_client::Client;
use phoenixmldb_cluster_tests::answers::Query;
use phoenixmldb_cluster_tests::{drill_size, turn};
use phoenixmldb_local::orders;

/// Some shards have none of these documents. They have values of several types, and lack some.
const ODDS: u32 = 12;

/// Each query has the beginning of its result, or the code of its error.
const QUERIES: &[(&str, &str)] = &[
    // Document by document.
    ("collection('orders')/order[total > 1000]/@id", "id="),
    (
        "for $o in collection('orders')//order where $o/total > 500 return <r id='{$o/@id}'>{count($o//line)}</r>",
        "<r id=",
    ),
    ("collection('orders')//line[1]/sku/string()", "SKU-"),
    ("collection('orders')//line[last()]/price", "<price"),
    ("collection('orders')/order/(status | shipTo/city)/string()", ""),
    ("collection('odds')/odd ! (@n * 2, string(s), x)", "0"),
    ("for $o in collection('odds') return document-uri($o)", "phoenixmldb:///odds/00.xml"),
    ("collection('odds') ! document-uri(.)", "phoenixmldb:///odds/00.xml"),
    ("for $o in collection('odds') where ends-with(document-uri($o), '7.xml') return document-uri($o)", "phoenixmldb:"),
    (
        "for $o in collection('odds') order by document-uri($o) descending return substring-after($o ! document-uri(), ':')",
        "///odds/11",
    ),
    ("for $o in\r\n  collection('odds')/odd\r\nreturn string($o/@n)", "0"),
    ("collection()/odd/@n/string()", "0"),
    ("declare base-uri 'phoenixmldb:///site/2026/'; collection('odds')/odd/@n/string()", "0"),
    ("declare base-uri 'phoenixmldb:///odds/'; count(collection('.'))", "12"),
    ("count(collection('/odds/'))", "12"),
    ("count(collection('od%64s'))", "12"),
    ("for $o in collection('odds') order by 1 to 100000 return 1", "XPTY0004"),
    // Over all documents.
    ("string-join(collection('odds')/odd/@n, ' ')", "0 1 2"),
    ("count(reverse(collection('odds')/odd/node-name()))", "12"),
    ("for $o in collection('odds')/odd group by $k := $o/@n mod 2 return string-join($o/@n, ' ')", "0 2 4"),
    ("for $o in collection('odds')/odd group by $k := $o/@n mod 2 return $o[1]/@n || '-' || $o[last()]/@n", "0-10"),
    ("(collection('orders')//line)[position() = (3, 30, 300)]/sku", "<sku>"),
    ("collection('orders')[7]/order/@id/string()", "O0000006"),
    ("subsequence(for $o in collection('orders')/order order by $o/@id descending return $o, 3, 9)", "<order"),
    ("(for $d in collection('odds') order by number($d/odd/@n) descending return $d)[position() le 3]", "<odd"),
    ("subsequence(for $o in collection('odds')/odd let $n := $o/@n order by -$n return ($n + 1, $o), 2, 4)", "<odd"),
    ("(collection('orders')//line)[1]", "<line"),
    ("collection('orders')[7]", "<order id=\"O0000006\""),
    ("subsequence(collection('orders')//order/@id, 101, 50)", "id="),
    ("subsequence(collection('orders')//line/sku, 299, 3)", "<sku>"),
    ("head(collection('odds')/odd[s = 'H']/x)", "<x>"),
    ("(collection('odds')//none)[3]", ""),
    ("(collection('odds')/odd[x > 1 or s > 1])[1]", "FORG0001"),
    ("collection('odds')/odd/position()", "1"),
    ("string-join(collection('odds')/odd ! (20-position()), ' ')", "19 18"),
    ("collection('odds')/odd ! (2e1-position())", "19"),
    ("collection('odds')/odd/@n ! (.-last())", "-12"),
    ("for $o in collection('odds')/odd return $o/@n*2-doc('odds/01.xml')/odd/@n", "-1"),
    ("for $o at $p in collection('orders')//order where $p mod 50 = 0 return ($p, $o/@id/string())", "50"),
    ("let $all := collection('orders')//order return ($all[1], $all[last()])/@id/string()", "O0000000"),
    ("declare variable $x := <x/>; collection('odds')/odd/$x", "<x/>"),
    ("collection('odds')/odd/(., <made/>)/name()", "odd"),
    ("for tumbling window $w in collection('odds')/odd start at $s when $s mod 5 = 1 return count($w)", "5"),
    // Aggregates.
    ("count(collection('orders')//line)", ""),
    ("count(collection())", "12"),
    ("exists(collection()), empty(collection())", "true"),
    ("empty(collection('odds'))", "false"),
    ("count(collection() ! document-uri(.))", "12"),
    ("sum(collection('orders')//total/xs:decimal(.))", ""),
    ("sum(collection('orders')//quantity)", ""),
    ("avg(collection('orders')//total/xs:decimal(.))", ""),
    ("avg(collection('odds')//x)", "2"),
    ("avg(collection('odds')//time/xs:dayTimeDuration(.))", "PT5M30S"),
    ("avg(collection('odds')//none)", ""),
    ("avg(collection('odds')/odd/(if (@n mod 2 = 0) then 1 else xs:dayTimeDuration('PT1H')))", "FORG0006"),
    ("<r n='{count(collection('odds')//x)}'>{round(avg(collection('odds')//x), 1)}</r>", "<r"),
    ("let $n := count(collection('odds')//x) return ($n, $n * 2)", "8"),
    ("declare variable $min := 3; count(collection('odds')//x[. >= $min]) || ' of them'", ""),
    ("if (exists(collection('odds')//none)) then error() else 'none'", "none"),
    ("if (true()) then 1 else count(collection('nowhere')//a)", "1"),
    ("for $i in 1 to 3 return count(collection('odds')/odd[@n = $i])", "1"),
    ("sum(collection('odds')//time/xs:dayTimeDuration(.))", "PT1H6M"),
    ("sum(collection('odds')//none)", "0"),
    ("string(sum(collection('odds')//none, xs:dayTimeDuration('PT0S')))", "PT0S"),
    ("sum(collection('odds')//none, xs:dayTimeDuration('PT0S'))", "PT0S"),
    ("count(sum(collection('odds')//none, ()))", "0"),
    ("sum(collection('odds')/odd/(if (@n mod 2 = 0) then 1 else xs:dayTimeDuration('PT1H')))", "FORG0006"),
    ("min(collection('orders')//total)", ""),
    ("max(collection('orders')//date/xs:dateTime(.))", "202"),
    ("max(collection('odds')/odd/(if (@n = 5) then 'a' else 1))", "FORG0006"),
    ("max(collection('odds')//none)", ""),
    ("exists(collection('orders')//order[total > 100000]), empty(collection('odds')//none)", "false"),
    ("exists(collection('odds')//x)", "true"),
    ("empty(collection('odds')//x)", "false"),
    ("declare function local:count($x) { 42 }; local:count(collection('orders')//order)", "42"),
    (
        "declare default collation 'http://www.w3.org/2005/xpath-functions/collation/html-ascii-case-insensitive'; \
         min(collection('odds')//s/string())",
        "a",
    ),
    // Sorted results.
    ("for $o in collection('orders')/order order by $o/status, $o/total/xs:decimal(.) descending return $o/@id", "id="),
    ("for $l in collection('orders')//line order by $l/sku return ($l/sku, $l/quantity)/string()", "SKU-"),
    ("for $o in collection('odds')/odd order by $o/x return string($o/@n)", "0"),
    ("for $o in collection('odds')/odd order by $o/x descending empty greatest return string($o/@n)", "0"),
    ("declare default order empty greatest; for $o in collection()/odd order by $o/x return string($o/@n)", "5"),
    ("for $o in collection('odds')/odd order by $o/time/xs:dayTimeDuration(.) descending return string($o/@n)", "11"),
    ("for $o in collection('odds')/odd order by $o/s return $o/s/string()", "B"),
    (
        "for $o in collection('odds')/odd order by $o/s collation \
         'http://www.w3.org/2005/xpath-functions/collation/html-ascii-case-insensitive' return $o/s/string()",
        "a",
    ),
    ("for $o in collection('odds')/odd stable order by () return string($o/@n)", "0"),
    ("for $o in collection('odds')/odd order by number($o/s) return string($o/@n)", "0"),
    ("for $d in collection('odds') order by document-uri($d) descending return $d", "<odd"),
    ("subsequence(for $d in collection('odds') order by document-uri($d) descending return $d, 1, 3)", "<odd"),
    ("for $o in collection('odds')/odd order by (if ($o/x) then 1 else 'a') return 1", "XPTY0004"),
    ("for $o in collection('odds')/odd order by ($o/s, $o/time) return 1", "XPTY0004"),
    ("for $o in collection('odds')/odd order by node-name($o) return 1", "XPTY0004"),
    ("for $o in collection('odds')/odd order by xs:integer($o/s) return 1", "FORG0001"),
    // A part of a sorted result.
    (
        "subsequence(for $o in collection('orders')/order order by $o/total/number() descending return $o, 1, 5)/total",
        "<total>",
    ),
    (
        "subsequence(for $o in collection('orders')/order order by $o/total/number() descending return $o/@id, 1, 5)",
        "id=",
    ),
    ("subsequence(for $o in collection('orders')/order order by $o/status return $o/@id, 40, 20)", "id="),
    ("(for $o in collection('orders')//line order by $o/sku return ($o/sku, $o/price))[position() le 7]", "<sku>"),
    ("head(for $o in collection('orders')//line order by xs:integer($o/quantity) descending return $o)", "<line"),
    ("(for $o in collection('odds')/odd order by $o/x return string($o/@n))[position() = 3 to 9]", "6"),
    ("(for $o in collection('odds')/odd order by $o/x descending empty greatest return string($o/@n))[5]", ""),
    ("(for $o in collection('odds')/odd order by $o/time return $o/x/string())[position() < 4]", ""),
    ("(for $o in collection('odds')/odd order by $o/none return $o/@n/string())[2]", "1"),
    ("(for $o in collection('odds')/odd order by $o/s return $o/none)[1]", ""),
    ("(for $o in collection('odds')/odd order by (if ($o/x) then 1 else 'a') return 1)[1]", "XPTY0004"),
    ("(for $o in collection('odds')/odd order by (if ($o/x) then 1.5 else 1e0) return string($o/@n))[1]", "0"),
    ("(for $o in collection('odds')/odd order by $o/@n return $o/xs:integer(s))[1]", "FORG0001"),
    ("subsequence(for $o in collection('odds')/odd order by $o/@n return $o, 1, 100000)/@n/string()", "0"),
    (
        "head(for $n in collection('odds')/odd ! (x, 'none')[1] order by string($n) descending return string($n))",
        "none",
    ),
    // Groups and joins.
    ("for $o in collection('odds')/odd group by $k := 1 return count($o/@n[. > avg($o/@n)])", "6"),
    ("for $o in collection('odds')/odd let $n := number($o/@n) group by $k := 1 return max($n ! (. * sum($n)))", "726"),
    (
        "for $o in collection('orders')/order group by $s := string($o/status) order by $s \
         return <g s='{$s}'>{count($o)}</g>",
        "<g s=",
    ),
    (
        "for $o in collection('orders')/order let $t := $o/total/xs:decimal(.) group by $s := $o/status \
         return <g s='{$s}' n='{count($o)}'>{sum($t), min($t), max($o/@id), avg($t) > 10, count($o/lines/line)}</g>",
        "",
    ),
    (
        "subsequence(for $l in collection('orders')//line group by $s := $l/sku/string() let $n := sum($l/quantity) \
         where count($l) > 1 order by $n descending, $s return ($s, $n), 1, 12)",
        "SKU-",
    ),
    ("for $o in collection('odds')/odd group by $x := $o/x return ($x, count($o), max($o/s))", "FORG0001"),
    (
        "for $o in collection('odds')/odd group by $x := xs:integer($o/x) return ($x, exists($o/x), empty($o/x))",
        "false",
    ),
    ("for $o in collection('odds')/odd group by $x := $o/x return ($x, count($o), max($o/s/string()))", "4"),
    ("for $o in collection('odds')/odd group by $x := $o/x return string-join($o/s, '')", "a"),
    (
        "for $o in collection('odds')/odd group by $k := $o/@kind \
         return (avg($o/x), avg($o/time/xs:dayTimeDuration(.)), distinct-values($o/x))",
        "2",
    ),
    ("for $o in collection('odds')/odd group by $k := $o/@kind return avg($o/x ! xs:yearMonthDuration('P1Y'))", "P1Y"),
    ("for $o in collection('odds')/odd group by $x := $o/x return $o[1]", "<odd"),
    ("for $o in collection('odds')/odd group by $k := node-name($o/*[2]) return count($o)", ""),
    ("for $o in collection('odds')/odd group by $k := $o/* return 1", "XPTY0004"),
    (
        "for $o in collection('odds')/odd group by $s := substring('aAbB', 1 + $o/@n mod 4, 1) collation \
         'http://www.w3.org/2005/xpath-functions/collation/html-ascii-case-insensitive' return $s || count($o)",
        "a6",
    ),
    ("for $o in collection('odds')/odd group by $x := $o/x return count(distinct-values($o/s/lower-case(.)))", ""),
    (
        "for $o in collection('odds')/odd, $p in collection('orders')/order where $p/@id = 'O00000' || $o/s/@id \
         return ($o/@n, $p/total)/string()",
        "0",
    ),
    ("for $o in collection('odds')/odd return count(collection('orders')/order[1 + count(.//line) = $o/@n])", ""),
    ("for $o in collection('odds')/odd return doc('orders/o00000' || $o/s/@id || '.xml')/order/total/string()", ""),
    ("distinct-values(collection('orders')//status)", ""),
    ("distinct-values(collection('odds')/odd/(x, @n))", ""),
    ("distinct-values(collection('odds')/odd/(if (x) then xs:integer(x) else number(@n)))", "0"),
    ("count(distinct-values(collection('orders')//line/sku))", ""),
    ("distinct-values(collection('odds')/odd/node-name())", "odd"),
    (
        "declare default collation 'http://www.w3.org/2005/xpath-functions/collation/html-ascii-case-insensitive'; \
         distinct-values(collection('odds')/odd/substring('aAbB', 1 + @n mod 4, 1))",
        "a",
    ),
    ("for $s in distinct-values(collection('orders')//status) order by $s return upper-case($s)", ""),
    ("string-join(collection('odds')//s, '|')", "a|B"),
    ("some $o in collection('orders')//order satisfies $o/total > 1000", "true"),
    // What is bound around a part of the query.
    ("<r xmlns='u'>{count(collection('odds')/odd)}</r>", "<r xmlns=\"u\">0<"),
    (
        "for $o in collection('odds')/odd group by $k := $o/@kind return <g xmlns='u'>{count($o/s)}</g>",
        "<g xmlns=\"u\">0<",
    ),
    ("declare context item := 9; (1, 30) ! count(for $o in collection('odds')/odd where $o/@n > . return 1)", "10"),
    ("(1, 30) ! count(for $o in collection('odds')/odd where $o/@n > . return 1)", "10"),
    ("count(for $o in collection('odds')return $o)", "12"),
    // Several aggregates.
    (
        "<r n='{count(collection('odds'))}'>{avg(collection('odds')//x), collection('orders')//quantity => max()}</r>",
        "<r n=\"12\">2",
    ),
    (
        "distinct-values(collection('odds')//x), exists(collection('keyed')//none), distinct-values(collection('orders')//status)",
        "2",
    ),
    ("map { 'n': count(collection('odds')), 'sum': sum(collection('odds')//none) }?sum", "0"),
    ("if (count(collection('odds')) > 99) then count(collection('nowhere')) else 'few'", "few"),
    ("count(collection('odds')), try { sum(collection('odds')//s) } catch * { 'caught' }", "12"),
    ("count(collection('odds')), sum(collection('odds')//s)", "FORG0001"),
    // In one place, over the documents that filters name.
    ("<r>{collection('odds')/odd[@kind = '1']/s}</r>", "<r><s id=\"01\">B</s><s id=\"05\">"),
    ("<r>{collection('keyed')/odd[x = (1, 4) or x = 2]/s/text()}</r>", "<r>B"),
    ("<r>{collection('odds')/odd[s = 'nobody']}</r>", "<r/>"),
    ("let $all := collection('odds')/odd return ($all[@n = 7] | $all[s = 'c'])/s/string()", "c"),
    ("for $k in ('3', '1') return collection('odds')/odd[@kind = $k][1]/s/string()", "D"),
    ("string-join(for $o in collection('odds')/odd where $o/x > 2 count $p return $p || $o/s)", "1c"),
    ("try { <r>{collection('odds')/odd[s > 1]}</r> } catch err:FORG0001 { 'caught' }", "caught"),
    ("<r>{collection('odds')/odd[s > 1]}</r>", "FORG0001"),
    ("<r>{collection('nowhere')/odd[s = 'a']}</r>", "FODC0002"),
    (
        "<r>{(for $o in collection('odds')/odd order by $o/x descending return $o/s/text())[position() le 3]}</r>",
        "<r>cH",
    ),
    ("<r>{(for $o in collection('odds')/odd order by (if ($o/x) then 1 else 'a') return $o)[1]}</r>", "XPTY0004"),
    ("<r>{subsequence(collection('odds')//x, 3, 2)}</r>", "<r><x>3</x><x>0</x></r>"),
    ("uri-collection('keyed')", "phoenixmldb:///keyed/00.xml"),
    ("uri-collection()[last()] ! doc(.)/odd/s/string()", "L"),
    ("uri-collection('nowhere')", "FODC0002"),
    // Errors.
    ("collection('nowhere')//a", "FODC0002"),
    ("for $a in collection('nowhere')//a order by $a return $a", "FODC0002"),
    ("collection('orders')//order/xs:integer(status)", "FORG0001"),
    ("collection('odds')/odd/(if (@n = 5) then 1 else .)", "XPTY0018"),
    ("for $o in collection('odds')/odd return error(xs:QName('err:MINE0001'), 'mine')", "MINE0001"),
    ("count(collection('odds')/odd[error()])", "FOER0000"),
    ("delete node collection('odds')/odd/x", "XUST0001"),
    ("collection('orders')//order/$nothing", "XPST0008"),
];

/// Joins. `keyed` has the documents of `odds`, with the shard key `/odd/@kind`.
const JOINS: &[(&str, &str)] = &[
    (
        "for $p in collection('orders')/order, $o in collection('odds')/odd where $p/@id = 'O00000' || $o/s/@id return ($o/s, $p/total)",
        "<s ",
    ),
    ("collection('orders')/order[count(.//line) = collection('odds')/odd[s = 'e']/@n]/@id", "id="),
    ("for $p in collection('orders')/order return <p>{collection('odds')/odd[@n = count($p//line)]/s}</p>", "<p>"),
    (
        "for $p in collection('orders')/order, $o in collection('odds') where $o/odd/@n = count($p//line) return $o",
        "<odd",
    ),
    (
        "count(for $o in collection('odds')/odd, $l in collection('orders')//line where $l/quantity = $o/@n return 1)",
        "",
    ),
    (
        "for $l in collection('orders')//line, $o in collection('odds')/odd where $l/quantity = $o/@n \
      group by $s := string($o/s) return $s || count($l)",
        "",
    ),
    (
        "subsequence(for $l in collection('orders')//line, $o in collection('odds')/odd where $l/quantity = $o/@n \
      order by $o/s descending return ($o/s, $l/sku), 1, 9)",
        "<s ",
    ),
    ("for $p in collection('orders')/order, $o in collection('odds')/odd return xs:integer($o/s)", "FORG0001"),
    (
        "for $a in collection('keyed')/odd, $b in collection('keyed')/odd where $a/@kind = $b/@kind return $a/s || $b/s",
        "aa",
    ),
    (
        "count(for $a in collection('keyed')/odd, $b in collection('keyed')/odd where $a/@kind = $b/@kind and $a << $b return 1)",
        "12",
    ),
];

fn odd(number: u32) -> String {
    let x = if number.is_multiple_of(3) { String::new() } else { format!("<x>{}</x>", number * 7 % 5) };
    let s = ["a", "B", "c", "D", "e", "F", "g", "H", "i", "J", "k", "L"][number as usize];
    format!("<odd n='{number}' kind='{}'><time>PT{number}M</time>{x}<s id='{number:02}'>{s}</s></odd>", number % 4)
}

async fn fill(client: &Client) {
    for (container, shard_key_path) in [("odds", ""), ("keyed", "/odd/@kind")] {
        create(client, container, shard_key_path, &[]).await;
        load(client, container, (0..ODDS).map(|number| document(format!("{number:02}.xml"), odd(number)))).await;
    }
    create(client, "orders", "", &[]).await;
    let numbers = 0..u32::try_from(drill_size(160, 3_000)).unwrap();
    load(client, "orders", numbers.map(|number| document(orders::name(number), orders::order(number).0))).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn queries_give_the_same_result_on_any_number_of_shards() {
    let _turn = turn().await;
    let one = Servers::start(1, 1, &[]).await;
    assert_eq!(one.client.get_cluster().await.unwrap().shards.len(), 1);
    let many = Servers::steady(drill_size(8, 16).try_into().unwrap(), &[]).await;
    tokio::join!(fill(&one.client), fill(&many.client));
    let odds = Query::new("collection('odds')").ask(&many.client).await;
    assert!(odds.shards().iter().any(|shard| shard.documents == 0), "no shard is empty: {:?}", odds.shards());

    let mut comparisons = Comparisons::default();
    for (text, begins) in QUERIES.iter().chain(JOINS) {
        let mut query = Query::new(*text);
        "odds".clone_into(&mut query.options.default_container);
        let expected = query.fetched().ask(&one.client).await;
        let first = expected.items().map_or_else(|code| code, |items| items.into_iter().next().unwrap_or_default());
        assert!(first.starts_with(begins), "{text} begins with {first}, not with {begins}");
        for (layout, servers) in [("on one shard", &one), ("on many shards", &many)] {
            comparisons.with_reply(layout, &query, &expected, &query.ask(&servers.client).await);
        }
    }
    comparisons.assert_agreement();
}
