package io.phoenixmldb.tests;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.phoenixmldb.client.Author;
import io.phoenixmldb.client.Caller;
import io.phoenixmldb.client.ChangeEvent;
import io.phoenixmldb.client.ClientBuilder;
import io.phoenixmldb.client.ContainerSettings;
import io.phoenixmldb.client.Content;
import io.phoenixmldb.client.DeployOptions;
import io.phoenixmldb.client.Deployment;
import io.phoenixmldb.client.DocumentInfo;
import io.phoenixmldb.client.DocumentOperations;
import io.phoenixmldb.client.Item;
import io.phoenixmldb.client.NewDocument;
import io.phoenixmldb.client.PatchResult;
import io.phoenixmldb.client.PhoenixmlClient;
import io.phoenixmldb.client.PhoenixmlException;
import io.phoenixmldb.client.PutOptions;
import io.phoenixmldb.client.Query;
import io.phoenixmldb.client.QueryResult;
import io.phoenixmldb.client.ReadOptions;
import io.phoenixmldb.client.StoredDocument;
import io.phoenixmldb.client.TransactionOptions;
import io.phoenixmldb.client.WatchOptions;
import io.phoenixmldb.client.internal.text.Json;
import io.phoenixmldb.client.internal.text.JsonWriter;
import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.nio.file.Path;
import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.ConcurrentLinkedQueue;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;

/** Runs the operations of the shared tests. tests/clients/README.md describes the protocol. */
final class Driver {
    private volatile PhoenixmlClient client;

    public static void main(String[] arguments) {
        var driver = new Driver();
        ExecutorService threads = Executors.newCachedThreadPool();
        new BufferedReader(new InputStreamReader(System.in, UTF_8))
                .lines()
                .forEach(line -> threads.execute(() -> driver.reply(Json.parse(line))));
        threads.shutdownNow();
    }

    private void reply(Json request) {
        Map<String, Object> reply = new HashMap<>(Map.of("id", request.integer("id")));
        try {
            if (request.text("op").equals("connect")) {
                connect(request);
            } else if (request.has("token")) {
                try (PhoenixmlClient view = client.withToken(request.text("token"))) {
                    execute(view, view, request, reply);
                }
            } else {
                execute(client, client, request, reply);
            }
        } catch (RuntimeException e) {
            String code = e instanceof PhoenixmlException known ? known.code() : e.getClass().getName();
            String reason = e instanceof PhoenixmlException known ? known.metadata().get("token") : null;
            String message = e + (reason == null ? "" : " [token: " + reason + "]")
                    + (e.getCause() == null ? "" : " [cause: " + e.getCause().getMessage() + "]");
            reply.put("error", Map.of("code", code, "message", message));
        }
        System.out.println(JsonWriter.writeAscii(reply));
    }

    private static void execute(
            PhoenixmlClient client, DocumentOperations scope, Json request, Map<String, Object> reply) {
        String container = request.optionalText("container").orElse(null);
        String name = request.optionalText("name").orElse(null);
        ReadOptions read = request.flag("strong") ? ReadOptions.strong()
                : request.flag("stale") ? ReadOptions.stale()
                : ReadOptions.defaults();
        switch (request.text("op")) {
            case "whoami" -> {
                Caller caller = client.whoAmI();
                reply.put("user", caller.user().orElse(null));
                reply.put("name", caller.name().orElse(""));
                reply.put("groups", caller.groups());
            }
            case "addLabels" -> {
                var settings = ContainerSettings.unchanged().addLabels(request.texts("labels").toArray(String[]::new));
                reply.put("labels", client.updateContainer(container, settings).labels());
            }
            case "setLabel" -> scope.setLabel(container, name, request.optionalText("label").orElse(null));
            case "putMany" -> client.putAll(container, request.list("documents", Driver::newDocument).stream());
            case "info" -> {
                DocumentInfo info = scope.info(container, name);
                reply.put("stamp", stamp(info.label(), info.author()));
            }
            case "history" -> reply.put(
                    "stamps", client.versions(container, name).map(it -> stamp(it.label(), it.author())).toList());
            case "changes" -> {
                var options = WatchOptions.defaults().since(request.integer("since"));
                ChangeEvent event = client.watch(container, options).take();
                reply.put("stamp", stamp(event.label(), event.author()));
            }
            case "createContainer" -> client.createContainer(container);
            case "put" -> {
                DocumentInfo info = scope.put(container, name, Content.of(request.text("content")), options(request));
                reply.put("version", Long.toString(info.version()));
            }
            case "patch" -> {
                PatchResult patched = request.has("ifVersion")
                        ? scope.patch(container, name, request.text("content"), request.integer("ifVersion"))
                        : scope.patch(container, name, request.text("content"));
                reply.put("version", Long.toString(patched.version()));
            }
            case "get" -> {
                StoredDocument document = scope.get(container, name, read);
                reply.put("content", document.text());
                reply.put("stale", document.staleness().isPresent());
                reply.put("version", Long.toString(document.version()));
            }
            case "add" -> {
                long value = Long.parseLong(scope.get(container, name).dom().getDocumentElement().getTextContent());
                scope.put(container, name, "<n>" + (value + request.integer("amount")) + "</n>");
            }
            case "delete" -> scope.delete(container, name);
            case "query" -> {
                Query query = Query.of(request.text("query"))
                        .read(request.optionalText("shardKey").map(read::shardKey).orElse(read));
                QueryResult result = scope.query(container == null ? query : query.container(container));
                reply.put("items", result.items().stream().map(Item::text).toList());
                reply.put("stale", result.staleness().isPresent());
            }
            case "csv" -> scope.queryCsv(Query.of(request.text("query")));
            case "stream" -> {
                try (var items = scope.stream(Query.of(request.text("query")))) {
                    items.forEach(item -> {});
                }
            }
            case "exists" -> scope.exists(container, name);
            case "open" -> scope.open(container, name);
            case "list" -> client.list(container, "");
            case "revert" -> client.revert(container, name, request.integer("version"), request.integer("ifVersion"));
            case "expire" -> {
                var settings = ContainerSettings.unchanged().expireAfter(Duration.ofMillis(request.integer("afterMs")));
                client.updateContainer(container, request.flag("confirm") ? settings.confirm() : settings)
                        .expireAfter()
                        .ifPresent(period -> reply.put("afterMs", period.toMillis()));
            }
            case "update" -> {
                Query query = Query.of(request.text("query"));
                QueryResult result = scope.update(request.flag("snapshot") ? query.snapshotIsolation() : query);
                reply.put("items", result.items().stream().map(Item::text).toList());
            }
            case "transaction" -> transact(client, request);
            case "deploy" -> {
                DeployOptions options = name == null ? DeployOptions.defaults() : DeployOptions.defaults().name(name);
                Deployment deployment = client.applications().deploy(Path.of(request.text("folder")), options);
                reply.put("application", deployment.application());
                reply.put("skipped", deployment.skipped().keySet());
            }
            default -> throw new IllegalArgumentException("unknown operation " + request.text("op"));
        }
    }

    private static void transact(PhoenixmlClient client, Json request) {
        var keyed = TransactionOptions.defaults().shardKey(request.optionalText("shardKey").orElse(null));
        TransactionOptions options = request.flag("snapshot") ? keyed.snapshot() : keyed.serializable();
        switch (request.optionalText("form").orElse("callback")) {
            case "manual" -> {
                try (var txn = client.begin(options)) {
                    runSteps(client, txn, request);
                    txn.commit();
                }
            }
            case "other callback" -> client.runInTransaction(options, txn -> runSteps(client, txn, request));
            default -> client.runInTransaction(options, txn -> runSteps(client, txn, request));
        }
    }

    private static void runSteps(PhoenixmlClient client, DocumentOperations txn, Json request) {
        request.list("steps", step -> step).forEach(step -> execute(client, txn, step, new HashMap<>()));
    }

    private static PutOptions options(Json request) {
        PutOptions options = request.flag("createOnly") ? PutOptions.defaults().createOnly() : PutOptions.defaults();
        options = request.optionalText("label").map(options::label).orElse(options);
        return request.has("ifVersion") ? options.ifVersion(request.integer("ifVersion")) : options;
    }

    private static NewDocument newDocument(Json entry) {
        var document = new NewDocument(entry.text("name"), entry.text("content"));
        return entry.optionalText("label").map(document::withLabel).orElse(document);
    }

    private static List<String> stamp(Optional<String> label, Optional<Author> author) {
        return List.of(label.orElse(""), author.map(Author::id).orElse(""), author.flatMap(Author::name).orElse(""));
    }

    private void connect(Json request) {
        ClientBuilder builder = PhoenixmlClient.builder(request.text(request.has("url") ? "url" : "connection"));
        request.optionalInteger("timeoutMs").ifPresent(ms -> builder.requestTimeout(Duration.ofMillis(ms)));
        request.optionalInteger("maxRetries").ifPresent(retries -> builder.maxRetries((int) retries));
        if (request.has("discovery")) {
            builder.discovery(request.bool("discovery"));
        }
        if (request.has("tokens")) {
            var tokens = new ConcurrentLinkedQueue<>(request.texts("tokens"));
            builder.tokenCallback(
                    () -> Optional.ofNullable(tokens.poll()).orElseThrow(() -> new IOException("no tokens are left")));
        }
        if (client != null) {
            client.close();
        }
        client = builder.build();
    }
}
