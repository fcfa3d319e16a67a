/*
 * packet_file.c - reads pcap and pcapng. libpcap is not used, because it refuses a pcapng file
 * whose interfaces differ, as those of joined captures often do.
 *
 * pcap     | magic | 12 bytes | snapshot length | link type |, and then for each packet
 *          | seconds | fraction | bytes | bytes on the wire | frame |
 * pcapng   blocks of | type | bytes | body | bytes |. A section's header sets the byte order, and
 *          the section's interfaces are numbered from 0.
 */
#include "import/multicast/packet_file.h"

#include <assert.h>
#include <errno.h>
#include <linux/if_ether.h>
#include <sys/param.h>

#include "import/multicast/decoder.h"

#define BLOCK_BYTES_MAX  (16u << 20)
#define INTERFACES_MAX   65536u
#define PCAP_MAGIC_US    0xa1b2c3d4u
#define PCAP_MAGIC_NS    0xa1b23c4du
#define BYTE_ORDER_MAGIC 0x1a2b3c4du

enum block_type {
    BLOCK_INTERFACE = 1,
    BLOCK_OLD_PACKET = 2,
    BLOCK_SIMPLE_PACKET = 3,
    BLOCK_PACKET = 6,
    BLOCK_SECTION = 0x0a0d0d0a,
};

enum { OPTION_END = 0, OPTION_RESOLUTION = 9, OPTION_OFFSET = 14 };

enum link_type {
    LINK_NULL = 0,
    LINK_ETHERNET = 1,
    LINK_OLD_RAW = 12,
    LINK_RAW = 101,
    LINK_LOOP = 108,
    LINK_COOKED = 113,
    LINK_IPV4 = 228,
    LINK_IPV6 = 229,
    LINK_COOKED_2 = 276,
};

/* --- frames --------------------------------------------------------------------------------- */

/* Passes over the VLAN tags after a header of `at` bytes. Returns as ip_find(). */
static size_t tags_skip(const uint8_t *frame, size_t bytes, size_t type_at, size_t at)
{
    for (; at < bytes; at += 4) {
        const uint64_t type = decoder_big(frame + type_at, 2);

        if (type != ETH_P_8021Q && type != ETH_P_8021AD && type != ETH_P_QINQ1)
            return type == ETH_P_IP || type == ETH_P_IPV6 ? at : bytes;
        type_at = at + 2;
    }
    return bytes;
}

/* Returns where a frame's IP header begins. If it has none, that is not within its bytes. */
static size_t ip_find(uint16_t link, const uint8_t *frame, size_t bytes)
{
    switch (link) {
    case LINK_OLD_RAW:
    case LINK_RAW:
    case LINK_IPV4:
    case LINK_IPV6:
        return 0;
    case LINK_NULL:
    case LINK_LOOP:
        return 4;
    case LINK_ETHERNET:
        return tags_skip(frame, bytes, 12, ETH_HLEN);
    case LINK_COOKED:
        return tags_skip(frame, bytes, 14, 16);
    case LINK_COOKED_2:
        return tags_skip(frame, bytes, 0, 20);
    default:
        return bytes;
    }
}

/* Sets *ret if the frame has a UDP datagram. A first fragment is read as a cut datagram. */
static void datagram_find(struct packet *ret, uint16_t link, const uint8_t *frame, size_t bytes)
{
    const size_t ip_at = ip_find(link, frame, bytes);

    if (ip_at >= bytes)
        return;
    const uint8_t *ip = frame + ip_at;
    const bool is_v6 = *ip >> 4 == 6;
    const size_t at = (is_v6 ? 40 : 4u * (*ip & 15)) + 8;

    bytes -= ip_at;
    if (at < 28 || bytes < at || ip[is_v6 ? 6 : 9] != IPPROTO_UDP ||
        (!is_v6 && (decoder_big(ip + 6, 2) & 0x1fff) != 0))
        return;
    const size_t end = at - 8 + decoder_big(ip + at - 4, 2);

    bytes = MIN(MIN(bytes, end), is_v6 ? end : decoder_big(ip + 2, 2));
    if (bytes < at)
        return;
    *ret = (struct packet){ .at = ip + at, .bytes = bytes - at, .sent_bytes = end - at };
    ret->to.port = (uint32_t)decoder_big(ip + at - 6, 2);
    if (is_v6)
        memcpy(&ret->to.ip, ip + 24, 16);
    else
        memcpy(mempcpy(ret->to.ip.s6_addr + 10, "\xff\xff", 2), ip + 16, 4);
}

/* --- both formats; functions return as packet_file_next() ----------------------------------- */

static int refuse(struct packet_file *f, const char *fault)
{
    f->fault = fault;
    return -EILSEQ;
}

static inline uint64_t number_at(const struct packet_file *f, size_t at, unsigned bytes)
{
    assert(at + bytes <= f->block_room);
    return f->is_big_endian ? decoder_big(f->block + at, bytes)
                            : decoder_little(f->block + at, bytes);
}

/* Reads a block's bytes from `at` to `end`. The file may end only before a block. */
static int block_read(struct packet_file *f, size_t at, size_t end)
{
    assert(at <= end);
    if (end > BLOCK_BYTES_MAX)
        return refuse(f, "a block has more than 16 MiB");
    if (!ALLOC_GROW(f->block, f->block_room, end))
        return refuse(f, "a block finds no memory");
    at += fread_unlocked(f->block + at, 1, end - at, f->file);
    if (at == end)
        return 1;
    return at == 0 && !ferror(f->file) ? 0 : refuse(f, "it is truncated");
}

static int interface_add(struct packet_file *f, struct packet_interface interface)
{
    if (f->interfaces == INTERFACES_MAX)
        return refuse(f, "a section has more than 65,536 interfaces");
    if (!ALLOC_GROW(f->interface, f->interface_room, f->interfaces + 1))
        return refuse(f, "an interface finds no memory");
    f->interface[f->interfaces++] = interface;
    return 1;
}

/* --- pcap ----------------------------------------------------------------------------------- */

static int pcap_header_read(struct packet_file *f)
{
    const int rc = block_read(f, 12, 24);

    if (rc < 0)
        return rc;
    f->is_big_endian = f->block[0] == PCAP_MAGIC_US >> 24;
    if (number_at(f, 4, 2) != 2)
        return refuse(f, "its version of pcap is not 2");
    return interface_add(f, (struct packet_interface){ .link = (uint16_t)number_at(f, 20, 4) });
}

static int pcap_packet_read(struct packet_file *f, struct packet *ret, uint64_t *packets)
{
    const size_t bytes = number_at(f, 8, 4);
    const int rc = block_read(f, 12, 16 + bytes);

    if (rc < 0)
        return rc;
    f->unix_s = (uint32_t)number_at(f, 0, 4);
    datagram_find(ret, f->interface[0].link, f->block + 16, bytes);
    ++*packets;
    return 1;
}

/* --- pcapng; `end` is that of a block's body ------------------------------------------------ */

/* A resolution is a negative power of 10, or with its highest bit of 2. Returns 0 on overflow. */
static uint64_t ticks_per_s_of(uint8_t resolution)
{
    const unsigned base = resolution & 0x80 ? 2 : 10;
    uint64_t ticks = 1;

    for (unsigned i = 0; i < (resolution & 0x7fu); i++)
        ticks = ticks <= UINT64_MAX / base ? ticks * base : 0;
    return ticks;
}

static int interface_take(struct packet_file *f, size_t end)
{
    struct packet_interface interface = { .ticks_per_s = 1000000 };

    if (end < 16)
        return refuse(f, "an interface's block is too short");
    interface.link = (uint16_t)number_at(f, 8, 2);
    interface.snapshot_bytes = (uint32_t)number_at(f, 12, 4);
    for (size_t at = 16; at + 4 <= end && number_at(f, at, 2) != OPTION_END;) {
        const size_t option = number_at(f, at, 2), bytes = number_at(f, at + 2, 2);

        if (at + 4 + bytes > end || (option == OPTION_RESOLUTION && bytes != 1) ||
            (option == OPTION_OFFSET && bytes != 8))
            return refuse(f, "an interface's option has a wrong length");
        if (option == OPTION_RESOLUTION)
            interface.ticks_per_s = ticks_per_s_of(f->block[at + 4]);
        else if (option == OPTION_OFFSET)
            interface.offset_s = number_at(f, at + 4, 8);
        at += 4 + roundup(bytes, 4);
    }
    if (interface.ticks_per_s == 0)
        return refuse(f, "an interface's resolution of time is too fine");
    return interface_add(f, interface);
}

/* A simple packet is of the first interface, and has no time. */
static int simple_packet_take(struct packet_file *f, size_t end, struct packet *ret)
{
    if (end < 12 || f->interfaces == 0)
        return refuse(f, "a packet lacks its length or its interface");
    const size_t bytes = MIN(number_at(f, 8, 4), f->interface[0].snapshot_bytes ?: UINT32_MAX);

    datagram_find(ret, f->interface[0].link, f->block + 12, MIN(bytes, end - 12));
    return 1;
}

static int packet_take(struct packet_file *f, uint64_t type, size_t end, struct packet *ret)
{
    if (end < 28 || number_at(f, 20, 4) > end - 28)
        return refuse(f, "a packet is longer than its block");
    const uint64_t i = type == BLOCK_OLD_PACKET ? number_at(f, 8, 2) : number_at(f, 8, 4);
    const uint64_t ticks = number_at(f, 12, 4) << 32 | number_at(f, 16, 4);

    if (i >= f->interfaces)
        return refuse(f, "a packet names an interface that its section lacks");
    f->unix_s = (uint32_t)(ticks / f->interface[i].ticks_per_s + f->interface[i].offset_s);
    datagram_find(ret, f->interface[i].link, f->block + 28, number_at(f, 20, 4));
    return 1;
}

static int pcapng_block_read(struct packet_file *f, struct packet *ret, uint64_t *packets)
{
    const uint64_t type = number_at(f, 0, 4); /* a section's is the same in both byte orders */

    if (type == BLOCK_SECTION)
        f->is_big_endian = decoder_big(f->block + 8, 4) == BYTE_ORDER_MAGIC;
    const size_t bytes = number_at(f, 4, 4), end = bytes - 4;

    if (bytes < 12 || bytes % 4 != 0)
        return refuse(f, "a block has a wrong length");
    int rc = block_read(f, 12, bytes);

    if (rc < 0)
        return rc;
    if (number_at(f, end, 4) != bytes)
        return refuse(f, "the two lengths of a block differ");
    switch (type) {
    case BLOCK_SECTION:
        if (end < 24 || number_at(f, 8, 4) != BYTE_ORDER_MAGIC || number_at(f, 12, 2) != 1)
            return refuse(f, "a section is not of version 1 of pcapng");
        f->interfaces = 0;
        return 1;
    case BLOCK_INTERFACE:
        return interface_take(f, end);
    case BLOCK_SIMPLE_PACKET:
        rc = simple_packet_take(f, end, ret);
        break;
    case BLOCK_OLD_PACKET:
    case BLOCK_PACKET:
        rc = packet_take(f, type, end, ret);
        break;
    default:
        return 1;
    }
    *packets += rc > 0;
    return rc;
}

/* --- the whole ------------------------------------------------------------------------------ */

enum packet_format packet_file_format(const uint8_t head[4])
{
    const uint64_t magic =
        head[0] == PCAP_MAGIC_US >> 24 ? decoder_big(head, 4) : decoder_little(head, 4);

    if (magic == PCAP_MAGIC_US || magic == PCAP_MAGIC_NS)
        return PACKET_PCAP;
    return magic == BLOCK_SECTION ? PACKET_PCAPNG : PACKET_UNKNOWN;
}

/* In both formats, the first 12 bytes of a block tell its length. */
int packet_file_next(struct packet_file *f, struct packet *ret, uint64_t *packets)
{
    const int rc = block_read(f, 0, 12);

    ret->at = NULL;
    if (rc <= 0)
        return rc;
    if (f->format == PACKET_UNKNOWN)
        f->format = packet_file_format(f->block);
    if (f->format == PACKET_PCAPNG)
        return pcapng_block_read(f, ret, packets);
    return f->interfaces == 0 ? pcap_header_read(f) : pcap_packet_read(f, ret, packets);
}

void packet_file_fini(struct packet_file *f)
{
    free(f->interface);
    free(f->block);
}
