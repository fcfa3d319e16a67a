/*
 * capture.c - finds the datagrams of a capture, and the messages of a day file, each of which
 * follows its length. The only file that knows libpcap.
 */
#include "import/multicast/capture.h"

#include <linux/if_ether.h>
#include <netinet/in.h>
#include <pcap/pcap.h>
#include <pcap/sll.h>
#include <sys/param.h>

#include "base/clock.h"
#include "base/text_fault.h"
#include "import/multicast/sequencer.h"
#include "net/library.h"

#define WAIT_NS      (10 * NS_PER_S) /* by the capture's clock; it may have retransmissions */
#define FAULTS_NAMED 3u

#define FUNCTIONS(F)                                                                               \
    F(pcap_fopen_offline) F(pcap_next_ex) F(pcap_datalink) F(pcap_geterr) F(pcap_close)
static struct {
    FUNCTIONS(LIBRARY_POINTER)
} lib;
static struct library library = { .file = "libpcap.so.0.8",
                                  .package = "libpcap0.8",
                                  .names = FUNCTIONS(LIBRARY_NAME),
                                  .functions = &lib };

#define fail(c, code, ...) text_fail((c)->error, (c)->error_bytes, code, __VA_ARGS__)

struct capture {
    struct input in;
    enum capture_kind kind;
    char *error;
    size_t error_bytes;
    FILE *file;
    pcap_t *pcap; /* owns `file` */
    struct sequencer sequencer;
    struct decoder day;
    int state; /* 1 while there is input, and then what capture_next() ends with */
    uint64_t packets, cut, messages, unmade, faults, begins_at;
    char named[FAULTS_NAMED * 208];
    uint8_t *queue; /* events, each after two bytes of length */
    size_t queue_at, queue_end, queue_room;
};

enum capture_kind capture_kind_of(const uint8_t *head, size_t bytes)
{
    static const uint32_t magic[] = { 0xa1b2c3d4, 0xa1b23c4d, 0x0a0d0d0a };
    size_t at = 0;

    for (unsigned i = 0; bytes >= 4 && i < sizeof magic / sizeof *magic; i++) {
        if (decoder_big(head, 4) == magic[i] || decoder_little(head, 4) == magic[i])
            return CAPTURE_PACKETS;
    }
    for (unsigned i = 0; i < 4 && at + 3 <= bytes; i++) {
        const size_t said = decoder_big(head + at, 2), known = itch_bytes(head[at + 2]);

        if (known == 0 || (said != known && said != 0))
            return CAPTURE_NONE;
        if (head[2] == 'S')
            return CAPTURE_DAY;
        at += 2 + known;
    }
    return at > 0 ? CAPTURE_DAY : CAPTURE_NONE;
}

static void on_fault(void *arg, const char *sentence)
{
    struct capture *c = arg;
    const size_t at = strlen(c->named);

    if (c->faults++ < FAULTS_NAMED)
        snprintf(c->named + at, sizeof c->named - at, "%s; ", sentence);
}

static void on_event(void *arg, const uint8_t *event, size_t bytes)
{
    struct capture *c = arg;

    if (!ALLOC_GROW(c->queue, c->queue_room, c->queue_end + 2 + bytes)) {
        on_fault(c, "an event finds no memory");
        return;
    }
    memcpy(mempcpy(c->queue + c->queue_end, &(uint16_t){ (uint16_t)bytes }, 2), event, bytes);
    c->queue_end += 2 + bytes;
}

/* A late beginning is a fault only if an event depends on what came before it. */
static void on_messages(void *arg, struct sequencer_session *s, uint64_t first,
                        enum sequencer_fate fate)
{
    struct capture *c = arg;

    c->messages += fate != SEQUENCER_LOST;
    c->unmade += fate == SEQUENCER_UNMADE;
    if (fate == SEQUENCER_LOST && first == 1 && c->cut == 0)
        c->begins_at = s->decoder.number + 1;
    else if (fate == SEQUENCER_LOST)
        decoder_fault(&s->decoder, "messages %ju to %ju of session %s are missing",
                      (uintmax_t)first, (uintmax_t)s->decoder.number, s->name);
    else if (fate == SEQUENCER_UNMADE && c->unmade == 1 && c->begins_at != 0)
        decoder_fault(&s->decoder, "it begins at message %ju, and books need the whole session",
                      (uintmax_t)c->begins_at);
}

/* --- steps: each returns 1, 0 at the end, or an error ---------------------------------------- */

/* Where a frame's IP header begins. If it has none, that is not within its bytes. */
static size_t ip_find(int link, const uint8_t *frame, size_t bytes)
{
    size_t at = link == DLT_EN10MB       ? ETH_HLEN
                : link == DLT_LINUX_SLL  ? SLL_HDR_LEN
                : link == DLT_LINUX_SLL2 ? SLL2_HDR_LEN
                                         : bytes;

    if (link == DLT_RAW || link == DLT_IPV4 || link == DLT_IPV6 || link == DLT_NULL)
        return link == DLT_NULL ? 4 : 0;
    for (size_t type_at = link == DLT_LINUX_SLL2 ? 0 : at - 2; at < bytes; at += 4) {
        const uint64_t type = decoder_big(frame + type_at, 2);

        if (type != ETH_P_8021Q && type != ETH_P_8021AD && type != ETH_P_QINQ1)
            return type == ETH_P_IP || type == ETH_P_IPV6 ? at : bytes;
        type_at = at + 2;
    }
    return bytes;
}

/* A first fragment is read as a cut datagram. */
static void packet_take(struct capture *c, const uint8_t *ip, size_t bytes)
{
    const bool is_v6 = *ip >> 4 == 6;
    const size_t at = (is_v6 ? 40 : 4u * (*ip & 15)) + 8;
    struct sequencer_datagram g;

    if (at < 28 || bytes < at || ip[is_v6 ? 6 : 9] != IPPROTO_UDP ||
        (!is_v6 && (decoder_big(ip + 6, 2) & 0x1fff) != 0))
        return;
    const size_t end = at - 8 + decoder_big(ip + at - 4, 2);

    bytes = MIN(MIN(bytes, end), is_v6 ? end : decoder_big(ip + 2, 2));
    const bool is_known = bytes >= at && sequencer_parse(&g, ip + at, bytes - at);

    c->cut += is_known ? g.cut > 0 : bytes < MIN(end, at + IEX_HEADER_BYTES);
    if (is_known)
        sequencer_put(&c->sequencer, &g);
}

static int packet_step(struct capture *c)
{
    struct sequencer *q = &c->sequencer;
    char why[PCAP_ERRBUF_SIZE];
    struct pcap_pkthdr *h;
    const uint8_t *frame;

    if (c->pcap == NULL && (library_load(&library, why, sizeof why) < 0 ||
                            (c->pcap = lib.pcap_fopen_offline(c->file, why)) == NULL))
        return fail(c, -EILSEQ, "cannot be read as a packet capture (pcap): %s", why);
    const int rc = lib.pcap_next_ex(c->pcap, &h, &frame);

    if (rc != 1)
        return rc == PCAP_ERROR_BREAK ? 0
                                      : fail(c, -EILSEQ, "is damaged after packet %ju: %s",
                                             (uintmax_t)c->packets, lib.pcap_geterr(c->pcap));
    const size_t at = ip_find(lib.pcap_datalink(c->pcap), frame, h->caplen);

    c->packets++;
    q->now_ns = q->unix_ns = (uint32_t)h->ts.tv_sec * NS_PER_S;
    if (at < h->caplen)
        packet_take(c, frame + at, h->caplen - at);
    sequencer_expire(q);
    return 1;
}

static int day_step(struct capture *c)
{
    uint8_t block[2 + UINT8_MAX] = { 0 };
    const size_t n = fread_unlocked(block, 1, 3, c->file), known = itch_bytes(block[2]);
    const size_t bytes = block[1] != 0 ? block[1] : known; /* some writers leave the length 0 */

    if ((n == 0 || (n == 2 && decoder_big(block, 2) == 0)) && !ferror(c->file))
        return 0;
    if (n < 3 || block[0] != 0 || bytes == 0 || (known != 0 && bytes != known) ||
        fread_unlocked(block + 3, 1, bytes - 1, c->file) != bytes - 1)
        return fail(c, -EILSEQ, "is a %s ITCH file: message %ju cannot be read",
                    feof(c->file) ? "truncated" : "damaged", (uintmax_t)c->messages + 1);
    if (c->messages++ == 0 && (block[2] != 'S' || block[13] != 'O')) {
        on_fault(c, "it lacks the beginning of its day, which books need");
        decoder_miss(&c->day, 0);
    }
    c->unmade += !itch_decode(&c->day, block + 2, bytes);
    return 1;
}

static int verdict(struct capture *c)
{
    char cut[64] = "";

    if (c->cut > 0)
        snprintf(cut, sizeof cut, "; datagrams that are cut short: %ju", (uintmax_t)c->cut);
    if (c->messages == 0 && c->packets > 0)
        return fail(c, -EILSEQ,
                    "has no message of TotalView-ITCH 5.0 over MoldUDP64, or of IEX's TOPS or "
                    "DEEP, in its %ju packets%s",
                    (uintmax_t)c->packets, cut);
    if (c->faults == 0 && c->unmade == 0)
        return 0;
    return fail(c, -EINVAL,
                "is incomplete: %sfaults in all: %ju; other messages that lack an event: %ju%s",
                c->named, (uintmax_t)c->faults, (uintmax_t)c->unmade, cut);
}

static void step(struct capture *c)
{
    c->queue_at = c->queue_end = 0;
    c->state = c->kind == CAPTURE_DAY ? day_step(c) : packet_step(c);
    if (c->state > 0)
        return;
    c->sequencer.now_ns = UINT64_MAX;
    sequencer_expire(&c->sequencer);
    if (c->state == 0) {
        c->state = verdict(c);
        return;
    }
    decoder_miss(&c->day, 0);
    for (unsigned i = 0; i < SEQUENCER_SESSIONS; i++) {
        if (c->sequencer.session[i] != NULL)
            decoder_miss(&c->sequencer.session[i]->decoder, 0);
    }
}

/* --- the whole ------------------------------------------------------------------------------ */

bool capture_is_ready(struct capture *c)
{
    while (c->queue_at == c->queue_end && c->state > 0 && c->in.ready(c->in.arg))
        step(c);
    return c->queue_at < c->queue_end || c->state <= 0;
}

int capture_next(struct capture *c, uint8_t to[DECODER_EVENT_BYTES_MAX])
{
    int rc;

    while (c->queue_at == c->queue_end && c->state > 0)
        step(c);
    if (c->queue_at == c->queue_end) {
        rc = c->state;
        c->state = 0;
        return rc;
    }
    rc = (int)decoder_little(c->queue + c->queue_at, 2);
    memcpy(to, c->queue + c->queue_at + 2, (size_t)rc);
    c->queue_at += 2 + (size_t)rc;
    return rc;
}

static ssize_t on_read(void *input, char *to, size_t bytes)
{
    const struct input *in = input;
    const ssize_t n = in->read(in->arg, to, bytes);

    return MAX(n, -1);
}

struct capture *capture_open(const struct input *in, enum capture_kind kind, const char *source,
                             int32_t day, char *error, size_t error_bytes)
{
    struct capture *c = malloc(sizeof *c);

    if (c == NULL)
        return NULL;
    *c = (struct capture){ *in, kind, error, error_bytes, .state = 1 };
    c->sequencer = (struct sequencer){ { source, NULL, 0, day, on_event, on_fault, c },
                                       on_messages,
                                       .wait_ns = WAIT_NS };
    c->file = fopencookie(&c->in, "r", (cookie_io_functions_t){ .read = on_read });
    if (c->file == NULL || !decoder_init(&c->day, &c->sequencer.out, false)) {
        capture_close(c);
        return NULL;
    }
    if (day != 0)
        itch_day_set(&c->day, day, NULL, 0);
    return c;
}

void capture_close(struct capture *c)
{
    if (c == NULL)
        return;
    if (c->pcap != NULL)
        lib.pcap_close(c->pcap);
    else if (c->file != NULL)
        fclose(c->file);
    sequencer_fini(&c->sequencer);
    decoder_fini(&c->day);
    free(c->queue);
    free(c);
}
