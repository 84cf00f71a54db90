package io.phoenixmldb.client.internal.http;

import static java.nio.charset.StandardCharsets.ISO_8859_1;

import java.io.ByteArrayInputStream;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.GeneralSecurityException;
import java.security.KeyFactory;
import java.security.PrivateKey;
import java.security.cert.Certificate;
import java.security.cert.CertificateFactory;
import java.security.spec.PKCS8EncodedKeySpec;
import java.util.ArrayList;
import java.util.Base64;
import java.util.List;
import java.util.regex.Pattern;

/** A PEM file, which may hold both certificates and a key. Errors name the setting that it belongs to. */
record PemFile(String setting, Path path) {
    Certificate[] certificates() {
        try {
            var factory = CertificateFactory.getInstance("X.509");
            List<Certificate> certificates = new ArrayList<>();
            for (byte[] block : blocks("CERTIFICATE", "use a certificate in PEM format")) {
                certificates.add(factory.generateCertificate(new ByteArrayInputStream(block)));
            }
            return certificates.toArray(Certificate[]::new);
        } catch (GeneralSecurityException | IOException | IllegalArgumentException e) {
            throw unusable(e);
        }
    }

    PrivateKey privateKey(String algorithm) {
        try {
            byte[] block = blocks("PRIVATE KEY", "convert the key with: openssl pkcs8 -topk8 -nocrypt").get(0);
            return KeyFactory.getInstance(algorithm).generatePrivate(new PKCS8EncodedKeySpec(block));
        } catch (GeneralSecurityException | IOException | IllegalArgumentException e) {
            throw unusable(e);
        }
    }

    private List<byte[]> blocks(String label, String advice) throws IOException {
        if (!Files.isReadable(path)) {
            throw new IOException("it is missing or unreadable; check the path and its permissions");
        }
        List<byte[]> blocks = Pattern.compile("-----BEGIN " + label + "-----([^-]*)-----END")
                .matcher(Files.readString(path, ISO_8859_1))
                .results()
                .map(block -> Base64.getMimeDecoder().decode(block.group(1)))
                .toList();
        if (blocks.isEmpty()) {
            throw new IOException("it has no block \"BEGIN " + label + "\"; " + advice);
        }
        return blocks;
    }

    private IllegalArgumentException unusable(Exception cause) {
        return new IllegalArgumentException(setting + ": cannot use " + path + ": " + cause.getMessage(), cause);
    }
}
