package sluice.client;

import java.util.OptionalInt;

/** The source of a consumer's batches: a Member for a group, and otherwise a Fetcher. */
interface Reader {
    /** Returns once a node has accepted the subscription, or the consumer is waiting for its name. */
    void start() throws InterruptedException;

    /** Waits for a full batch, but at most {@code lingerNs} after the arrival of its first event. */
    Batch poll(int eventsMax, long lingerNs, long timeoutNs) throws InterruptedException;

    /** Returns false if the reader is closed. */
    boolean commit(Batch batch);

    /** Returns whether the last batch may be given to the program again, after its handler has failed. */
    default boolean mayRepeat() {
        return true;
    }

    default boolean hasEnded() {
        return false;
    }

    default OptionalInt share() {
        return OptionalInt.empty();
    }

    /** Makes poll() throw a ClosedException. Commits remain possible. */
    void stop();

    /** Sends the last commit, and disconnects. The wait is short, so it ignores interrupts. */
    void close();
}
