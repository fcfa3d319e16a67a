/* SPDX-License-Identifier: BSD-2-Clause OR GPL-2.0 */
/*
 * quick.bpf.h - the short way for the usual packet: one event, in a datagram without VLAN tags or
 * IP options, of a flow that this CPU has let in before, under a policy that has no state for it.
 *
 * It gives the verdict and the counts that ingress.bpf.c would give, or QUICK_NO before it has
 * changed anything. It keeps the packet's fields in registers, and calls only the redirection and
 * the clock.
 */
#ifndef SLUICE_BPF_QUICK_H
#define SLUICE_BPF_QUICK_H

#include "maps.bpf.h"

#include "packet.h"
#include "policy.h"
#include "stamp.h"

#define QUICK_NO     (-1)
#define QUICK_FIELDS 12u
#define QUICK_BYTES  4095u

#define likely(x)   __builtin_expect(!!(x), 1)
#define unlikely(x) __builtin_expect(!!(x), 0)
/* No change, after v was checked. But Linux 6.1 loses a bound in an XOR or on the stack, and learns
 * none from a comparison of two registers. */
#define BOUNDED(v, mask) __asm__ volatile("%0 &= %1" : "+r"(v) : "i"(mask))

static_assert(QUICK_FIELDS <= WALK_STEPS && QUICK_BYTES < WALK_BYTES, "the walk sees as much");

static __always_inline const void *lookup(void *map, __u32 key)
{
    return bpf_map_lookup_elem(map, &key);
}

/* Are the frame's bytes ours to take into a ring? Another program's metadata would be copied in
 * front of the frame, where small frames have the end of their neighbour. */
static __always_inline int fits_ring(const struct xdp_md *ctx, const struct xdp_interface *i)
{
    __u64 bytes = (__u64)((long)ctx->data_end - (long)ctx->data);
    long metadata = (long)ctx->data - (long)ctx->data_meta;

    OPAQUE(bytes);
    OPAQUE(metadata);
    return ctx->rx_queue_index < i->queues && bytes <= i->frame_bytes_max && metadata <= 0;
}

/* Writes the stamp of stamp.h into a frame that was redirected to this socket. A frame that goes to
 * the kernel must keep its source address. */
static __always_inline void stamp_write(const struct xdp_md *ctx, __u32 socket)
{
    struct stamp_counter *counter = (struct stamp_counter *)lookup(&stamps, socket / XDP_CLASSES);
    const __u64 stamp = stamp_make(bpf_ktime_get_tai_ns(), counter ? counter->next++ : 0);
    __u8 *to = (__u8 *)(long)ctx->data + STAMP_OFFSET;

    if (unlikely(to + STAMP_BYTES > (const __u8 *)(long)ctx->data_end))
        return; /* cannot be: for the verifier */
    *(__u16 *)(void *)to = (__u16)stamp;
    *(__u32 *)(void *)(to + 2) = (__u32)(stamp >> 16);
}

/* --- flows --------------------------------------------------------------------------------------
 */

/* `addresses`: the last four bytes of the source's, and of the destination's. */
static __always_inline struct xdp_flow *flow_of(struct xdp_cpu *cpu, __u64 addresses)
{
    return &cpu->flow[addresses * 0x9e3779b97f4a7c15ull >> (64 - XDP_FLOW_BITS)];
}

static __always_inline __u32 flow_kind(const __u8 *mac, __u16 port, int ipv4)
{
    return (__u32)port << 16 | (ipv4 ? 2 : 4) | (mac[0] & 1);
}

/* The packet is ours, and the policy of `word` allows its source. */
static __always_inline void flow_remember(struct xdp_cpu *cpu, const struct packet *p, __u32 word,
                                          __u32 address_changes)
{
    __u64 addresses = p->source.half[1] >> 32 | p->destination.half[1] >> 32 << 32;

    *flow_of(cpu, addresses) = (struct xdp_flow){
        .addresses = addresses,
        .word = word,
        .address_changes = address_changes,
        .kind = flow_kind(p->mac, p->port, p->ipv4_header_bytes != 0),
        .source = p->source,
        .destination = p->destination,
    };
}

/* --- the packet ---------------------------------------------------------------------------------
 */

/* Do the fields after the type add up? Returns REASON_NONE, REASON_EVENT_MALFORMED, or QUICK_NO for
 * a field that walk_step() has to read. */
static __always_inline int quick_walk(const __u8 *event, const __u8 *end, __u64 bytes)
{
    __u64 at = 2;

#pragma unroll
    for (__u32 i = 0; i < QUICK_FIELDS; i++) {
        const __u8 *p = event + at;
        __u64 tag, length;

        if (unlikely(p + 3 > end))
            return QUICK_NO;
        tag = p[0];
        if (unlikely(tag < 8))
            return QUICK_NO;
        if ((tag & 0x87) == 2) {
            length = p[1];
            OPAQUE(length);
            if (unlikely(length >= 0x80)) {
                if (p[2] >= 0x80)
                    return QUICK_NO;
                length = (length & 0x7f) + ((__u64)p[2] << 7) + 1;
            }
            at += length + 2;
        } else if (likely((tag & 0x87) == 1)) {
            at += 9;
        } else {
            return QUICK_NO;
        }
        if (at >= bytes)
            break;
        BOUNDED(at, QUICK_BYTES);
    }
    return at == bytes ? REASON_NONE : at > bytes ? REASON_EVENT_MALFORMED : QUICK_NO;
}

/* Returns the bytes of the UDP payload, or more than QUICK_BYTES if the headers are unusual. */
static __always_inline __u64 quick_headers(const __u8 *ip, const __u8 *end, int ipv4)
{
    const __u8 *udp = ip + (ipv4 ? 20 : 40);
    __u64 bytes = __builtin_bswap16(LOAD_RAW(__u16, udp + 4));

    if (ipv4 ? ip[0] != 0x45 || ip[9] != PROTOCOL_UDP || (LOAD_RAW(__u16, ip + 6) & 0xff3f) != 0 ||
                   __builtin_bswap16(LOAD_RAW(__u16, ip + 2)) != bytes + 20
             : ip[0] >> 4 != 6 || ip[6] != PROTOCOL_UDP ||
                   LOAD_RAW(__u16, ip + 4) != LOAD_RAW(__u16, udp + 4))
        return ~0ull;
    return bytes - 8;
}

static __always_inline int quick_flow(struct xdp_cpu *cpu, const struct xdp_control *c, __u32 word,
                                      const __u8 *mac, int ipv4)
{
    const __u8 *ip = mac + 14, *udp = ip + (ipv4 ? 20 : 40);
    __u64 addresses = ipv4 ? LOAD_RAW(__u64, ip + 12)
                           : LOAD_RAW(__u32, ip + 20) | (__u64)LOAD_RAW(__u32, ip + 36) << 32;
    const struct xdp_flow *f = flow_of(cpu, addresses);

    if (f->word != word || f->address_changes != *(const volatile __u32 *)&c->address_changes)
        return 0;
    if (f->addresses != addresses || f->kind != flow_kind(mac, LOAD_RAW(__u16, udp + 2), ipv4))
        return 0;
    return ipv4 || (f->source.half[0] == LOAD_RAW(__u64, ip + 8) &&
                    f->source.half[1] == LOAD_RAW(__u64, ip + 16) &&
                    f->destination.half[0] == LOAD_RAW(__u64, ip + 24) &&
                    f->destination.half[1] == LOAD_RAW(__u64, ip + 32));
}

/* Counts the datagram, and gives it to its ring or drops it. */
static __always_inline int quick_verdict(const struct xdp_md *ctx, struct xdp_counters *count,
                                         __u32 socket, __u64 type, __u64 bytes, __u64 reason)
{
    count->arrived++;
    count->bytes += bytes;
    count->type_arrived[type]++;
    if (reason < REASONS) {
        count->dropped[reason]++;
        count->type_dropped[type]++;
        return XDP_DROP;
    }
    if (unlikely(bpf_redirect_map(&sockets, socket, XDP_PASS) != XDP_REDIRECT)) {
        count->passed[PASS_NO_SOCKET]++;
        return XDP_PASS;
    }
    OPAQUE(socket);
    count->redirected[socket & (XDP_CLASSES - 1)]++;
    stamp_write(ctx, socket);
    return XDP_REDIRECT;
}

static __always_inline int quick_ip(struct xdp_md *ctx, const __u8 *mac, const __u8 *end, int ipv4)
{
    const __u8 *event = mac + 14 + (ipv4 ? 20 : 40) + 8;
    const struct xdp_interface *interface;
    const struct xdp_control *c;
    const struct policy *policy;
    struct xdp_cpu *cpu;
    __u64 bytes, type, i = 0;
    __u32 word;
    int reason;

    if (unlikely(event + 2 > end || event[0] != 0x08))
        return QUICK_NO;
    bytes = quick_headers(mac + 14, end, ipv4);
    if (unlikely(bytes > QUICK_BYTES || bytes <= 2))
        return QUICK_NO;
    BOUNDED(bytes, QUICK_BYTES);
    if (unlikely(event + bytes > end))
        return QUICK_NO;
    c = lookup(&control, 0);
    if (unlikely(!c || c->port == 0 || c->shadow || c->sample_mask))
        return QUICK_NO;
    while (unlikely(c->interface[i].ifindex != ctx->ingress_ifindex)) {
        if (++i == XDP_INTERFACES_MAX)
            return QUICK_NO;
    }
    i ^= *(const volatile __u8 *)&c->zero; /* see interface_of() */
    BOUNDED(i, XDP_INTERFACES_MAX - 1);
    interface = &c->interface[i];
    if (likely(!(mac[0] & 1)) &&
        unlikely(LOAD_RAW(__u32, mac) != LOAD_RAW(__u32, interface->mac) ||
                 LOAD_RAW(__u16, mac + 4) != LOAD_RAW(__u16, interface->mac + 4) ||
                 LOAD_RAW(__u16, event - 6) != c->port))
        return QUICK_NO;
    if (unlikely(!fits_ring(ctx, interface)))
        return QUICK_NO;
    word = *(const volatile __u32 *)&c->word;
    cpu = (struct xdp_cpu *)lookup(&counters, (__u32)i * 2 + (word & WORD_BANK));
    if (unlikely(!cpu || !quick_flow(cpu, c, word, mac, ipv4)))
        return QUICK_NO;
    policy = lookup(&policies, word_slot(word, 0));
    if (unlikely(!policy || policy->source_interval_ns != 0))
        return QUICK_NO;
    reason = quick_walk(event, end, bytes);
    type = event[1];
    if (unlikely(reason == QUICK_NO || type >= POLICY_TYPES))
        return QUICK_NO;
    BOUNDED(type, POLICY_TYPES - 1);
    if (reason == REASON_NONE && policy->type[type].action != POLICY_ACCEPT) {
        reason = policy_type(&policy->type[type]);
        if (reason == REASON_NONE) /* it is sampled, or has a rate */
            return QUICK_NO;
    }
    return quick_verdict(ctx, &cpu->count,
                         socket_index((__u32)i, ctx->rx_queue_index & (XDP_QUEUES_MAX - 1),
                                      policy->type[type].class & (XDP_CLASSES - 1)),
                         type, bytes, (__u32)reason);
}

static __always_inline int quick(struct xdp_md *ctx)
{
    const __u8 *mac = (const __u8 *)(long)ctx->data, *end = (const __u8 *)(long)ctx->data_end;

    if (unlikely(mac + 14 > end))
        return QUICK_NO;
    if (LOAD_RAW(__u16, mac + 12) == __builtin_bswap16(0x0800))
        return quick_ip(ctx, mac, end, 1);
    if (LOAD_RAW(__u16, mac + 12) == __builtin_bswap16(0x86dd))
        return quick_ip(ctx, mac, end, 0);
    return QUICK_NO;
}

#endif
