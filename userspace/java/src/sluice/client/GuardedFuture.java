package sluice.client;

import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import sluice.client.internal.Log;

/** A future that throws, instead of deadlocking, if the thread that has to complete it waits for it. */
class GuardedFuture<T> extends CompletableFuture<T> {
    private final Thread completer;

    GuardedFuture(Thread completer) {
        this.completer = completer;
    }

    @Override
    public <U> CompletableFuture<U> newIncompleteFuture() {
        return new GuardedFuture<>(completer);
    }

    @Override
    public T get() throws InterruptedException, ExecutionException {
        checkCaller();
        return super.get();
    }

    @Override
    public T join() {
        checkCaller();
        return super.join();
    }

    private void checkCaller() {
        if (Thread.currentThread() == completer && !isDone()) {
            throw deadlock();
        }
    }

    /** Also logs the mistake, because a callback's exception ends up in a future that programs often ignore. */
    static IllegalStateException deadlock() {
        String message = "a callback cannot wait for its own producer: use thenCompose() or an Async method";
        Log.warn(message);
        return new IllegalStateException(message);
    }
}
