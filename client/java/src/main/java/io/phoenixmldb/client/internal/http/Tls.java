package io.phoenixmldb.client.internal.http;

import java.io.IOException;
import java.net.Socket;
import java.net.SocketException;
import java.nio.file.Path;
import java.security.GeneralSecurityException;
import java.security.KeyStore;
import java.security.PrivateKey;
import java.security.cert.Certificate;
import java.security.cert.CertificateException;
import javax.net.ssl.KeyManager;
import javax.net.ssl.KeyManagerFactory;
import javax.net.ssl.SSLContext;
import javax.net.ssl.SSLException;
import javax.net.ssl.SSLParameters;
import javax.net.ssl.SSLSocket;
import javax.net.ssl.TrustManager;
import javax.net.ssl.TrustManagerFactory;

/** Builds a TLS context from PEM files, and performs handshakes. */
public final class Tls {
    /** The key store exists only in memory. */
    private static final char[] NO_PASSWORD = {};

    private Tls() {}

    /** Without a CA file, the JVM's trust store applies. The certificate and its key may both be null. */
    public static SSLContext context(Path ca, Path certificate, Path key, boolean skipVerify) {
        try {
            SSLContext context = SSLContext.getInstance("TLS");
            TrustManager[] trusted = skipVerify ? new TrustManager[] {new TrustAll()} : trust(ca);
            context.init(identity(certificate, key), trusted, null);
            return context;
        } catch (GeneralSecurityException | IOException e) {
            throw new IllegalArgumentException("cannot set up TLS: " + e + "; check the TLS settings", e);
        }
    }

    static Socket handshake(SSLContext context, Socket plain, Node node) throws IOException {
        String host = node.host().replace("[", "").replace("]", "");
        var socket = (SSLSocket) context.getSocketFactory().createSocket(plain, host, node.port(), true);
        SSLParameters parameters = socket.getSSLParameters();
        parameters.setEndpointIdentificationAlgorithm("HTTPS");
        parameters.setApplicationProtocols(new String[] {"http/1.1"});
        socket.setSSLParameters(parameters);
        try {
            socket.startHandshake();
        } catch (SSLException | SocketException e) {
            String reason = e.getCause() instanceof CertificateException
                    ? "its certificate is not trusted; check TlsCa and the host name: "
                    : "the TLS handshake failed: ";
            throw new SSLException(reason + e.getMessage(), e);
        }
        return socket;
    }

    private static TrustManager[] trust(Path ca) throws GeneralSecurityException, IOException {
        if (ca == null) {
            return null;
        }
        KeyStore store = emptyStore();
        for (Certificate certificate : new PemFile("TlsCa", ca).certificates()) {
            store.setCertificateEntry("ca" + store.size(), certificate);
        }
        var factory = TrustManagerFactory.getInstance(TrustManagerFactory.getDefaultAlgorithm());
        factory.init(store);
        return factory.getTrustManagers();
    }

    private static KeyManager[] identity(Path certificate, Path key) throws GeneralSecurityException, IOException {
        if (certificate == null) {
            return null;
        }
        Certificate[] chain = new PemFile("TlsCertificate", certificate).certificates();
        PrivateKey secret = new PemFile("TlsKey", key).privateKey(chain[0].getPublicKey().getAlgorithm());
        KeyStore store = emptyStore();
        store.setKeyEntry("client", secret, NO_PASSWORD, chain);
        var factory = KeyManagerFactory.getInstance(KeyManagerFactory.getDefaultAlgorithm());
        factory.init(store, NO_PASSWORD);
        return factory.getKeyManagers();
    }

    private static KeyStore emptyStore() throws GeneralSecurityException, IOException {
        KeyStore store = KeyStore.getInstance("PKCS12");
        store.load(null, null);
        return store;
    }
}
