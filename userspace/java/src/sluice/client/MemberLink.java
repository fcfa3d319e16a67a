package sluice.client;

import java.io.IOException;
import java.net.ProtocolException;
import java.net.SocketTimeoutException;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Deque;
import java.util.List;
import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import sluice.client.errors.ClosedException;
import sluice.client.internal.Cluster;
import sluice.client.internal.Connection;
import sluice.client.internal.Finder;
import sluice.client.internal.Log;
import sluice.client.internal.Threads;
import sluice.client.internal.WireProto.Ack;
import sluice.client.internal.WireProto.ClientFrame;
import sluice.client.internal.WireProto.Events;
import sluice.client.internal.WireProto.GrantedShare;
import sluice.client.internal.WireProto.Subscribe;

/**
 * One attempt of a Member to join its group. The link's thread connects, and queues frames until the connection ends.
 * The queue is short, because the node sends only two frames with events beyond those that are finished.
 */
final class MemberLink {
    /** A notice, such as an assignment or a revocation, or consecutive frames that fit into one batch. */
    static final class Item {
        final Events header;
        final Assignment assignment; // null unless the header has one
        final List<StoredEvent> events;
        Position position;
        long arrivedAt = System.nanoTime();
        private long bytes;

        Item(Subscription.Frame frame) throws ProtocolException {
            header = frame.header();
            events = frame.events();
            position = frame.position();
            if (header.getEventShares().size() != events.size() || isNotice() && !events.isEmpty()) {
                throw new ProtocolException("the node sent events without their shares");
            }
            events.forEach(event -> bytes += event.bytes.size());
            List<Assignment.Share> granted = new ArrayList<>();
            for (GrantedShare share : header.getAssignment().getGrantedList()) {
                Position after = Position.fromWire(share.getAfter(), 0);
                granted.add(new Assignment.Share(share.getShare(), after, share.getRollback()));
            }
            assignment = !header.hasAssignment() ? null : new Assignment(header.getAssignment().getGeneration(),
                header.getAssignment().getShares(), List.copyOf(granted));
        }

        private boolean isNotice() {
            return header.hasAssignment() || header.getRevoke() || header.hasMissed() || header.hasWithdrawn();
        }

        /** Returns whether the item counts for the node's flow control. */
        private boolean isWork() {
            return !events.isEmpty() || header.getWithdrawn().getSpansCount() > 0;
        }
    }

    volatile Connection connection;
    volatile Connection better; // for the next attempt
    volatile boolean hasJoined;
    volatile Exception failure; // why the link has ended; null until then

    private final Subscribe.Builder request;
    private final Thread thread;
    private final CompletableFuture<Boolean> hasLeft = new CompletableFuture<>();
    private final Deque<Item> items = new ArrayDeque<>();
    private volatile boolean isLeaving;
    private boolean isStopped;
    private long receivedFrames; // only those with events or spans count
    private long finishedFrames;

    MemberLink(Cluster cluster, Subscribe.Builder request, Callable<Connection> connect) {
        this.request = request;
        thread = Threads.create("member", () -> run(cluster, connect));
        thread.start();
    }

    /** Returns whether the node has sent an assignment within the timeout. */
    synchronized boolean awaitJoin(long timeoutNs) throws InterruptedException {
        if (!hasJoined && failure == null) {
            TimeUnit.NANOSECONDS.timedWait(this, timeoutNs);
        }
        return hasJoined;
    }

    /** Returns the next item, or null after the timeout, after stop(), and once the link has ended. */
    synchronized Item take(long lingerNs, long timeoutNs) throws InterruptedException {
        long start = System.nanoTime();
        while (failure == null && !isStopped) {
            askForMore();
            Item first = items.peek();
            long now = System.nanoTime();
            long leftNs = timeoutNs - (now - start);
            if (first != null) {
                boolean canGrow = items.size() == 1 && !first.events.isEmpty() && hasRoom(first, 1);
                leftNs = canGrow ? Math.min(leftNs, lingerNs - (now - first.arrivedAt)) : 0;
            }
            if (leftNs <= 0) {
                return items.poll();
            }
            TimeUnit.NANOSECONDS.timedWait(this, leftNs);
        }
        return null;
    }

    /** Drops all items except the reports of missed events. Returns the first of those, or null. */
    synchronized Item takeMissed() {
        items.removeIf(item -> !item.header.hasMissed());
        return items.poll();
    }

    synchronized void stop() {
        isStopped = true;
        notifyAll();
    }

    synchronized void send(Ack.Builder ack) {
        try {
            connection.write(ClientFrame.newBuilder().setAck(ack).build());
        } catch (IOException e) {
            Log.debug("cannot send an Ack: " + Log.describe(e)); // the link's thread finds the cause
        }
    }

    /** Disconnects, and returns whether the node has accepted the request and read all Acks within the timeout. */
    boolean leave(long timeoutMs) {
        isLeaving = true;
        boolean isOrderly = hasLeft.completeOnTimeout(false, timeoutMs, TimeUnit.MILLISECONDS).join();
        thread.interrupt();
        close(connection);
        close(better);
        for (Item item = takeMissed(); item != null; item = takeMissed()) {
            Log.warn("the consumer closes before it has reported: " + item.header.getMissed().getMessage());
        }
        return isOrderly;
    }

    /**
     * Each queued batch counts as one unfinished frame. So a batch can grow beyond two frames, and the node still
     * notices a program that hangs in it.
     */
    private void askForMore() {
        long finished = receivedFrames - items.stream().filter(Item::isWork).count();
        if (finished > finishedFrames) {
            finishedFrames = finished;
            send(Ack.newBuilder().setFinished(finished));
        }
    }

    private void run(Cluster cluster, Callable<Connection> connect) {
        Exception cause = new ClosedException("the member's thread has ended", false);
        try (Finder finder = new Finder(cluster)) {
            connection = connect.call();
            follow(new Subscription(connection, request, null), finder);
            connection.finish();
            hasLeft.complete(true);
        } catch (Exception e) {
            cause = e;
        } finally {
            failure = cause;
            close(connection); // also ends a blocked send(), which holds the monitor
            stop();
            hasLeft.complete(false);
        }
    }

    private static void close(Connection open) {
        if (open != null) {
            open.close();
        }
    }

    private void follow(Subscription subscription, Finder finder) throws IOException {
        while (!isLeaving || !hasJoined) {
            if (hasLeft.isDone()) {
                throw new SocketTimeoutException("the member has left before the node responded");
            }
            Subscription.Frame frame = subscription.read(finder);
            if (frame != null) {
                add(new Item(frame));
            }
            better = finder.take();
            if (better != null) {
                throw new IOException("the node is behind " + better.address());
            }
        }
    }

    private synchronized void add(Item item) {
        Item last = items.peekLast();
        int count = item.events.size();
        receivedFrames += item.isWork() ? 1 : 0;
        hasJoined |= item.assignment != null;
        if (last == null || last.isNotice() || item.isNotice() || count > 0 && !hasRoom(last, count)) {
            items.add(item);
        } else if (item.position.isAfter(last.position) || count > 0) {
            last.arrivedAt = last.events.isEmpty() ? item.arrivedAt : last.arrivedAt;
            last.events.addAll(item.events);
            last.bytes += item.bytes;
            last.position = item.position;
        }
        notifyAll();
    }

    private boolean hasRoom(Item item, int count) {
        return item.events.size() + count <= request.getGroup().getFrameEvents() && item.bytes < Inbox.READ_AHEAD_BYTES;
    }
}
