package io.phoenixmldb.client.internal.xml;

import java.io.IOException;
import java.io.StringReader;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import org.w3c.dom.DocumentType;
import org.xml.sax.InputSource;
import org.xml.sax.SAXException;

/** Produces the text of document type declarations, which the JDK's parsers report inexactly. */
public final class Doctypes {
    private static final String ORIGINAL_TEXT = Doctypes.class.getName();

    // The quantifiers are possessive, because backtracking would overflow the stack on a long internal subset.
    private static final String COMMENT_OR_INSTRUCTION = "<!--.*?-->|<\\?.*?\\?>";
    private static final String LITERAL = "\"[^\"]*+\"|'[^']*+'";
    private static final String SUBSET = "\\[(?:" + COMMENT_OR_INSTRUCTION + "|" + LITERAL + "|[^\\]])*+]";
    private static final Pattern PROLOG = Pattern.compile(
            "(?:[^<]|" + COMMENT_OR_INSTRUCTION + ")*+(<!DOCTYPE(?:" + LITERAL + "|" + SUBSET + "|[^>])*+>)",
            Pattern.DOTALL);
    private static final Pattern ATTRIBUTE_DEFAULT = Pattern.compile(
            "(<!ATTLIST[^\"'>]*+)('[^']*+')|" + COMMENT_OR_INSTRUCTION + "|" + LITERAL, Pattern.DOTALL);
    private static final Pattern BARE_AMPERSAND = Pattern.compile("&(?!#?[\\w.-]+;)");

    private Doctypes() {}

    /** Attaches the declaration in a document to its node, whose internal subset lacks parameter entity references. */
    public static void attachOriginal(DocumentType node, String document) {
        Matcher prolog = PROLOG.matcher(document);
        if (prolog.lookingAt()) {
            node.setUserData(ORIGINAL_TEXT, prolog.group(1), null);
        }
    }

    static String of(DocumentType node) {
        if (node.getUserData(ORIGINAL_TEXT) instanceof String original) {
            return original;
        }
        String subset = node.getInternalSubset();
        return of(node.getName(), node.getPublicId(), node.getSystemId(), subset == null ? "" : escapeDefaults(subset));
    }

    static String of(String name, String publicId, String systemId, String subset) {
        return "<!DOCTYPE " + name + externalId(publicId, systemId)
                + (XmlWriter.isEmpty(subset) ? "" : " [" + subset + "]") + ">";
    }

    static String externalId(String publicId, String systemId) {
        if (XmlWriter.isEmpty(publicId)) {
            return XmlWriter.isEmpty(systemId) ? "" : " SYSTEM " + quote(systemId);
        }
        return " PUBLIC " + quote(publicId) + " " + quote(systemId == null ? "" : systemId);
    }

    /**
     * Checks the text of a StAX event. The JDK's reader inserts the text of the entities that the internal subset uses
     * before the name, which can be undone. Without DTD support, it can also lose a part of the declaration.
     */
    static String verified(String text, String rootName) {
        if (text.contains("[")) {
            Matcher name = Pattern.compile(Pattern.quote(rootName) + "(\\s+(SYSTEM|PUBLIC)\\s|\\s*\\[)").matcher(text);
            while (name.find()) {
                String repaired = "<!DOCTYPE " + text.substring(name.start());
                if (isWellFormed(repaired)) {
                    return repaired;
                }
            }
        }
        if (text.startsWith("<!DOCTYPE") && isWellFormed(text)) {
            return text;
        }
        throw XmlWriter.cannotWrite("the StAX reader reports an incomplete DOCTYPE; "
                + "pass the bytes of the document, or filter out the DTD event to store it without one", null);
    }

    private static boolean isWellFormed(String declaration) {
        try {
            Parsers.parse(new InputSource(new StringReader(declaration + "<_/>")));
            return true;
        } catch (SAXException | IOException e) {
            return false;
        }
    }

    /** The JDK's DOM writes the default values of attributes without escaping them. */
    private static String escapeDefaults(String subset) {
        return ATTRIBUTE_DEFAULT.matcher(subset).replaceAll(token -> Matcher.quoteReplacement(token.group(1) == null
                ? token.group()
                : token.group(1) + BARE_AMPERSAND.matcher(token.group(2)).replaceAll("&amp;").replace("<", "&lt;")));
    }

    private static String quote(String literal) {
        return literal.contains("\"") ? "'" + literal + "'" : "\"" + literal + "\"";
    }
}
