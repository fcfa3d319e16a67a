/*
 * kafka_reader.c - reads topics as a member of a consumer group.
 *
 * This file drives librdkafka, and kafka_partition.c judges its answers. The library may never
 * move to another offset by itself, so an offset that it skips without an error had no message.
 */
#include <netdb.h>
#include <regex.h>
#include <sys/param.h>
#include <unistd.h>

#include "base/clock.h"
#include "collect/broker/kafka_partition.h"

/* clang-format off */
#define FUNCTIONS(F) \
    F(rd_kafka_assign) F(rd_kafka_commit) F(rd_kafka_committed) F(rd_kafka_conf_destroy) \
    F(rd_kafka_conf_new) F(rd_kafka_conf_set_error_cb) F(rd_kafka_conf_set_log_cb) F(rd_kafka_new) \
    F(rd_kafka_conf_set_offset_commit_cb) F(rd_kafka_conf_set_opaque) F(rd_kafka_consumer_close) \
    F(rd_kafka_conf_set_rebalance_cb) F(rd_kafka_conf_set_resolve_cb) F(rd_kafka_consumer_poll) \
    F(rd_kafka_destroy) F(rd_kafka_err2str) F(rd_kafka_get_watermark_offsets) F(rd_kafka_metadata) \
    F(rd_kafka_message_destroy) F(rd_kafka_message_errstr) F(rd_kafka_message_timestamp) \
    F(rd_kafka_metadata_destroy) F(rd_kafka_poll_set_consumer) F(rd_kafka_subscribe) \
    F(rd_kafka_topic_name) F(rd_kafka_topic_partition_list_add) \
    F(rd_kafka_topic_partition_list_copy) F(rd_kafka_topic_partition_list_destroy) \
    F(rd_kafka_topic_partition_list_find) F(rd_kafka_topic_partition_list_new) \
    F(rd_kafka_conf_set_closesocket_cb) F(rd_kafka_query_watermark_offsets) F(rd_kafka_topic_new) \
    F(rd_kafka_topic_destroy) F(rd_kafka_seek_partitions) F(rd_kafka_error_destroy) \
    F(rd_kafka_conf_set)
static struct { FUNCTIONS(LIBRARY_POINTER) } lib;
/* clang-format on */
static struct library library = { KAFKA_LIBRARY, FUNCTIONS(LIBRARY_NAME), .functions = &lib };
#define LIST(verb) lib.rd_kafka_topic_partition_list_##verb
#define ANSWER_MS  2000
#define OFFSETS_MS 10000
#define SKEW_NS    (60 * NS_PER_S) /* between the clocks of a partition's producers */
#define TOPICS_NS  (30 * NS_PER_S)
#define RETRY_NS   (5 * NS_PER_S)
#define WATCH_NS   (50 * NS_PER_MS)  /* a tenth of the library's pause after a failed fetch */
#define BLIND_NS   (450 * NS_PER_MS) /* two looks so far apart can have missed that pause */

#define ERR_LOG_TRUNCATION (-139) /* later versions of the library stop with it */

enum fetch_state {
    FETCH_STOPPED, /* its messages are ignored until the next assignment */
    FETCH_ASKED,   /* nothing has come since it began at `start` */
    FETCH_RUNNING,
};

/* The fetching of one partition. */
struct fetch {
    struct kafka_partition partition;
    enum fetch_state state;
    int64_t start;
    uint64_t stalled_ns; /* since then it owes a new message or the partition's end; or 0 */
    bool is_failing;
    bool is_unwatched; /* a fetch may have failed while the reader could not act on it */
};

struct reader {
    struct broker b;
    rd_kafka_t *consumer;
    rd_kafka_topic_partition_list_t *assigned; /* or NULL */
    struct fetch *fetch;                       /* one for each element of `assigned` */
    int fetches;
    /* The offsets to commit when the feed has settled up to `mark`, or NULL. */
    rd_kafka_topic_partition_list_t *due;
    uint64_t mark;
    uint64_t assign_ns, recommit_ns, watch_ns,
        topics_ns;       /* monotonic times at which these are due */
    uint64_t watched_ns; /* monotonic: the last look for failed fetches */
    uint64_t drained_ms; /* Unix time: all in the library's queue has come since then */
    _Atomic bool has_lost_connection; /* set by the library's threads */
    bool has_moved, is_up, is_broken;
};

static void forget(rd_kafka_topic_partition_list_t **list)
{
    if (*list != NULL)
        LIST(destroy)(*list);
    *list = NULL;
}

/* --- trouble of one partition or topic -------------------------------------------------------- */

/* Says why a partition does not work, or with NULL that it does. */
static void fetch_report(struct reader *k, struct fetch *f, const char *why)
{
    struct feed_range r;
    char ending[16];

    if (why == NULL && !f->is_failing)
        return;
    snprintf(ending, sizeof ending, "/%d", f->partition.number);
    broker_name(&k->b, &r, f->partition.topic, ending);
    f->is_failing = why != NULL;
    if (f->is_failing)
        broker_stream_fail(&k->b, r.stream, why);
    else
        feed_stream_recover(k->b.feed, r.stream);
}

/* Is it the topic of this name, or does it match a name that begins with ^ as a pattern? */
static bool topic_matches(const char *topic, const char *name)
{
    regex_t pattern;
    const int error = name[0] == '^' ? regcomp(&pattern, name, REG_EXTENDED | REG_NOSUB) : -1;

    if (error != 0)
        return strcmp(topic, name) == 0;
    const bool is_match = regexec(&pattern, topic, 0, NULL, 0) == 0;

    regfree(&pattern);
    return is_match;
}

/* Asks about a topic, or the first one that matches a pattern. Returns its number of partitions;
 * 0 with the reason in *why; or -EIO if no broker answers. */
static int partitions_count(struct reader *k, const char *name, rd_kafka_resp_err_t *why)
{
    rd_kafka_topic_t *topic =
        name[0] != '^' ? lib.rd_kafka_topic_new(k->consumer, name, NULL) : NULL;
    const struct rd_kafka_metadata *answer;
    const int error = lib.rd_kafka_metadata(k->consumer, topic == NULL, topic, &answer, ANSWER_MS);
    int n = 0;

    if (topic != NULL)
        lib.rd_kafka_topic_destroy(topic);
    if (error != 0)
        return -EIO;
    *why = RD_KAFKA_RESP_ERR_UNKNOWN_TOPIC_OR_PART;
    for (int i = 0; i < answer->topic_cnt && n == 0; i++) {
        if (!topic_matches(answer->topics[i].topic, name))
            continue;
        n = answer->topics[i].partition_cnt;
        *why = answer->topics[i].err ?: *why;
    }
    lib.rd_kafka_metadata_destroy(answer);
    return n;
}

/* Reports the topics that are unknown or forbidden. The library does not tell each member. */
static void topics_check(struct reader *k)
{
    k->topics_ns = clock_monotonic_ns() + TOPICS_NS;
    for (const struct yaml_node *name = k->b.topics; name != NULL; name = name->next) {
        rd_kafka_resp_err_t why = 0;
        bool is_assigned = false;
        struct feed_range r;

        for (int i = 0; i < k->fetches && !is_assigned; i++)
            is_assigned = topic_matches(k->fetch[i].partition.topic, name->text);
        const int n = is_assigned ? 1 : partitions_count(k, name->text, &why);

        if (n < 0)
            return;
        broker_name(&k->b, &r, name->text, "");
        if (n == 0)
            broker_stream_fail(&k->b, r.stream, lib.rd_kafka_err2str(why));
        else
            feed_stream_recover(k->b.feed, r.stream);
    }
}

static void on_error(rd_kafka_t *consumer, int error, const char *reason, void *arg)
{
    struct reader *k = arg;

    k->is_broken |= error == RD_KAFKA_RESP_ERR__FATAL;
    if (error == RD_KAFKA_RESP_ERR__ALL_BROKERS_DOWN)
        feed_connected(k->b.feed, k->is_up = false);
    else
        broker_fail(&k->b, reason);
}

/* --- the group's offsets ---------------------------------------------------------------------- */

/* Returns the next offsets with their notes, or NULL if no partition has one. */
static rd_kafka_topic_partition_list_t *offsets_list(const struct reader *k)
{
    rd_kafka_topic_partition_list_t *list = LIST(new)(k->fetches);

    for (int i = 0; i < k->fetches; i++) {
        const struct kafka_partition *p = &k->fetch[i].partition;
        char note[KAFKA_NOTE_BYTES];

        if (!kafka_partition_has_offset(p))
            continue;
        rd_kafka_topic_partition_t *one = LIST(add)(list, p->topic, p->number);

        kafka_note_write(&p->note, p->next, note);
        one->offset = p->next;
        one->metadata = strdup(note);
        one->metadata_size = one->metadata != NULL ? strlen(note) : 0;
    }
    if (list->cnt == 0)
        forget(&list);
    return list;
}

static void commit(struct reader *k)
{
    if (clock_monotonic_ns() >= k->recommit_ns) {
        k->recommit_ns = UINT64_MAX;
        k->has_moved = true;
    }
    while (k->due != NULL ? feed_settled(k->b.feed) >= k->mark : k->has_moved) {
        if (k->due != NULL)
            lib.rd_kafka_commit(k->consumer, k->due, true);
        forget(&k->due);
        k->due = k->has_moved ? offsets_list(k) : NULL;
        k->mark = feed_added(k->b.feed);
        k->has_moved = false;
    }
}

static void on_commit(rd_kafka_t *consumer, rd_kafka_resp_err_t error,
                      rd_kafka_topic_partition_list_t *list, void *arg)
{
    struct reader *k = arg;

    for (int i = 0; list != NULL && i < list->cnt && error == 0; i++)
        error = list->elems[i].err;
    if (error == 0)
        return;
    feed_error(k->b.feed, "the offsets are not committed: %s", lib.rd_kafka_err2str(error));
    k->recommit_ns = clock_monotonic_ns() + RETRY_NS; /* no further message may come */
}

/* Takes up a partition's offset from the group's answer. A partition that was added after the
 * group began is owed from offset 0, even if no member has seen it. */
static void fetch_place(struct reader *k, struct fetch *f,
                        const rd_kafka_topic_partition_list_t *answer)
{
    struct kafka_partition *p = &f->partition;
    const rd_kafka_topic_partition_t *own = LIST(find)(answer, p->topic, p->number);
    const rd_kafka_topic_partition_t *first = LIST(find)(answer, p->topic, 0);

    assert(own != NULL && first != NULL);
    if (own->err != 0) {
        fetch_report(k, f, lib.rd_kafka_err2str(own->err));
        return;
    }
    struct kafka_note note = kafka_note_read(own->metadata, own->metadata_size, own->offset);
    const int known =
        kafka_note_read(first->metadata, first->metadata_size, first->offset).partitions;
    const bool is_added = own->offset < 0 && known > 0 && p->number >= known;

    if (p->number == 0 && known <= 0)
        note.partitions = partitions_count(k, p->topic, &(rd_kafka_resp_err_t){ 0 });
    kafka_partition_place(p, is_added ? 0 : own->offset, &note);
}

/* Asks the group for the offsets that are not known yet. */
static void fetches_place(struct reader *k)
{
    rd_kafka_topic_partition_list_t *list = LIST(new)(k->fetches);

    for (int i = 0; i < k->fetches; i++) {
        const struct kafka_partition *p = &k->fetch[i].partition;

        if (p->state == KAFKA_UNPLACED && LIST(find)(list, p->topic, 0) == NULL)
            LIST(add)(list, p->topic, 0);
        if (p->state == KAFKA_UNPLACED && p->number != 0)
            LIST(add)(list, p->topic, p->number);
    }
    const rd_kafka_resp_err_t error =
        list->cnt > 0 ? lib.rd_kafka_committed(k->consumer, list, OFFSETS_MS) : 0;

    if (error != 0)
        on_error(k->consumer, RD_KAFKA_RESP_ERR__FATAL, lib.rd_kafka_err2str(error), k);
    for (int i = 0; i < k->fetches && error == 0; i++)
        if (k->fetch[i].partition.state == KAFKA_UNPLACED)
            fetch_place(k, &k->fetch[i], list);
    forget(&list);
}

/* --- where fetching begins -------------------------------------------------------------------- */

static struct fetch *fetch_find(const struct reader *k, const char *topic, int partition)
{
    const rd_kafka_topic_partition_t *p =
        k->assigned != NULL ? LIST(find)(k->assigned, topic, partition) : NULL;

    return p != NULL ? &k->fetch[p - k->assigned->elems] : NULL;
}

static void fetch_stop(struct reader *k, struct fetch *f, uint64_t pause_ns)
{
    f->state = FETCH_STOPPED;
    k->assign_ns = MIN(k->assign_ns, clock_monotonic_ns() + pause_ns);
}

/* Adds the partition, with the offset at which it begins again, to a list for the library. */
static void fetch_ask(struct fetch *f, rd_kafka_topic_partition_list_t *list)
{
    f->start = kafka_partition_restart(&f->partition);
    f->state = FETCH_ASKED;
    f->is_unwatched = false;
    f->stalled_ns = f->stalled_ns ?: clock_monotonic_ns();
    LIST(add)(list, f->partition.topic, f->partition.number)->offset = f->start;
}

/* Lets each partition go on where it is. The library cannot start a single one that has stopped. */
static void fetches_assign(struct reader *k)
{
    rd_kafka_topic_partition_list_t *list = LIST(new)(k->fetches);

    k->assign_ns = UINT64_MAX;
    fetches_place(k);
    k->watched_ns = clock_monotonic_ns();
    k->watch_ns = k->watched_ns + WATCH_NS;
    for (int i = 0; i < k->fetches; i++) {
        if (k->fetch[i].partition.state == KAFKA_UNPLACED)
            fetch_stop(k, &k->fetch[i], RETRY_NS);
        else
            fetch_ask(&k->fetch[i], list);
    }
    const rd_kafka_resp_err_t error = lib.rd_kafka_assign(k->consumer, list);

    if (error != 0)
        on_error(k->consumer, RD_KAFKA_RESP_ERR__FATAL, lib.rd_kafka_err2str(error), k);
    forget(&list);
}

/* Has the last fetch of the partition failed? The library hides errors such as a change of leader,
 * but keeps the log's start and end from the answer, which Kafka gives as -1 with an error.
 * Sets *low to that start, which is negative if it is unknown. */
static bool fetch_has_failed(const struct reader *k, const struct fetch *f, int64_t *low)
{
    int64_t high = 0;

    *low = -1;
    lib.rd_kafka_get_watermark_offsets(k->consumer, f->partition.topic, f->partition.number, low,
                                       &high);
    return *low == -1 && high == -1;
}

/* Notes failed fetches while the feed waits for the cluster, for the next fetches_check(). Without
 * these looks, each long wait would drop all messages that the library has fetched. */
static void reader_watch(void *arg)
{
    struct reader *k = arg;
    const uint64_t now_ns = clock_monotonic_ns();
    const bool is_late = now_ns > k->watched_ns + BLIND_NS;

    if (now_ns < k->watched_ns + WATCH_NS)
        return;
    assert(k->watch_ns <= now_ns); /* so the check comes before the next message */
    for (int i = 0; i < k->fetches; i++)
        k->fetch[i].is_unwatched |= is_late || fetch_has_failed(k, &k->fetch[i], &(int64_t){ 0 });
    k->watched_ns = now_ns;
}

/* Fetches the anchors again after a lost connection or a failed fetch, because the next broker
 * to answer may have other messages at the same offsets. It also does so for an unwatched
 * fetch, unless that would drop messages which only the library still has. */
static void fetches_check(struct reader *k)
{
    const bool doubts_all = atomic_exchange(&k->has_lost_connection, false);
    const bool is_late = clock_monotonic_ns() > k->watched_ns + BLIND_NS;
    rd_kafka_topic_partition_list_t *list = LIST(new)(0);

    for (int i = 0; i < k->fetches; i++) {
        struct fetch *f = &k->fetch[i];
        int64_t low;

        f->is_unwatched |= is_late;
        if (f->state != FETCH_RUNNING)
            continue;
        const bool has_failed = fetch_has_failed(k, f, &low);

        if (doubts_all || has_failed || (f->is_unwatched && low <= f->partition.next))
            fetch_ask(f, list);
        else if (f->is_unwatched)
            kafka_partition_unchecked(&f->partition);
        f->is_unwatched = false;
    }
    rd_kafka_error_t *error =
        list->cnt > 0 ? lib.rd_kafka_seek_partitions(k->consumer, list, ANSWER_MS) : NULL;

    for (int i = 0; i < list->cnt; i++)
        if (error != NULL || list->elems[i].err != 0)
            fetch_stop(k, fetch_find(k, list->elems[i].topic, list->elems[i].partition), 0);
    if (error != NULL)
        lib.rd_kafka_error_destroy(error);
    forget(&list);
    k->watched_ns = clock_monotonic_ns();
    k->watch_ns = k->watched_ns + WATCH_NS;
}

static void fetches_forget(struct reader *k)
{
    for (int i = 0; i < k->fetches; i++)
        fetch_report(k, &k->fetch[i], NULL);
    free(k->fetch);
    k->fetch = NULL;
    k->fetches = 0;
    k->assign_ns = UINT64_MAX;
    forget(&k->assigned);
    forget(&k->due);
}

/* The next owner of a partition reads again what has not settled by now. */
static void on_rebalance(rd_kafka_t *consumer, rd_kafka_resp_err_t error,
                         rd_kafka_topic_partition_list_t *list, void *arg)
{
    struct reader *k = arg;

    fetches_forget(k);
    if (error == RD_KAFKA_RESP_ERR__ASSIGN_PARTITIONS) {
        k->fetch = calloc((size_t)list->cnt + 1, sizeof *k->fetch);
        k->is_broken |= k->fetch == NULL;
    }
    if (k->fetch == NULL) {
        lib.rd_kafka_assign(consumer, NULL);
        return;
    }
    k->assigned = LIST(copy)(list);
    k->fetches = list->cnt;
    for (int i = 0; i < k->fetches; i++)
        k->fetch[i].partition = (struct kafka_partition){
            .broker = &k->b,
            .topic = k->assigned->elems[i].topic,
            .number = k->assigned->elems[i].partition,
        };
    k->topics_ns = 0;
    fetches_assign(k);
}

/* --- the library's answers -------------------------------------------------------------------- */

/* Without an anchor, only the start of the log can show another history. Returns false if fetching
 * has to begin again. */
static bool fetch_low_take(const struct reader *k, struct fetch *f, int64_t offset)
{
    int64_t low;
    const bool has_failed = fetch_has_failed(k, f, &low);

    if (has_failed && f->partition.note.low > 0)
        return false;
    return kafka_partition_low(&f->partition, MIN(low, offset)); /* it may have moved since */
}

/* Takes a message or the end of a partition. */
static void fetch_take(struct reader *k, struct fetch *f, const rd_kafka_message_t *m)
{
    struct kafka_partition *p = &f->partition;
    const struct kafka_message message = { m->offset, lib.rd_kafka_message_timestamp(m, NULL),
                                           m->key != NULL, m->payload, m->len };
    const bool is_repeated = m->err == 0 && p->state == KAFKA_CHECKING && m->offset < p->next;
    bool goes_on = true;

    assert(f->state != FETCH_STOPPED);
    if (p->note.anchor.offset < 0)
        goes_on = fetch_low_take(k, f, m->offset);
    if (goes_on)
        goes_on = m->err == 0 ? kafka_partition_take(p, &message)
                              : kafka_partition_end(p, m->offset, k->drained_ms);
    if (f->is_unwatched) /* the check is due before its next answer */
        k->watch_ns = MIN(k->watch_ns, clock_monotonic_ns());
    f->state = FETCH_RUNNING;
    if (!goes_on) {
        fetch_stop(k, f, 0);
    } else if (!is_repeated) {
        f->stalled_ns = 0;
        fetch_report(k, f, NULL);
        k->has_moved = true;
    }
}

/* The library has stopped at an offset that the broker does not have. Unlike messages, this error
 * stays in its queue when fetching begins again, so it may be about an earlier attempt. */
static void fetch_refused(struct reader *k, struct fetch *f, const rd_kafka_message_t *m)
{
    struct kafka_partition *p = &f->partition;
    int64_t low = -1, high;

    if (m->offset >= 0 && f->state == FETCH_ASKED && m->offset != f->start) {
        fetch_stop(k, f, 0);
        return;
    }
    const int error = lib.rd_kafka_query_watermark_offsets(k->consumer, p->topic, p->number, &low,
                                                           &high, ANSWER_MS);

    if (error != 0 || low < 0 || m->offset < 0) {
        fetch_report(k, f, lib.rd_kafka_message_errstr(m));
        fetch_stop(k, f, RETRY_NS);
        return;
    }
    kafka_partition_refused(p, m->offset, low);
    fetch_stop(k, f, 0);
    k->has_moved = true;
}

static void fetch_answer(struct reader *k, struct fetch *f, const rd_kafka_message_t *m)
{
    if (m->err == 0 || m->err == RD_KAFKA_RESP_ERR__PARTITION_EOF) {
        if (m->offset >= 0 && m->offset < INT64_MAX)
            fetch_take(k, f, m);
    } else if (m->err == RD_KAFKA_RESP_ERR__AUTO_OFFSET_RESET ||
               (int)m->err == ERR_LOG_TRUNCATION) {
        fetch_refused(k, f, m);
    } else {
        /* The library's own errors are negative. After a broker's, it asks for the same offset. */
        f->partition.may_skip |= m->err < RD_KAFKA_RESP_ERR__END;
        fetch_report(k, f, lib.rd_kafka_message_errstr(m));
    }
}

/* Returns false if nothing has come. */
static bool poll_one(struct reader *k, int ms)
{
    if (k->has_lost_connection || clock_monotonic_ns() >= k->watch_ns)
        fetches_check(k);
    rd_kafka_message_t *m = lib.rd_kafka_consumer_poll(k->consumer, ms);

    if (m == NULL)
        return false;
    const char *topic = m->rkt != NULL ? lib.rd_kafka_topic_name(m->rkt) : NULL;
    struct fetch *f = topic != NULL ? fetch_find(k, topic, m->partition) : NULL;
    /* An answer that may be from a new connection comes again behind the anchor. */
    const bool is_doubtful = f != NULL && f->state == FETCH_RUNNING && k->has_lost_connection;

    if (is_doubtful)
        fetches_check(k);
    else if (f != NULL && f->state != FETCH_STOPPED)
        fetch_answer(k, f, m);
    else if (m->err != 0 && (topic == NULL || m->partition < 0))
        on_error(k->consumer, m->err, lib.rd_kafka_message_errstr(m), k);
    lib.rd_kafka_message_destroy(m);
    return true;
}

/* Takes the answers that have come, and looks after the partitions. */
static void poll_round(struct reader *k)
{
    const uint64_t began_ms = clock_unix_ns() / NS_PER_MS;
    bool is_drained = false;

    for (int i = 0; i < 1000 && !is_drained && !k->is_broken; i++)
        is_drained = !poll_one(k, i == 0 ? BROKER_STEP_MS : 0);
    const uint64_t now_ns = clock_monotonic_ns();

    if (is_drained)
        k->drained_ms = began_ms;
    feed_wait(k->b.feed, NULL, 0, 0); /* or a refusal in the last message would spoil the ranges */
    for (int i = 0; i < k->fetches; i++) {
        struct fetch *f = &k->fetch[i];

        kafka_partition_pass(&f->partition);
        if (is_drained && k->is_up && !f->is_failing && f->stalled_ns != 0 &&
            now_ns > f->stalled_ns + k->b.timeout_ms * NS_PER_MS)
            fetch_report(k, f, "no broker serves this partition; it may have no leader");
    }
    /* An assignment drops the messages in the library's queue, so they get time to be taken. */
    if (now_ns >= k->assign_ns && (is_drained || now_ns - k->assign_ns > NS_PER_S))
        fetches_assign(k);
    if (now_ns >= k->topics_ns && k->is_up)
        topics_check(k);
}

/* --- the connection --------------------------------------------------------------------------- */

static int on_close(int fd, void *arg)
{
    struct reader *k = arg;

    k->has_lost_connection = true;
    return close(fd);
}

/* Without TLS, a broker on this machine may not lead to another machine. */
static int on_resolve(const char *node, const char *service, const struct addrinfo *hints,
                      struct addrinfo **list, void *arg)
{
    struct host h;

    if (node == NULL) {
        freeaddrinfo(*list);
        return 0;
    }
    return strcmp(node, "::1") == 0 || (host_read(&h, node, strlen(node)) == 0 && h.is_loopback)
               ? getaddrinfo(node, service, hints, list)
               : EAI_NONAME;
}

static int join(struct reader *k)
{
    char why[TARGET_ERROR_BYTES], timeout[16], beat[16];
    /* clang-format off */
    const char *const own[][2] = {
        { "group.id", k->b.group }, { "enable.auto.commit", "false" }, { "check.crcs", "true" },
        { "session.timeout.ms", timeout }, { "heartbeat.interval.ms", beat },
        { "auto.offset.reset", "error" }, { "enable.partition.eof", "true" },
        { "topic.metadata.refresh.interval.ms", "30000" },
        { "isolation.level", "read_committed" }, { "fetch.wait.max.ms", "100" }, { NULL } };
    /* clang-format on */
    rd_kafka_conf_t *conf = lib.rd_kafka_conf_new();

    snprintf(timeout, sizeof timeout, "%u", k->b.timeout_ms);
    snprintf(beat, sizeof beat, "%u", k->b.timeout_ms / 10);
    /* The timeouts and the assignments here are those of the classic protocol, which librdkafka
     * means to give up as its default. A version without this setting has no other protocol. */
    (void)lib.rd_kafka_conf_set(conf, "group.protocol", "classic", why, sizeof why);
    lib.rd_kafka_conf_set_opaque(conf, k);
    lib.rd_kafka_conf_set_log_cb(conf, NULL);
    lib.rd_kafka_conf_set_error_cb(conf, on_error);
    lib.rd_kafka_conf_set_offset_commit_cb(conf, on_commit);
    lib.rd_kafka_conf_set_rebalance_cb(conf, on_rebalance);
    lib.rd_kafka_conf_set_closesocket_cb(conf, on_close);
    if (!k->b.target->o->tls && !k->b.config.insecure)
        lib.rd_kafka_conf_set_resolve_cb(conf, on_resolve);
    if (kafka_settings(k->b.target, conf, own, why) < 0 ||
        (k->consumer = lib.rd_kafka_new(RD_KAFKA_CONSUMER, conf, why, sizeof why)) == NULL) {
        lib.rd_kafka_conf_destroy(conf);
        return broker_fail(&k->b, why);
    }
    rd_kafka_topic_partition_list_t *topics = LIST(new)(1);

    for (const struct yaml_node *n = k->b.topics; n != NULL; n = n->next)
        LIST(add)(topics, n->text, RD_KAFKA_PARTITION_UA);
    k->assign_ns = k->recommit_ns = UINT64_MAX;
    k->drained_ms = clock_unix_ns() / NS_PER_MS;
    lib.rd_kafka_poll_set_consumer(k->consumer);
    k->is_broken = lib.rd_kafka_subscribe(k->consumer, topics) != 0;
    forget(&topics);
    return k->is_broken ? broker_fail(&k->b, "a topic's name or pattern is invalid") : 0;
}

static void leave(struct reader *k)
{
    if (k->consumer == NULL)
        return;
    commit(k);
    lib.rd_kafka_consumer_close(k->consumer);
    fetches_forget(k);
    lib.rd_kafka_destroy(k->consumer);
    k->consumer = NULL;
}

static int reader_run(void *arg)
{
    const struct rd_kafka_metadata *answer;
    struct reader *k = arg;

    rollback_begin(&k->b.rollback, k->b.feed, SKEW_NS);
    while (feed_wait(k->b.feed, NULL, 0, 0) >= 0) {
        if (k->consumer == NULL && join(k) < 0)
            return -EINVAL;
        if (!k->is_up && lib.rd_kafka_metadata(k->consumer, 0, NULL, &answer, 1000) == 0) {
            lib.rd_kafka_metadata_destroy(answer);
            feed_connected(k->b.feed, k->is_up = true);
            for (int i = 0; i < k->fetches; i++) /* the outage was not a partition's fault */
                if (k->fetch[i].stalled_ns != 0)
                    k->fetch[i].stalled_ns = clock_monotonic_ns();
        }
        (void)rollback_tend(&k->b.rollback);
        poll_round(k);
        commit(k);
        if (k->is_broken) {
            leave(k);
            feed_back_off(k->b.feed, 1, 1000);
        }
    }
    return 0;
}

static void reader_close(void *arg)
{
    struct reader *k = arg;

    leave(k);
    broker_fini(&k->b);
    free(k);
}

static int reader_open(void **ret, struct feed *f, const char *file, const struct yaml_node *keys,
                       char error[YAML_ERROR_BYTES])
{
    struct reader *k = calloc(1, sizeof *k);

    if (k == NULL)
        return -ENOMEM;
    if (broker_init(&k->b, &library, f, file, keys, error) < 0) {
        reader_close(k);
        return -EINVAL;
    }
    *ret = k;
    return 0;
}

static const char *const reader_keys[] = { BROKER_KEYS, "tls", "sasl", NULL };
const struct feed_reader kafka_reader = {
    .keys = reader_keys,
    .can_wait = true,
    .open = reader_open,
    .run = reader_run,
    .close = reader_close,
    .watch = reader_watch,
};
