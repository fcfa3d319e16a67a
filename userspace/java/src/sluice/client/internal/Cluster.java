package sluice.client.internal;

import java.util.List;

/** The resolved options with which a client reaches the nodes. */
public record Cluster(List<Address> addresses, Credentials credentials, long deadlineNs) { }
