package io.phoenixmldb.tests;

import static io.phoenixmldb.tests.Failures.assertCode;
import static io.phoenixmldb.tests.Failures.assertInvalid;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.phoenixmldb.client.CsvOptions;
import io.phoenixmldb.client.Item;
import io.phoenixmldb.client.PhoenixmlException;
import io.phoenixmldb.client.Query;
import io.phoenixmldb.client.QueryException;
import io.phoenixmldb.client.QueryResult;
import java.math.BigDecimal;
import java.time.Duration;
import java.time.LocalTime;
import java.time.ZonedDateTime;
import java.util.List;
import java.util.Map;
import java.util.stream.Stream;
import org.junit.jupiter.api.Test;

/** Variables, results and errors of queries. */
final class QueryTest extends ClusterFixture {
    @Test
    void variablesKeepTheirTypesAndValues() {
        assertBound("'\" <&😀\n", "xs:string '\" <&😀\n");
        assertBound(Long.MAX_VALUE, "xs:integer 9223372036854775807");
        assertBound(new BigDecimal("1.00000000000000001E+3"), "xs:decimal 1000.00000000000001");
        assertBound(List.of(Double.NEGATIVE_INFINITY, 1.5f, true), "xs:double -INF", "xs:float 1.5", "xs:boolean true");
        assertBound(LocalTime.NOON, "xs:time 12:00:00");
        assertBound(ZonedDateTime.parse("2026-02-03T04:05+01:00[CET]"), "xs:dateTime 2026-02-03T04:05:00+01:00");
        assertBound(Duration.ofSeconds(-90), "xs:dayTimeDuration -PT1M30S");
        assertBound(new byte[] {1}, "xs:base64Binary AQ==");
        assertBound(Map.of("a", List.of(1, "b")), "map {\"a\":[1,\"b\"]}");
        var small = new BigDecimal("1.00000000000000000001E-7");
        assertBound(Map.of("a", small), "map {\"a\":" + small.toPlainString() + "}");
        assertBound(db.query("<a xmlns='urn:a'/>").single().asElement(), "element <a xmlns=\"urn:a\"/>");
        assertBound(null);
    }

    @Test
    void floatArraysAreSequencesOrJsonArrays() {
        assertBound(new float[] {0.1f, Float.NaN}, "xs:float 0.1", "xs:float NaN");
        assertBound(new double[] {0.1, -2}, "xs:double 0.1", "xs:double -2");
        assertBound(new float[0]);
        assertBound(Map.of("a", List.of(new float[] {0.1f}, new double[] {0.2})), "map {\"a\":[[0.1],[0.2]]}");
        assertInvalid("finite", () -> assertBound(Map.of("a", new float[] {Float.NaN})));
    }

    @Test
    void floatArraysAndListsAreVectors() {
        Query similarity = Query.of("declare variable $v external; round(dbxml:similarity([1, 0], $v), 3)");
        for (Object vector : List.of(new float[] {3, 4}, new double[] {3, 4}, List.of(3f, 4f))) {
            assertEquals("0.6", db.query(similarity.bind("v", vector)).single().toString());
        }
        Query invalid = similarity.bind("v", new float[] {1, Float.NaN});
        assertTrue(assertThrows(QueryException.class, () -> db.query(invalid)).getMessage().contains("NaN"));
    }

    @Test
    void conversionsNeverRound() {
        QueryResult result = db.query("2e6, <n> 0.10 </n>");
        assertEquals(2_000_000, result.items().get(0).asLong());
        assertEquals(new BigDecimal("0.10"), result.items().get(1).asDecimal());
        assertThrows(IllegalStateException.class, result.items().get(1)::asLong);
        assertThrows(IllegalStateException.class, result.items().get(1)::asBoolean);
        assertThrows(IllegalStateException.class, result::single);
    }

    @Test
    void resultsCanBePagedOrStreamed() {
        QueryResult page = db.query(Query.of("1 to 9").offset(2).limit(2));
        assertEquals("[3, 4]", page.items().toString());
        assertTrue(page.truncated());
        try (Stream<Item> items = db.stream(Query.of("1 to 12000").maxResults(12_000))) {
            assertEquals(72_006_000, items.mapToLong(Item::asLong).sum());
        }
        assertEquals(0, db.stream(Query.of("()")).count());
        assertCode("TOO_MANY_RESULTS", () -> db.stream(Query.of("1 to 12000")).count());
    }

    @Test
    void csvIsCompleteOrFails() {
        Query row = Query.of("<row a='=1' b='é&amp;,'/>");
        assertEquals("a,b\n'=1,\"é&,\"\n", db.queryCsv(row));
        CsvOptions tabs = CsvOptions.defaults().delimiter('\t').escapeFormulas(false);
        assertEquals("a\tb\n=1\t\"é&,\"\n", db.queryCsv(row, tabs));
        // The response has begun when this query fails.
        Query tooLong = Query.of("(1 to 1000) ! string-join((1 to 100) ! 'abcdefghij')").maxResults(999);
        assertCode("TOO_MANY_RESULTS", () -> db.queryCsv(tooLong));
    }

    @Test
    void errorsNameThePlaceOrTheRightCall() {
        String syntax = assertThrows(QueryException.class, () -> db.query("1 +")).getMessage();
        assertTrue(syntax.startsWith("XPST0003") && syntax.contains("line 1, column 4"), syntax);
        Query update = Query.of("delete node collection()/a/b").container(container);
        assertTrue(assertThrows(PhoenixmlException.class, () -> db.query(update)).getMessage().contains("update()"));
    }

    private static void assertBound(Object value, String... expected) {
        QueryResult result = db.query(Query.of("declare variable $v external; $v").bind("v", value));
        assertEquals(List.of(expected), result.items().stream().map(item -> item.kind() + " " + item).toList());
    }
}
