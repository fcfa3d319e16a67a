package sluice.client;

import java.io.IOException;
import java.net.SocketTimeoutException;
import java.util.OptionalInt;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.TimeUnit;
import sluice.client.errors.AuthException;
import sluice.client.errors.ClosedException;
import sluice.client.errors.InUseException;
import sluice.client.errors.RequestException;
import sluice.client.errors.SluiceException;
import sluice.client.errors.UnavailableException;
import sluice.client.errors.WithdrawalException;
import sluice.client.internal.AwakeClock;
import sluice.client.internal.Backoff;
import sluice.client.internal.Cluster;
import sluice.client.internal.Connection;
import sluice.client.internal.Dialer;
import sluice.client.internal.Finder;
import sluice.client.internal.Log;
import sluice.client.internal.NodeError;
import sluice.client.internal.Threads;
import sluice.client.internal.WireProto.Hello;
import sluice.client.internal.WireProto.Subscribe;

/** A consumer's I/O thread. It fills the Inbox, sends the commits, and decides when and where to subscribe again. */
final class Fetcher implements Reader {
    private static final long CLOSE_MS = 5000;
    // The name of a program that has just ended is still in use for up to two seconds.
    private static final long IN_USE_GRACE_NS = 3 * AwakeClock.SECOND;

    /** What to read. {@code after} and {@code onWithdrawal} may be null. */
    record Plan(Subscribe request, Position after, boolean waitsForName, boolean takesAnyShare,
        Withdrawal.Listener onWithdrawal) { }

    private final Cluster cluster;
    private final Plan plan;
    private final Inbox inbox = new Inbox();
    private final Dialer dialer;
    private final Backoff backoff = new Backoff();
    private final Thread thread = Threads.create("consumer", this::run);
    private final CompletableFuture<Void> started = new CompletableFuture<>();
    private final CountDownLatch closing = new CountDownLatch(1);
    private final CompletableFuture<Boolean> finished = new CompletableFuture<>();
    private volatile Connection connection;
    private volatile int heldShare = -1; // whose positions the inbox has
    private volatile long ackedEvents;
    private volatile boolean isAborted;
    private int askedShare;
    private long startedAt;
    private Long refusedSince; // null while the credentials work
    private String lastWarning = "";

    Fetcher(Cluster cluster, Plan plan) {
        this.cluster = cluster;
        this.plan = plan;
        dialer = new Dialer(cluster, Hello.newBuilder().setReads(true));
        askedShare = plan.request().getShare();
    }

    @Override
    public void start() throws InterruptedException {
        connection = dialer.connectFirst();
        startedAt = System.nanoTime();
        thread.start();
        try {
            started.get();
        } catch (ExecutionException e) {
            throw (SluiceException) e.getCause();
        } catch (InterruptedException e) {
            abort();
            throw e;
        }
    }

    @Override
    public Batch poll(int eventsMax, long lingerNs, long timeoutNs) throws InterruptedException {
        long start = System.nanoTime();
        Batch batch = inbox.poll(eventsMax, lingerNs, timeoutNs);
        for (; batch == null; batch = inbox.poll(eventsMax, lingerNs, timeoutNs - (System.nanoTime() - start))) {
            Inbox.Entry notice = inbox.nextNotice();
            if (notice != null) {
                undo(notice.withdrawal(), notice.resumeAfter());
            }
        }
        return batch;
    }

    /** If the callback throws, the withdrawal stays in the inbox, and is not committed. */
    private void undo(Withdrawal withdrawal, Position position) throws InterruptedException {
        if (plan.onWithdrawal() == null || withdrawal.spans().isEmpty()) {
            inbox.pass(withdrawal);
            throw new WithdrawalException(withdrawal.message(), withdrawal.number(), position);
        }
        try {
            plan.onWithdrawal().accept(withdrawal);
        } catch (RuntimeException | InterruptedException e) {
            throw e;
        } catch (Exception e) {
            inbox.close();
            throw (ClosedException) new ClosedException("onWithdrawal has failed: " + e, false).initCause(e);
        }
        inbox.pass(withdrawal);
    }

    @Override
    public boolean commit(Batch batch) {
        if (isClosing()) {
            return false;
        }
        inbox.commit(batch);
        return true;
    }

    @Override
    public boolean hasEnded() {
        return inbox.hasEnded();
    }

    @Override
    public void stop() {
        inbox.close();
    }

    @Override
    public OptionalInt share() {
        return heldShare < 0 ? OptionalInt.empty() : OptionalInt.of(heldShare);
    }

    @Override
    public void close() {
        closing.countDown();
        boolean isLate = hasCommits() && !finished.completeOnTimeout(false, CLOSE_MS, TimeUnit.MILLISECONDS).join();
        if ((isLate || owesCommit()) && !isAborted) {
            Log.warn("the last commit may not have reached the cluster, so its events may be delivered again");
        }
        abort();
    }

    private boolean isClosing() {
        return closing.getCount() == 0;
    }

    private void abort() {
        isAborted = true;
        thread.interrupt();
        Connection current = connection;
        if (current != null) {
            current.close();
        }
    }

    private boolean hasCommits() {
        Inbox.Commit commit = inbox.lastCommit();
        return !plan.request().getName().isEmpty() && commit.position() != null && commit.events() > 0;
    }

    private boolean owesCommit() {
        return hasCommits() && inbox.lastCommit().events() > ackedEvents;
    }

    private void run() throws InterruptedException {
        try {
            while (!isAborted && (!isClosing() || owesCommit())) {
                if (inbox.isBlocked() && !isClosing()) {
                    closing.await(AwakeClock.TICK_MS, TimeUnit.MILLISECONDS);
                } else {
                    attempt();
                }
            }
        } catch (SluiceException e) {
            fail(e);
        } catch (RuntimeException | Error e) {
            fail(new ClosedException("the consumer has crashed: " + e, false));
            throw e;
        } finally {
            leave();
            finished.complete(true);
        }
    }

    private void fail(SluiceException e) {
        inbox.fail(e);
        started.completeExceptionally(e);
    }

    /** Reads from one node for as long as possible. A SluiceException ends the consumer. */
    private void attempt() throws InterruptedException {
        try {
            if (connection == null) {
                connection = dialer.connect();
            }
            Connection better = subscribe();
            leave();
            connection = better;
        } catch (IOException | AuthException | UnavailableException e) {
            onFailure(e);
        }
    }

    /** Returns the connection to a better node, or null. */
    private Connection subscribe() throws IOException, InterruptedException {
        Position after = null;
        if (isClosing()) { // this connection only delivers the last commit
            askedShare = heldShare;
            after = inbox.lastCommit().position();
        } else if (askedShare == heldShare) {
            after = inbox.rewind();
        }
        Subscription subscription = new Subscription(connection, plan.request().toBuilder().setShare(askedShare),
            after == null ? plan.after() : after);
        try (Finder finder = new Finder(cluster)) {
            return follow(subscription, finder);
        } catch (NodeError e) {
            if (e.refusesRequest()) {
                throw new RequestException(e.frame().getMessage());
            }
            switch (e.frame().getCode()) {
                case ERROR_TAKEN_BACK, ERROR_LOG_BEGINS_LATER -> onGap(subscription.toGap(e.frame()));
                case ERROR_SUBSCRIPTION_IN_USE -> onInUse(e.frame().getMessage());
                default -> throw e;
            }
            return null;
        }
    }

    private Connection follow(Subscription subscription, Finder finder) throws IOException, InterruptedException {
        while (!isAborted) {
            boolean isLast = isClosing(); // read before the commit, so that the commit is the final one
            Inbox.Commit commit = inbox.lastCommit();
            if (subscription.acknowledge(commit.position())) {
                ackedEvents = commit.events();
            }
            if (isLast && (!owesCommit() || askedShare != heldShare || subscription.startsAfter(commit.position()))) {
                connection.finish();
                break;
            }
            Subscription.Frame frame = null;
            if (isLast || inbox.awaitRoom()) {
                frame = subscription.read(finder);
            } else {
                subscription.probe();
            }
            if (frame != null && !isLast) {
                holdShare();
                subscription.deliver(frame, inbox);
                started.complete(null);
            }
            if (isStartOverdue()) {
                throw new SocketTimeoutException("the node has not granted the subscription; it may have no leader");
            }
            Connection better = finder.take();
            if (better != null) {
                Log.warn("the consumer moves to " + better.address() + ", because its node is behind the cluster");
                ackedEvents = 0;
                return better;
            }
        }
        return null;
    }

    /** Notes that a node serves the requested share. */
    private void holdShare() {
        if (askedShare != heldShare) {
            inbox.reset();
            heldShare = askedShare;
        }
        backoff.reset();
        refusedSince = null;
        lastWarning = "";
    }

    /** Also logs the error, because a node reports expired events only once, and the program may never poll again. */
    private void onGap(SluiceException gap) {
        warn(gap.getMessage());
        if (isClosing()) {
            throw gap;
        }
        holdShare();
        inbox.fail(gap);
        started.complete(null);
    }

    private void onInUse(String message) throws InterruptedException {
        leave();
        inbox.rewind();
        refusedSince = null;
        if (isClosing()) {
            throw new InUseException(message);
        }
        if (plan.takesAnyShare()) {
            askedShare = (askedShare + 1) % plan.request().getShares();
            if (askedShare != Math.max(heldShare, 0)) {
                return; // pause only after all shares
            }
        }
        if (plan.waitsForName() || started.isDone()) {
            started.complete(null);
            warn("the consumer waits for its name: " + message);
        } else if (System.nanoTime() - startedAt >= Math.min(IN_USE_GRACE_NS, cluster.deadlineNs())) {
            throw new InUseException(message);
        }
        pause();
    }

    private void onFailure(Exception e) throws InterruptedException {
        String cause = (connection == null ? "" : connection.address() + ": ") + Log.describe(e);
        if (!plan.request().getName().isEmpty()) {
            inbox.rewind(); // a standby may take the name, even if this consumer reaches no node
        }
        boolean isAfterEnd = inbox.isBlocked(); // a node disconnects once all events are acknowledged
        leave();
        if (NodeError.isAuth(e)) {
            refusedSince = refusedSince == null ? System.nanoTime() : refusedSince;
            if (!started.isDone() || System.nanoTime() - refusedSince >= cluster.deadlineNs()) {
                throw new AuthException(cause, false);
            }
        } else {
            refusedSince = null;
        }
        if (isStartOverdue()) {
            throw new UnavailableException("cannot subscribe before the deadline: " + cause, false);
        }
        if (!isAfterEnd && !isAborted) {
            ackedEvents = 0; // the node may have lost the last Ack
            warn("the consumer reconnects: " + cause);
        }
        pause();
    }

    private boolean isStartOverdue() {
        return !started.isDone() && System.nanoTime() - startedAt >= cluster.deadlineNs();
    }

    private void pause() throws InterruptedException {
        if (isClosing()) {
            Thread.sleep(AwakeClock.TICK_MS);
        } else {
            closing.await(backoff.nextMs(), TimeUnit.MILLISECONDS);
        }
    }

    private void leave() {
        if (connection != null) {
            dialer.leave(connection);
            connection = null;
        }
    }

    private void warn(String message) {
        if (!message.equals(lastWarning)) {
            Log.warn(message);
        }
        lastWarning = message;
    }
}
