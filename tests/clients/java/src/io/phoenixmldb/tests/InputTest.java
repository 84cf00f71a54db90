package io.phoenixmldb.tests;

import static io.phoenixmldb.tests.Failures.assertInvalid;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;

import io.phoenixmldb.client.Content;
import io.phoenixmldb.client.PhoenixmlClient;
import io.phoenixmldb.client.PutOptions;
import io.phoenixmldb.client.Query;
import io.phoenixmldb.client.internal.http.Node;
import io.phoenixmldb.client.internal.text.Json;
import io.phoenixmldb.client.internal.text.JsonException;
import io.phoenixmldb.client.internal.text.JsonWriter;
import java.io.IOException;
import java.math.BigDecimal;
import java.nio.file.Path;
import java.time.Duration;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.stream.IntStream;
import java.util.stream.Stream;
import javax.xml.transform.stream.StreamSource;
import net.sf.saxon.lib.AugmentedSource;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Invalid settings, arguments and JSON. */
final class InputTest {
    @Test
    void invalidConnectionStringsAreExplainedWithoutTheirSecrets() {
        """
        ; | Host is missing
        Host=a:0 | between 1 and 65535
        Host=a;Port=99999999999 | between 1 and 65535
        Host=::1 | needs brackets
        ftp://a | HTTP URL
        http://user:s3cret@a | cannot contain credentials
        http://user:s3cret=@a | unknown key
        Host=a Password=s3cret | cannot contain credentials
        Host=a;Colour=red | unknown key "Colour"
        Host=a;Password=x;s3cret=y | double quotes
        Host=a;Password=x;s3cret | double quotes
        Host=a;Password="s3cret | not closed
        Host=a;Password=s3cret | used together
        Host=a;UseTls=perhaps | true or false
        Host=http://a;UseTls=true | use https
        Host=127.0.0.1.example;ApiKey=s3cret | unencrypted
        Host=localhost;ApiKey=s3cret\tx | printable ASCII
        Host=a;TlsKey=key.pem | used together
        Host=a;TlsCa=missing.pem | TlsCa: cannot use missing.pem
        """.lines().map(line -> line.split(" \\| ")).forEach(row ->
                assertFalse(assertInvalid(row[1], () -> PhoenixmlClient.create(row[0])).contains("s3cret"), row[0]));
    }

    @Test
    void addressesHaveTheDefaultPortOfTheirForm() {
        assertEquals(Optional.of(new Node(false, "db_1", 7, "")), Node.parse("DB_1", false, 7));
        assertEquals(Optional.of(new Node(true, "[::1]", 9, "")), Node.parse("[::1]:9", true, 7));
        assertEquals(Optional.of(new Node(true, "a", 443, "/db")), Node.parse("https://a/db/", false, 7));
    }

    @Test
    void invalidArgumentsSendNothing(@TempDir Path directory) throws IOException {
        try (var node = new RawNode(); var db = node.client().build()) {
            assertInvalid("document name", () -> db.delete("c", ".."));
            assertInvalid("container name", () -> db.deleteContainer(""));
            assertInvalid("surrogate", () -> db.get("c", "\ud800"));
            assertInvalid("surrogate", () -> db.put("c", "a", "<a>\udc00</a>"));
            assertInvalid("surrogate", () -> db.query("'\ud800'"));
            assertEquals(List.of(), node.requests);
        }
        assertInvalid("type/subtype", () -> Content.of("a").binary("text/plain;\r\nIf-Match: *"));
        assertInvalid("encoded bytes", () -> Content.of("é").binary("text/plain; charset=latin1"));
        assertInvalid("regular file", () -> Content.of(directory));
        assertInvalid("file: URI", () -> Content.of(new StreamSource("urn:a")));
        assertInvalid("serialize it first", () -> Content.of(AugmentedSource.makeAugmentedSource(null)));
        assertInvalid("setMetadata", () -> PutOptions.defaults().metadata(Map.of("a", "é".repeat(3000))));
        assertInvalid("variable $v", () -> Query.of("1").bind("v", new int[0]));
        assertInvalid("finite", () -> Query.of("1").bind("v", Map.of("n", Double.NaN)));
        assertInvalid("10 minutes", () -> Query.of("1").timeout(Duration.ZERO));
    }

    @Test
    void jsonIsReadExactlyOrRejected() {
        String text = "{\"s\": \"\\ud83d\\ude00\\n\\\"\\/\", \"n\": 9007199254740993, \"l\": [null, -1.5e3, {}]}";
        assertEquals("😀\n\"/", Json.parse(text).text("s"));
        assertEquals(9007199254740993L, Json.parse(text).integer("n"));
        Stream<String> truncated = IntStream.range(0, text.length()).mapToObj(end -> text.substring(0, end));
        Stream.concat(truncated, Stream.of("{} x", "[]", "{\"a\":01}", "{\"a\":\"\\uZZZZ\"}", "[".repeat(100_000)))
                .forEach(invalid -> assertThrows(JsonException.class, () -> Json.parse(invalid)));
        for (String number : List.of("0.5", "9223372036854775808", "1e999999999", "1e99999999999")) {
            assertThrows(JsonException.class, () -> Json.parse("{\"n\":[" + number + "]}").numbers("n"));
        }
    }

    @Test
    void jsonIsWrittenExactlyAndForHeadersInAscii() {
        List<?> values = Arrays.asList(Long.MAX_VALUE, new BigDecimal("1.10E-7"), 0.1f, null, true, "é\177\r");
        String start = "[9223372036854775807,0.000000110,0.1,null,true,";
        assertEquals(start + "\"é\177\\r\"]", JsonWriter.write(values));
        assertEquals(start + "\"\\u00E9\\u007F\\r\"]", JsonWriter.writeAscii(values));
    }
}
