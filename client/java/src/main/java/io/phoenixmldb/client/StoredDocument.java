package io.phoenixmldb.client;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.phoenixmldb.client.internal.http.Response;
import io.phoenixmldb.client.internal.xml.Doctypes;
import java.io.ByteArrayInputStream;
import java.io.IOException;
import java.nio.charset.Charset;
import java.time.Duration;
import java.util.Optional;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import javax.xml.transform.Source;
import org.w3c.dom.Document;
import org.xml.sax.InputSource;

/** A document that has been read into memory. It is immutable. */
public final class StoredDocument {
    private static final Pattern CHARSET = Pattern.compile("(?i);\\s*charset=\"?([^\\s\";]+)");

    private final String container;
    private final DocumentInfo info;
    private final Optional<Duration> staleness;
    private final byte[] bytes;

    StoredDocument(Response response, String container, String name) throws IOException {
        this.container = container;
        info = DocumentInfo.from(response, name);
        staleness = response.header("Phoenixml-Stale-Ms")
                .filter(ms -> ms.matches("\\d{1,18}"))
                .map(ms -> Duration.ofMillis(Long.parseLong(ms)));
        bytes = response.body().readAllBytes();
    }

    /** Returns the name, size and times of this version. */
    public DocumentInfo info() {
        return info;
    }

    /** Returns the version, for {@link PutOptions#ifVersion}. */
    public long version() {
        return info.version();
    }

    /** Returns the age of the snapshot, if the read was stale. */
    public Optional<Duration> staleness() {
        return staleness;
    }

    /** Returns a copy of the content. XML and JSON are in UTF-8. */
    public byte[] bytes() {
        return bytes.clone();
    }

    /** Returns the content as text. A binary document is decoded by the charset of its media type, or as UTF-8. */
    public String text() {
        return new String(bytes, charsetOf(info.mediaType().orElse("")));
    }

    /**
     * Parses the content into a new namespace-aware DOM, without loading DTDs or external entities.
     *
     * @throws IllegalStateException if the content is not XML
     */
    public Document dom() {
        Document document = Xml.parse(input());
        if (document.getDoctype() != null && info.mediaType().isEmpty()) {
            Doctypes.attachOriginal(document.getDoctype(), text());
        }
        return document;
    }

    /**
     * Returns a source for one transformation, which loads no DTDs or external entities. Its system ID lets
     * {@link DocumentOperations#uriResolver} resolve relative references.
     */
    public Source source() {
        return Xml.source(input());
    }

    static String textOf(Response response) throws IOException {
        return new String(response.body().readAllBytes(), charsetOf(response.header("Content-Type").orElse("")));
    }

    static Charset charsetOf(String mediaType) {
        Matcher charset = CHARSET.matcher(mediaType);
        return charset.find() ? Charset.forName(charset.group(1)) : UTF_8;
    }

    private InputSource input() {
        var input = new InputSource(new ByteArrayInputStream(bytes));
        input.setSystemId(DocumentResolver.uriOf(container, info.name()));
        input.setEncoding(info.mediaType().isEmpty() ? UTF_8.name() : null);
        return input;
    }
}
