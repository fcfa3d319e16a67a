package sluice.client;

import java.util.List;

/**
 * The shares that a member of a group reads until the next rebalance or reconnect.
 *
 * @param generation a later assignment of a share has a greater generation, compared as text; empty for a spare
 * @param shares the number of shares of the whole group
 * @param granted empty for a spare, which waits for a share
 */
public record Assignment(String generation, int shares, List<Share> granted) {
    /**
     * One share of an assignment.
     *
     * @param share the share's number, from 0
     * @param after the share's events follow this position
     * @param rollback a failover or a restore has happened: undo this share's results after that position
     */
    public record Share(int share, Position after, boolean rollback) { }

    /**
     * A callback, which runs inside {@code poll} or {@code run}. If it throws, the member leaves its group, and that
     * call throws the same exception. A checked exception becomes the cause of a {@code ClosedException}.
     */
    @FunctionalInterface
    public interface Listener {
        /** Gets the assignment that begins or ends. */
        void accept(Assignment assignment) throws Exception;
    }
}
