package sluice.client.internal;

import java.io.ByteArrayInputStream;
import java.io.ByteArrayOutputStream;
import java.io.IOException;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.GeneralSecurityException;
import java.security.KeyFactory;
import java.security.PrivateKey;
import java.security.PublicKey;
import java.security.Signature;
import java.security.cert.CertificateException;
import java.security.cert.CertificateFactory;
import java.security.cert.X509Certificate;
import java.security.interfaces.RSAKey;
import java.security.spec.PKCS8EncodedKeySpec;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Base64;
import java.util.List;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import sluice.client.errors.ConfigException;

/** Reads certificates, and private keys in the encodings PKCS #8, PKCS #1 (RSA) and SEC 1 (EC), from PEM files. */
public final class Pem {
    private static final Pattern BLOCK = Pattern.compile("(?s)-----BEGIN ([A-Z0-9 ]+)-----(.*?)-----END \\1-----");
    private static final int DER_SEQUENCE = 0x30;
    private static final int DER_OCTET_STRING = 0x04;
    private static final byte[] DER_ZERO = {0x02, 1, 0};

    private Pem() { }

    public static List<X509Certificate> certificates(Path file) {
        try {
            CertificateFactory factory = CertificateFactory.getInstance("X.509");
            List<X509Certificate> all = new ArrayList<>();
            for (Matcher block = blocks(file); block.find();) {
                if (block.group(1).endsWith("CERTIFICATE")) {
                    all.add((X509Certificate) factory.generateCertificate(new ByteArrayInputStream(decode(block))));
                }
            }
            if (all.isEmpty()) {
                throw new ConfigException(file + " has no certificate in PEM format");
            }
            return all;
        } catch (CertificateException | IllegalArgumentException e) {
            throw new ConfigException(file + " has an invalid certificate: " + Log.describe(e));
        }
    }

    /** Reads the private key that belongs to a certificate's public key. */
    public static PrivateKey key(Path file, PublicKey publicKey) {
        for (Matcher block = blocks(file); block.find();) {
            if (!block.group(1).endsWith("PRIVATE KEY")) {
                continue;
            }
            if (block.group(1).startsWith("ENCRYPTED") || block.group(2).contains("Proc-Type:")) {
                throw new ConfigException(file + " is encrypted: remove its password with `openssl pkey`");
            }
            try {
                byte[] pkcs8 = block.group(1).equals("PRIVATE KEY") ? decode(block) : wrap(decode(block), publicKey);
                PrivateKey key = KeyFactory.getInstance(publicKey.getAlgorithm())
                    .generatePrivate(new PKCS8EncodedKeySpec(pkcs8));
                if (!isPair(key, publicKey)) {
                    throw new ConfigException("the key " + file + " does not match the certificate");
                }
                return key;
            } catch (GeneralSecurityException | IllegalArgumentException e) {
                throw new ConfigException("cannot use the key " + file + " with the certificate: " + Log.describe(e));
            }
        }
        throw new ConfigException(file + " has no private key in PEM format");
    }

    private static Matcher blocks(Path file) {
        try {
            String text = Files.readString(file, StandardCharsets.ISO_8859_1);
            if (BLOCK.matcher(text).replaceAll("").contains("-----BEGIN")) {
                throw new ConfigException(file + " is truncated");
            }
            return BLOCK.matcher(text);
        } catch (IOException e) {
            throw new ConfigException("cannot read " + file + ": " + Log.describe(e));
        }
    }

    private static byte[] decode(Matcher block) {
        return Base64.getMimeDecoder().decode(block.group(2));
    }

    /**
     * Wraps a key in PKCS #8 (RFC 5208), the only encoding that the JDK reads. The AlgorithmIdentifier is copied from
     * the public key, where it is the first element of a sequence (RFC 5280).
     */
    private static byte[] wrap(byte[] key, PublicKey publicKey) {
        byte[] info = publicKey.getEncoded();
        int start = 2 + (info[1] < 0 ? info[1] & 0x7f : 0);
        byte[] algorithm = Arrays.copyOfRange(info, start, start + 2 + info[start + 1]);
        return der(DER_SEQUENCE, DER_ZERO, algorithm, der(DER_OCTET_STRING, key));
    }

    private static byte[] der(int tag, byte[]... parts) {
        int length = Arrays.stream(parts).mapToInt(part -> part.length).sum();
        ByteArrayOutputStream out = new ByteArrayOutputStream();
        out.write(tag);
        if (length > 0xff) {
            out.write(0x82);
            out.write(length >> 8);
        } else if (length > 0x7f) {
            out.write(0x81);
        }
        out.write(length);
        Arrays.stream(parts).forEach(out::writeBytes);
        return out.toByteArray();
    }

    private static boolean isPair(PrivateKey key, PublicKey publicKey) throws GeneralSecurityException {
        if (key instanceof RSAKey rsa) {
            return rsa.getModulus().equals(((RSAKey) publicKey).getModulus());
        }
        String algorithm = key.getAlgorithm();
        Signature signature = Signature.getInstance(algorithm.equals("EC") ? "SHA256withECDSA" : algorithm);
        signature.initSign(key);
        signature.update(publicKey.getEncoded());
        byte[] signed = signature.sign();
        signature.initVerify(publicKey);
        signature.update(publicKey.getEncoded());
        return signature.verify(signed);
    }
}
