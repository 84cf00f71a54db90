//! Schematron: its elements, query bindings and invalid schemas.

use crate::support::{ORDER, ORDER_SCH, compile, finds, gather, rejected, report, sch};
use phoenixmldb_schema::{Roots, Validator};

pub(crate) fn asserting(binding: &str, context: &str, test: &str) -> String {
    let test = test.replace('&', "&amp;").replace('<', "&lt;");
    sch(binding, &format!("<pattern><rule context=\"{context}\">\n<assert test=\"{test}\"/></rule></pattern>"))
}

#[test]
fn a_failed_assertion_reports_its_subject_and_message() {
    let orders = compile(ORDER_SCH, &[]).unwrap();
    for (from, to, expected) in [
        ("", "", ""),
        ("<name>Acme</name>", "", "/order/customer (line 2): customer needs o:name [assert]"),
        ("B-2", "A-1", "/order/item[2]/@sku (line 6): répété [unique]"),
        ("1.25", "20", "/order/item[2] (line 6): Too expensive. It costs 200. [limit]"),
        ("1.25", "x", "/order/item[2] (line 6): cannot evaluate the *main, line *: xsl:variable price*(XTTE0570) [*]"),
    ] {
        finds(&orders, ORDER.replace(from, to), expected);
    }
    let free = report(&orders, ORDER.replace("1.25", "0")).unwrap();
    assert!(free.is_valid());
    assert_eq!(free.warnings[0].reason, "Free & \"easy\"");
}

#[test]
fn a_phase_selects_patterns() {
    let in_phase =
        |phase: &str| gather(Roots { phase: Some(phase.to_owned()), ..Roots::default() }, ORDER_SCH.as_bytes(), &[]);
    let expensive = ORDER.replace("1.25", "20");
    finds(&Validator::compile(&in_phase("draft").unwrap()).unwrap(), &expensive, "");
    finds(&compile(&ORDER_SCH.replace("queryB", "defaultPhase='draft' queryB"), &[]).unwrap(), &expensive, "");
    assert_eq!(in_phase("final").unwrap_err().message, "the phase final does not exist; use one of draft, #ALL");
}

#[test]
fn only_the_first_matching_rule_of_a_pattern_applies() {
    let rules = "<pattern><rule context='b[@c]'/><rule context='b'><report test='.'>x</report></rule></pattern>";
    finds(&compile(&sch("xslt", rules), &[]).unwrap(), "<a><b c=''/><b/></a>", "/a/b[2] (line 1): x [report]");
}

#[test]
fn contexts_are_match_patterns() {
    for (context, paths) in [
        ("/", "/"),
        ("/a | div", "/a /a/div"),
        ("b[1]", "/a/b /a/div/b"),
        ("//div/*", "/a/div/b"),
        ("@*", "/a/b[2]/@c"),
        ("text()|comment()", "/a/b/text() /a/comment()"),
        ("b[../b[2] is current()]", "/a/b[2]"),
        ("* except b", "/a /a/div"),
    ] {
        for binding in ["xslt", "xslt2"] {
            let validator = compile(&asserting(binding, context, "false()"), &[]).unwrap();
            let found = report(&validator, "<a><b>t</b><b c=''/><div><b/></div><!----></a>").unwrap().violations;
            assert_eq!(found.into_iter().map(|each| each.path).collect::<Vec<_>>().join(" "), paths, "{context}");
        }
    }
}

#[test]
fn each_binding_has_the_semantics_of_its_xpath_version() {
    for (binding, test) in [
        ("xslt", "@min < @max and @max > '9' and count(div) = '2'"),
        ("xslt", "contains(div, 4) and name(*) = 'div' and substring(12345, '2', div) = 2345"),
        ("xslt", "div div div = 1 and * * * = 16 and 5 - -div - 1 = 8 and 1 div 0 > 1"),
        ("xslt", "not(div[2] > 0) and none = false() and string(none + 1) = 'NaN'"),
        ("xslt", "concat(1000 * 1000, '') = '1000000' and div[last() - 1] = 4"),
        ("xslt2", "@min > @max and (every $d in div satisfies $d/.. is current())"),
        ("xslt2", "string-length('&amp;{''') = 7 (: ) ' (: :) :) and 1e-1<.2"),
        ("xslt2", "if (*:div) then 'current()' instance of xs:string? else false()"),
        ("xslt", "contains(namespace::xml, '1998') and count(./namespace::*[name()]) = 1"),
        ("xslt3", "let $m := map{'a':[1]} return ($m?a?* => sum()) || Q{}div[1] = '14'"),
    ] {
        finds(
            &compile(&asserting(binding, "a", test), &[]).unwrap(),
            "<a min='9' max='10'><div>4</div><div>x</div></a>",
            "",
        );
    }
}

#[test]
fn a_variable_is_evaluated_only_where_it_is_used() {
    let rules = "<let name='g' value='xs:date(a)'/><pattern><let name='p' value='xs:date(a)'/><rule context='a'>\
        <let name='d' value='xs:date(.)'/><report test='. castable as xs:date and $d ne $g'/>\
        <report test='. castable as xs:date and $d ne $p'/></rule></pattern>";
    finds(&compile(&sch("xslt2", rules), &[]).unwrap(), "<a>unknown</a>", "");
}

#[test]
fn inclusions_and_code_lists_are_part_of_the_bundle() {
    let part =
        asserting("xslt2", "a", ". = (document('codes.xml')//code, $more/*)").replace("<pattern>", "<pattern id='p'>");
    let others = [("lib/part", part.as_str()), ("lib/codes.xml", "<codes><code>EUR</code></codes>")];
    let main = sch("xslt2", "<let name='more'><code xmlns=''>USD</code></let><include href='lib/part#p'/>");
    let validator = compile(&main, &others).unwrap();
    finds(&validator, "<r><a>EUR</a><a>USD</a><a>XXX</a></r>", "/r/a[3] (line 1): *is false [assert]");
    finds(
        &compile(&asserting("xslt2", "a", "doc(.)"), &others).unwrap(),
        "<a>lib/codes.xml</a>",
        "*not part of the schema*",
    );
}

#[test]
fn rules_apply_to_the_tree_of_a_json_document() {
    let validator = compile(&asserting("xslt2", "map", "xs:int(min) < xs:int(max)"), &[]).unwrap();
    finds(&validator, "\n{\"min\": 2, \"max\": 1}", "/map (line 2): *]");
}

#[test]
fn an_invalid_schema_is_rejected_with_module_line_and_code() {
    for (test, code) in [
        ("a +", "XPST0003"),
        ("a) or (b", "XPST0003"),
        ("", "XPST0003"),
        ("$none", "XPST0008"),
        ("p:a", "XPST0081"),
        ("none()", "XPST0017"),
        ("doc('none')", "schema-unavailable"),
    ] {
        for binding in ["xslt", "xslt2"] {
            let part = asserting(binding, "a", test);
            rejected(&sch(binding, "<include href='part'/>"), &[("part", &part)], &format!("part, line 2: *[{code}]"));
        }
    }
    rejected(&asserting("xslt2", "a", "delete node ."), &[], "*[XUST0001]");
    for (content, expected) in [
        ("", "*no pattern*"),
        ("<include href='main'/>", "*circular*"),
        ("<pattern><rule/></pattern>", "*needs the attribute context*"),
        ("<pattern><rule context='a'><asert test='b'/></rule></pattern>", "*<asert> is not allowed in <rule>*"),
        ("<pattern><rule xmlns='' context='a'/></pattern>", "*not in the Schematron namespace*"),
        ("<pattern is-a='none'/>", "*abstract pattern none does not exist*"),
        (
            "<pattern><rule abstract='true' id='r'><extends rule='r'/></rule><rule context='a'><extends rule='r'/></rule></pattern>",
            "*extends itself*",
        ),
    ] {
        rejected(&sch("xslt", content), &[], expected);
    }
}

const XSL: &str = "xmlns:xsl='http://www.w3.org/1999/XSL/Transform'";

fn with_xslt(content: &str) -> String {
    sch("xslt2", &format!("<ns prefix='f' uri='urn:f'/>{content}")).replace("queryB", &format!("{XSL} queryB"))
}

#[test]
fn the_default_binding_agrees_with_xslt_1() {
    for test in [
        "@none < true()",
        "format-number(p, '0') = '1'",
        "name(namespace::xml/..) = 'a'",
        "function-available('concat')",
        "string(sum(*)) = 'NaN' and string(1 div 0) = 'Infinity' and string-length(p div 10000000) = 9",
        "Q{http://exslt.org/regular-expressions}test(q, 'X', 'gi')",
    ] {
        finds(&compile(&asserting("xslt", "a", test), &[]).unwrap(), "<a><p>1</p><p>2</p><q>x</q></a>", "");
    }
}

#[test]
fn functions_and_messages_can_use_any_instruction() {
    let main = with_xslt(
        "<xsl:include href='lib/f.xsl'/>
         <xsl:template name='unit'>numbers</xsl:template>
         <xsl:function name='f:count' as='xsd:integer'><xsl:param name='text'/>
           <xsl:variable name='found'><xsl:analyze-string select='$text' regex='[0-9]+'>
             <xsl:matching-substring><xsl:element name='n'/></xsl:matching-substring>
           </xsl:analyze-string></xsl:variable>
           <xsl:sequence select='count($found/*)'/>
         </xsl:function>
         <pattern><rule context='a'><assert test='f:count(.) = f:wanted()'><xsl:choose>
           <xsl:when test='f:count(.) > 2'><name/> has too many</xsl:when> <xsl:otherwise>too few</xsl:otherwise>
         </xsl:choose> <xsl:call-template name='unit'/></assert></rule></pattern>",
    );
    let library = format!(
        "<xsl:stylesheet version='2.0' {XSL} xmlns:g='urn:f'>
         <xsl:function name='g:wanted'><xsl:sequence select='doc(\"n.xml\")'/></xsl:function></xsl:stylesheet>"
    );
    let validator = compile(&main, &[("lib/f.xsl", &library), ("lib/n.xml", "<n>2</n>")]).unwrap();
    finds(&validator, "<a>1-2</a>", "");
    finds(&validator, "<a>1</a>", "/a (line 1): too few numbers [assert]");
    finds(&validator, "<a>1-2-3</a>", "/a (line 1): a has too many numbers [assert]");
    rejected(&main, &[("lib/f.xsl", &library.replace("doc(", "none("))], "lib/f.xsl, line 2: *[XPST0017]");
}

#[test]
fn a_document_can_choose_among_the_code_lists_that_the_schema_mentions() {
    let others =
        [("c-1.xml", "<c>de</c>"), ("c-2.xml", "<c>ger</c>"), ("index", "<i><f>c-1.xml</f><f>c-2.xml</f></i>")];
    let concatenated = "concat('c-', @n, '.xml')";
    let bundle = |variables: &str, name: &str| {
        let main = asserting("xslt2", "a", &format!(". = document({name})"))
            .replace("<pattern>", &format!("{variables}<pattern>"));
        gather(Roots::default(), main.as_bytes(), &others).unwrap()
    };
    for (variables, name) in [
        ("", "if (@n = 1) then 'c-1.xml' else 'c-2.xml'"),
        ("", "doc('index')//f[number(current()/@n)]"),
        ("<let name='f'><f n='1'>c-1.xml</f><f n='2'>c-2.xml</f></let>", "$f/*[@n = current()/@n]"),
        ("<let name='f' value='\"c-1.xml\", \"c-2.xml\", \"c-3.xml\"'/>", concatenated),
    ] {
        let bundle = bundle(variables, name);
        bundle.check_computed_references().unwrap();
        let document = "<r><a n='1'>de</a><a n='2'>ger</a><a n='2'>de</a></r>";
        finds(&Validator::compile(&bundle).unwrap(), document, "/r/a[3] (line 1): *is false [assert]");
    }
    let futile = bundle("", concatenated);
    assert_eq!(futile.check_computed_references().unwrap_err().line, Some(2));
    finds(&Validator::compile(&futile).unwrap(), "<b/>", "");
}

#[test]
fn each_pattern_sees_its_own_variables() {
    let pattern = |value: &str| {
        format!(
            "<pattern><let name='n' value='{value}'/><let name='twice' value='2 * $n'/>
             <rule context='b[. = $n]'><report test='.'><value-of select='$twice'/></report></rule></pattern>"
        )
    };
    let validator = compile(&sch("xslt2", &(pattern("1") + &pattern("2"))), &[]).unwrap();
    finds(&validator, "<a><b>1</b><b>2</b></a>", "/a/b (line 1): 2 [report]\n/a/b[2] (line 1): 4 [report]");
}

#[test]
fn the_error_of_a_variable_belongs_to_the_assertions_that_read_it() {
    let rules = "<let name='g' value='xs:date(a)'/><pattern><rule context='a'><let name='d' value='xs:date(.)'/>\
        <assert role='warning' test='exists($g)'/><assert role='warning' test='exists($d)'/>\
        <assert role='warning' test='function() { exists($d) }()'/><assert test='.'/></rule></pattern>";
    let found = report(&compile(&sch("xslt3", rules), &[]).unwrap(), "<a>unknown</a>").unwrap();
    assert_eq!(found.violations, []);
    assert_eq!(found.warnings.iter().filter(|warning| warning.reason.ends_with("(FORG0001)")).count(), 3);
}

#[test]
fn stored_schemas_may_use_forms_that_xslt_rejects() {
    let main = with_xslt(
        "<xsl:template match='a'><xsl:value-of select='$undeclared'/></xsl:template>
         <xsl:function name='f:same'><xsl:param name='v' select='0'/><xsl:sequence select='$v' as='item()'/></xsl:function>
         <pattern><rule context='b/..'><xsl:param name='least' select='1'/>
           <report test='for $b in b let $n := f:same($b) where $n > $least return $b'>found</report>
         </rule></pattern>",
    );
    finds(&compile(&main, &[]).unwrap(), "<a><b>1</b><b>2</b></a>", "/a (line 1): found [report]");
}

#[test]
fn invalid_xslt_is_skipped_where_it_does_not_affect_a_value() {
    let same = "<xsl:param name='v'/><xsl:sequence select='$v'/>";
    for (function, message) in [
        ("<xsl:variable name='n' select='1'/><xsl:param name='v'/><xsl:sequence select='$v'/>", "found"),
        ("<xsl:param name='v'/><xsl:if test='$v'><xsl:param name='w'/>x</xsl:if>", "found"),
        (
            "<xsl:param name='v'/><xsl:message select='$undeclared'/><xsl:copy-of select='$v' validation='strict'/>",
            "found",
        ),
        ("<xsl:param name='v'/><xsl:choose>x<xsl:otherwise>x</xsl:otherwise><xsl:when/></xsl:choose>", "found"),
        ("<xsl:param name='v'/><xsl:text disable-output-escaping='maybe'><b>x</b></xsl:text>", "found"),
        (same, "found<xsl:call-template name='undeclared'/>"),
        (same, "<xsl:when test='$undeclared'>found</xsl:when>"),
    ] {
        let main = with_xslt(&format!(
            "<xsl:function name='f:f'>{function}</xsl:function><xsl:key name='k' match='a' use='1'>x</xsl:key>
             <pattern><rule context='a'><report test='f:f(.) and key(\"k\", 1)'>{message}</report></rule></pattern>"
        ));
        finds(&compile(&main, &[]).unwrap(), "<a/>", "/a (line 1): found [report]");
    }
}

#[test]
fn a_context_that_is_evaluated_as_an_expression_takes_linear_time() {
    let validator = compile(&asserting("xslt2", "c/..", "c"), &[]).unwrap();
    finds(&validator, format!("<a>{}</a>", "<b><c/></b>".repeat(20_000)), "");
}

#[test]
fn a_key_may_match_a_path_that_is_not_a_pattern() {
    let main = with_xslt(
        "<xsl:key name='k' match='c/..' use='@id'/>
         <pattern><rule context='b'><assert test='key(\"k\", @id)'>empty</assert></rule></pattern>",
    );
    finds(&compile(&main, &[]).unwrap(), "<a><b id='1'><c/></b><b id='2'/></a>", "/a/b[2] (line 1): empty [assert]");
}
