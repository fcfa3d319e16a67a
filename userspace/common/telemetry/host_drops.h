/*
 * host_drops.h - reads what the host has dropped before a node could see it: the kernel's counters
 * of the network interfaces and of IP reassembly.
 *
 * They cover all of the host's traffic, so they are in no equation of the ledger and not in its
 * file. The service may not use netlink or /proc/net, so they come from /sys and /proc/self/net.
 *
 * Thread:  any; no state.
 * Limits:  the rows of the answer, which hold 16 interfaces.
 * Errors:  a counter that cannot be read is left out.
 */
#ifndef SLUICE_TELEMETRY_HOST_DROPS_H
#define SLUICE_TELEMETRY_HOST_DROPS_H

#include "config/config.h"
#include "proto/admin.pb.h"

/* Fills in r->host_drops, if the node receives datagrams from other hosts. It lists the interfaces
 * that the configuration names and the host's cards, or, if there are none, as in a container, all
 * interfaces. `root` goes before every path, and is "" outside of tests. */
void host_drops_read(const char *root, const struct config *c, sluice_v1_LedgerResponse *r);

#endif
