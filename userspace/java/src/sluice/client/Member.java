package sluice.client;

import java.io.IOException;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.locks.ReentrantLock;
import sluice.client.errors.AuthException;
import sluice.client.errors.ClosedException;
import sluice.client.errors.RequestException;
import sluice.client.errors.RetentionException;
import sluice.client.errors.UnavailableException;
import sluice.client.errors.WithdrawalException;
import sluice.client.internal.Backoff;
import sluice.client.internal.Cluster;
import sluice.client.internal.Connection;
import sluice.client.internal.Dialer;
import sluice.client.internal.Log;
import sluice.client.internal.NodeError;
import sluice.client.internal.WireProto.Ack;
import sluice.client.internal.WireProto.Hello;
import sluice.client.internal.WireProto.Subscribe;

/**
 * A member of a consumer group, by the rules of docs/reference/group-protocol.md.
 *
 * <p>Only poll() handles frames and begins attempts to join. So the callbacks run between two batches, and a program
 * that hangs does not take new shares. The lock {@code turn} keeps poll() and close() apart. Commits do not need that
 * lock, so a callback may wait for a thread that commits.
 */
final class Member implements Reader {
    private static final long CLOSE_MS = 5000;
    private static final long CALLBACK_WAIT_S = 10;

    private interface Callback {
        void run() throws Exception;
    }

    private final Cluster cluster;
    private final Subscribe request;
    private final Assignment.Listener onAssign; // may be null
    private final Assignment.Listener onRevoke; // may be null
    private final Withdrawal.Listener onWithdrawal; // may be null
    private final Dialer dialer;
    private final Backoff backoff = new Backoff();
    private final ReentrantLock turn = new ReentrantLock();
    private final AtomicBoolean isClosed = new AtomicBoolean();
    private volatile MemberLink link;
    private volatile Progress progress; // of the latest assignment that had shares
    private volatile boolean isStopped;
    private Assignment held; // null for a spare, and from the start of onRevoke
    private RuntimeException fatal;
    private Long refusedSince; // null while the credentials work
    private String lastWarning = "";

    Member(Cluster cluster, Subscribe request, Assignment.Listener onAssign, Assignment.Listener onRevoke,
        Withdrawal.Listener onWithdrawal) {
        this.cluster = cluster;
        this.request = request;
        this.onAssign = onAssign;
        this.onRevoke = onRevoke;
        this.onWithdrawal = onWithdrawal;
        dialer = new Dialer(cluster, Hello.newBuilder().setReads(true));
    }

    @Override
    public void start() throws InterruptedException {
        join(dialer.connectFirst(), 0);
        long startedAt = System.nanoTime();
        try {
            while (!link.awaitJoin(cluster.deadlineNs() - (System.nanoTime() - startedAt))) {
                if (NodeError.isAuth(link.failure)) {
                    throw new AuthException(Log.describe(link.failure), false);
                }
                if (System.nanoTime() - startedAt >= cluster.deadlineNs()) {
                    throw new UnavailableException("cannot join the group before the deadline: "
                        + (lastWarning.isEmpty() ? "the node may have no leader" : lastWarning), false);
                }
                if (link.failure != null) {
                    rejoin();
                }
            }
        } catch (InterruptedException | RuntimeException e) {
            leave();
            throw e;
        }
    }

    @Override
    public Batch poll(int eventsMax, long lingerNs, long timeoutNs) throws InterruptedException {
        long start = System.nanoTime();
        turn.lockInterruptibly();
        try {
            while (!isStopped && fatal == null) {
                MemberLink.Item item = link.take(lingerNs, timeoutNs - (System.nanoTime() - start));
                if (item != null && !item.events.isEmpty()) {
                    return progress.deliver(item.events, item.position);
                } else if (item != null) {
                    handle(item);
                } else if (!isStopped && link.failure != null) {
                    rejoin();
                } else if (!isStopped) {
                    return held == null ? new Batch(List.of(), null, null, 0) : progress.deliver(List.of(), null);
                }
            }
            throw isStopped ? new ClosedException("the consumer is closed", false) : fatal;
        } finally {
            turn.unlock();
        }
    }

    @Override
    public boolean commit(Batch batch) {
        if (isClosed.get()) {
            return false;
        }
        if (batch.generation instanceof Progress owner) {
            owner.commit(batch);
        }
        return true;
    }

    /** After a lost connection, another member may have the batch's shares. */
    @Override
    public boolean mayRepeat() {
        return link.failure == null;
    }

    @Override
    public void stop() {
        isStopped = true;
        link.stop();
    }

    @Override
    public void close() {
        boolean isInterrupted = Thread.interrupted();
        boolean hasTurn = false;
        try {
            hasTurn = turn.tryLock(CALLBACK_WAIT_S, TimeUnit.SECONDS);
            if (hasTurn) {
                revoke();
            }
        } catch (InterruptedException e) {
            isInterrupted = true;
        } finally {
            leave();
            if (hasTurn) {
                turn.unlock();
            }
            if (isInterrupted) {
                Thread.currentThread().interrupt();
            }
        }
    }

    private void handle(MemberLink.Item item) {
        if (item.assignment != null) {
            revoke();
            String warning = item.header.getAssignment().getWarning();
            if (onAssign == null && !warning.isEmpty()) {
                Log.warn(warning);
            }
            call(onAssign, item.assignment);
            if (!item.assignment.granted().isEmpty()) {
                held = item.assignment;
                progress = new Progress(held.generation(), link);
            }
        } else if (item.header.getRevoke()) {
            String generation = held == null ? "" : held.generation();
            revoke();
            link.send(Ack.newBuilder().setGeneration(generation).setRevoked(true));
        } else if (held != null && item.header.hasWithdrawn()) {
            undo(Withdrawal.fromWire(item.header.getWithdrawn()), item.position);
        } else if (held != null) {
            progress.pass(item.position);
        }
        reportMissed(item);
    }

    private void undo(Withdrawal withdrawal, Position position) {
        boolean isHandled = onWithdrawal != null && !withdrawal.spans().isEmpty();
        if (isHandled) {
            call(() -> onWithdrawal.accept(withdrawal));
        }
        progress.pass(position);
        if (!isHandled) {
            throw new WithdrawalException(withdrawal.message(), withdrawal.number(), position);
        }
    }

    private static void reportMissed(MemberLink.Item item) {
        if (item != null && item.header.hasMissed()) {
            List<Integer> shares = new ArrayList<>();
            item.header.getMissed().getShares().forEach(share -> shares.add(Byte.toUnsignedInt(share)));
            throw new RetentionException(item.header.getMissed().getMessage(), item.position, shares);
        }
    }

    /** Ends the current assignment, if there is one. */
    private void revoke() {
        Assignment ending = held;
        held = null;
        if (ending != null) {
            call(onRevoke, ending);
            progress.end();
        }
    }

    private void call(Assignment.Listener callback, Assignment assignment) {
        if (callback != null) {
            call(() -> callback.accept(assignment));
        }
    }

    /** A callback that fails ends the member, because the program's results may not match its shares. */
    private void call(Callback callback) {
        try {
            callback.run();
        } catch (RuntimeException e) {
            throw fail(e);
        } catch (Exception | Error e) {
            fail(closedBy(e));
            if (e instanceof Error error) {
                throw error;
            } else if (e instanceof InterruptedException) {
                Thread.currentThread().interrupt();
            }
            throw fatal;
        }
    }

    private static ClosedException closedBy(Throwable cause) {
        ClosedException closed = new ClosedException("the member has left its group: " + cause, false);
        closed.initCause(cause);
        return closed;
    }

    private RuntimeException fail(RuntimeException e) {
        fatal = e;
        leave();
        return e;
    }

    /** Replaces a link that has ended. Its queued events come again, but a report of missed events may not. */
    private void rejoin() {
        reportMissed(link.takeMissed());
        revoke();
        if (isStopped) {
            return;
        }
        if (link.hasJoined) {
            backoff.reset();
            refusedSince = null;
            lastWarning = "";
        }
        judge(link.failure);
        join(link.better, backoff.nextMs());
    }

    /** Ends the member if no retry can help, and otherwise logs the failure. */
    private void judge(Exception e) {
        String cause = (link.connection == null ? "" : link.connection.address() + ": ") + Log.describe(e);
        if (e instanceof NodeError error && error.refusesRequest()) {
            throw fail(new RequestException(error.frame().getMessage()));
        } else if (NodeError.isAuth(e)) {
            refusedSince = refusedSince == null ? System.nanoTime() : refusedSince;
            if (System.nanoTime() - refusedSince >= cluster.deadlineNs()) {
                throw fail(new AuthException(cause, false));
            }
        } else if (e instanceof IOException || e instanceof UnavailableException) {
            refusedSince = null;
        } else {
            throw fail(e instanceof RuntimeException unchecked ? unchecked : closedBy(e));
        }
        if (!cause.equals(lastWarning)) {
            Log.warn("the member joins again: " + cause);
        }
        lastWarning = cause;
    }

    /** Starts a new link. It uses the connection {@code ready} if possible, and otherwise connects after a pause. */
    private void join(Connection ready, long pauseMs) {
        if (link != null && link.connection != null) {
            dialer.leave(link.connection);
        }
        Subscribe.Builder next = request.toBuilder();
        if (progress != null) {
            next.setGroup(request.getGroup().toBuilder().setGeneration(progress.generation)
                .setCommitted(progress.committed()));
        }
        link = new MemberLink(cluster, next, () -> {
            if (ready != null) {
                return ready;
            }
            Thread.sleep(pauseMs);
            return dialer.connect();
        });
    }

    /** Disconnects. If the last commit may have been lost with a connection, a short new membership delivers it. */
    private void leave() {
        if (isClosed.getAndSet(true)) {
            return;
        }
        boolean hasCommits = progress != null && progress.hasCommits();
        if (hasCommits && link.failure != null) {
            link.leave(0);
            join(null, 0);
        }
        if (!link.leave(hasCommits || link.hasJoined ? CLOSE_MS : 0) && hasCommits) {
            Log.warn("the last commit may not have reached the cluster, so its events may be delivered again");
        }
    }
}
