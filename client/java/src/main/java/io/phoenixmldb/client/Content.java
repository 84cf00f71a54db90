package io.phoenixmldb.client;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.phoenixmldb.client.internal.cluster.Request;
import io.phoenixmldb.client.internal.http.Body;
import io.phoenixmldb.client.internal.http.FileBody;
import io.phoenixmldb.client.internal.http.StreamBody;
import io.phoenixmldb.client.internal.text.Utf8;
import java.io.ByteArrayOutputStream;
import java.io.IOException;
import java.io.InputStream;
import java.io.StringWriter;
import java.io.UncheckedIOException;
import java.net.URI;
import java.nio.file.Path;
import java.util.Base64;
import java.util.Map;
import java.util.Objects;
import java.util.regex.Pattern;
import javax.xml.transform.Source;
import javax.xml.transform.stream.StreamSource;

/** What to store in a document. The server parses it as XML or JSON, unless it is marked with {@link #binary}. */
public final class Content {
    private static final Pattern MEDIA_TYPE = Pattern.compile("[\\w!#$&^.+-]+/[\\w!#$&^.+-]+( *;[ -~]*)?");

    private final Body body;
    private final boolean text;
    private final String mediaType;

    private Content(Body body, boolean text, String mediaType) {
        this.body = body;
        this.text = text;
        this.mediaType = mediaType;
    }

    /** Wraps text, which is sent as UTF-8. An encoding in its XML declaration is ignored. */
    public static Content of(String text) {
        return new Content(Body.of(Utf8.encode(text)), true, null);
    }

    /** Wraps bytes in the encoding that they declare. The array is not copied, and must not change during a call. */
    public static Content of(byte[] bytes) {
        return new Content(Body.of(Objects.requireNonNull(bytes, "bytes")), false, null);
    }

    /**
     * Streams a file, which must not change until it is stored. A retry reads it again.
     *
     * @throws UncheckedIOException if the file does not exist
     */
    public static Content of(Path file) {
        return new Content(FileBody.of(file), false, null);
    }

    /** Streams the rest of a stream, which stays open. Once reading has begun, the upload cannot be retried. */
    public static Content of(InputStream stream) {
        return new Content(new StreamBody(Objects.requireNonNull(stream, "stream")), false, null);
    }

    /**
     * Wraps a JAXP source. The stream, reader or file of a {@link StreamSource} is sent unchanged. DOM, SAX and StAX
     * sources are serialized in memory, with their DOCTYPE, comments and processing instructions. An element keeps the
     * namespaces that it inherits. The client loads no DTDs or external entities, but a SAX or StAX reader that you
     * supply keeps its own settings.
     *
     * @throws IllegalArgumentException if the source holds something that XML cannot represent
     */
    public static Content of(Source source) {
        if (!(source instanceof StreamSource stream)) {
            return Xml.content(Objects.requireNonNull(source, "source"));
        } else if (stream.getInputStream() != null) {
            return of(stream.getInputStream());
        } else if (stream.getReader() == null) {
            Arguments.require(stream.getSystemId() != null && stream.getSystemId().startsWith("file:"),
                    "a StreamSource needs a stream, a reader or a file: URI; open any other resource yourself");
            return of(Path.of(URI.create(stream.getSystemId())));
        }
        try {
            var characters = new StringWriter();
            stream.getReader().transferTo(characters);
            return of(characters.toString());
        } catch (IOException e) {
            throw new UncheckedIOException("cannot read the source: " + e.getMessage(), e);
        }
    }

    /** Returns content whose bytes are stored unchanged, with a media type such as {@code image/png}. */
    public Content binary(String mediaType) {
        Arguments.require(MEDIA_TYPE.matcher(mediaType).matches(), "write the media type as type/subtype, in ASCII");
        Arguments.require(!text || StoredDocument.charsetOf(mediaType).equals(UTF_8),
                "a string is stored as UTF-8; for another charset, pass the encoded bytes");
        return new Content(body, text, mediaType);
    }

    boolean isLarge() {
        return body.isLarge();
    }

    void addTo(Request request) {
        if (!body.canRepeat()) {
            throw new IllegalStateException("this stream has already been read; open it again for each put, "
                    + "inside the callback if it is part of a transaction");
        }
        if (mediaType != null) {
            request.body(body, mediaType).parameter("binary", true);
        } else {
            request.body(body, "application/octet-stream" + (text ? "; charset=utf-8" : ""));
        }
        request.timeout(isLarge() ? Arguments.TIMEOUT_MAX : null);
    }

    /** The members of a line in a bulk load, for content that is not large. */
    Map<String, Object> bulkMembers() {
        var bytes = new ByteArrayOutputStream((int) body.length());
        try {
            body.writeTo(bytes);
        } catch (IOException e) {
            throw new UncheckedIOException(e);
        }
        Map<String, Object> members = text
                ? Map.of("content", bytes.toString(UTF_8))
                : Map.of("contentBase64", Base64.getEncoder().encodeToString(bytes.toByteArray()));
        return mediaType == null ? members : Arguments.with(members, "mediaType", mediaType);
    }
}
