package io.phoenixmldb.client;

import io.phoenixmldb.client.internal.cluster.Request;
import io.phoenixmldb.client.internal.http.Body;
import io.phoenixmldb.client.internal.text.Utf8;
import java.nio.file.Path;
import java.util.Comparator;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.stream.Stream;

/**
 * Manages the code in a cluster: applications, stored endpoints and library modules. It is thread-safe. Calls that
 * need an existing one throw {@link DocumentNotFoundException} without it.
 */
public final class Applications {
    private final PhoenixmlClient client;

    Applications(PhoenixmlClient client) {
        this.client = client;
    }

    /** Deploys a folder with the default options; see {@link #deploy(Path, DeployOptions)}. */
    public Deployment deploy(Path folder) {
        return deploy(folder, DeployOptions.defaults());
    }

    /**
     * Makes the cluster match the folder of an application, and uploads only the files that it lacks. The code and the
     * static files change atomically. After any error, it is safe to deploy again. Symbolic links are followed only to
     * files within the folder.
     *
     * @throws QueryException if the code does not compile; its metadata has {@code file} and {@code line}
     * @throws IllegalArgumentException if the folder holds no application, or exceeds a limit
     * @throws java.io.UncheckedIOException if the folder cannot be read
     */
    public Deployment deploy(Path folder, DeployOptions options) {
        return Deployer.deploy(client, folder, options);
    }

    /** Removes the code and the static files of an application. Its containers are kept. */
    public Deployment undeploy(String name) {
        return undeploy(name, false);
    }

    /** Reports what {@link #undeploy} would remove. */
    public Deployment undeployDryRun(String name) {
        return undeploy(name, true);
    }

    /** Lists the deployed applications. */
    public List<Application> list() {
        var request = new Request("GET", "/v1/applications");
        return client.sendJson(request, json -> json.list("applications", Application::from));
    }

    /** Lists the stored endpoints and the resource functions of stored modules, in name order. */
    public List<Endpoint> endpoints() {
        return client.sendJson(new Request("GET", "/v1/endpoints"), json -> json.list("endpoints", Endpoint::from));
    }

    /** Reads the source of an endpoint, or the module of a resource function. */
    public String getEndpoint(String name) {
        return client.send(new Request("GET", Routes.endpoint(name)), StoredDocument::textOf);
    }

    /**
     * Stores a query as an endpoint.
     *
     * @throws QueryException if it does not compile
     */
    public Endpoint putEndpoint(String name, String source) {
        return client.sendJson(putSource(Routes.endpoint(name), source), Endpoint::from);
    }

    /** Deletes an endpoint, which must exist. */
    public void deleteEndpoint(String name) {
        client.sendDelete(client.write("DELETE", Routes.endpoint(name)));
    }

    /** Deletes an endpoint, and returns whether it existed. */
    public boolean deleteEndpointIfExists(String name) {
        return client.sendDelete(client.write("DELETE", Routes.endpoint(name)).parameter("ifExists", true));
    }

    /** Lists the stored library modules, sorted by namespace. */
    public List<ModuleInfo> modules() {
        Stream<ModuleInfo> modules = Page.stream(token -> client.sendJson(
                new Request("GET", "/v1/modules").parameter("pageToken", token),
                json -> new Page<>(json.list("modules", ModuleInfo::from), json.nonEmptyText("nextPageToken"))));
        return modules.sorted(Comparator.comparing(ModuleInfo::namespace)).toList();
    }

    /** Reads the source of a library module. */
    public String getModule(String namespace) {
        return client.send(new Request("GET", Routes.module(namespace)), StoredDocument::textOf);
    }

    /**
     * Stores a library module, even if that breaks endpoints. Store the modules that it imports first.
     *
     * @throws QueryException if it does not compile
     */
    public ModuleChange putModule(String namespace, String source) {
        Request request = putSource(Routes.module(namespace), source);
        return client.send(request, response -> ModuleChange.from(response.json(), response.status() != 201));
    }

    /** Deletes a library module, which must exist, even if that breaks endpoints. */
    public ModuleChange deleteModule(String namespace) {
        return client.sendJson(client.write("DELETE", Routes.module(namespace)), ModuleChange::ofDelete);
    }

    /** Deletes a library module if it exists, even if that breaks endpoints. */
    public ModuleChange deleteModuleIfExists(String namespace) {
        Request request = client.write("DELETE", Routes.module(namespace)).parameter("ifExists", true);
        return client.sendJson(request, ModuleChange::ofDelete);
    }

    private Deployment undeploy(String name, boolean dryRun) {
        Request request = Deployer.request(client, "DELETE", name, dryRun);
        return client.sendJson(request, json -> Deployment.from(json, Map.of()));
    }

    private Request putSource(String path, String source) {
        Body body = Body.of(Utf8.encode(Objects.requireNonNull(source, "source")));
        return client.write("PUT", path).body(body, "application/xquery; charset=utf-8");
    }
}
