package io.phoenixmldb.tests;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.phoenixmldb.client.PhoenixmlException;
import org.junit.jupiter.api.function.Executable;

/** Assertions about failed calls. */
final class Failures {
    private Failures() {}

    static PhoenixmlException assertCode(String code, Executable call) {
        PhoenixmlException error = assertThrows(PhoenixmlException.class, call);
        assertEquals(code, error.code(), error.getMessage());
        return error;
    }

    /** Returns the whole message. */
    static String assertInvalid(String messagePart, Executable call) {
        String message = assertThrows(IllegalArgumentException.class, call, messagePart).getMessage();
        assertTrue(message.contains(messagePart), message);
        return message;
    }
}
