/*
 * udp.c - the target `udp`: sends datagrams to another Sluice, and takes their receipts.
 *
 * One datagram is under way at a time, which keeps the order. It is sent again until its receipt
 * comes, and the other cluster knows the repeated events by their ids. Until a receipt comes,
 * the addresses of the name share an attempt's time. The name is looked up again after each error,
 * and every second while a receipt is missing, because a host that has gone sends no error.
 */
#include <errno.h>
#include <poll.h>
#include <sodium.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/clock.h"
#include "client/lookup.h"
#include "deliver/target/errand.h"
#include "deliver/target/outgoing.h"
#include "net/frame.h"

#define DATAGRAM_BYTES_MAX 65507u
#define TRAILER_BYTES      13u /* seq and receipt_wanted */
#define RESEND_MS_FIRST    200u
#define RESEND_MS_MAX      1600u

struct udp {
    bool is_open;
    int fd;
    unsigned addresses; /* that the name has had */
    unsigned failures;  /* each one lets the next attempt begin at another address */
    uint64_t turn_ns;   /* monotonic: the end of this address's turn; 0: it has answered */
    uint64_t seq;
    struct sockaddr_storage at; /* the last address in use, which outlasts the socket */
    socklen_t at_bytes;         /* 0: there was none */
    struct lookup *lookup;      /* one that runs beside the wait for a receipt, or NULL */
    struct buffer answer;
    struct outgoing outgoing;
};

static void udp_disconnect(struct target *t)
{
    struct udp *u = t->state;

    if (u->is_open)
        close(u->fd);
    u->is_open = false;
    buffer_fini(&u->answer);
    lookup_drop(u->lookup);
    u->lookup = NULL;
}

static int socket_open(struct target *t, const struct addrinfo *to, struct target_outcome *ret)
{
    struct udp *u = t->state;

    if (u->is_open)
        close(u->fd);
    else /* Nobody who does not see the datagrams can make up a receipt. */
        randombytes_buf(&u->seq, sizeof u->seq);
    u->at_bytes = to->ai_addrlen;
    memmove(&u->at, to->ai_addr, to->ai_addrlen);
    u->fd = socket(to->ai_family, SOCK_DGRAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    u->is_open = u->fd >= 0;
    if (u->is_open && connect(u->fd, to->ai_addr, to->ai_addrlen) == 0)
        return 0;
    return attempt_fail(ret, "%.100s: %s", t->o->host[0].name, strerror(errno));
}

/* Never waits. Begins a lookup at *look_ns, or takes the result of one. Returns 1 if the name has
 * lost the address in use, and the socket is a new one; 0 if not; or fails the attempt. */
static int name_follow(struct target *t, uint64_t *look_ns, struct target_outcome *ret)
{
    struct udp *u = t->state;
    struct addrinfo *list, *to;
    char port[8];
    int e;

    if (u->lookup == NULL && clock_monotonic_ns() >= *look_ns) {
        *look_ns = clock_monotonic_ns() + NS_PER_S;
        snprintf(port, sizeof port, "%u", t->o->host[0].port);
        (void)lookup_start(&u->lookup, t->o->host[0].name, port, SOCK_DGRAM);
    }
    if (u->lookup == NULL ||
        poll(&(struct pollfd){ .fd = lookup_fd(u->lookup), .events = POLLIN }, 1, 0) <= 0)
        return 0;
    e = lookup_take(u->lookup, &list);
    u->lookup = NULL;
    if (e != 0)
        return 0;
    for (to = list; to != NULL; to = to->ai_next)
        if (to->ai_addrlen == u->at_bytes && memcmp(to->ai_addr, &u->at, u->at_bytes) == 0)
            break;
    e = to != NULL ? 0 : socket_open(t, list, ret) ?: 1;
    freeaddrinfo(list);
    return e;
}

static void datagram_make(struct target *t, size_t first, size_t n)
{
    struct udp *u = t->state;

    t->text.bytes = 0;
    for (size_t i = first; i < first + n; i++)
        buffer_put_field(&t->text, sluice_v1_EventBatch_events_tag, u->outgoing.data[i],
                         u->outgoing.bytes[i]);
    buffer_put_varint(&t->text, sluice_v1_EventBatch_seq_tag << 3 | WIRE_VARINT);
    buffer_put_varint(&t->text, ++u->seq);
    buffer_put_varint(&t->text, sluice_v1_EventBatch_receipt_wanted_tag << 3 | WIRE_VARINT);
    buffer_put_varint(&t->text, 1);
}

/* Sends t->text until the receipt for its n events comes, which is no longer than it. */
static int exchange(struct target *t, const struct delivery *d, size_t n, struct receipt *receipt,
                    struct target_outcome *ret)
{
    struct udp *u = t->state;
    char *answer = buffer_room(&u->answer, t->text.bytes);
    uint64_t due_ns = 0, pause_ms = RESEND_MS_FIRST, look_ns = clock_monotonic_ns() + NS_PER_S;

    t->text.failed |= answer == NULL;
    if (attempt_check_memory(t, ret) < 0)
        return -EIO;
    for (int ms;
         (ms = attempt_step_ms(u->turn_ns != 0 ? u->turn_ns : d->deadline_ns, d->stop)) > 0;) {
        const int moved = name_follow(t, &look_ns, ret);
        struct pollfd wanted = { .fd = u->fd, .events = POLLIN };
        ssize_t bytes = 0;

        if (moved < 0)
            return moved;
        if (moved > 0 || clock_monotonic_ns() >= due_ns) {
            bytes = send(u->fd, t->text.at, t->text.bytes, 0);
            due_ns = clock_monotonic_ns() + pause_ms * NS_PER_MS;
            pause_ms *= pause_ms < RESEND_MS_MAX ? 2 : 1;
        }
        if (bytes >= 0 && poll(&wanted, 1, ms) <= 0)
            continue;
        if (bytes >= 0)
            bytes = recv(u->fd, answer, t->text.bytes, 0);
        if (bytes < 0 && errno != EAGAIN && errno != EINTR)
            return attempt_fail(ret, "the other cluster cannot be reached: %s", strerror(errno));
        if (bytes > 0 && frame_get_receipt(receipt, answer, (size_t)bytes) == 0 &&
            receipt->request == u->seq &&
            (uint64_t)receipt->accepted + receipt->duplicates + receipt->refused == n)
            return 0;
    }
    return attempt_give_up(ret, d, "the other cluster");
}

/* Returns 0; -EMSGSIZE if the receipt does not give a reason for each refusal; or fails the
 * attempt. */
static int receipt_judge(struct target *t, struct delivery *d, const struct receipt *receipt,
                         size_t first, size_t n, struct target_outcome *ret)
{
    struct udp *u = t->state;
    struct receipt_exception x;
    uint32_t explained = 0;

    memset(u->outgoing.reason, 0, n * sizeof *u->outgoing.reason);
    for (size_t at = 0; receipt_next_exception(receipt, &at, &x) && x.position < n;) {
        if (x.reason == sluice_v1_Reason_BATCH_TOO_LARGE && n > 1)
            return -EMSGSIZE;
        u->outgoing.reason[x.position] = x.reason;
        explained += x.reason != sluice_v1_Reason_DUPLICATE;
    }
    if (explained >= receipt->refused)
        return outgoing_judge(t, d, &u->outgoing, first, n, ret);
    if (n > 1)
        return -EMSGSIZE;
    ret->blame = BLAME_EVENT;
    return attempt_fail(ret, "the other cluster refuses without a reason");
}

static int datagrams_send(struct target *t, struct delivery *d, struct target_outcome *ret)
{
    struct udp *u = t->state;
    size_t n_max = TARGET_BATCH_MAX;

    for (size_t first = 0; first < u->outgoing.n;) {
        const size_t n =
            outgoing_fit(&u->outgoing, first, n_max, t->o->datagram_bytes - TRAILER_BYTES);
        struct receipt receipt;
        int e;

        datagram_make(t, first, n);
        if (t->text.bytes > DATAGRAM_BYTES_MAX) {
            u->outgoing.event[first++]->refused = "the event is too large for a datagram";
            continue;
        }
        e = exchange(t, d, n, &receipt, ret);
        if (e == 0) {
            u->turn_ns = 0;
            e = receipt_judge(t, d, &receipt, first, n, ret);
        }
        if (e == -EMSGSIZE)
            n_max = n / 2;
        else if (e < 0)
            return e;
        else
            first += n;
    }
    return 0;
}

/* Gives an address its share of the time that is left; NULL: that of the open socket. Returns true
 * if the attempt has ended. */
static bool address_try(struct target *t, struct delivery *d, const struct addrinfo *to,
                        unsigned shares, struct target_outcome *ret)
{
    const uint64_t now_ns = clock_monotonic_ns();
    struct udp *u = t->state;

    *ret = (struct target_outcome){ .result = TARGET_DONE };
    u->turn_ns = now_ns + (d->deadline_ns > now_ns ? d->deadline_ns - now_ns : 0) / shares;
    if ((to == NULL || socket_open(t, to, ret) == 0) && datagrams_send(t, d, ret) == 0)
        return true;
    udp_disconnect(t);
    u->failures++;
    return u->turn_ns == 0 || attempt_step_ms(d->deadline_ns, d->stop) == 0;
}

static void udp_send(struct target *t, struct delivery *d, struct target_outcome *ret)
{
    const struct host *h = &t->o->host[0];
    struct udp *u = t->state;
    struct addrinfo *list, *to;
    int e;

    if (outgoing_make(&u->outgoing, t, d, ret) < 0 ||
        (u->is_open && address_try(t, d, NULL, u->addresses, ret)))
        return;
    e = errand_resolve(t->errands, h, SOCK_DGRAM, d->deadline_ns, d->stop, &list);
    if (e != 0) {
        const struct addrinfo last = { .ai_family = u->at.ss_family,
                                       .ai_addr = (struct sockaddr *)&u->at,
                                       .ai_addrlen = u->at_bytes };

        /* The name server may be all that has failed. */
        if (u->at_bytes > 0)
            address_try(t, d, &last, 1, ret);
        if (!u->is_open)
            attempt_fail(ret, "%.100s: %s", h->name, gai_strerror(e));
        return;
    }
    for (u->addresses = 1, to = list; to->ai_next != NULL; to = to->ai_next)
        u->addresses++;
    to = list;
    for (unsigned i = u->failures % u->addresses; i > 0; i--)
        to = to->ai_next;
    for (unsigned left = u->addresses; left > 0 && !address_try(t, d, to, left, ret); left--)
        to = to->ai_next != NULL ? to->ai_next : list;
    freeaddrinfo(list);
}

const struct target_driver udp_driver = { sizeof(struct udp), udp_send, udp_disconnect, NULL };
