package io.phoenixmldb.client.internal.http;

import java.util.Locale;
import java.util.Objects;
import java.util.Optional;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/** The address of a node or a load balancer. The path prefix has no trailing slash. */
public record Node(boolean encrypted, String host, int port, String prefix) {
    public static final int PORT_DEFAULT = 5432;
    public static final int PORT_MAX = 65_535;

    // java.net.URI rejects host names with underscores, which Docker allows.
    private static final Pattern SYNTAX = Pattern.compile(
            "(?i)(?:(?<scheme>https?)://)?(?<host>[\\w.-]+|\\[[\\da-f:.]+])(?::(?<port>\\d{1,5}))?"
                    + "(?<prefix>/[\\w/.~%+:-]*)?");
    private static final Pattern LOOPBACK =
            Pattern.compile("localhost|\\[::1]|127(\\.(25[0-5]|2[0-4]\\d|1?\\d?\\d)){3}");

    public static boolean isUrl(String text) {
        return text.contains("://");
    }

    /** Parses a URL, or a host to which the two defaults apply. */
    public static Optional<Node> parse(String text, boolean defaultEncrypted, int defaultPort) {
        Matcher parts = SYNTAX.matcher(text);
        if (!parts.matches() || (!isUrl(text) && parts.group("prefix") != null)) {
            return Optional.empty();
        }
        boolean encrypted = isUrl(text) ? "https".equalsIgnoreCase(parts.group("scheme")) : defaultEncrypted;
        int port = defaultPort;
        if (parts.group("port") != null) {
            port = Integer.parseInt(parts.group("port"));
        } else if (isUrl(text)) {
            port = encrypted ? 443 : 80;
        }
        String host = parts.group("host").toLowerCase(Locale.ROOT);
        String prefix = Objects.requireNonNullElse(parts.group("prefix"), "").replaceFirst("/+$", "");
        return port < 1 || port > PORT_MAX ? Optional.empty() : Optional.of(new Node(encrypted, host, port, prefix));
    }

    public String address() {
        return host + ":" + port;
    }

    /** Whether credentials sent to this node are hidden from the network. */
    public boolean isConfidential() {
        return encrypted || LOOPBACK.matcher(host).matches();
    }
}
