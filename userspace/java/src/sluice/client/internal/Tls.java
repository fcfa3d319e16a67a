package sluice.client.internal;

import java.io.IOException;
import java.net.Socket;
import java.nio.file.Path;
import java.security.GeneralSecurityException;
import java.security.KeyStore;
import java.security.Principal;
import java.security.PrivateKey;
import java.security.cert.CertificateException;
import java.security.cert.X509Certificate;
import java.util.Arrays;
import java.util.Collection;
import java.util.List;
import java.util.stream.Stream;
import javax.net.ssl.KeyManager;
import javax.net.ssl.SSLContext;
import javax.net.ssl.TrustManager;
import javax.net.ssl.TrustManagerFactory;
import javax.net.ssl.X509ExtendedKeyManager;
import javax.net.ssl.X509TrustManager;
import sluice.client.errors.ConfigException;

/** Builds a TLS context from PEM files. The context trusts a server by its CA and its role, not by its host name. */
final class Tls {
    private Tls() { }

    /** {@code cert} and {@code key} are null for a client that has only a token. */
    static SSLContext context(Path ca, Path cert, Path key) {
        try {
            KeyStore anchors = KeyStore.getInstance(KeyStore.getDefaultType());
            anchors.load(null, null);
            for (X509Certificate anchor : Pem.certificates(ca)) {
                anchors.setCertificateEntry("ca" + anchors.size(), anchor);
            }
            TrustManagerFactory pkix = TrustManagerFactory.getInstance("PKIX");
            pkix.init(anchors);
            SSLContext context = SSLContext.getInstance("TLSv1.3");
            context.init(cert == null ? null : new KeyManager[] {new Identity(cert, key)},
                new TrustManager[] {new NodeTrust((X509TrustManager) pkix.getTrustManagers()[0], ca)}, null);
            return context;
        } catch (GeneralSecurityException | IOException e) {
            throw new ConfigException("cannot set up TLS: " + Log.describe(e));
        }
    }

    private record NodeTrust(X509TrustManager pkix, Path ca) implements X509TrustManager {
        private static final int SAN_URI = 6;

        @Override
        public void checkServerTrusted(X509Certificate[] chain, String authType) throws CertificateException {
            try {
                chain[0].checkValidity();
                pkix.checkServerTrusted(chain, authType);
            } catch (CertificateException e) {
                throw new CertificateException(
                    "cannot verify the server's certificate with the CA " + ca + " (" + Log.describe(e) + ")", e);
            }
            List<String> roles = Stream.ofNullable(chain[0].getSubjectAlternativeNames()).flatMap(Collection::stream)
                .filter(name -> name.get(0).equals(SAN_URI)).map(name -> (String) name.get(1))
                .filter(uri -> uri.startsWith("urn:sluice:")).toList();
            if (roles.size() != 1 || !roles.get(0).startsWith("urn:sluice:node:")) {
                throw new CertificateException("the server's certificate does not have the role node");
            }
        }

        @Override
        public void checkClientTrusted(X509Certificate[] chain, String authType) throws CertificateException {
            throw new CertificateException("this context is only for clients");
        }

        @Override
        public X509Certificate[] getAcceptedIssuers() {
            return pkix.getAcceptedIssuers();
        }
    }

    /** Presents the certificate even if the node asks for another issuer, so that the node can name the problem. */
    private static final class Identity extends X509ExtendedKeyManager {
        private static final String ALIAS = "client";

        private final X509Certificate[] chain;
        private final PrivateKey key;

        Identity(Path certFile, Path keyFile) {
            chain = Pem.certificates(certFile).toArray(X509Certificate[]::new);
            key = Pem.key(keyFile, chain[0].getPublicKey());
        }

        @Override
        public String chooseClientAlias(String[] keyTypes, Principal[] issuers, Socket socket) {
            return Arrays.asList(keyTypes).contains(key.getAlgorithm()) ? ALIAS : null;
        }

        @Override
        public String[] getClientAliases(String keyType, Principal[] issuers) {
            return new String[] {ALIAS};
        }

        @Override
        public X509Certificate[] getCertificateChain(String alias) {
            return chain.clone();
        }

        @Override
        public PrivateKey getPrivateKey(String alias) {
            return key;
        }

        @Override
        public String chooseServerAlias(String keyType, Principal[] issuers, Socket socket) {
            return null;
        }

        @Override
        public String[] getServerAliases(String keyType, Principal[] issuers) {
            return null;
        }
    }
}
