/*
 * nats_consumer.c - see nats_consumer.h.
 */
#include "collect/broker/nats_consumer.h"

#include <inttypes.h>
#include <sys/param.h>

#include "base/clock.h"
#include "base/report.h"
#include "base/text.h"

#define CLAIM               "sluice-subjects="
#define CLAIM_WAIT_NS       (200 * NS_PER_MS) /* for a claim that is made at the same time */
#define PENDING_MAX         60000 /* several round trips between regions, at the highest rate */
#define JS_PENDING_EXCEEDED 10121

/* What the server has said about the stream. */
struct stream {
    struct nats_identity identity;
    uint64_t oldest, consumers;
    uint64_t created_ns, oldest_ns; /* oldest_ns is 0 if the stream is empty */
};

enum nats_owner nats_consumer_owner(const char *description, uint32_t digest, uint64_t *began)
{
    const char *claim = strstr(description, CLAIM);
    uint32_t claimed;
    int64_t first = 0;

    *began = 0;
    if (claim == NULL)
        return OWNER_NOBODY;
    const int parts = sscanf(claim, CLAIM "%8" SCNx32 " began=%18" SCNd64, &claimed, &first);

    if (parts != 2 || claimed != digest || first < 0)
        return OWNER_OTHER_FEED;
    *began = (uint64_t)first;
    return OWNER_THIS_FEED;
}

/* Reads the claim in the last answer. */
static enum nats_owner claim_read(const struct nats_consumer *c, const struct nats_api *a,
                                  uint64_t *began)
{
    return nats_consumer_owner(nats_api_text(a, "config", "description"), c->digest, began);
}

/* Keeps up a warning while a feed with subjects has no claim. The operator has to look up where
 * the claim begins: messages that this feed reads until then are covered under another name. */
static void claim_report(const struct nats_consumer *c, struct broker *b)
{
    struct feed_range r;

    broker_name(b, &r, b->topics->text, "/consumer");
    if (c->is_claimed || c->digest == 0)
        feed_stream_recover(b->feed, r.stream);
    else
        feed_stream_fail(b->feed, r.stream,
                         "feeds that share the consumer can lose messages unseen: stop this feed, "
                         "and add \"" CLAIM "%08" PRIx32 " began=N\" to the description of %s, "
                         "where N is its delivered.stream_seq plus 1",
                         c->digest, c->name);
}

/* Creates or changes the consumer, with the stream's identity in its description. Takes `config`. A
 * server, an account and a stream may each limit the pending messages; the refusal ends with the
 * limit. */
static int config_write(const struct nats_consumer *c, struct nats_api *a, json_t *config)
{
    int e = 0;

    nats_identity_put(&c->stream, config);
    for (int refusals = 0; refusals <= 3; refusals++) {
        e = nats_api_ask_json(
            a, "CONSUMER.DURABLE.CREATE", c->name,
            json_pack("{s:s,s:O}", "stream_name", a->broker->topics->text, "config", config));
        if (nats_api_number(a, "error", "err_code") != JS_PENDING_EXCEEDED)
            break;
        const char *limit = strrchr(nats_api_text(a, "error", "description"), ' ') ?: "";

        json_object_set_new(config, "max_ack_pending", json_integer(strtoll(limit, NULL, 10)));
    }
    json_decref(config);
    if (e == 0)
        feed_wait(a->broker->feed, NULL, 0, clock_monotonic_ns() + CLAIM_WAIT_NS);
    return e;
}

/* Calls config_write() with a claim behind the description. */
static int claim_write(struct nats_consumer *c, struct nats_api *a, json_t *config, uint64_t began)
{
    const char *words = json_string_value(json_object_get(config, "description")) ?: "";

    assert(began > 0);
    json_object_set_new(config, "description",
                        json_sprintf("%s%s" CLAIM "%08" PRIx32 " began=%" PRIu64, words,
                                     words[0] != '\0' ? " " : "", c->digest, began));
    const int e = config_write(c, a, config);

    if (e == 0) {
        c->is_claimed = true;
        c->began = began;
    }
    return e;
}

/* Returns 0 if the last answer has no such time, or the year 1, which NATS gives for none. */
static uint64_t time_of(const struct nats_api *a, const char *group, const char *key)
{
    const char *text = nats_api_text(a, group, key);
    uint64_t ns;

    return text_time(text, strlen(text), &ns) == 0 ? ns : 0;
}

/* Is the consumer in the last answer, or a message, older than the stream claims to be? If the
 * server's time of creation is stable, old messages are the sign of a restore instead. */
static bool creation_has_moved(const struct nats_api *a, const struct stream *s)
{
    const uint64_t consumer_ns = time_of(a, NULL, "created");

    return (!s->identity.is_stable && s->oldest_ns != 0 && s->oldest_ns < s->created_ns) ||
           (consumer_ns != 0 && consumer_ns < s->created_ns);
}

/* Finds the stream's identity for the consumer in the last answer, and may ask another question.
 * Returns true if the consumer's description has to be updated. */
static bool identify(struct nats_consumer *c, struct nats_api *a, const struct stream *s)
{
    struct nats_identity kept;

    if (nats_identity_kept(a->answer, &s->identity, &kept)) {
        c->stream.name = kept.name;
        c->stream.from = kept.from;
        c->may_be_restored |= kept.created != s->identity.created;
        return kept.created != s->identity.created || kept.is_stable != s->identity.is_stable;
    }
    const bool is_outdated = nats_identity_parse(nats_api_text(a, "config", "description"), &kept);

    if (nats_api_number(a, "delivered", "consumer_seq") == 0) {
        if (s->consumers > 1)
            c->stream.name = nats_identity_shared_name(a, &s->identity);
    } else if (creation_has_moved(a, s)) { /* the name that it has reported under is unknown */
        c->stream.from = nats_api_number(a, "ack_floor", "stream_seq") + 1;
        c->may_be_restored = true;
    }
    /* A stable time of creation needs no copy. */
    return is_outdated || !s->identity.is_stable || c->stream.name != s->identity.name ||
           c->stream.from != 0;
}

/* Creates the consumer. It begins with the number `start`, or with the oldest if that is 0. */
static int create(struct nats_consumer *c, struct nats_api *a, const struct stream *s,
                  uint64_t start)
{
    json_t *config = json_pack("{s:s,s:I,s:s,s:i}", "durable_name", c->name, "ack_wait",
                               (json_int_t)(a->broker->timeout_ms * NS_PER_MS), "ack_policy",
                               "explicit", "max_ack_pending", PENDING_MAX);

    if (start != 0) {
        json_object_set_new(config, "deliver_policy", json_string("by_start_sequence"));
        json_object_set_new(config, "opt_start_seq", json_integer((json_int_t)start));
    }
    if (s->consumers > 0) /* so that a second reading closes the gaps of the first */
        c->stream.name = nats_identity_shared_name(a, &s->identity);
    return claim_write(c, a, config, start ?: s->oldest);
}

/* Goes on with the consumer in the last answer, and claims it if nobody has. */
static int adopt(struct nats_consumer *c, struct nats_api *a, const struct stream *s)
{
    const enum nats_owner owner = claim_read(c, a, &c->began);
    const uint64_t next = nats_api_number(a, "delivered", "stream_seq") + 1;
    const bool is_unused = nats_api_number(a, "delivered", "consumer_seq") == 0;

    if (strcmp(nats_api_text(a, "config", "ack_policy"), "explicit") != 0 ||
        *nats_api_text(a, "config", "filter_subject") ||
        nats_api_member(a, "config", "filter_subjects") ||
        json_is_true(nats_api_member(a, "config", "headers_only")))
        return nats_api_fail(a, "the consumer needs explicit acks, whole messages and no filter");
    json_t *config = json_incref(nats_api_member(a, NULL, "config"));
    const bool needs_update = identify(c, a, s);

    c->is_claimed = owner != OWNER_NOBODY;
    if (owner == OWNER_NOBODY)
        (void)claim_write(c, a, config, is_unused ? MAX(next, s->oldest) : next);
    else if (owner == OWNER_THIS_FEED && needs_update)
        (void)config_write(c, a, config);
    else
        json_decref(config);
    return 0;
}

/* Asks about the consumer that the feed's keys name, or about its sibling for these subjects. */
static int look_up(struct nats_consumer *c, struct nats_api *a, bool is_sibling)
{
    if (is_sibling)
        snprintf(c->name, sizeof c->name, "%s-%08" PRIx32, a->broker->group, c->digest);
    else
        snprintf(c->name, sizeof c->name, "%s", a->broker->group);
    return nats_api_ask(a, "CONSUMER.INFO", c->name, "");
}

/* Takes the named consumer unless another feed has it, or this feed has its sibling already. */
static int choose(struct nats_consumer *c, struct nats_api *a, const struct stream *s)
{
    int e = look_up(c, a, false);
    const enum nats_owner owner = claim_read(c, a, &c->began);
    /* A collector that makes no claims is reading, and its subjects are unknown. */
    const bool is_busy =
        owner == OWNER_NOBODY && c->digest != 0 && nats_api_number(a, NULL, "num_waiting") > 0;
    const bool has_position = is_busy && nats_api_number(a, "ack_floor", "consumer_seq") > 0;
    const uint64_t start = has_position ? nats_api_number(a, "ack_floor", "stream_seq") + 1 : 0;
    const bool is_taken = is_busy || owner == OWNER_OTHER_FEED;

    if (e == -EIO)
        return e;
    if (owner == OWNER_THIS_FEED)
        return adopt(c, a, s);
    if (is_taken || s->consumers > (e == 0 ? 1u : 0u)) {
        e = look_up(c, a, true);
        if (e != 0 && !is_taken)
            e = look_up(c, a, false);
    }
    if (e == -ENOENT && is_taken)
        report_info("feed_consumer",
                    "%s: the consumer %s may serve other subjects, so this feed creates %s, which "
                    "begins at message %" PRIu64,
                    feed_name(a->broker->feed), a->broker->group, c->name, start ?: s->oldest);
    if (e == -ENOENT)
        return create(c, a, s, start);
    return e < 0 ? e : adopt(c, a, s);
}

int nats_consumer_join(struct nats_consumer *c, struct nats_api *a)
{
    const struct stream s = {
        .identity = nats_identity_of_stream(a),
        .oldest = nats_api_number(a, "state", "first_seq") ?: 1,
        .consumers = nats_api_number(a, "state", "consumer_count"),
        .created_ns = time_of(a, NULL, "created"),
        .oldest_ns = time_of(a, "state", "first_ts"),
    };
    int e = -ESTALE;

    /* Of two claims at the same time, the later one stays. The other feed then chooses again. */
    for (int attempt = 0; attempt < 2 && e == -ESTALE; attempt++) {
        c->stream = s.identity;
        e = choose(c, a, &s);
        if (e == 0)
            e = nats_consumer_check(c, a);
    }
    if (e == 0)
        claim_report(c, a->broker);
    return e;
}

int nats_consumer_check(struct nats_consumer *c, struct nats_api *a)
{
    const int e = nats_api_ask(a, "CONSUMER.INFO", c->name, "");
    struct nats_identity kept;
    uint64_t began;
    const enum nats_owner owner = claim_read(c, a, &began);

    if (e < 0)
        return e;
    if (owner != (c->is_claimed ? OWNER_THIS_FEED : OWNER_NOBODY) || began != c->began) {
        nats_api_fail(a, "the subjects in the consumer's description have changed");
        return -ESTALE;
    }
    if (nats_identity_kept(a->answer, &c->stream, &kept) && kept.name != c->stream.name) {
        nats_api_fail(a, "the stream in the consumer's description has changed");
        return -ESTALE;
    }
    c->batch_max = nats_api_number(a, "config", "max_batch");
    c->bytes_max = nats_api_number(a, "config", "max_bytes");
    c->expires_ns_max = nats_api_number(a, "config", "max_expires");
    c->pending_max = nats_api_number(a, "config", "max_ack_pending");
    return 0;
}
