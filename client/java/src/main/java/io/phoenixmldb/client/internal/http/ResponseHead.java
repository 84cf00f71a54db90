package io.phoenixmldb.client.internal.http;

import java.io.IOException;
import java.net.ProtocolException;
import java.util.HashMap;
import java.util.Locale;
import java.util.Map;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/** The status and headers of a response. Header names are in lower case. */
record ResponseHead(int status, boolean keepsAlive, Map<String, String> headers) {
    /** Limits what an unverified address can make the client store. */
    private static final int HEADERS_MAX = 128;

    private static final Pattern STATUS_LINE = Pattern.compile("(?s)HTTP/1\\.([01]) ([1-5]\\d\\d)( .*)?");

    static ResponseHead read(Connection connection) throws IOException {
        Matcher line = STATUS_LINE.matcher(connection.readLine());
        if (!line.matches()) {
            throw new ProtocolException("the response is not HTTP/1.1");
        }
        Map<String, String> headers = readHeaders(connection);
        boolean closes = headers.getOrDefault("connection", "").toLowerCase(Locale.ROOT).contains("close");
        return new ResponseHead(Integer.parseInt(line.group(2)), line.group(1).equals("1") && !closes, headers);
    }

    static ResponseHead readFinal(Connection connection) throws IOException {
        ResponseHead head;
        do {
            head = read(connection);
        } while (head.isInterim());
        return head;
    }

    static Map<String, String> readHeaders(Connection connection) throws IOException {
        Map<String, String> headers = new HashMap<>();
        int count = 0;
        for (String line = connection.readLine(); !line.isEmpty(); line = connection.readLine()) {
            String[] parts = line.split(":", 2);
            if (parts.length < 2 || ++count > HEADERS_MAX) {
                throw new ProtocolException("the response has malformed or too many headers");
            }
            headers.merge(parts[0].toLowerCase(Locale.ROOT), parts[1].strip(), (first, next) -> first + ", " + next);
        }
        return headers;
    }

    boolean isInterim() {
        return status < 200;
    }
}
