package io.phoenixmldb.tests;

import static io.phoenixmldb.tests.Failures.assertCode;
import static io.phoenixmldb.tests.Failures.assertInvalid;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.phoenixmldb.client.PhoenixmlClient;
import org.junit.jupiter.api.Test;

/** Host name verification. test_java.py maps {@code alias.test}, which no certificate covers, to loopback. */
final class TlsTest {
    private static final String ALIASED = System.getenv("PHOENIXMLDB_CONNECTION").replace("127.0.0.1", "alias.test");

    @Test
    void aCertificateForAnotherNameIsRejectedUnlessVerificationIsOff() {
        try (var db = PhoenixmlClient.create(ALIASED)) {
            String message = assertCode("UNREACHABLE", () -> db.query("1")).getMessage();
            assertTrue(message.contains("certificate is not trusted"), message);
        }
        try (var db = PhoenixmlClient.create(ALIASED + ";TlsSkipVerify=true")) {
            assertEquals(1, db.query("1").single().asLong());
        }
    }

    @Test
    void aFileWithoutAKeyIsExplained() {
        String ca = System.getenv("PHOENIXMLDB_TLS_CA");
        assertInvalid("openssl pkcs8", () -> PhoenixmlClient.create("Host=a;TlsCertificate=" + ca + ";TlsKey=" + ca));
    }
}
