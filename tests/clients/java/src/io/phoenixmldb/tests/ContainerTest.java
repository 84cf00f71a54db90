package io.phoenixmldb.tests;

import static io.phoenixmldb.tests.Failures.assertCode;
import static io.phoenixmldb.tests.Failures.assertInvalid;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.phoenixmldb.client.ContainerDescription;
import io.phoenixmldb.client.ContainerInfo;
import io.phoenixmldb.client.ContainerOptions;
import io.phoenixmldb.client.ContainerSettings;
import io.phoenixmldb.client.DeletedContainer;
import io.phoenixmldb.client.DescriptionView;
import io.phoenixmldb.client.IndexInfo;
import io.phoenixmldb.client.NewDocument;
import io.phoenixmldb.client.PathDescription;
import io.phoenixmldb.client.PhoenixmlClient;
import io.phoenixmldb.client.Query;
import io.phoenixmldb.client.ValidationMode;
import io.phoenixmldb.client.ValidationReport;
import java.io.IOException;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.OptionalLong;
import java.util.function.Function;
import java.util.stream.IntStream;
import org.junit.jupiter.api.Test;

/** The settings, schemas, indexes and deletion of containers. */
final class ContainerTest extends ClusterFixture {
    private static final Duration PATIENCE = Duration.ofMinutes(2);

    @Test
    void aChangeKeepsTheOtherSettings() {
        db.put(container, "a", "<a/>");
        var none = ContainerSettings.unchanged();
        db.updateContainer(container, none.history(Duration.ofDays(2)).namespaces(Map.of("", "urn:a", "b", "urn:b")));
        db.updateContainer(container, none.expireAfter(Duration.ofDays(3)).namespaces(Map.of("b", "")));
        ContainerInfo info = db.containerInfo(container);
        assertEquals(Optional.of(Duration.ofDays(2)), info.history());
        assertEquals(Optional.of(Duration.ofDays(3)), info.expireAfter());
        assertEquals(Map.of("", "urn:a"), info.namespaces());
        assertEquals(OptionalLong.of(1), info.documents());
        assertEquals(Optional.empty(), db.updateContainer(container, none.history(Duration.ZERO)).history());
        assertInvalid("at least one second", () -> none.expireAfter(Duration.ofNanos(1)));
        assertInvalid("at least one second", () -> none.history(Duration.ofDays(-1)));
    }

    @Test
    void aDescriptionListsPathsWithTheirValues() {
        db.put(container, "x/a", "<a xmlns='urn:a'><n>1</n><n>2</n><n>2</n><n/></a>");
        db.put(container, "y/b", "{}");
        ContainerDescription description = db.describe(container, "x/");
        assertEquals(1, description.documents());
        assertEquals(Map.of("a", "urn:a"), description.namespaces());
        assertEquals(Optional.empty(), description.paths().get(0).range());
        PathDescription path = description.paths().get(1);
        assertEquals("/a:a/a:n", path.path());
        assertEquals(Map.of("integer", 3L, "empty", 1L), path.types());
        assertEquals(new PathDescription.ValueCount("2", 2), path.values().get(0));
        assertEquals(new PathDescription.Bucket(2, 3, 2), path.range().orElseThrow().histogram().get(1));
        assertCode("CONTAINER_NOT_FOUND", () -> db.describe("never-described", ""));

        ContainerDescription byName = db.describe(container, "", "/a/n", DescriptionView.NAMES);
        assertEquals(DescriptionView.NAMES, byName.view());
        assertEquals(List.of("n"), byName.paths().stream().map(PathDescription::name).toList());
        assertEquals(List.of(4L), byName.paths().get(0).parents().stream().map(it -> it.count()).toList());
    }

    @Test
    void hintsArriveOnlyOnRequest() {
        db.put(container, "a", "<a><name/></a>");
        Query query = Query.of("collection('" + container + "')/a/nmae");
        assertTrue(db.queryWithReport(query).hints().isEmpty());
        assertEquals("did you mean name?", db.queryWithReport(query.hints()).hints().get(0).help());
        assertEquals("did you mean name?", db.updateWithReport(query.hints()).hints().get(0).help());
    }

    @Test
    void schemasRejectWarnAndReportStoredDocuments() {
        db.put(container, "n.json", "{\"required\":[\"n\"]}");
        String checked = container + "-checked";
        db.createContainer(checked, ContainerOptions.defaults().jsonSchema(container + "/n.json"));
        assertCode("SCHEMA_VIOLATION", () -> db.put(checked, "a", "{}"));

        var warn = ContainerSettings.unchanged().validationMode(ValidationMode.WARN).ignoredChecks("missing-id");
        ContainerInfo info = db.updateContainer(checked, warn);
        assertEquals(Optional.of(ValidationMode.WARN), info.validationMode());
        assertEquals(List.of("missing-id"), info.ignoredChecks());
        // The first page of 256 documents has no findings.
        db.putAll(checked, IntStream.range(0, 300).mapToObj(n -> new NewDocument("a &" + n, "{\"n\":1}")));
        assertEquals(1, db.put(checked, "z", "{}").warnings().size());
        assertEquals(1, db.copy(checked, "z", "z2").size());
        assertEquals(List.of("z", "z2"), db.validate(checked, "").map(ValidationReport::name).toList());
        assertEquals(1, db.validate(checked, "z2").findAny().orElseThrow().violations().size());
        assertEquals(0, db.validate(checked, "a &").count());
        assertTrue(db.updateContainer(checked, ContainerSettings.unchanged().jsonSchema("")).jsonSchema().isEmpty());
    }

    @Test
    void aSchematronPhaseSelectsItsRules() {
        db.put(container, "s.sch", """
                <schema xmlns='http://purl.oclc.org/dsdl/schematron' defaultPhase='draft'>
                  <phase id='draft'/><phase id='final'><active pattern='p'/></phase>
                  <pattern id='p'><rule context='a'><assert test='@id'>needs an ID</assert></rule></pattern>
                </schema>""");
        var rules = ContainerSettings.unchanged().schematron(container + "/s.sch").schematronPhase("final");
        assertEquals(Optional.of("final"), db.updateContainer(container, rules).schematronPhase());
        assertCode("SCHEMA_VIOLATION", () -> db.put(container, "a", "<a/>"));
    }

    @Test
    void programsThatWereCompiledEarlierStillLink() throws ReflectiveOperationException {
        Class<?> returned = ContainerOptions.class.getMethod("xmlSchema", String.class).getReturnType();
        assertEquals(ContainerOptions.class, returned);
    }

    @Test
    void indexesAreBuiltUsedAndDropped() {
        db.putAll(container, IntStream.range(0, 200).mapToObj(
                n -> new NewDocument("o" + n, "<o><customer>c" + n + "</customer><date>2026-01-02</date></o>")));
        IndexInfo compound = db.createIndex(container, "recent", "(customer, date as date)");
        assertEquals("complete", db.awaitIndex(container, compound, PATIENCE).state());
        String plan = db.explain(Query.of("collection()/o[customer = 'c1'][date > xs:date('2026-01-01')]")
                .container(container));
        assertTrue(plan.contains("recent"), plan);
        assertCode("INDEX_EXISTS", () -> db.createIndex(container, "recent", "total"));
        assertCode("INVALID_ARGUMENT", () -> db.createIndex(container, "broken", "(a,"));

        IndexInfo path = db.awaitIndex(container, db.createIndex(container, "größe/@sku"), PATIENCE);
        assertEquals("größe/@sku", path.name());
        db.dropIndex(container, path.name());
        assertCode("INDEX_NOT_FOUND", () -> db.dropIndex(container, path.name()));
        assertTrue(db.dropIndexIfExists(container, "recent"));
        assertFalse(db.dropIndexIfExists(container, "recent"));
        assertInvalid("cannot be empty", () -> db.dropIndex(container, ".."));
    }

    @Test
    void aPartialResultNamesTheMissingShards() throws IOException {
        String summary = "{\"summary\":{\"truncated\":false,\"documentsChanged\":0,\"missingShards\":[7]}}\n";
        Query partial = Query.of("()").allowPartial();
        try (var node = new RawNode(RawNode.ok(summary));
                PhoenixmlClient client = node.client().build()) {
            assertEquals(List.of(7L), client.queryWithReport(partial).missingShards());
        }
        assertEquals(List.of(), db.queryWithReport(partial).missingShards());
    }

    @Test
    void aFailedUniqueIndexSaysWhetherItIsEnforced() throws IOException {
        String index = "{\"name\":\"i\",\"definition\":\"a unique\",\"state\":\"failed\"";
        try (var node = new RawNode(RawNode.ok("{\"indexes\":[" + index + ",\"enforced\":true}," + index + "}]}"));
                PhoenixmlClient client = node.client().build()) {
            assertEquals(List.of(true, false), client.indexes("c").stream().map(IndexInfo::enforced).toList());
        }
    }

    @Test
    void aWaitEndsWhenItTimesOutOrTheBuildIsCancelled() throws IOException {
        Function<String, RawNode.Answer> listing = state ->
                RawNode.ok("{\"indexes\":[{\"name\":\"i\",\"definition\":\"a\",\"state\":\"" + state + "\"}]}");
        var index = new IndexInfo("i", "a", "building", Optional.empty());
        RawNode.Answer lagging = RawNode.ok("{\"indexes\":[]}");
        try (var node = new RawNode(listing.apply("building"), lagging, listing.apply("cancelled"));
                PhoenixmlClient client = node.client().build()) {
            assertCode("DEADLINE_EXCEEDED", () -> client.awaitIndex("c", index, Duration.ZERO));
            assertCode("CANCELLED", () -> client.awaitIndex("c", index, PATIENCE));
            assertEquals(3, node.requests.size());
        }
    }

    @Test
    void aContainerCanBeUndeletedUntilItIsPurged() {
        db.put(container, "a", "<a/>");
        assertTrue(db.deleteContainerIfExists(container));
        assertFalse(db.deleteContainerIfExists(container));
        DeletedContainer deleted =
                db.deletedContainers().stream().filter(it -> it.name().equals(container)).findAny().orElseThrow();
        assertTrue(deleted.deleted().isBefore(deleted.retainedUntil()));
        db.createContainer(container);
        assertCode("CONTAINER_EXISTS", () -> db.undeleteContainer(deleted));
        db.undeleteContainer(deleted, container + "-old");
        assertCode("CONTAINER_EXISTS", () -> db.renameContainer(container + "-old", container));
        db.renameContainer(container + "-old", container + "-new");
        assertEquals("<a/>", db.get(container + "-new", "a").text());

        assertTrue(db.deleteAndPurgeContainer(container + "-new"));
        assertCode("CONTAINER_NOT_FOUND", () -> db.undeleteContainer(deleted, container + "-new"));
    }

    @Test
    void everyCallReportsAMissingContainer() {
        String missing = container + "-missing";
        assertCode("CONTAINER_NOT_FOUND", () -> db.containerInfo(missing));
        assertCode("CONTAINER_NOT_FOUND", () -> db.renameContainer(missing, "other"));
        assertCode("CONTAINER_NOT_FOUND", () -> db.deleteAndPurgeContainer(missing));
        assertCode("CONTAINER_NOT_FOUND", () -> db.createIndex(missing, "a"));
        assertCode("CONTAINER_NOT_FOUND", () -> db.indexes(missing));
        assertCode("CONTAINER_NOT_FOUND", () -> db.validate(missing, ""));
        assertCode("CONTAINER_NOT_FOUND", () -> db.versions(missing, "a"));
        assertCode("CONTAINER_NOT_FOUND", () -> db.revert(missing, "a", 1));
        var settings = ContainerSettings.unchanged().history(Duration.ofDays(1));
        assertCode("CONTAINER_NOT_FOUND", () -> db.updateContainer(missing, settings));
    }
}
