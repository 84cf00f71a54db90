package io.phoenixmldb.client;

import io.phoenixmldb.client.internal.xml.DomSerializer;
import io.phoenixmldb.client.internal.xml.Parsers;
import io.phoenixmldb.client.internal.xml.SaxSerializer;
import io.phoenixmldb.client.internal.xml.StaxSerializer;
import java.io.IOException;
import java.io.InputStream;
import java.io.StringWriter;
import java.net.URI;
import java.nio.ByteBuffer;
import java.nio.charset.Charset;
import java.nio.file.Files;
import java.nio.file.Path;
import javax.xml.transform.Source;
import javax.xml.transform.dom.DOMSource;
import javax.xml.transform.sax.SAXSource;
import javax.xml.transform.stax.StAXSource;
import org.w3c.dom.Document;
import org.xml.sax.InputSource;
import org.xml.sax.SAXException;

/** Converts between content and the types of JAXP, without loading DTDs or external entities. */
final class Xml {
    private Xml() {}

    static Document parse(InputSource input) {
        try {
            return Parsers.parse(input);
        } catch (SAXException | IOException e) {
            throw new IllegalStateException("cannot parse the content as XML; use text(): " + e.getMessage(), e);
        }
    }

    static Source source(InputSource input) {
        return new SAXSource(Parsers.reader(), input);
    }

    static Content content(Source source) {
        if (source instanceof DOMSource dom) {
            return Content.of(DomSerializer.write(dom.getNode()));
        } else if (source instanceof StAXSource stax) {
            return Content.of(StaxSerializer.write(stax));
        } else if (source instanceof SAXSource sax) {
            return sax.getXMLReader() == null
                    ? unparsed(sax.getInputSource())
                    : Content.of(SaxSerializer.write(sax.getXMLReader(), sax.getInputSource()));
        }
        throw new IllegalArgumentException(
                source.getClass().getName() + " is not a DOM, SAX, StAX or stream source; serialize it first");
    }

    /** A parser that does not load the DTD would silently drop its entities from attribute values. */
    private static Content unparsed(InputSource input) {
        Arguments.require(input != null, "the SAXSource has neither a reader nor an input");
        try {
            if (input.getCharacterStream() != null) {
                try (var reader = input.getCharacterStream()) {
                    var characters = new StringWriter();
                    reader.transferTo(characters);
                    return Content.of(characters.toString());
                }
            }
            try (InputStream stream = open(input)) {
                byte[] bytes = stream.readAllBytes();
                if (input.getEncoding() == null) {
                    return Content.of(bytes);
                }
                var decoder = Charset.forName(input.getEncoding()).newDecoder();
                return Content.of(decoder.decode(ByteBuffer.wrap(bytes)).toString());
            }
        } catch (IOException e) {
            throw new IllegalArgumentException("cannot read the XML source: " + e, e);
        }
    }

    private static InputStream open(InputSource input) throws IOException {
        if (input.getByteStream() != null) {
            return input.getByteStream();
        }
        Arguments.require(input.getSystemId() != null, "an InputSource needs a stream, a reader or a system ID");
        // Parsers also accept a file name as the system ID.
        return input.getSystemId().matches("\\p{Alpha}[\\p{Alnum}+.-]+:.*")
                ? URI.create(input.getSystemId().replace(" ", "%20")).toURL().openStream()
                : Files.newInputStream(Path.of(input.getSystemId()));
    }
}
