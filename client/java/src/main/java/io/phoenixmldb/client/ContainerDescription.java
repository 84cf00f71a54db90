package io.phoenixmldb.client;

import io.phoenixmldb.client.internal.text.Json;
import java.util.List;
import java.util.Map;

/**
 * The paths of a container's XML and JSON documents in one snapshot.
 *
 * @param documents the number of documents that are described
 * @param timestamp the timestamp of the snapshot
 * @param namespaces the namespace of each prefix in the paths
 * @param paths each path, followed by its attributes and then by its child elements
 * @param view {@code PATHS}, or {@code NAMES}, in which each path has the form {@code //name} or {@code //name/@id}
 * @param pathCount the number of entries in the view {@code PATHS}
 */
public record ContainerDescription(
        long documents,
        long timestamp,
        Map<String, String> namespaces,
        List<PathDescription> paths,
        DescriptionView view,
        long pathCount) {
    static ContainerDescription from(Json json) {
        List<PathDescription> paths = json.list("paths", PathDescription::from);
        return new ContainerDescription(
                json.integer("documents"),
                json.integer("readTimestamp"),
                json.object("namespaces").strings(),
                paths,
                json.optionalText("view").orElse("").equals("names") ? DescriptionView.NAMES : DescriptionView.PATHS,
                json.optionalInteger("pathCount").orElse(paths.size()));
    }
}
