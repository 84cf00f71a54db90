package io.phoenixmldb.client;

import io.phoenixmldb.client.internal.http.Node;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Locale;
import java.util.Map;

/** A parsed connection string. Errors never quote a part that could belong to a password. */
final class ConnectionString {
    private static final List<String> KEYS = List.of("Host", "Port", "Username", "Password", "ApiKey", "UseTls",
            "TlsCa", "TlsCertificate", "TlsKey", "TlsSkipVerify", "AllowPlainPasswords");
    private static final Map<String, String> ALIASES =
            Map.of("hosts", "Host", "server", "Host", "user", "Username", "userid", "Username", "pwd", "Password");
    private static final String QUOTING_HINT = "put a value that contains a semicolon in double quotes";

    private final Map<String, String> values = new HashMap<>();
    private final List<String> hosts = new ArrayList<>();

    ConnectionString(String text) {
        if (Node.isUrl(text) && !text.contains("=")) {
            addHosts(text);
            return;
        }
        boolean quoted = false;
        int start = 0;
        for (int end = 0; end < text.length(); end++) {
            quoted ^= text.charAt(end) == '"';
            if (text.charAt(end) == ';' && !quoted) {
                add(text.substring(start, end));
                start = end + 1;
            }
        }
        require(!quoted, "a double quote is not closed");
        add(text.substring(start));
        require(!hosts.isEmpty(), "Host is missing; write Host=node1,node2 or a URL");
    }

    /** Returns null if the key is absent. */
    String text(String key) {
        return values.get(key);
    }

    Path path(String key) {
        return values.containsKey(key) ? Path.of(values.get(key)) : null;
    }

    boolean flag(String key, boolean fallback) {
        return switch (values.getOrDefault(key, String.valueOf(fallback)).toLowerCase(Locale.ROOT)) {
            case "true", "yes", "1" -> true;
            case "false", "no", "0" -> false;
            default -> throw invalid(key + " must be true or false");
        };
    }

    boolean hasUrl() {
        return hosts.stream().anyMatch(Node::isUrl);
    }

    List<Node> seeds(boolean encrypted) {
        String digits = values.getOrDefault("Port", String.valueOf(Node.PORT_DEFAULT));
        int port = digits.matches("\\d{1,5}") ? Integer.parseInt(digits) : 0;
        require(port >= 1 && port <= Node.PORT_MAX, "Port must be between 1 and 65535");
        return hosts.stream().map(host -> seed(host, encrypted, port)).toList();
    }

    private static Node seed(String host, boolean encrypted, int port) {
        Node node = Node.parse(host, encrypted, port).orElseThrow(() -> invalid("\"" + host
                + "\" is neither host:port nor an HTTP URL; the port must be between 1 and 65535, "
                + "and an IPv6 address needs brackets, as in [::1]:5432"));
        require(node.encrypted() || !encrypted, host + " is not encrypted, but the settings require TLS; use https");
        return node;
    }

    private void add(String setting) {
        if (setting.isBlank()) {
            return;
        }
        String[] parts = setting.split("=", 2);
        require(parts.length == 2, "a setting has no value; write KEY=VALUE, and " + QUOTING_HINT);
        String key = key(parts[0].strip());
        String value = parts[1].strip().replaceAll("^\"|\"$", "").strip();
        if (key.equals("Host")) {
            addHosts(value);
        } else {
            values.put(key, value);
        }
    }

    private void addHosts(String list) {
        require(!list.contains("@") && !list.contains("="),
                "a host cannot contain credentials or other settings; write Host=HOST;Username=NAME;Password=SECRET");
        Arrays.stream(list.split(",")).map(String::strip).filter(host -> !host.isEmpty()).forEach(hosts::add);
    }

    private String key(String written) {
        String name = written.replace(" ", "").toLowerCase(Locale.ROOT);
        return KEYS.stream().filter(ALIASES.getOrDefault(name, name)::equalsIgnoreCase).findAny().orElseThrow(() -> {
            boolean mayBeSecret = values.containsKey("Password") || !name.matches("\\w*");
            String problem = mayBeSecret ? "unknown key; " + QUOTING_HINT : "unknown key \"" + written + "\"";
            return invalid(problem + "; valid keys: " + String.join(", ", KEYS));
        });
    }

    private static void require(boolean condition, String rule) {
        if (!condition) {
            throw invalid(rule);
        }
    }

    private static IllegalArgumentException invalid(String rule) {
        return new IllegalArgumentException("connection string: " + rule);
    }
}
