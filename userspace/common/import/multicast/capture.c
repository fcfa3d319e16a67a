/*
 * capture.c - decodes the chosen feed of a capture, or the messages of a day file, each of which
 * follows its length. At the end, it says what is missing or was left out.
 */
#include "import/multicast/capture.h"

#include <assert.h>
#include <sys/param.h>

#include "base/clock.h"
#include "base/text_fault.h"
#include "import/multicast/groups.h"
#include "import/multicast/packet_file.h"

#define WAIT_NS        (10 * NS_PER_S) /* by the capture's clock; it may have retransmissions */
#define FAULTS_NAMED   3u
#define TAKEOVER_NS    (3600 * NS_PER_S)
#define PACKETS_LISTED 1000000u

#define fail(c, code, ...) text_fail((c)->error, (c)->error_bytes, code, __VA_ARGS__)

struct capture {
    struct input in;
    enum capture_kind kind;
    char *error;
    size_t error_bytes;
    FILE *file;
    struct packet_file packet_file;
    struct capture_choice choice;
    capture_warn_fn warn; /* NULL after its call */
    void *warn_arg;
    struct groups groups;
    uint64_t origin_ns; /* that of the first datagram of ITCH that was taken */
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
    size_t at = 0;

    if (bytes >= 4 && packet_file_format(head) != PACKET_UNKNOWN)
        return CAPTURE_PACKETS;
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

static bool is_multicast(const struct in6_addr *ip)
{
    return IN6_IS_ADDR_V4MAPPED(ip) ? ip->s6_addr[12] >> 4 == 14 : IN6_IS_ADDR_MULTICAST(ip);
}

static enum group_role role_of(const struct capture *c, const struct config_endpoint *to)
{
    for (unsigned i = 0; i < c->choice.n; i++) {
        if (memcmp(&c->choice.group[i], to, sizeof *to) == 0)
            return GROUP_NAMED;
    }
    return c->choice.n > 0 ? GROUP_ANSWERS : GROUP_FOUND;
}

/* Warns of a group that may be another market. Only the user knows, as no datagram names one. */
static void market_warn(struct capture *c, const struct config_endpoint *group, const char *finding)
{
    char address[CONFIG_ENDPOINT_BYTES], sentence[256];

    if (c->warn == NULL)
        return;
    config_endpoint_text(group, address);
    snprintf(sentence, sizeof sentence,
             "%s %s. If that is another market, each needs a --source of its own, or their "
             "trades and books are mixed",
             address, finding);
    c->warn(c->warn_arg, sentence);
    c->warn = NULL;
}

static int datagram_take(struct capture *c, const struct packet *p)
{
    const enum group_role role = role_of(c, &p->to);
    struct sequencer *q = &c->sequencer;
    struct sequencer_datagram g;
    const bool is_read = sequencer_parse(&g, p->at, p->bytes);

    if (role == GROUP_ANSWERS && is_multicast(&p->to.ip)) {
        if (is_read && !g.is_iex && g.messages > 0 && sequencer_is_itch(g.at))
            market_warn(c, &p->to, "has ITCH, but is not chosen");
        return 1;
    }
    if (!is_read) {
        c->cut += p->bytes < MIN(p->sent_bytes, IEX_HEADER_BYTES);
        return 1;
    }
    q->now_ns = q->unix_ns = c->packet_file.unix_s * NS_PER_S;
    /* Only a message begins a session of ITCH, since a heartbeat may be of any protocol. */
    if (!g.is_iex && g.messages == 0 && sequencer_find(q, &g) == NULL) {
        c->cut += p->bytes < p->sent_bytes;
        return 1;
    }
    const uint64_t origin_ns = g.is_iex || q->out.day == 0 ? 0 : sequencer_origin_ns(q, &g);

    if (sequencer_days_differ(origin_ns, c->origin_ns))
        return fail(c, -EILSEQ, "has another day from packet %ju on, and --date names only one",
                    (uintmax_t)c->packets);
    const uint64_t takeovers = c->groups.takeovers;
    const enum groups_verdict verdict = groups_put(&c->groups, &p->to, role, &g);

    if (c->groups.takeovers > takeovers && role == GROUP_FOUND && !g.is_iex)
        market_warn(c, &p->to, "brings another day, and is read as the same feed");
    if (verdict == GROUPS_TAKEN) {
        c->origin_ns = c->origin_ns ?: origin_ns;
        c->cut += g.cut > 0;
        sequencer_expire(q);
    }
    return 1;
}

static int packet_step(struct capture *c)
{
    struct packet p;
    const int rc = packet_file_next(&c->packet_file, &p, &c->packets);

    if (rc < 0)
        return fail(c, rc, "is damaged after packet %ju: %s", (uintmax_t)c->packets,
                    c->packet_file.fault);
    return p.at != NULL ? datagram_take(c, &p) : rc;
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
    const bool begins_day = block[2] == 'S' && block[13] == 'O';

    if (begins_day && c->day.time_ns != 0)
        return fail(c, -EILSEQ,
                    "begins another day at message %ju: send each day as a file of its own",
                    (uintmax_t)c->messages + 1);
    c->messages++;
    if (c->messages == 1 && !begins_day) {
        on_fault(c, "it lacks the beginning of its day, which books need");
        decoder_miss(&c->day, 0);
    }
    c->unmade += !itch_decode(&c->day, block + 2, bytes);
    return 1;
}

static int verdict(struct capture *c)
{
    char cut[64] = "";

    if (c->choice.n > 0 && c->messages == 0)
        return fail(c, -EILSEQ,
                    "has no message of ITCH or IEX for this --group: without that option, "
                    "--dry-run lists its feeds");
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

/* Adds the list of feeds to the file's error, or makes it the error. */
static void other_feeds_say(struct capture *c)
{
    const size_t at = c->state < 0 ? strlen(c->error) : 0;
    char list[CAPTURE_LIST_BYTES];

    groups_list(&c->groups, list, sizeof list);
    snprintf(c->error + at, c->error_bytes - at,
             "%shas several feeds: %s. Send each other market with its --group and a --source of "
             "its own",
             at > 0 ? ". It also " : "", list);
    c->state = c->state ?: -EINVAL;
}

/* Interrupts the books of each day that has not ended, because the rest cannot be read. */
static void books_interrupt(struct capture *c)
{
    if (!c->day.has_ended)
        decoder_miss(&c->day, 0);
    for (unsigned i = 0; i < SEQUENCER_SESSIONS; i++) {
        struct sequencer_session *s = c->sequencer.session[i];

        if (s != NULL && !s->decoder.has_ended)
            decoder_miss(&s->decoder, 0);
    }
}

static void step(struct capture *c)
{
    c->queue_at = c->queue_end = 0;
    c->state = c->kind == CAPTURE_DAY ? day_step(c) : packet_step(c);
    if (c->state > 0)
        return;
    c->sequencer.now_ns = UINT64_MAX;
    sequencer_expire(&c->sequencer);
    if (c->state == 0)
        c->state = verdict(c);
    else
        books_interrupt(c);
    if (groups_have_other(&c->groups))
        other_feeds_say(c);
}

/* --- the whole ------------------------------------------------------------------------------ */

void capture_choose(struct capture *c, const struct capture_choice *choice, capture_warn_fn warn,
                    void *arg)
{
    assert(c->packets == 0 && choice->n <= CAPTURE_GROUPS_MAX);
    c->choice = *choice;
    c->warn = warn;
    c->warn_arg = arg;
}

void capture_list(struct capture *c, char ret[CAPTURE_LIST_BYTES])
{
    while (c->kind == CAPTURE_PACKETS && c->state > 0 && c->packets < PACKETS_LISTED)
        step(c);
    groups_list(&c->groups, ret, CAPTURE_LIST_BYTES);
}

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
    c->packet_file.file = c->file;
    c->groups.sequencer = &c->sequencer;
    c->groups.has_one_source = source != NULL;
    c->groups.takeover_ns = TAKEOVER_NS;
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
    packet_file_fini(&c->packet_file);
    if (c->file != NULL)
        fclose(c->file);
    sequencer_fini(&c->sequencer);
    decoder_fini(&c->day);
    free(c->queue);
    free(c);
}
