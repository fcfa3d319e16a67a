package sluice.client.internal;

import java.util.List;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Future;
import java.util.concurrent.FutureTask;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.stream.Stream;
import sluice.client.errors.DataException;
import sluice.client.errors.WindowFullException;
import sluice.client.internal.WireProto.Hello;
import sluice.client.internal.WireProto.TypeName;
import sluice.client.internal.WireProto.Welcome;

/** The names of the users' own types. Only a Welcome has them, so a new name costs a connection. Thread-safe. */
public final class TypeNames {
    private static final long FRESH_NS = AwakeClock.SECOND; // an unknown name causes a connection at most so often
    private static final long ASK_AGAIN_MS = 50; // after the answer of a node that is behind

    private final Dialer dialer;
    private volatile List<TypeName> types = List.of();
    private volatile long answeredAt = System.nanoTime() - FRESH_NS;
    private volatile boolean mayBeOld; // as the latest Welcome said
    private FutureTask<Void> question; // the latest one

    public TypeNames(Cluster cluster) {
        dialer = new Dialer(cluster, Hello.newBuilder().setTypesWanted(true));
    }

    /** A node that is behind does not take back the names that other nodes have given. */
    public synchronized void learn(Welcome welcome) {
        List<TypeName> told = welcome.getTypesList();
        boolean isOld = welcome.getTypesMayBeOld();
        types = Stream.concat(told.stream(), types.stream().filter(known -> isOld && told.stream().noneMatch(
            type -> type.getType() == known.getType() || type.getName().equalsIgnoreCase(known.getName())))).toList();
        mayBeOld = isOld; // last, so that a reader of `false` finds these types
    }

    /**
     * Throws a DataException if the cluster has no such type, the dialer's errors if no node responds, and a
     * WindowFullException after the timeout.
     */
    public int number(String name, long timeoutNs) throws InterruptedException {
        long begunAt = System.nanoTime();
        for (boolean hasAsked = false;; hasAsked = true) {
            boolean isSure = hasAsked && !mayBeOld;
            int number = find(name);
            if (number != 0) {
                return number;
            }
            if (isSure) {
                throw new DataException("the cluster has no type " + name + "; `sluice schema set` registers one",
                    false);
            }
            try {
                question().get(timeoutNs - (System.nanoTime() - begunAt), TimeUnit.NANOSECONDS);
            } catch (TimeoutException e) {
                throw new WindowFullException("no node has yet answered the question about the type " + name);
            } catch (ExecutionException e) {
                throw e.getCause() instanceof RuntimeException cause ? cause : new IllegalStateException(e.getCause());
            }
        }
    }

    /** Returns the number in the latest Welcome, or 0. It never waits. */
    public int find(String name) {
        for (TypeName type : types) {
            if (type.getName().equalsIgnoreCase(name)) {
                return type.getType();
            }
        }
        return 0;
    }

    /** A question has a thread of its own, so that each caller can stop waiting for it. */
    private synchronized Future<Void> question() {
        if (question == null || (question.isDone() && (mayBeOld || System.nanoTime() - answeredAt >= FRESH_NS))) {
            question = new FutureTask<>(this::ask);
            Threads.create("producer-types", question::run).start();
        }
        return question;
    }

    private Void ask() throws InterruptedException {
        if (mayBeOld) {
            Thread.sleep(ASK_AGAIN_MS);
        }
        try (Connection connection = dialer.connect()) {
            learn(connection.welcome());
            if (connection.welcome().getTypesMayBeOld()) {
                dialer.leave(connection);
            }
        }
        answeredAt = System.nanoTime();
        return null;
    }
}
