package io.phoenixmldb.client;

import io.phoenixmldb.client.internal.text.Utf8;
import java.net.URI;
import java.util.Objects;
import javax.xml.transform.Source;
import javax.xml.transform.TransformerException;
import javax.xml.transform.URIResolver;

/** Resolves {@code phoenixmldb:/CONTAINER/NAME} for an XSLT processor. */
record DocumentResolver(DocumentOperations documents) implements URIResolver {
    private static final String SCHEME = "phoenixmldb:";

    static String uriOf(String container, String name) {
        return SCHEME + "/" + Utf8.percentEncode(container + "/" + name).replace("%2F", "/");
    }

    @Override
    public Source resolve(String href, String base) throws TransformerException {
        boolean hasStoredBase = base != null && base.startsWith(SCHEME);
        if (!hasStoredBase && !href.startsWith(SCHEME)) {
            return null;
        }
        try {
            // URI.resolve would turn an empty reference into the directory of the base.
            URI reference = URI.create(href.isEmpty() ? base : href.replace(" ", "%20"));
            URI uri = hasStoredBase ? URI.create(base).resolve(reference) : reference;
            if (!uri.toString().startsWith(SCHEME)) {
                return null;
            }
            String[] parts = Objects.toString(uri.getPath(), "").split("/", 3);
            Arguments.require(parts.length == 3 && uri.getAuthority() == null && uri.getQuery() == null,
                    "write phoenixmldb:/CONTAINER/NAME, and percent-encode special characters");
            return documents.get(parts[1], parts[2], ReadOptions.strong()).source();
        } catch (IllegalArgumentException | PhoenixmlException e) {
            throw new TransformerException("cannot read " + href + ": " + e.getMessage(), e);
        }
    }
}
