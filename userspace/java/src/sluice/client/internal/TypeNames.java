package sluice.client.internal;

import java.util.List;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Future;
import java.util.concurrent.FutureTask;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import sluice.client.errors.DataException;
import sluice.client.errors.WindowFullException;
import sluice.client.internal.WireProto.Hello;
import sluice.client.internal.WireProto.TypeName;
import sluice.client.internal.WireProto.Welcome;

/** The names of the users' own types. Only a Welcome has them, so a new name costs a connection. Thread-safe. */
public final class TypeNames {
    private static final long FRESH_NS = AwakeClock.SECOND; // an unknown name causes a connection at most so often

    private final Dialer dialer;
    private volatile List<TypeName> types = List.of();
    private volatile long answeredAt = System.nanoTime() - FRESH_NS;
    private FutureTask<Void> question; // the latest one

    public TypeNames(Cluster cluster) {
        dialer = new Dialer(cluster, Hello.newBuilder().setTypesWanted(true));
    }

    public void learn(Welcome welcome) {
        types = welcome.getTypesList();
    }

    /**
     * Throws a DataException if the cluster has no such type, the dialer's errors if no node responds, and a
     * WindowFullException after the timeout.
     */
    public int number(String name, long timeoutNs) throws InterruptedException {
        int number = find(name);
        if (number != 0) {
            return number;
        }
        try {
            question().get(timeoutNs, TimeUnit.NANOSECONDS);
        } catch (TimeoutException e) {
            throw new WindowFullException("no node has yet answered the question about the type " + name);
        } catch (ExecutionException e) {
            throw e.getCause() instanceof RuntimeException cause ? cause : new IllegalStateException(e.getCause());
        }
        number = find(name);
        if (number == 0) {
            throw new DataException("the cluster has no type " + name + "; `sluice schema set` registers one", false);
        }
        return number;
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
        if (question == null || (question.isDone() && System.nanoTime() - answeredAt >= FRESH_NS)) {
            question = new FutureTask<>(this::ask);
            Threads.create("producer-types", question::run).start();
        }
        return question;
    }

    private Void ask() throws InterruptedException {
        try (Connection connection = dialer.connect()) {
            learn(connection.welcome());
        }
        answeredAt = System.nanoTime();
        return null;
    }
}
