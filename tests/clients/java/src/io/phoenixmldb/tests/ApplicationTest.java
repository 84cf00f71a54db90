package io.phoenixmldb.tests;

import static io.phoenixmldb.tests.Failures.assertInvalid;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.phoenixmldb.client.Application;
import io.phoenixmldb.client.Applications;
import io.phoenixmldb.client.DeployOptions;
import io.phoenixmldb.client.Deployment;
import io.phoenixmldb.client.DocumentNotFoundException;
import io.phoenixmldb.client.Endpoint;
import io.phoenixmldb.client.QueryException;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.Optional;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** Applications, endpoints and modules. The shared tests cover how a folder is read and uploaded. */
final class ApplicationTest extends ClusterFixture {
    private static final String SHOP = """
            module namespace shop = 'urn:java-shop';
            declare %rest:GET %rest:path('/orders/{$id}') function shop:order($id as xs:string) { <é id='{$id}'/> };
            """;

    private final Applications applications = db.applications();

    @Test
    void anApplicationIsDeployedAndRemoved(@TempDir Path folder) throws IOException {
        Files.writeString(folder.resolve("shop.xqm"), SHOP);
        Files.writeString(Files.createDirectory(folder.resolve("static")).resolve("a %1.css"), "p {}");
        DeployOptions named = DeployOptions.defaults().name("java");
        Deployment planned = applications.deploy(folder, named.dryRun());
        assertTrue(planned.changes().stream().anyMatch(change -> change.after().equals(Optional.of(SHOP))));
        assertEquals(List.of(), applications.list());

        Endpoint endpoint = applications.deploy(folder, named).endpoints().get(0);
        assertEquals(Optional.of("/app/orders/{$id}"), endpoint.template());
        assertEquals(Optional.of("path"), endpoint.parameters().get(0).source());
        Application listed = applications.list().get(0);
        assertEquals(List.of("urn:java-shop"), listed.modules());
        assertEquals(1, listed.staticFiles());
        assertEquals(List.of(), applications.deploy(folder, named).changes());

        Files.writeString(folder.resolve("sum.xq"), "1 +\n $nothing");
        String message = assertThrows(QueryException.class, () -> applications.deploy(folder, named)).getMessage();
        assertTrue(message.contains("sum.xq") && message.contains("line 2"), message);

        assertFalse(applications.undeployDryRun("java").changes().isEmpty());
        assertEquals("remove", applications.undeploy("java").changes().get(0).action());
        assertThrows(DocumentNotFoundException.class, () -> applications.undeploy("java"));
        assertInvalid("cannot be empty", () -> applications.undeploy(".."));
    }

    @Test
    void endpointsAndModulesAreManagedOneByOne() {
        String uri = "http://example.com/java/?a=%20+é#";
        String module = "module namespace m = '" + uri + "'; declare function m:f() { 'é' };";
        String query = "import module namespace m = '" + uri + "'; m:f()";
        assertFalse(applications.putModule(uri, module).existed());
        assertTrue(applications.putModule(uri, module).existed());
        assertEquals(module, applications.getModule(uri));
        assertTrue(applications.modules().stream().anyMatch(listed -> listed.namespace().equals(uri)));

        assertThrows(QueryException.class, () -> applications.putEndpoint("single", "1 +"));
        assertEquals("/app/single", applications.putEndpoint("single", query).path());
        assertEquals(query, applications.getEndpoint("single"));
        assertEquals("single", applications.deleteModule(uri).brokenEndpoints().get(0).name());
        assertTrue(applications.endpoints().stream().anyMatch(it -> it.error().isPresent()));
        applications.deleteEndpoint("single");
        assertFalse(applications.deleteEndpointIfExists("single"));
        assertFalse(applications.deleteModuleIfExists(uri).existed());
        assertThrows(DocumentNotFoundException.class, () -> applications.getModule(uri));
    }
}
