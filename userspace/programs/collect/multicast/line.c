/*
 * line.c - joins a line's group, and reports three parts of it, each of which fails and recovers by
 * itself: "line B", "line B buffer" and "line B drops".
 */
#include "collect/multicast/line.h"

#include <assert.h>
#include <linux/sock_diag.h>
#include <sys/socket.h>
#include <unistd.h>

#include "net/multicast.h"

#define BUFFER_BYTES  (64 << 20)
#define SILENT_CHECKS 5u
#define DROP_CHECKS   60u
#define NAME_BYTES    16u

static const char *name_of(char ret[NAME_BYTES], const struct feed_line *l, const char *part)
{
    assert(l->letter >= 'A' && l->letter <= 'Z');
    snprintf(ret, NAME_BYTES, "line %c%s", l->letter, part);
    return ret;
}

static void line_fail(const struct feed_line *l, const char *why)
{
    char name[NAME_BYTES], group[CONFIG_ENDPOINT_BYTES];

    config_endpoint_text(&l->config.group, group);
    feed_stream_fail(l->feed, name_of(name, l, ""), "%s on %s: %s", group, l->config.interface,
                     why);
}

/* The kernel reports twice the size that it has granted. */
static int buffer_bytes(int fd)
{
    int doubled = 0;

    (void)getsockopt(fd, SOL_SOCKET, SO_RCVBUF, &doubled, &(socklen_t){ sizeof doubled });
    return doubled / 2;
}

/* Asks for the buffer until it is granted, so a raised limit needs no restart. */
static void buffer_check(const struct feed_line *l)
{
    const int fd = l->socket->fd, wanted = BUFFER_BYTES;
    char name[NAME_BYTES];

    assert(fd >= 0);
    if (buffer_bytes(fd) < wanted)
        (void)setsockopt(fd, SOL_SOCKET, SO_RCVBUFFORCE, &wanted, sizeof wanted);
    if (buffer_bytes(fd) < wanted)
        (void)setsockopt(fd, SOL_SOCKET, SO_RCVBUF, &wanted, sizeof wanted);
    name_of(name, l, " buffer");
    if (buffer_bytes(fd) >= wanted)
        feed_stream_recover(l->feed, name);
    else
        feed_stream_fail(l->feed, name,
                         "the kernel has capped the receive buffer at %d KiB, so a burst can be "
                         "lost: run sysctl -w net.core.rmem_max=%d",
                         buffer_bytes(fd) >> 10, wanted);
}

static void drops_check(struct feed_line *l)
{
    uint32_t info[SK_MEMINFO_VARS] = { [SK_MEMINFO_DROPS] = l->drops };
    char name[NAME_BYTES];

    assert(l->drop_checks <= DROP_CHECKS);
    (void)getsockopt(l->socket->fd, SOL_SOCKET, SO_MEMINFO, info, &(socklen_t){ sizeof info });
    name_of(name, l, " drops");
    if (info[SK_MEMINFO_DROPS] != l->drops) {
        l->drops = info[SK_MEMINFO_DROPS];
        l->drop_checks = DROP_CHECKS;
        feed_stream_fail(
            l->feed, name,
            "the kernel has dropped %u datagrams so far, because the receive buffer of %d KiB "
            "was full or their checksums were wrong",
            l->drops, buffer_bytes(l->socket->fd) >> 10);
    } else if (l->drop_checks > 0) {
        l->drop_checks--;
        if (l->drop_checks == 0)
            feed_stream_recover(l->feed, name);
    }
}

void feed_line_open(struct feed_line *l, int any_fd)
{
    const bool was_up = l->is_up;
    const uint32_t ifindex = multicast_interface(any_fd, l->config.interface, &l->is_up);
    char why[MULTICAST_WHY_BYTES], name[NAME_BYTES];

    /* An interface that was made anew has lost its memberships. */
    if (l->socket->fd < 0 || ifindex != l->ifindex) {
        if (l->socket->fd >= 0)
            close(l->socket->fd);
        l->ifindex = ifindex;
        l->drops = 0;
        l->socket->fd = multicast_join(&l->config, ifindex, why);
        if (l->socket->fd < 0) {
            l->is_up = false;
            feed_error(l->feed, "cannot join line %c: %s", l->letter, why);
            line_fail(l, why);
            return;
        }
    }
    buffer_check(l);
    if (!l->is_up)
        line_fail(l, "the interface is down");
    else if (!was_up)
        feed_stream_recover(l->feed, name_of(name, l, ""));
}

static void traffic_check(struct feed_line *l, bool is_due)
{
    char name[NAME_BYTES];

    assert(l->socket->fd >= 0 && l->silent_checks <= SILENT_CHECKS);
    if (l->traffic == LINE_OWN_FEED) {
        l->silent_checks = 0;
        feed_stream_recover(l->feed, name_of(name, l, ""));
    } else if (l->traffic == LINE_OTHER_FEED) {
        l->silent_checks = 0;
        line_fail(l, "it has another market or feed than the line that was heard first, and is "
                     "left out: give each market a feed and a source of its own");
    } else if (is_due) {
        l->silent_checks += l->silent_checks < SILENT_CHECKS;
        if (l->silent_checks == SILENT_CHECKS)
            line_fail(l, "it is silent, while another line delivers the feed");
    }
}

void feed_lines_check(struct feed_line *line, unsigned lines)
{
    bool any_delivers = false, any_was_heard = false;

    for (struct feed_line *l = line; l < line + lines; l++) {
        l->was_heard |= l->traffic != LINE_NOTHING;
        any_delivers |= l->traffic == LINE_OWN_FEED;
        any_was_heard |= l->was_heard;
    }
    for (struct feed_line *l = line; l < line + lines; l++) {
        if (l->is_up)
            traffic_check(l, l->was_heard ? any_delivers : any_was_heard);
        drops_check(l);
        l->traffic = LINE_NOTHING;
    }
}
