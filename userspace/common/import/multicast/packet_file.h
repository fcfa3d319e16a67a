/*
 * packet_file.h - the UDP datagrams of a pcap or pcapng file, which is read once from its start.
 *
 * Thread:  one reader, one thread.
 * Memory:  the largest block so far, and a few bytes for each interface.
 * Limits:  16 MiB for a block or a packet, and 65,536 interfaces in a section.
 */
#ifndef SLUICE_IMPORT_MULTICAST_PACKET_FILE_H
#define SLUICE_IMPORT_MULTICAST_PACKET_FILE_H

#include <stdio.h>

#include "config/config.h"

enum packet_format { PACKET_UNKNOWN, PACKET_PCAP, PACKET_PCAPNG };

struct packet_interface {
    uint16_t link;
    uint32_t snapshot_bytes; /* 0: any */
    uint64_t ticks_per_s;
    uint64_t offset_s; /* in two's complement */
};

/* The caller sets `file`, which is borrowed. All else begins as zero. */
struct packet_file {
    FILE *file;
    enum packet_format format;
    bool is_big_endian;
    struct packet_interface *interface; /* of the current section */
    size_t interfaces, interface_room;
    uint8_t *block;
    size_t block_room;
    uint32_t unix_s;   /* of the last packet that had a time */
    const char *fault; /* after an error */
};

struct packet {
    const uint8_t *at;        /* the UDP payload, until the next call; NULL: the packet has none */
    size_t bytes, sent_bytes; /* in the file, and on the wire */
    struct config_endpoint to;
};

enum packet_format packet_file_format(const uint8_t head[4]);
/* Reads a packet, or a block of another kind. Returns 1, 0 at the end, or -EILSEQ. Adds 1 to
 * *packets for a packet. */
int packet_file_next(struct packet_file *f, struct packet *ret, uint64_t *packets);
void packet_file_fini(struct packet_file *f);

#endif
