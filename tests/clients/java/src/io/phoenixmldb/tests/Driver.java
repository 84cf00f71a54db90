package io.phoenixmldb.tests;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.phoenixmldb.client.ClientBuilder;
import io.phoenixmldb.client.ContainerSettings;
import io.phoenixmldb.client.Content;
import io.phoenixmldb.client.DeployOptions;
import io.phoenixmldb.client.Deployment;
import io.phoenixmldb.client.DocumentInfo;
import io.phoenixmldb.client.DocumentOperations;
import io.phoenixmldb.client.Item;
import io.phoenixmldb.client.PatchResult;
import io.phoenixmldb.client.PhoenixmlClient;
import io.phoenixmldb.client.PhoenixmlException;
import io.phoenixmldb.client.PutOptions;
import io.phoenixmldb.client.Query;
import io.phoenixmldb.client.QueryResult;
import io.phoenixmldb.client.ReadOptions;
import io.phoenixmldb.client.StoredDocument;
import io.phoenixmldb.client.TransactionOptions;
import io.phoenixmldb.client.internal.text.Json;
import io.phoenixmldb.client.internal.text.JsonWriter;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.file.Path;
import java.time.Duration;
import java.util.HashMap;
import java.util.Map;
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
            execute(client, request, reply);
        } catch (RuntimeException e) {
            String code = e instanceof PhoenixmlException known ? known.code() : e.getClass().getName();
            reply.put("error", Map.of("code", code, "message", e.toString()));
        }
        System.out.println(JsonWriter.writeAscii(reply));
    }

    private void execute(DocumentOperations scope, Json request, Map<String, Object> reply) {
        String container = request.optionalText("container").orElse(null);
        String name = request.optionalText("name").orElse(null);
        ReadOptions read = request.flag("strong") ? ReadOptions.strong()
                : request.flag("stale") ? ReadOptions.stale()
                : ReadOptions.defaults();
        switch (request.text("op")) {
            case "connect" -> connect(request);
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
            case "transaction" -> transact(request);
            case "deploy" -> {
                DeployOptions options = name == null ? DeployOptions.defaults() : DeployOptions.defaults().name(name);
                Deployment deployment = client.applications().deploy(Path.of(request.text("folder")), options);
                reply.put("application", deployment.application());
                reply.put("skipped", deployment.skipped().keySet());
            }
            default -> throw new IllegalArgumentException("unknown operation " + request.text("op"));
        }
    }

    private void transact(Json request) {
        var keyed = TransactionOptions.defaults().shardKey(request.optionalText("shardKey").orElse(null));
        TransactionOptions options = request.flag("snapshot") ? keyed.snapshot() : keyed.serializable();
        switch (request.optionalText("form").orElse("callback")) {
            case "manual" -> {
                try (var txn = client.begin(options)) {
                    runSteps(txn, request);
                    txn.commit();
                }
            }
            case "other callback" -> client.runInTransaction(options, txn -> runSteps(txn, request));
            default -> client.runInTransaction(options, txn -> runSteps(txn, request));
        }
    }

    private void runSteps(DocumentOperations txn, Json request) {
        request.list("steps", step -> step).forEach(step -> execute(txn, step, new HashMap<>()));
    }

    private static PutOptions options(Json request) {
        PutOptions options = request.flag("createOnly") ? PutOptions.defaults().createOnly() : PutOptions.defaults();
        return request.has("ifVersion") ? options.ifVersion(request.integer("ifVersion")) : options;
    }

    private void connect(Json request) {
        ClientBuilder builder = PhoenixmlClient.builder(request.text(request.has("url") ? "url" : "connection"));
        request.optionalInteger("timeoutMs").ifPresent(ms -> builder.requestTimeout(Duration.ofMillis(ms)));
        request.optionalInteger("maxRetries").ifPresent(retries -> builder.maxRetries((int) retries));
        if (request.has("discovery")) {
            builder.discovery(request.bool("discovery"));
        }
        if (client != null) {
            client.close();
        }
        client = builder.build();
    }
}
