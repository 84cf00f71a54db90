package io.phoenixmldb.client;

import java.util.Locale;

/** What the entries of a {@link ContainerDescription} stand for. */
public enum DescriptionView {
    /** One entry for each path. */
    PATHS,

    /** One entry for each element name, and for each of its attributes. */
    NAMES,

    /** Names if a recursive vocabulary has many more paths than names, and otherwise paths. */
    AUTO;

    /** The URL parameter, or null for the default. */
    String parameter() {
        return this == PATHS ? null : name().toLowerCase(Locale.ROOT);
    }
}
