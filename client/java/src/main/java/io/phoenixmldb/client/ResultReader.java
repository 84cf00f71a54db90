package io.phoenixmldb.client;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.phoenixmldb.client.internal.cluster.Problem;
import io.phoenixmldb.client.internal.cluster.ProblemException;
import io.phoenixmldb.client.internal.cluster.Request;
import io.phoenixmldb.client.internal.cluster.Transport;
import io.phoenixmldb.client.internal.http.Response;
import io.phoenixmldb.client.internal.text.Json;
import io.phoenixmldb.client.internal.text.JsonException;
import java.io.BufferedReader;
import java.io.EOFException;
import java.io.IOException;
import java.io.InputStream;
import java.io.InputStreamReader;
import java.io.UncheckedIOException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Objects;
import java.util.stream.Stream;

/** Reads a query result in NDJSON: one line per item, then a summary or an error. */
final class ResultReader {
    /** Fragments of CSV in NDJSON, which unlike plain CSV can end with an error. */
    static final String FRAMED_CSV = "application/vnd.phoenixmldb.csv+ndjson";

    private final Request request;
    private final InputStream body;
    private final BufferedReader lines;
    private Json summary;

    private ResultReader(Request request, Response response) {
        this.request = request;
        body = response.body();
        lines = new BufferedReader(new InputStreamReader(body, UTF_8));
    }

    static QueryReport readAll(Request request, Response response) throws IOException, ProblemException {
        var reader = new ResultReader(request, response);
        List<Item> items = new ArrayList<>();
        for (Item item = reader.next(); item != null; item = reader.next()) {
            items.add(item);
        }
        return new QueryReport(items, reader.summary);
    }

    static String readCsv(Request request, Response response) throws IOException, ProblemException {
        var reader = new ResultReader(request, response);
        var csv = new StringBuilder();
        for (Json line = reader.nextLine(); line != null; line = reader.nextLine()) {
            line.optionalText("text").ifPresent(csv::append);
        }
        return csv.toString();
    }

    /** Reads the first item while the query can still be retried, and the others on demand. */
    static Stream<Item> stream(Request request, Response response, Duration idleTimeout, Transport transport)
            throws IOException, ProblemException {
        var reader = new ResultReader(request, response);
        Item first = reader.next();
        response.detach(idleTimeout);
        return Stream.iterate(first, Objects::nonNull, previous -> reader.nextOrFail(transport)).onClose(reader::close);
    }

    private Item next() throws IOException, ProblemException {
        Json line = nextLine();
        return line == null ? null : new Item(line.text("kind"), line.text("text"), line.optionalText("document"));
    }

    /** Returns null after the summary. */
    private Json nextLine() throws IOException, ProblemException {
        // Reading continues past the summary, because only a finished response leaves its connection reusable.
        for (String line = lines.readLine(); line != null; line = lines.readLine()) {
            Json json = Json.parse(line);
            if (json.has("error")) {
                throw new ProblemException(Problem.from(json.object("error")), null);
            } else if (!json.has("summary")) {
                return json;
            }
            summary = json.object("summary");
            request.learnHome(summary);
        }
        if (summary == null) {
            throw new EOFException("the result ended without its summary");
        }
        return null;
    }

    private Item nextOrFail(Transport transport) {
        try {
            return next();
        } catch (ProblemException e) {
            close();
            throw PhoenixmlException.of(e);
        } catch (IOException | JsonException e) {
            close();
            Problem problem = transport.isCancelled()
                    ? transport.cancellation()
                    : Problem.of("UNREACHABLE", "the result is incomplete: " + e, "run the query again");
            throw PhoenixmlException.of(problem, e);
        }
    }

    private void close() {
        try {
            body.close();
        } catch (IOException e) {
            throw new UncheckedIOException(e);
        }
    }
}
