package io.phoenixmldb.client;

/** A label restricts a document to the users whose grants name it. */
public final class Labels {
    /** In place of a label, removes the document's label. */
    public static final String NONE = "-";

    static final String METADATA_KEY = "dbxml:label";

    private Labels() {}

    /** An empty string may come from an unset variable, and must not publish a document. */
    static String checked(String label) {
        Arguments.require(label.matches("[!-~]+"), "\"" + label + "\" is not a label; to remove one, pass Labels.NONE");
        return label;
    }

    /** Returns a label as JSON bodies have it. */
    static String member(String label) {
        return label == null || label.equals(NONE) ? "" : checked(label);
    }
}
