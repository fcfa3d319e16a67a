package sluice.client;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.time.temporal.ChronoUnit;
import java.util.List;
import java.util.Objects;
import java.util.function.Supplier;
import java.util.stream.Stream;
import sluice.client.errors.ConfigException;
import sluice.client.internal.Address;
import sluice.client.internal.AwakeClock;
import sluice.client.internal.Cluster;
import sluice.client.internal.Credentials;
import sluice.client.internal.Log;
import sluice.client.internal.Options;
import sluice.client.internal.Profile;

/**
 * The options that producers and consumers share. An explicit option replaces the profile's value. Without a profile
 * or addresses, a client uses {@code $SLUICE_PROFILE}, and then {@code 127.0.0.1:7400}.
 *
 * @param <B> the concrete builder
 */
public abstract class ClientBuilder<B extends ClientBuilder<B>> {
    private static final long DEFAULT_DEADLINE_NS = 120 * AwakeClock.SECOND;

    private Path profile;
    private List<Address> addresses;
    private Path ca;
    private Path cert;
    private Path key;
    private Supplier<String> token;
    private boolean isInsecure;
    private Long deadlineNs;

    ClientBuilder() { }

    /** Uses a profile: a directory or file if the name has a slash, and otherwise {@code ~/.config/sluice/NAME}. */
    public B profile(String name) {
        return profile(Profile.find(name, System.getenv()));
    }

    /** Uses the profile in a directory or file. */
    public B profile(Path path) {
        profile = Objects.requireNonNull(path);
        return self();
    }

    /** Sets the nodes' addresses for events. Each argument is {@code host:port}, or a list of those with commas. */
    public B addresses(String... values) {
        addresses = Stream.of(String.join(",", values).split(",", -1)).map(Address::parse).distinct().toList();
        return self();
    }

    /** Turns on TLS, and trusts the CAs in a PEM file. The client reads all PEM files again for each connection. */
    public B ca(Path file) {
        ca = Objects.requireNonNull(file);
        return self();
    }

    /** Sets the PEM file with the client's certificate, followed by any intermediate CAs. */
    public B cert(Path file) {
        cert = Objects.requireNonNull(file);
        return self();
    }

    /** Sets the PEM file with the certificate's private key, which must have no password. */
    public B key(Path file) {
        key = Objects.requireNonNull(file);
        return self();
    }

    /** Authenticates with a fixed token. */
    public B token(String value) {
        Objects.requireNonNull(value);
        return token(() -> value);
    }

    /** Asks the supplier for a token whenever the client connects. The call may come from a thread of the client. */
    public B token(Supplier<String> supplier) {
        token = Objects.requireNonNull(supplier);
        return self();
    }

    /** Reads the first token of a file, which may have comments, whenever the client connects. */
    public B tokenFile(Path file) {
        return token(() -> {
            try {
                return Files.readString(file).replace("\ufeff", "").lines()
                    .map(line -> line.replaceFirst("(^|\\s)#.*", "").strip())
                    .filter(line -> line.matches("\\S*[A-Za-z0-9].*")).findFirst().orElse("");
            } catch (IOException e) {
                throw new ConfigException("cannot read the token file: " + Log.describe(e));
            }
        });
    }

    /** Allows sending the token without TLS to an address other than loopback. */
    public B insecure() {
        isInsecure = true;
        return self();
    }

    /** Sets how long the client retries. The default is 120 seconds, unless the profile has {@code retry: forever}. */
    public B deadline(Duration value) {
        if (value.isZero()) {
            throw new ConfigException("deadline must be positive; for no deadline, use retryForever()");
        }
        deadlineNs = Options.nanos("deadline", value);
        return self();
    }

    /** Retries without a deadline. */
    public B retryForever() {
        return deadline(ChronoUnit.FOREVER.getDuration());
    }

    Cluster cluster() {
        Profile base = loadProfile();
        List<Address> nodes = or(addresses, base.addresses());
        for (Address node : nodes) {
            if (token != null && or(ca, base.ca()) == null && !isInsecure && !node.isLoopback()) {
                throw new ConfigException(
                    "the token would reach " + node + " in clear text; use ca() for TLS, or insecure() to allow that");
            }
        }
        return new Cluster(nodes, new Credentials(or(ca, base.ca()), or(cert, base.cert()), or(key, base.key()), token),
            or(deadlineNs, base.retriesForever() ? Long.MAX_VALUE : DEFAULT_DEADLINE_NS));
    }

    private Profile loadProfile() {
        if (profile != null) {
            return Profile.load(profile);
        }
        String name = System.getenv().getOrDefault("SLUICE_PROFILE", "");
        if (addresses == null && !name.isEmpty()) {
            return Profile.load(Profile.find(name, System.getenv()));
        }
        return new Profile(List.of(Address.parse("127.0.0.1")), null, null, null, false);
    }

    private static <T> T or(T option, T fallback) {
        return option == null ? fallback : option;
    }

    @SuppressWarnings("unchecked")
    private B self() {
        return (B) this;
    }
}
