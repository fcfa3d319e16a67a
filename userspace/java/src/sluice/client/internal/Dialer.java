package sluice.client.internal;

import com.google.protobuf.ByteString;
import java.io.IOException;
import java.net.InetAddress;
import java.net.UnknownHostException;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collections;
import java.util.Deque;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.function.Predicate;
import javax.net.ssl.SSLContext;
import sluice.client.errors.AuthException;
import sluice.client.errors.UnavailableException;
import sluice.client.internal.WireProto.ClientFrame;
import sluice.client.internal.WireProto.Hello;
import sluice.client.internal.WireProto.Welcome;

/**
 * Connects to the first node that responds. Attempts start one after another and overlap, as in RFC 8305. Each attempt
 * has its own thread, because name lookups and handshakes block. One thread at a time may use a dialer.
 */
public final class Dialer {
    private static final long NEXT_ATTEMPT_NS = 250 * AwakeClock.MS;
    // A node that has accepted the TCP connection gets more time, because the first TLS handshake of a JVM is slow.
    private static final long GREETING_NS = AwakeClock.SECOND;
    private static final long ATTEMPT_NS = Connection.SILENCE_MS * AwakeClock.MS;
    private static final int FIRST_TLS_ROUNDS = 4;

    private final Cluster cluster;
    private final Hello hello;
    private final Run run;
    private final List<Address> order;
    private final Map<Address, Integer> timesLeft = new HashMap<>();

    public Dialer(Cluster cluster, Hello.Builder hello) {
        this(cluster, hello, null);
    }

    /** {@code run} is null for a client that sends no events. */
    public Dialer(Cluster cluster, Hello.Builder hello, Run run) {
        this.cluster = cluster;
        this.run = run;
        this.hello = hello.setProtocol(1).setProducer("java").build();
        order = new ArrayList<>(cluster.addresses());
    }

    /** Closes a connection, and makes the next round try the other nodes first. */
    public void leave(Connection connection) {
        connection.close();
        Collections.rotate(order, -1 - order.indexOf(connection.address()));
        timesLeft.merge(connection.address(), 1, Integer::sum);
    }

    /**
     * Opens a new client's connection. A JVM loads and interprets its TLS code during the first handshake, which can
     * exceed both ATTEMPT_NS and the node's limit for a Hello on a busy machine. An unfinished handshake is therefore
     * no sign of a wrong configuration, and is repeated with the code that is loaded by then.
     */
    public Connection connectFirst() throws InterruptedException {
        long startedAt = System.nanoTime();
        for (int rounds = 1;; rounds++) {
            Round round = new Round(welcome -> true);
            try {
                return round.run();
            } catch (UnavailableException e) {
                boolean isOverdue = System.nanoTime() - startedAt >= cluster.deadlineNs();
                if (!round.hasBegunTls || rounds == FIRST_TLS_ROUNDS || isOverdue) {
                    throw e;
                }
                Log.warn("the client repeats its first TLS handshake: " + e.getMessage());
            }
        }
    }

    public Connection connect() throws InterruptedException {
        return connect(welcome -> true);
    }

    /** Tries each address once. Throws an AuthException or UnavailableException with all causes if none is suitable. */
    Connection connect(Predicate<Welcome> isSuitable) throws InterruptedException {
        return new Round(isSuitable).run();
    }

    /** {@code ip} is null until the address is resolved. */
    private record Target(Address address, InetAddress ip) { }

    private final class Round {
        private final Predicate<Welcome> isSuitable;
        private final SSLContext tls = cluster.credentials().tls();
        private final ClientFrame greeting = ClientFrame.newBuilder()
            .setHello((run == null ? hello.toBuilder() : run.addTo(hello.toBuilder()))
                .setToken(ByteString.copyFromUtf8(cluster.credentials().token()))).build();
        private final Map<Address, Integer> ipRotations = Map.copyOf(timesLeft);
        private final AwakeClock clock = new AwakeClock(System::nanoTime);
        private final Deque<Target> untried = new ArrayDeque<>();
        private final List<Connection> attempts = new ArrayList<>();
        private final List<String> causes = new ArrayList<>();
        private volatile boolean hasBegunTls;
        private boolean isRefused;
        private long nextAttemptAt;
        private Connection winner;

        Round(Predicate<Welcome> isSuitable) {
            this.isSuitable = isSuitable;
            order.forEach(address -> untried.add(new Target(address, null)));
        }

        synchronized Connection run() throws InterruptedException {
            try {
                awaitWinner();
                if (winner != null) {
                    attempts.remove(winner);
                    return winner;
                }
                attempts.forEach(attempt -> causes.add(attempt.address() + ": no response"));
                String message = "cannot connect: " + String.join("; ", causes);
                throw isRefused ? new AuthException(message, false) : new UnavailableException(message, false);
            } finally {
                attempts.forEach(Connection::close);
            }
        }

        private void awaitWinner() throws InterruptedException {
            long endAt = 0;
            while (winner == null) {
                long now = clock.getAsLong();
                if (untried.isEmpty() && (attempts.isEmpty() || now >= endAt)) {
                    return;
                }
                if (!untried.isEmpty() && now >= nextAttemptAt) {
                    Target target = untried.remove();
                    Connection connection = new Connection(target.address());
                    attempts.add(connection);
                    Threads.create("connect", () -> attempt(connection, target.ip())).start();
                    nextAttemptAt = now + NEXT_ATTEMPT_NS;
                    endAt = now + ATTEMPT_NS;
                }
                wait(AwakeClock.TICK_MS / 2);
            }
        }

        private void attempt(Connection connection, InetAddress ip) {
            try {
                connection.connect(ip == null ? resolve(connection.address()) : ip);
                synchronized (this) {
                    nextAttemptAt = clock.getAsLong() + GREETING_NS;
                }
                hasBegunTls = tls != null;
                connection.greet(tls, greeting);
                if (!isSuitable.test(connection.welcome())) {
                    throw new IOException("the node is not suitable");
                }
                onSuccess(connection);
            } catch (IOException | RuntimeException e) {
                onFailure(connection, e);
            }
        }

        /** Returns one IP address of a name, and queues the others. */
        private InetAddress resolve(Address address) throws UnknownHostException {
            List<InetAddress> ips = Arrays.asList(InetAddress.getAllByName(address.host()));
            Collections.rotate(ips, -ipRotations.getOrDefault(address, 0));
            synchronized (this) {
                for (int i = ips.size() - 1; i > 0; i--) {
                    untried.addFirst(new Target(address, ips.get(i)));
                }
            }
            return ips.get(0);
        }

        private synchronized void onSuccess(Connection connection) {
            if (winner == null) {
                winner = connection;
                notifyAll();
            }
        }

        private synchronized void onFailure(Connection connection, Exception e) {
            connection.close();
            attempts.remove(connection);
            causes.add(connection.address() + ": " + Log.describe(e));
            isRefused |= NodeError.isAuth(e);
            nextAttemptAt = 0;
            notifyAll();
        }
    }
}
