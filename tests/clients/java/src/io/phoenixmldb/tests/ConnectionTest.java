package io.phoenixmldb.tests;

import static io.phoenixmldb.tests.Failures.assertCode;
import static io.phoenixmldb.tests.Failures.assertInvalid;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertSame;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.phoenixmldb.client.ChangeFeed;
import io.phoenixmldb.client.Content;
import io.phoenixmldb.client.Item;
import io.phoenixmldb.client.PhoenixmlClient;
import io.phoenixmldb.client.PutOptions;
import io.phoenixmldb.client.Query;
import io.phoenixmldb.client.StoredDocument;
import io.phoenixmldb.client.Transaction;
import io.phoenixmldb.client.WatchOptions;
import java.io.ByteArrayInputStream;
import java.io.IOException;
import java.io.InputStream;
import java.io.OutputStream;
import java.io.RandomAccessFile;
import java.io.StringWriter;
import java.io.UncheckedIOException;
import java.net.Socket;
import java.net.URI;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.Iterator;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.atomic.AtomicReference;
import java.util.stream.Stream;
import javax.xml.transform.stream.StreamResult;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Broken responses, interrupts and uploads, against a node whose bytes the test controls. */
final class ConnectionTest {
    private static final String CHUNKED = RawNode.DOCUMENT + "Transfer-Encoding: chunked\r\n\r\n";
    private static final String ITEM = "{\"kind\":\"xs:integer\",\"text\":\"1\"}\n";
    private static final String ONE_ITEM = CHUNKED + Integer.toHexString(ITEM.length()) + "\r\n" + ITEM + "\r\n";
    private static final RawNode.Answer BEGUN = RawNode.ok("{\"id\":\"t1@n\"}");

    @Test
    void aTruncatedOrMalformedResponseIsNeverADocument() throws IOException {
        for (String response : List.of(
                "220 not HTTP\r\n",
                "HTTP/1.1 000 Zero\r\n\r\n",
                RawNode.DOCUMENT + "\r\n<a/>",
                RawNode.DOCUMENT + "Content-Length: -4\r\n\r\n<a/>",
                RawNode.DOCUMENT + "Content-Length: 4\r\nContent-Length: 2\r\n\r\n<a/>",
                RawNode.DOCUMENT + "A: b\r\n".repeat(200) + "Content-Length: 0\r\n\r\n",
                RawNode.DOCUMENT + "A: " + "b".repeat(70_000) + "\r\nContent-Length: 0\r\n\r\n",
                CHUNKED + "4\r\n<a/>\r\n",
                CHUNKED + "2\r\n<a/>\r\n0\r\n\r\n",
                CHUNKED + "ffffffffffffffff\r\n")) {
            try (var node = new RawNode(RawNode.cut(response)); var db = node.client().maxRetries(0).build()) {
                assertCode("UNREACHABLE", () -> db.get("c", "a"));
            }
        }
    }

    @Test
    void aPatchIsAnsweredWithoutContentOrWithWarnings() throws IOException {
        List<Socket> used = new CopyOnWriteArrayList<>();
        RawNode.Answer noContent = socket -> {
            used.add(socket);
            RawNode.raw("HTTP/1.1 204 No Content\r\nETag: W/\"7\"\r\n\r\n").send(socket);
        };
        String warned = "{\"warnings\":[{\"document\":\"c/a\",\"path\":\"\",\"code\":\"c\",\"reason\":\"r\"}]}";
        try (var node = new RawNode(noContent, noContent, RawNode.ok(warned));
                var db = node.client().maxRetries(0).build()) {
            assertEquals(7, db.patch("c", "a", "{}").version());
            assertEquals(List.of(), db.patch("c", "a", "{}").warnings());
            assertSame(used.get(0), used.get(1));
            assertEquals("r", db.patch("c", "a", "{}").warnings().get(0).reason());
        }
    }

    @Test
    void versionZeroIsNeverSentAsAnEntityTag() throws IOException {
        try (var node = new RawNode(Socket::close, RawNode.ok(RawNode.INFO)); var db = node.client().build()) {
            db.put("c", "a", Content.of("<a/>"), PutOptions.defaults().ifVersion(7).ifVersion(0));
            for (String request : node.requests) {
                assertTrue(request.contains("If-None-Match: *\r\n") && !request.contains("If-Match"), request);
            }
            assertInvalid("version 0", () -> db.delete("c", "a", 0));
            assertInvalid("version 0", () -> db.patch("c", "a", "{}", 0));
            assertEquals(2, node.requests.size());
        }
    }

    @Test
    void aConnectionIsReusedUntilTheNodeClosesIt() throws IOException {
        List<Socket> used = new CopyOnWriteArrayList<>();
        RawNode.Answer answer = socket -> {
            used.add(socket);
            RawNode.raw("HTTP/1.1 103 Hints\r\n\r\n" + CHUNKED + "1;x=y\r\n<\r\n3\r\na/>\r\n0\r\nA: b\r\n\r\n")
                    .send(socket);
        };
        try (var node = new RawNode(answer, answer, RawNode.ok(RawNode.INFO));
                var db = node.client().maxRetries(0).build()) {
            assertEquals("<a/><a/>", db.get("c", "a").text() + db.get("c", "a").text());
            assertSame(used.get(0), used.get(1));
            used.get(0).shutdownOutput();
            assertEquals(7, db.put("c", "a/../b ?", "<a/>").version());
            assertTrue(node.requests.get(2).startsWith("PUT /db/v1/containers/c/documents/a%2F..%2Fb%20%3F?"));
        }
    }

    @Test
    void aStreamThatBreaksOffOrStallsFailsWithoutARetry() throws IOException {
        for (RawNode.Answer answer : List.of(RawNode.cut(ONE_ITEM), RawNode.raw(ONE_ITEM))) {
            try (var node = new RawNode(answer); var db = node.client().build();
                    Stream<Item> stream = db.stream(Query.of("1").timeout(Duration.ofSeconds(3)))) {
                Iterator<Item> items = stream.iterator();
                assertEquals(1, items.next().asLong());
                assertCode("UNREACHABLE", items::hasNext);
                assertEquals(1, node.requests.size());
            }
        }
    }

    @Test
    void closingAStreamClosesItsConnection() throws Exception {
        var nextByte = new CompletableFuture<Integer>();
        RawNode.Answer answer = socket -> {
            RawNode.raw(ONE_ITEM).send(socket);
            nextByte.complete(socket.getInputStream().read());
        };
        try (var node = new RawNode(answer); var db = node.client().build()) {
            db.stream(Query.of("1")).close();
            assertEquals(-1, nextByte.get());
        }
    }

    @Test
    void anInterruptedCommitHasAnUnknownOutcomeAndIsNotRepeated() throws IOException {
        Thread caller = Thread.currentThread();
        try (var node = new RawNode(BEGUN, socket -> caller.interrupt()); var db = node.client().build()) {
            assertCode("OUTCOME_UNKNOWN", () -> db.runInTransaction(txn -> {}));
            assertTrue(Thread.interrupted());
            assertEquals(2, node.requests.size());
        }
    }

    @Test
    void anInterruptedWritePreventsTheCommit() throws IOException {
        Thread caller = Thread.currentThread();
        try (var node = new RawNode(BEGUN, socket -> caller.interrupt()); var db = node.client().build()) {
            Transaction txn = db.begin();
            assertCode("CANCELLED", () -> txn.put("c", "a", "<a/>"));
            assertTrue(Thread.interrupted());
            assertCode("TXN_ABORTED", txn::commit);
        }
    }

    @Test
    void closingTheClientEndsAWaitingFeed() throws IOException {
        var db = new AtomicReference<PhoenixmlClient>();
        try (var node = new RawNode(page("c1"), socket -> db.get().close())) {
            db.set(node.client().build());
            assertCode("CANCELLED", db.get().watch("c")::take);
        }
    }

    @Test
    void aFeedKeepsItsCursorThroughAnOutage() throws IOException {
        try (var node = new RawNode(page("c1"), Socket::close, page("c2"), page("c3"), Socket::close, page("c4"));
                var db = node.client().maxRetries(0).build()) {
            assertEquals("c2", db.watch("c", WatchOptions.defaults().since(5)).poll(Duration.ZERO).cursor());
            assertTrue(node.requests.get(2).contains("after=c1") && !node.requests.get(2).contains("since"));
            ChangeFeed impatient = db.watch("c", WatchOptions.defaults().outageTimeout(Duration.ZERO));
            assertCode("UNREACHABLE", impatient::take);
            assertEquals("c4", impatient.poll(Duration.ZERO).cursor());
        }
    }

    @Test
    void aStreamIsNeverSentTwice() throws IOException {
        try (var node = new RawNode(RawNode.cut("HTTP/1.1 100 Continue\r\n\r\n")); var db = node.client().build()) {
            Content content = Content.of(new ByteArrayInputStream(new byte[4]));
            assertCode("OUTCOME_UNKNOWN", () -> db.put("c", "a", content));
            assertThrows(IllegalStateException.class, () -> db.put("c", "a", content));
            assertEquals(1, node.requests.size());
        }
    }

    @Test
    void aStreamIsKeptForTheNextAttemptIfTheNodeClosesBeforeItContinues() throws IOException {
        try (var node = new RawNode(Socket::close, RawNode.ok(RawNode.INFO)); var db = node.client().build()) {
            var stream = new ByteArrayInputStream(new byte[4]);
            assertEquals(7, db.put("c", "a", Content.of(stream)).version());
            assertEquals(4, stream.available());
        }
    }

    @Test
    void aStreamThatFailsIsNotCompleted() throws Exception {
        var received = new CompletableFuture<byte[]>();
        RawNode.Answer answer = socket -> {
            RawNode.raw("HTTP/1.1 100 Continue\r\n\r\n").send(socket);
            received.complete(socket.getInputStream().readAllBytes());
        };
        InputStream broken = InputStream.nullInputStream();
        broken.close();
        try (var node = new RawNode(answer); var db = node.client().build()) {
            assertThrows(UncheckedIOException.class, () -> db.put("c", "a", Content.of(broken)));
            assertEquals(0, received.get().length);
        }
    }

    @Test
    void aRejectionIsReadAfterItHasCutOffTheUpload() throws IOException {
        RawNode.Answer answer = RawNode.cut("HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 413 Too Large\r\n\r\n");
        try (var node = new RawNode(answer); var db = node.client().build()) {
            assertCode("TOO_LARGE", () -> db.put("c", "a", Content.of(new byte[8 << 20])));
        }
    }

    @Test
    void aTruncatedDownloadNeverEndsNormally() throws IOException {
        try (var node = new RawNode(RawNode.cut(CHUNKED + "4\r\n<a")); var db = node.client().build();
                InputStream download = db.open("c", "a")) {
            assertThrows(IOException.class, download::readAllBytes);
            assertThrows(IOException.class, download::read);
        }
    }

    @Test
    void aFileIsSentAgainUnlessItHasChanged(@TempDir Path directory) throws IOException {
        Path file = Files.writeString(directory.resolve("a"), "<a/>");
        RawNode.Answer change = socket -> {
            Files.writeString(file, "<longer/>");
            socket.close();
        };
        try (var node = new RawNode(Socket::close, RawNode.ok(RawNode.INFO), change); var db = node.client().build()) {
            Content content = Content.of(file);
            assertEquals(7, db.put("c", "a", content).version());
            assertCode("OUTCOME_UNKNOWN", () -> db.put("c", "a", content));
            assertThrows(UncheckedIOException.class, () -> db.put("c", "a", content));
        }
    }

    @Test
    void aDocumentLargerThanTheHeapIsStreamedBothWays(@TempDir Path directory) throws IOException {
        long size = Runtime.getRuntime().maxMemory() + 1;
        Path file = directory.resolve("sparse");
        try (var sparse = new RandomAccessFile(file.toFile(), "rw")) {
            sparse.setLength(size);
        }
        RawNode.Answer upload = socket -> {
            RawNode.raw("HTTP/1.1 100 Continue\r\n\r\n").send(socket);
            socket.getInputStream().skipNBytes(size);
            RawNode.ok(RawNode.INFO).send(socket);
        };
        RawNode.Answer download = socket -> {
            RawNode.raw(RawNode.DOCUMENT + "Content-Length: " + size + "\r\n\r\n").send(socket);
            Files.copy(file, socket.getOutputStream());
        };
        try (var node = new RawNode(upload, download); var db = node.client().build()) {
            db.put("c", "a", Content.of(file));
            assertEquals(size, db.open("c", "a").transferTo(OutputStream.nullOutputStream()));
        }
    }

    @Test
    void parsingLoadsNoExternalResource(@TempDir Path directory) throws Exception {
        URI file = Files.writeString(directory.resolve("entity"), "external").toUri();
        String xml = "<!DOCTYPE a SYSTEM '%s' [<!ENTITY e SYSTEM '%s'>]><a>[&e;]</a>".formatted(file, file);
        try (var node = new RawNode(RawNode.ok(xml)); var db = node.client().build()) {
            StoredDocument document = db.get("c", "a");
            assertEquals("[]", document.dom().getDocumentElement().getTextContent());
            var copy = new StringWriter();
            new net.sf.saxon.TransformerFactoryImpl().newTransformer()
                    .transform(document.source(), new StreamResult(copy));
            assertTrue(copy.toString().endsWith("<a>[]</a>"), copy.toString());
        }
    }

    private static RawNode.Answer page(String cursor) {
        return RawNode.ok("{\"events\":[],\"cursor\":\"" + cursor + "\",\"completeTimestamp\":\"1\",\"more\":false}");
    }
}
