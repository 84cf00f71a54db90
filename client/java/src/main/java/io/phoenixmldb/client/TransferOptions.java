package io.phoenixmldb.client;

import java.util.Optional;

/** The destination of a copy or a move. Each method returns a changed copy. */
public final class TransferOptions {
    private final Optional<String> toContainer;
    private final boolean overwrite;

    private TransferOptions(Optional<String> toContainer, boolean overwrite) {
        this.toContainer = toContainer;
        this.overwrite = overwrite;
    }

    /** Stays within the container, and fails with {@link ConditionFailedException} if the destination exists. */
    public static TransferOptions defaults() {
        return new TransferOptions(Optional.empty(), false);
    }

    /** Selects another container. */
    public TransferOptions toContainer(String name) {
        return new TransferOptions(Optional.of(name), overwrite);
    }

    /** Replaces the destination if it exists. */
    public TransferOptions overwrite() {
        return new TransferOptions(toContainer, true);
    }

    /** Calls {@code dbxml:copy} or {@code dbxml:move}, with the names as variables. */
    Query query(String function, String container, String name, String newName) {
        return Query.of("declare variable $from external; declare variable $to external; "
                        + "declare variable $overwrite external; "
                        + "dbxml:" + function + "($from, $to, map { 'overwrite': $overwrite })")
                .bind("from", uri(container, name))
                .bind("to", uri(toContainer.orElse(container), newName))
                .bind("overwrite", overwrite);
    }

    /** A URI that cannot stand for another document: the server would decode a percent sign. */
    private static String uri(String container, String name) {
        Arguments.require(!container.isEmpty() && !container.contains("/"),
                "a container name cannot be empty or contain \"/\"");
        Arguments.require(!name.isEmpty(), "a document name cannot be empty");
        return (container + "/" + name).replace("%", "%25");
    }
}
