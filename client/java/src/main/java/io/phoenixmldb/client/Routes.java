package io.phoenixmldb.client;

import io.phoenixmldb.client.internal.text.Utf8;
import java.util.List;
import java.util.Objects;

/** The paths of the HTTP API. A name always becomes exactly one segment. */
final class Routes {
    private Routes() {}

    static String container(String name) {
        return "/v1/containers/" + segment(name, "container name");
    }

    static String documents(String container) {
        return container(container) + "/documents";
    }

    static String document(String container, String name) {
        return documents(container) + "/" + segment(name, "document name");
    }

    static String metadata(String container, String name) {
        return container(container) + "/metadata/" + segment(name, "document name");
    }

    static String history(String container, String name) {
        return container(container) + "/history/" + segment(name, "document name");
    }

    static String indexes(String container) {
        return container(container) + "/indexes";
    }

    static String index(String container, String name) {
        return indexes(container) + "/" + segment(name, "name of an index");
    }

    static String application(String name) {
        return "/v1/applications/" + segment(name, "name of an application");
    }

    static String endpoint(String name) {
        return "/v1/endpoints/" + segment(name, "name of an endpoint");
    }

    static String module(String namespace) {
        return "/v1/modules/" + segment(namespace, "module namespace");
    }

    static String transaction(String id) {
        return "/v1/transactions/" + segment(id, "transaction ID");
    }

    private static String segment(String name, String role) {
        Objects.requireNonNull(name, role);
        // A proxy that normalizes URLs would turn these into the path of another resource.
        Arguments.require(!List.of("", ".", "..").contains(name), "a " + role + " cannot be empty, \".\" or \"..\"");
        return Utf8.percentEncode(name);
    }
}
