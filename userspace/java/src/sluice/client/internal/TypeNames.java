package sluice.client.internal;

import java.util.List;
import sluice.client.errors.DataException;
import sluice.client.internal.WireProto.Hello;
import sluice.client.internal.WireProto.TypeName;
import sluice.client.internal.WireProto.Welcome;

/** The names of the users' own types. Only a Welcome has them, so a new name costs a connection. Thread-safe. */
public final class TypeNames {
    private static final long FRESH_NS = AwakeClock.SECOND; // an unknown name causes a connection at most so often

    private final Dialer dialer;
    private volatile List<TypeName> types = List.of();
    private long askedAt = System.nanoTime() - FRESH_NS;

    public TypeNames(Cluster cluster) {
        dialer = new Dialer(cluster, Hello.newBuilder().setTypesWanted(true));
    }

    public void learn(Welcome welcome) {
        types = welcome.getTypesList();
    }

    /** Throws a DataException if the cluster has no such type, and the dialer's errors if no node responds. */
    public int number(String name) throws InterruptedException {
        int number = find(name);
        return number != 0 ? number : ask(name);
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

    private synchronized int ask(String name) throws InterruptedException {
        if (System.nanoTime() - askedAt >= FRESH_NS) {
            try (Connection connection = dialer.connect()) {
                learn(connection.welcome());
            }
            askedAt = System.nanoTime();
        }
        int number = find(name);
        if (number == 0) {
            throw new DataException("the cluster has no type " + name + "; `sluice schema set` registers one", false);
        }
        return number;
    }
}
