package sluice.client;

/** Where an event is on disk when it gets its receipt. */
public enum Durability {
    /** On a majority of the active region. A forced failover can lose the event. */
    QUORUM,
    /** On a majority of both regions. */
    REGION,
    /** Only in receipts: {@link #REGION} was requested, but only {@link #QUORUM} was reached. */
    DEGRADED
}
