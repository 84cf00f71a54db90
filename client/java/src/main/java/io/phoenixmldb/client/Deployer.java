package io.phoenixmldb.client;

import io.phoenixmldb.client.internal.cluster.Problem;
import io.phoenixmldb.client.internal.cluster.Request;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.Collections;
import java.util.HashSet;
import java.util.List;
import java.util.Set;
import java.util.SortedSet;
import java.util.TreeSet;

/** Deploys a folder in rounds, each of which carries some of the files that the cluster lacks. */
final class Deployer {
    /** The file content in one request is small enough to repeat. A single file may exceed it. */
    private static final int UPLOAD_BYTES = 16 << 20;

    private record Answer(Deployment deployment, SortedSet<String> missing) {}

    private final PhoenixmlClient client;
    private final ApplicationFolder folder;
    private final boolean dryRun;

    private Deployer(PhoenixmlClient client, ApplicationFolder folder, boolean dryRun) {
        this.client = client;
        this.folder = folder;
        this.dryRun = dryRun;
    }

    static Deployment deploy(PhoenixmlClient client, Path folder, DeployOptions options) {
        try {
            return new Deployer(client, new ApplicationFolder(folder, options.name), options.dryRun).run();
        } catch (IOException e) {
            throw new UncheckedIOException("cannot read the application in " + folder + ": " + e, e);
        }
    }

    static Request request(PhoenixmlClient client, String method, String application, boolean dryRun) {
        String path = Routes.application(application);
        return dryRun ? new Request(method, path).parameter("dryRun", true) : client.write(method, path);
    }

    private Deployment run() throws IOException {
        // The files that were sent and then no longer missing. Every round must add one, which limits the rounds.
        Set<String> accepted = new HashSet<>();
        Answer answer = send(Set.of());
        while (!answer.missing().isEmpty()) {
            SortedSet<String> sent = choose(answer.missing());
            answer = send(sent);
            Set<String> stored = new HashSet<>(sent);
            stored.removeAll(answer.missing());
            if (!accepted.addAll(stored) && !answer.missing().isEmpty()) {
                throw failure("the upload makes no progress at " + sent.first());
            }
        }
        return answer.deployment();
    }

    private SortedSet<String> choose(SortedSet<String> missing) {
        SortedSet<String> chosen = new TreeSet<>();
        List<String> others = new ArrayList<>();
        for (String path : missing) {
            if (!folder.files.containsKey(path)) {
                throw failure("the server asks for " + path + ", which is not part of the application");
            }
            // The server stores initial documents only all together, and may ask for them until the last request.
            (folder.files.get(path).kind() == ApplicationFolder.Kind.DATA ? chosen : others).add(path);
        }
        long bytes = chosen.stream().mapToLong(path -> folder.files.get(path).bytes()).sum();
        for (int i = 0; i < others.size(); i++) {
            bytes += folder.files.get(others.get(i)).bytes();
            if (i > 0 && bytes > UPLOAD_BYTES) {
                break;
            }
            chosen.add(others.get(i));
        }
        return chosen;
    }

    private Answer send(Set<String> uploads) throws IOException {
        Request request = request(client, "PUT", folder.name, dryRun)
                .json(folder.request(uploads))
                .timeout(uploads.isEmpty() ? null : Arguments.TIMEOUT_MAX);
        return client.sendJson(request, json -> new Answer(
                Deployment.from(json, Collections.unmodifiableMap(folder.skipped)),
                new TreeSet<>(json.texts("missingFiles"))));
    }

    private static PhoenixmlException failure(String detail) {
        String help = "deploy again; if this recurs, check the node's log";
        return PhoenixmlException.of(Problem.of("INTERNAL", detail, help), null);
    }
}
