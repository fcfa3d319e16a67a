package sluice.client.internal;

import sluice.client.errors.SluiceException;
import sluice.client.internal.WireProto.Freshness;
import sluice.client.internal.WireProto.Hello;

/**
 * Looks for a better node while a consumer's node is stale, by the rules of net/heartbeat.h. The search has
 * its own thread, so that unreachable nodes delay no events. A finder serves one connection.
 */
public final class Finder implements AutoCloseable {
    private static final long STALE_MS = 15_000;
    private static final long CURRENT_MS = 5000;
    private static final long PAUSE_MS_PER_NODE = 3000;

    private final Cluster cluster;
    private volatile Freshness own = Freshness.getDefaultInstance();
    private Thread search;
    private Connection found;

    public Finder(Cluster cluster) {
        this.cluster = cluster;
    }

    /** An unknown lag is all ones, so the comparisons are unsigned. */
    private static boolean isStale(Freshness node) {
        return Long.compareUnsigned(node.getLagMs(), STALE_MS) >= 0;
    }

    public static boolean isBetter(Freshness other, Freshness own) {
        return Long.compareUnsigned(other.getLagMs(), CURRENT_MS) < 0
            && (other.getEpoch() > own.getEpoch() || other.getEpoch() == own.getEpoch() && isStale(own));
    }

    /** Starts or stops the search. A heartbeat from a backlog may be minutes old, so its lag is no reason to move. */
    public synchronized void onHeartbeat(Address node, Freshness heartbeat, boolean isFromBacklog) {
        if (isStale(heartbeat) && !isStale(own)) {
            Log.warn(node + " is behind its cluster, so new events may be delayed");
        }
        own = heartbeat;
        boolean isSuspect = isStale(own) ? !isFromBacklog
            : Long.compareUnsigned(own.getRegionSilentMs(), STALE_MS) >= 0;
        if (!isSuspect) {
            close();
        } else if (search == null) {
            search = Threads.create("find", this::search);
            search.start();
        }
    }

    /** Hands over the connection to a better node, or returns null. */
    public synchronized Connection take() {
        Connection better = found;
        found = null;
        return better;
    }

    private void search() throws InterruptedException {
        Dialer dialer = new Dialer(cluster, Hello.newBuilder().setReads(true));
        while (true) {
            try {
                offer(dialer.connect(welcome -> isBetter(welcome.getFreshness(), own)));
                return;
            } catch (SluiceException e) {
                Thread.sleep(PAUSE_MS_PER_NODE * cluster.addresses().size());
            }
        }
    }

    private synchronized void offer(Connection connection) {
        if (search == Thread.currentThread()) {
            found = connection;
        } else {
            connection.close();
        }
    }

    @Override
    public synchronized void close() {
        if (search != null) {
            search.interrupt();
            search = null;
        }
        if (found != null) {
            take().close();
        }
    }
}
