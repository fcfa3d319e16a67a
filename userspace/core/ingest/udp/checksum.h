/*
 * checksum.h - the Internet checksum (RFC 1071) of datagrams that the kernel has not checked.
 */
#ifndef SLUICE_INGEST_UDP_CHECKSUM_H
#define SLUICE_INGEST_UDP_CHECKSUM_H

#include "bpf/packet.h"

/* Are the checksums of IPv4's header and of UDP right? In IPv4, UDP's may be 0, which means none.
 * unfinished: on a virtual interface, a sender on the same machine may have left the checksum to a
 * device that does not exist. The field then has the sum of the pseudo header, which is good
 * enough, because there was no wire. */
bool checksum_ok(const struct packet *p, bool unfinished);

#endif
