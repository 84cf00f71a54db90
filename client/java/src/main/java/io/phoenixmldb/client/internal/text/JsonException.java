package io.phoenixmldb.client.internal.text;

/** A response is not valid JSON, or does not have the expected members. */
public final class JsonException extends RuntimeException {
    private static final long serialVersionUID = 1;

    public JsonException(String message) {
        super(message);
    }
}
