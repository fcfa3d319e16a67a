/*
 * receipt.c - encodes a receipt, and sends it to the client that has asked for it.
 *
 * Over UDP a receipt is never larger than the datagram that it answers: if necessary, the lists are
 * left out (truncated). If not even the counts fit, no receipt is sent, and that is counted.
 *
 * Thread:  the worker's.
 * Memory:  none; TCP output has been reserved at admission.
 * Counts:  receipts, receipts_undeliverable, udp_receipts, udp_receipts_unsent.
 */
#include <assert.h>
#include <string.h>

#include "ingest/blocks/receipt.h"
#include "ingest/core/core.h"
#include "ingest/transport/connection.h"
#include "ingest/transport/refused.h"
#include "ingest/udp/socket.h"
#include "net/frame.h"

/* Returns the number of bytes, or 0 if not even the counts fit. */
size_t receipt_encode(const struct block_request *q, struct receipt *receipt, uint8_t *to,
                      size_t cap)
{
    ssize_t bytes;

    if (q->transport == TRANSPORT_TCP) {
        bytes = frame_put_receipt(to, cap, receipt);
        assert(bytes > 0 && bytes <= q->bytes);
        return (size_t)bytes;
    }
    cap = q->bytes < cap ? q->bytes : cap;
    bytes = frame_put_bare_receipt(to, cap, receipt);
    if (bytes < 0) {
        receipt->truncated = true;
        receipt->exceptions = receipt->assigned = 0;
        bytes = frame_put_bare_receipt(to, cap, receipt);
    }
    return bytes > 0 ? (size_t)bytes : 0;
}

/* Sends from `local` if the socket has more than one address; otherwise it is ::. */
static bool send_from(int fd, const struct iovec *iov, const struct sockaddr_in6 *peer,
                      const struct in6_addr *local)
{
    bool v4 = IN6_IS_ADDR_V4MAPPED(&peer->sin6_addr);
    struct in6_pktinfo from6 = { .ipi6_addr = *local };
    struct sockaddr_in to4 = { .sin_family = AF_INET, .sin_port = peer->sin6_port };
    struct sockaddr_in6 to6 = *peer;
    struct in_pktinfo from4 = { 0 };
    alignas(struct cmsghdr) uint8_t control[CMSG_SPACE(sizeof from6)] = { 0 };
    struct msghdr m = { .msg_iov = (struct iovec *)iov, .msg_iovlen = 1 };
    struct cmsghdr *c = (struct cmsghdr *)control;

    memcpy(&to4.sin_addr, peer->sin6_addr.s6_addr + 12, 4);
    memcpy(&from4.ipi_spec_dst, local->s6_addr + 12, 4);
    if (IN6_IS_ADDR_LINKLOCAL(local))
        from6.ipi6_ifindex = peer->sin6_scope_id;
    m.msg_name = v4 ? (void *)&to4 : (void *)&to6;
    m.msg_namelen = v4 ? sizeof to4 : sizeof to6;
    if (!IN6_IS_ADDR_UNSPECIFIED(local)) {
        c->cmsg_level = v4 ? IPPROTO_IP : IPPROTO_IPV6;
        c->cmsg_type = v4 ? IP_PKTINFO : IPV6_PKTINFO;
        c->cmsg_len = CMSG_LEN(v4 ? sizeof from4 : sizeof from6);
        memcpy(CMSG_DATA(c), v4 ? (void *)&from4 : (void *)&from6,
               v4 ? sizeof from4 : sizeof from6);
        m.msg_control = control;
        m.msg_controllen = CMSG_SPACE(v4 ? sizeof from4 : sizeof from6);
    }
    return sendmsg(fd, &m, MSG_DONTWAIT | MSG_NOSIGNAL) == (ssize_t)iov->iov_len;
}

static void send_udp(struct worker *w, const struct block_request *q, const uint8_t *receipt,
                     size_t bytes)
{
    assert(q->connection < w->udp->n);
    if (bytes > 0 &&
        send_from(w->udp->at[q->connection].fd,
                  &(struct iovec){ (void *)(uintptr_t)receipt, bytes }, &q->peer, &q->local))
        w->ledger.udp_receipts++;
    else
        w->ledger.udp_receipts_unsent++;
}

static void send_tcp(struct worker *w, const struct block_request *q, const uint8_t *receipt,
                     size_t bytes)
{
    struct connection *c = &w->tcp->connection[q->connection];

    assert(q->connection < w->tcp->connections_max);
    if (c->generation != q->generation || !connection_answered(c, q->bytes)) {
        w->ledger.receipts_undeliverable++;
        return;
    }
    c->frames->receipt(w, c, receipt, bytes);
    c->active_ns = w->now_ns;
    w->ledger.receipts++;
    connection_output_freed(w, c);
}

void receipt_send(struct worker *w, const struct block_request *q, const uint8_t *receipt,
                  size_t bytes)
{
    if (q->transport == TRANSPORT_TCP)
        send_tcp(w, q, receipt, bytes);
    else
        send_udp(w, q, receipt, bytes);
}

void receipt_note(struct worker *w, const struct block_request *q, const struct receipt *r)
{
    const struct origin from = { q->peer.sin6_addr, connection_of(w, q) };

    if (q->transport == TRANSPORT_TCP && from.connection == NULL)
        return;
    for (uint32_t i = 0; i < r->exceptions; i++) {
        const unsigned reason = r->exception[i].reason;
        const bool is_of_id = reason == REASON(ID_CONFLICT) || reason == REASON(WITHDRAWN);

        if (is_of_id || reason == REASON(OVERLOADED) || reason == REASON(DISK_FULL) ||
            reason == REASON(STOPPING) || reason == REASON(NOT_LEADER) ||
            reason == REASON(BATCH_TOO_LARGE) || reason == REASON(ARCHIVE_UNREADABLE))
            refused_from(w, &from,
                         (struct refusal){ .reason = reason_name(reason),
                                           .member = is_of_id ? "id" : NULL });
    }
}

void receipt_refuse(struct worker *w, const struct block_request *q, unsigned reason)
{
    const struct receipt_exception whole = { .reason = reason };
    struct receipt receipt = {
        .request = q->request, .refused = q->positions, .exceptions = 1, .exception = &whole
    };
    uint8_t refusal[RECEIPT_BYTES_BASE + RECEIPT_BYTES_EVENT]; /* in the scratch is another */

    receipt_send(w, q, refusal, receipt_encode(q, &receipt, refusal, sizeof refusal));
}
