package io.phoenixmldb.client.internal.xml;

import java.io.IOException;
import java.util.Map;
import javax.xml.XMLConstants;
import javax.xml.parsers.DocumentBuilder;
import javax.xml.parsers.DocumentBuilderFactory;
import javax.xml.parsers.ParserConfigurationException;
import javax.xml.parsers.SAXParserFactory;
import org.w3c.dom.Document;
import org.xml.sax.InputSource;
import org.xml.sax.SAXException;
import org.xml.sax.XMLReader;
import org.xml.sax.helpers.DefaultHandler;

/** Parses XML without loading DTDs or external entities, since stored documents keep their DOCTYPE. */
public final class Parsers {
    private static final Map<String, Boolean> FEATURES = Map.of(
            XMLConstants.FEATURE_SECURE_PROCESSING, true,
            "http://apache.org/xml/features/nonvalidating/load-external-dtd", false,
            "http://xml.org/sax/features/external-general-entities", false,
            "http://xml.org/sax/features/external-parameter-entities", false);

    private Parsers() {}

    public static Document parse(InputSource input) throws SAXException, IOException {
        DocumentBuilder builder;
        try {
            DocumentBuilderFactory factory = DocumentBuilderFactory.newDefaultNSInstance();
            for (Map.Entry<String, Boolean> feature : FEATURES.entrySet()) {
                factory.setFeature(feature.getKey(), feature.getValue());
            }
            builder = factory.newDocumentBuilder();
        } catch (ParserConfigurationException e) {
            throw cannotConfigure(e);
        }
        // Without a handler, the parser also prints its errors.
        builder.setErrorHandler(new DefaultHandler());
        return builder.parse(input);
    }

    public static XMLReader reader() {
        try {
            SAXParserFactory factory = SAXParserFactory.newDefaultNSInstance();
            for (Map.Entry<String, Boolean> feature : FEATURES.entrySet()) {
                factory.setFeature(feature.getKey(), feature.getValue());
            }
            return factory.newSAXParser().getXMLReader();
        } catch (ParserConfigurationException | SAXException e) {
            throw cannotConfigure(e);
        }
    }

    private static IllegalStateException cannotConfigure(Exception cause) {
        return new IllegalStateException("cannot configure the JDK's XML parser: " + cause.getMessage(), cause);
    }
}
