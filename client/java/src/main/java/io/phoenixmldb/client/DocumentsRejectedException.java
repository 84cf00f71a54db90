package io.phoenixmldb.client;

import io.phoenixmldb.client.internal.cluster.Problem;

/** A bulk load has run to its end, but has not stored every document. */
public final class DocumentsRejectedException extends PhoenixmlException {
    static final String CODE = "DOCUMENTS_REJECTED";

    private static final long serialVersionUID = 1;

    /** The outcome of the load. */
    private final BulkLoadResult result;

    DocumentsRejectedException(BulkLoadResult result) {
        super(problemOf(result), null);
        this.result = result;
    }

    /** Returns the number of stored documents, and the rejected ones. */
    public BulkLoadResult result() {
        return result;
    }

    private static Problem problemOf(BulkLoadResult result) {
        int count = result.rejected().size();
        BulkLoadResult.Rejected first = result.rejected().get(0);
        return Problem.of(CODE,
                "rejected " + count + " of " + (count + result.stored()) + " documents; the first is " + first.name()
                        + ": " + first.message(),
                "correct the documents in result().rejected(), and load them again; the others are stored");
    }
}
