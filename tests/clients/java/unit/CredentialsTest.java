package sluice.client;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNotSame;
import static org.junit.jupiter.api.Assertions.assertSame;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.PublicKey;
import javax.net.ssl.SSLContext;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import sluice.client.errors.ConfigException;
import sluice.client.internal.Credentials;
import sluice.client.internal.Pem;

/** Broken and half-renewed credentials. test_java_package.py tries each key type against a real node. */
class CredentialsTest {
    @TempDir
    Path directory;

    private void openssl(String arguments) throws Exception {
        assertEquals(0, new ProcessBuilder(("openssl " + arguments).split(" ")).directory(directory.toFile())
            .redirectError(ProcessBuilder.Redirect.DISCARD).start().waitFor());
    }

    private Credentials credentials(String key) {
        return new Credentials(directory.resolve("crt"), directory.resolve("crt"), directory.resolve(key), null);
    }

    @Test
    void thePreviousFilesServeUntilARenewalIsComplete() throws Exception {
        openssl("ecparam -name prime256v1 -genkey -out key");
        openssl("req -x509 -key key -subj /CN=a -out crt");
        Credentials running = credentials("key");
        SSLContext first = running.tls();
        openssl("ecparam -name prime256v1 -genkey -out key");
        assertSame(first, running.tls());
        assertTrue(assertThrows(ConfigException.class, credentials("key")::tls).getMessage().contains("not match"));
        openssl("req -x509 -key key -subj /CN=a -out crt");
        assertNotSame(first, running.tls());
        openssl("pkey -in key -aes128 -passout pass:secret -out locked");
        assertTrue(assertThrows(ConfigException.class, credentials("locked")::tls).getMessage().contains("password"));
    }

    @Test
    void aDamagedKeyIsRefused() throws Exception {
        openssl("ecparam -name prime256v1 -genkey -noout -out key");
        openssl("req -x509 -key key -subj /CN=a -out crt");
        PublicKey publicKey = Pem.certificates(directory.resolve("crt")).get(0).getPublicKey();
        String text = Files.readString(directory.resolve("key"));
        for (int at = 0; at < 64; at++) {
            Path file = Files.writeString(directory.resolve("cut"), text.substring(0, at) + text.substring(at + 4));
            assertThrows(ConfigException.class, () -> Pem.key(file, publicKey));
        }
    }

    @Test
    void thePreviousTokenServesWhileItsFileIsEmptyOrMissing() throws IOException {
        Path file = directory.resolve("token");
        Credentials running = SluiceProducer.builder().addresses("127.0.0.1").tokenFile(file).cluster().credentials();
        assertThrows(ConfigException.class, running::token);
        Files.writeString(file, "one\n");
        assertEquals("one", running.token());
        Files.writeString(file, "");
        assertEquals("one", running.token());
        Files.writeString(file, "two\n");
        assertEquals("two", running.token());
        Files.delete(file);
        assertEquals("two", running.token());
    }

    /** cluster() only checks the options: it resolves no name, and opens no socket. */
    @Test
    void aTokenNeedsTlsBeyondLoopback() {
        for (String list : new String[] {"localhost,192.0.2.1", "127.0.0.1.invalid", "[2001:db8::1]"}) {
            assertThrows(ConfigException.class, () -> SluiceProducer.builder().addresses(list).token("t").cluster());
            SluiceProducer.builder().addresses(list).token("t").insecure().cluster();
            SluiceProducer.builder().addresses(list).token("t").ca(directory).cluster();
            SluiceProducer.builder().addresses(list).cluster();
        }
        SluiceProducer.builder().addresses("localhost,127.1.20.255,[::1]").token("t").cluster();
    }
}
