package io.phoenixmldb.tests;

import static io.phoenixmldb.tests.Failures.assertCode;
import static java.nio.charset.StandardCharsets.ISO_8859_1;
import static java.nio.charset.StandardCharsets.UTF_16;
import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertArrayEquals;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.phoenixmldb.client.BulkLoadResult;
import io.phoenixmldb.client.ConditionFailedException;
import io.phoenixmldb.client.ContainerOptions;
import io.phoenixmldb.client.Content;
import io.phoenixmldb.client.DocumentInfo;
import io.phoenixmldb.client.DocumentsRejectedException;
import io.phoenixmldb.client.NewDocument;
import io.phoenixmldb.client.PutOptions;
import io.phoenixmldb.client.ReadOptions;
import java.io.ByteArrayInputStream;
import java.io.IOException;
import java.io.InputStream;
import java.io.SequenceInputStream;
import java.io.StringReader;
import java.io.StringWriter;
import java.io.UncheckedIOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.Random;
import java.util.stream.IntStream;
import java.util.stream.Stream;
import javax.xml.parsers.DocumentBuilderFactory;
import javax.xml.transform.TransformerException;
import javax.xml.transform.TransformerFactory;
import javax.xml.transform.dom.DOMSource;
import javax.xml.transform.stream.StreamResult;
import javax.xml.transform.stream.StreamSource;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.w3c.dom.Document;

/** Documents and bulk loads. */
final class DocumentTest extends ClusterFixture {
    @Test
    void namesAndMetadataStayText() {
        String name = "a b/é😀+%2F&x=1;.xml";
        Map<String, String> metadata = Map.of("note", "é😀\"\\\r\nIf-Match: *");
        db.put(container, name, Content.of("<a/>"), PutOptions.defaults().metadata(metadata));
        db.put(container, "other", "{}");
        assertCode("INVALID_ARGUMENT", () -> db.put(container, "other?binary=true#", "{}"));
        assertEquals(List.of(name), db.list(container, name).map(DocumentInfo::name).toList());
        assertEquals(metadata, db.metadata(container, name));
        assertEquals(Map.of(), db.setMetadata(container, name, Collections.singletonMap("note", null)));
    }

    @Test
    void conditionsProtectOtherVersions() {
        long first = db.put(container, "a", "<one/>").version();
        PutOptions unchanged = PutOptions.defaults().ifVersion(first);
        Content two = Content.of("<two/>");
        long second = db.put(container, "a", two, unchanged).version();
        assertThrows(ConditionFailedException.class, () -> db.put(container, "a", two, unchanged));
        assertCode("DOCUMENT_EXISTS", () -> db.put(container, "a", two, PutOptions.defaults().createOnly()));
        assertCode("VERSION_CONFLICT", () -> db.delete(container, "a", first));
        assertEquals("<one/>", db.get(container, "a", ReadOptions.at(first)).text());
        assertTrue(db.exists(container, "a"));
        db.delete(container, "a", second);
        assertFalse(db.deleteIfExists(container, "a"));
        assertCode("CONTAINER_NOT_FOUND", () -> db.exists("missing", "a"));
    }

    @Test
    void versionZeroOnlyCreates() {
        PutOptions missing = PutOptions.defaults().ifVersion(0);
        long first = db.put(container, "a", Content.of("<a/>"), missing).version();
        assertThrows(ConditionFailedException.class, () -> db.put(container, "a", Content.of("<b/>"), missing));
        db.runInTransaction(txn -> {
            txn.put(container, "b", Content.of("<b/>"), missing);
            assertThrows(ConditionFailedException.class, () -> txn.put(container, "a", Content.of("<b/>"), missing));
        });
        assertEquals("<a/><b/>", text("a") + text("b"));
        db.put(container, "a", Content.of("<c/>"), missing.ifVersion(first));
    }

    @Test
    void everyKindOfContentKeepsItsCharacters(@TempDir Path directory) throws Exception {
        String xml = "<html><br/><!--é-->é😀</html>";
        String declared = "<?xml version='1.0' encoding='ISO-8859-1'?>" + xml.replace("😀", "&#x1F600;");
        Path file = Files.writeString(directory.resolve("a b.xml"), declared, ISO_8859_1);
        Document dom = DocumentBuilderFactory.newDefaultNSInstance().newDocumentBuilder().parse(file.toFile());
        for (Content content : List.of(
                Content.of(declared),
                Content.of(xml.getBytes(UTF_16)),
                Content.of(new StreamSource(file.toFile())),
                Content.of(new StreamSource(new StringReader(declared))),
                Content.of(new StreamSource(new ByteArrayInputStream(declared.getBytes(ISO_8859_1)))),
                Content.of(new DOMSource(dom)))) {
            db.put(container, "a", content);
            assertTrue(dom.isEqualNode(db.get(container, "a").dom()), () -> text("a"));
        }
    }

    @Test
    void aBinaryStreamIsStoredWholeOrNotAtAll() throws IOException {
        byte[] bytes = new byte[100_000];
        new Random(1).nextBytes(bytes);
        db.put(container, "a", Content.of(new ByteArrayInputStream(bytes)).binary("image/png"));
        InputStream broken = InputStream.nullInputStream();
        broken.close();
        Content partial = Content.of(new SequenceInputStream(new ByteArrayInputStream(bytes, 0, 50_000), broken));
        assertThrows(UncheckedIOException.class, () -> db.put(container, "a", partial.binary("image/png")));
        try (InputStream stored = db.open(container, "a")) {
            assertArrayEquals(bytes, stored.readAllBytes());
        }
        assertCode("CONTAINER_NOT_FOUND", () -> db.put("missing", "a", Content.of(new byte[2 << 20]).binary("a/b")));
    }

    @Test
    void aBulkLoadSendsBatchesAsTheyFillAndReportsRejections() {
        Stream<NewDocument> many = IntStream.range(0, 1002).mapToObj(n -> {
            assertTrue(n < 1001 || db.exists(container, "n0"));
            return new NewDocument("n" + n, "<n/>");
        });
        Stream<NewDocument> all = Stream.concat(many, Stream.of(
                new NewDocument("bad", "<a>"),
                new NewDocument("n1001", Content.of(new ByteArrayInputStream("<last/>".getBytes(UTF_8)))),
                new NewDocument("bad stream", Content.of(new ByteArrayInputStream(new byte[] {'<'}))),
                new NewDocument("text", Content.of(new byte[] {-23}).binary("a/b;charset=latin1"), Map.of("k", "v"))));
        var error = assertThrows(DocumentsRejectedException.class, () -> db.putAll(container, all));
        BulkLoadResult result = error.result();
        assertEquals(1004, result.stored());
        assertEquals(List.of("bad", "bad stream"), result.rejected().stream().map(entry -> entry.name()).toList());
        assertEquals("<last/>", text("n1001"));
        assertEquals("é", text("text"));
        assertEquals(Map.of("k", "v"), db.metadata(container, "text"));
        assertEquals(1003, db.list(container, "").count());
    }

    @Test
    void aBulkLoadThrowsIfASuccessListsRejections() throws IOException {
        String errors = "[{\"name\":\"a\",\"code\":\"MALFORMED_DOCUMENT\",\"detail\":\"not closed\"}]";
        try (var node = new RawNode(RawNode.ok("{\"stored\":0,\"errors\":" + errors + "}"));
                var client = node.client().build()) {
            assertCode("DOCUMENTS_REJECTED", () -> client.putAll("c", Stream.of(new NewDocument("a", "<a>"))));
        }
    }

    @Test
    void aContainerAppliesItsOptions() {
        db.put(container, "n.xsd",
                "<schema xmlns='http://www.w3.org/2001/XMLSchema'><element name='n' type='int'/></schema>");
        String typed = container + "-typed";
        db.createContainer(typed, ContainerOptions.defaults()
                .shardKeyPath("/n").preserveWhitespace(false).indexes("n").xmlSchema(container + "/n.xsd"));
        assertEquals(1, assertCode("SCHEMA_VIOLATION", () -> db.put(typed, "a", "<n>x</n>")).violations().size());
        assertCode("CONTAINER_EXISTS", () -> db.createContainer(typed));
        db.deleteContainer(typed);
        assertCode("CONTAINER_NOT_FOUND", () -> db.deleteContainer(typed));
    }

    @Test
    void aPatchTakesAMapInWhichNullRemovesAMember() {
        long first = db.put(container, "a.json", "{\"n\":1}").version();
        long second = db.patch(container, "a.json", Map.of("m", List.of(2)), first).version();
        assertCode("VERSION_CONFLICT", () -> db.patch(container, "a.json", Map.of("m", 3), first));
        assertTrue(db.patch(container, "a.json", Collections.singletonMap("n", null)).version() > second);
        assertEquals("{\"m\":[2]}", text("a.json"));
    }

    @Test
    void saxonReadsStoredDocumentsThroughTheResolver() throws TransformerException {
        db.put(container, "é d.xml", "<a>found</a>");
        db.put(container, "my styles/main.xsl", """
                <out xsl:version="2.0" xmlns:xsl="http://www.w3.org/1999/XSL/Transform">
                  <xsl:value-of select="doc('../é d.xml'), doc-available('missing.xml')"/>
                </out>""");
        TransformerFactory saxon = new net.sf.saxon.TransformerFactoryImpl();
        saxon.setURIResolver(db.uriResolver());
        var result = new StringWriter();
        saxon.newTransformer(db.get(container, "my styles/main.xsl").source())
                .transform(new StreamSource(new StringReader("<in/>")), new StreamResult(result));
        assertTrue(result.toString().endsWith("<out>found false</out>"), result.toString());
        assertNull(db.uriResolver().resolve("urn:other", "phoenixmldb:/c/a"));
        assertThrows(TransformerException.class, () -> db.uriResolver().resolve("phoenixmldb:c", null));
    }
}
