package io.phoenixmldb.tests;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.phoenixmldb.client.ClientBuilder;
import io.phoenixmldb.client.PhoenixmlClient;
import java.io.EOFException;
import java.io.IOException;
import java.io.InputStream;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.net.Socket;
import java.util.List;
import java.util.Objects;
import java.util.Queue;
import java.util.concurrent.ConcurrentLinkedQueue;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/** A loopback server that answers successive requests with the given bytes, and always passes health checks. */
final class RawNode implements AutoCloseable {
    static final String INFO = "{\"version\":\"7\",\"createdMs\":1,\"modifiedMs\":1,\"bytes\":4}";
    static final String DOCUMENT = "HTTP/1.1 200 OK\r\nPhoenixml-Document: " + INFO + "\r\n";

    private static final Pattern LENGTH = Pattern.compile("Content-Length: (\\d+)");

    interface Answer {
        void send(Socket socket) throws IOException;
    }

    /** The request lines and headers, except those of health checks. */
    final List<String> requests = new CopyOnWriteArrayList<>();

    private final Queue<Answer> answers;
    private final ServerSocket listener = new ServerSocket(0, 50, InetAddress.getByName("127.0.0.1"));

    RawNode(Answer... script) throws IOException {
        answers = new ConcurrentLinkedQueue<>(List.of(script));
        new Thread(this::accept).start();
    }

    static Answer raw(String text) {
        return socket -> socket.getOutputStream().write(text.getBytes(UTF_8));
    }

    static Answer cut(String text) {
        return socket -> {
            raw(text).send(socket);
            socket.close();
        };
    }

    static Answer ok(String body) {
        return raw(DOCUMENT + "Content-Length: " + body.length() + "\r\n\r\n" + body);
    }

    ClientBuilder client() {
        return PhoenixmlClient.builder("http://127.0.0.1:" + listener.getLocalPort() + "/db/");
    }

    @Override
    public void close() throws IOException {
        listener.close();
    }

    private void accept() {
        try (Socket socket = listener.accept()) {
            new Thread(this::accept).start();
            while (true) {
                String head = readRequest(socket.getInputStream());
                if (head.startsWith("GET /db/health")) {
                    ok("").send(socket);
                } else {
                    requests.add(head);
                    Objects.requireNonNullElse(answers.poll(), cut("")).send(socket);
                }
            }
        } catch (IOException e) {
            // Either side has closed the connection, or the test has ended.
        }
    }

    /** Leaves a body that awaits {@code 100 Continue} to the answer. */
    private static String readRequest(InputStream in) throws IOException {
        var head = new StringBuilder();
        while (head.indexOf("\r\n\r\n") < 0) {
            int c = in.read();
            if (c < 0) {
                throw new EOFException();
            }
            head.append((char) c);
        }
        Matcher length = LENGTH.matcher(head);
        if (length.find() && head.indexOf("Expect:") < 0) {
            in.skipNBytes(Long.parseLong(length.group(1)));
        }
        return head.toString();
    }
}
