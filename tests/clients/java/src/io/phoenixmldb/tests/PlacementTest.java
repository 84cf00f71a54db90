package io.phoenixmldb.tests;

import static io.phoenixmldb.tests.Failures.assertCode;
import static io.phoenixmldb.tests.Failures.assertInvalid;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.phoenixmldb.client.BulkLoadResult;
import io.phoenixmldb.client.ContainerInfo;
import io.phoenixmldb.client.ContainerOptions;
import io.phoenixmldb.client.DocumentsRejectedException;
import io.phoenixmldb.client.IndexInfo;
import io.phoenixmldb.client.IndexScope;
import io.phoenixmldb.client.NewDocument;
import io.phoenixmldb.client.Transaction;
import io.phoenixmldb.client.UniqueViolationException;
import java.time.Duration;
import java.util.List;
import java.util.Optional;
import java.util.stream.Stream;
import org.junit.jupiter.api.Test;

/** Compact and co-located containers, and global and unique indexes. */
final class PlacementTest extends ClusterFixture {
    private static final Duration PATIENCE = Duration.ofMinutes(2);
    private static final String USER = "<user><email>a</email></user>";

    @Test
    void aPlacementIsDescribed() {
        String first = container + "-first";
        db.createContainer(first, ContainerOptions.defaults().compact(true));
        db.createContainer(container + "-second", ContainerOptions.defaults().colocateWith(first));
        ContainerInfo info = db.containerInfo(container + "-second");
        assertTrue(info.compact());
        assertEquals(Optional.of(first), info.placementGroup());
        assertEquals(List.of(first), info.colocated());
        assertFalse(db.containerInfo(container).compact());
        assertEquals(List.of(), db.containerInfo(container).colocated());
    }

    @Test
    void anInvalidPlacementIsRejected() {
        ContainerOptions options = ContainerOptions.defaults();
        String name = container + "-second";
        assertCode("CONTAINER_NOT_FOUND", () -> db.createContainer(name, options.colocateWith("never-created")));
        assertCode("INVALID_ARGUMENT", () -> db.createContainer(name, options.colocateWith(container).compact(true)));
        assertCode("CONTAINER_EXISTS", () -> db.createContainer(container, options.compact(true)));
        assertInvalid("must name a container", () -> options.colocateWith(""));
    }

    @Test
    void aUniqueIndexRejectsADuplicate() {
        IndexInfo index = db.createIndex(container, "user/email", "user/email", IndexScope.UNIQUE);
        assertEquals(
                new IndexInfo("user/email", "user/email unique", "complete", Optional.empty()),
                db.awaitIndex(container, index, PATIENCE));
        db.put(container, "a", USER);
        assertThrows(UniqueViolationException.class, () -> db.put(container, "b", USER));
        Stream<NewDocument> again = Stream.of(new NewDocument("b", USER));
        var error = assertThrows(DocumentsRejectedException.class, () -> db.putAll(container, again));
        BulkLoadResult loaded = error.result();
        assertEquals(List.of("UNIQUE_VIOLATION"), loaded.rejected().stream().map(it -> it.code()).toList());
        try (Transaction transaction = db.begin()) {
            transaction.put(container, "b", USER);
            assertThrows(UniqueViolationException.class, transaction::commit);
            transaction.rollback();
        }
        assertEquals(1, db.containerInfo(container).documents().orElseThrow());
    }

    @Test
    void aWaitEndsWhenExistingDocumentsFailTheBuild() {
        db.putAll(container, Stream.of(new NewDocument("a", USER), new NewDocument("b", USER)));
        IndexInfo unique = db.createIndex(container, "emails", "email", IndexScope.UNIQUE);
        String message = assertCode("UNIQUE_VIOLATION", () -> db.awaitIndex(container, unique, PATIENCE)).getMessage();
        assertTrue(message.contains("could not be built: the index rejects"), message);
        IndexInfo global = db.createIndex(container, "numbers", "email as number", IndexScope.GLOBAL);
        assertCode("SCHEMA_VIOLATION", () -> db.awaitIndex(container, global, PATIENCE));
        assertTrue(message.contains(db.indexes(container).get(0).failure().orElseThrow()), message);
        db.put(container, "c", "<n xmlns=\"urn:it's\">one</n>");
        String path = "Q{urn:it's}n as number";
        IndexInfo odd = db.createIndex(container, path, path, IndexScope.GLOBAL);
        message = assertCode("SCHEMA_VIOLATION", () -> db.awaitIndex(container, odd, PATIENCE)).getMessage();
        assertTrue(message.contains(" 'Q{urn:it'\\''s}n'"), message);
    }

    @Test
    void anIncompleteDefinitionDoesNotBecomeALocalIndex() {
        for (String definition : List.of("", "email, ", "t:")) {
            assertInvalid("incomplete", () -> db.createIndex(container, "emails", definition, IndexScope.UNIQUE));
        }
        assertCode("INVALID_ARGUMENT", () -> db.createIndex(container, "words", "note as text", IndexScope.GLOBAL));
    }
}
