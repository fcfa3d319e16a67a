/*
 * count.c - runs the hot paths under callgrind, which counts their instructions: `count DIR`.
 *
 * check.sh starts it. The worker, the store and the indexer are the real ones. This thread plays
 * the kernel (fake_ring.h), the clients and the log, and its own work is not counted. Clocks and
 * random numbers are fixed, and only one thread runs at a time.
 *
 * Each path ends with a dump that is named "PATH EVENTS SHA256_BYTES". Valgrind lacks the
 * instructions for SHA-256, and their substitute would hide all else. So the bytes that are hashed
 * are counted in their place.
 */
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <valgrind/callgrind.h>

#include "base/text.h"
#include "audit/tree/merkle.h"
#include "base/clock.h"
#include "base/crypto/event_keys.h"
#include "base/protobuf/wire.h"
#include "cli/generate/generate.h"
#include "cli/print/event_line.h"
#include "cluster/read/pack_segments.h"
#include "cluster/wire/peer_frame.h"
#include "net/frame.h"
#include "schema/schemas.h"
#include "store/event_out.h"
#include "store/gaps/feed_producers.h"
#include "store/state/apply.h"
#include "query/index/make.h"
#include "query/index/stripes.h"
#include "tests/instructions/fake_ring.h"
#include "tests/instructions/wrap.h"
#include "tests/lib/http_rig.h"
#include "tests/lib/pack_rig.h"
#include "tests/lib/sample.h"

#define EVENT_BYTES  128u
#define BATCH_EVENTS 200u
#define ROUND_FRAMES 7u /* fill a block */
#define SAMPLES      64u
#define TABLE_KEYS   65536u /* of the dedupe index, so that it is full before it is counted */
#define CONNECTIONS  16u
#define TURN_NS      (100 * NS_PER_US)

enum part { NOTHING, WORKER, ADMISSION, STORE, INDEXER, TREE, PACKER, PRINTER };

static enum part counted;
static thread_local bool counting;
static uint64_t now_ns = NS_PER_S, sha256_bytes, last_index, next_id, decided, accepted, sends,
                ranges;
static struct cluster_app app;
static struct store *store;
static struct feed_producers feed_producers;

static void check(bool ok, const char *what)
{
    if (ok)
        return;
    fprintf(stderr, "count: %s\n", what);
    exit(1);
}

/* --- counting --------------------------------------------------------------------------------- */

/* The calling thread begins or ends work of that part. */
static void work(enum part part, bool begins)
{
    if (counting != (begins && part == counted)) {
        counting = !counting;
        CALLGRIND_TOGGLE_COLLECT;
    }
}

void fake_ring_on_turn(bool begins) { work(WORKER, begins); }

static void report(const char *path, uint64_t events)
{
    char name[100];

    snprintf(name, sizeof name, "%s %ju %ju", path, (uintmax_t)events, (uintmax_t)sha256_bytes);
    CALLGRIND_DUMP_STATS_AT(name);
    sha256_bytes = 0;
}

WRAP(void, sha256, (uint8_t * ret, const void *a, size_t a_bytes, const void *b, size_t b_bytes))
{
    const bool was = counting;

    sha256_bytes += was ? a_bytes + b_bytes : 0;
    work(counted, false);
    __real_sha256(ret, a, a_bytes, b, b_bytes);
    work(counted, was);
}

WRAP(int, clock_gettime, (clockid_t id, struct timespec *ret))
{
    *ret = clock_timespec(id == CLOCK_REALTIME ? SAMPLE_TIME_NS + now_ns : now_ns);
    return 0;
}

WRAP(ssize_t, getrandom, (void *ret, size_t bytes, unsigned flags))
{
    memset(ret, 0x5a, bytes);
    return (ssize_t)bytes;
}

/* --- the cluster's part ----------------------------------------------------------------------- */

static void on_settings(void *arg, const struct settings *s) {}

static void store_begin(const char *dir)
{
    static char path[300];
    const struct store_config config = { .dir = path,
                                         .dedupe_memory_bytes_max = 256 << 20,
                                         .dedupe_table_keys_max = TABLE_KEYS,
                                         .on_settings = on_settings };
    uint64_t covered;

    snprintf(path, sizeof path, "%s/dedupe", dir);
    check(store_init(&store, &config) == 0, "no store");
    store_app(store, &app);
    check(app.open(app.arg, (const uint8_t[16]){ 1 }, 0, &covered) == 0, "no dedupe index");
    app.opened(app.arg);
}

/* Does what the cluster thread does with the events of a block, and commits it at once. */
static void admit(struct block *b)
{
    int left;

    work(ADMISSION, true);
    left = app.ready(app.arg, b->events) == 0 ? app.admit(app.arg, b, last_index + 1) : -1;
    check(left >= 0, "a block was not admitted");
    if ((uint32_t)left < b->events)
        block_reseal(b, http_rig.cluster.scratch);
    if (left > 0) {
        b->write.record.index = b->index = ++last_index;
        b->write.record.term = b->term = FAKE_TERM;
        b->write.record.time_ns = clock_unix_ns();
        check(app.apply(app.arg, &b->write.record, block_payload(b), APPLY_OURS) == 0,
              "not applied");
    }
    work(ADMISSION, false);
    decided += b->events;
    ranges += b->ranges;
    accepted += (uint32_t)left;
}

static void turn(void)
{
    struct cluster_link *link = &http_rig.cluster.link;

    now_ns += TURN_NS;
    sends += fake_ring_turn();
    for (struct block *b; (b = ring_pop(&link->submit)) != NULL;) {
        admit(b);
        check(ring_push(&link->answer, b), "a ring is full");
    }
    work(STORE, true);
    while (store_do_work(store) > 0) {
    }
    work(STORE, false);
}

/* Turns until so many events are decided, and the worker has had the time to answer. */
static void turn_until(uint64_t events)
{
    for (unsigned i = 0; decided < events; i++) {
        check(i < 1000, "the worker has refused or lost events");
        turn();
    }
    turn();
    turn();
}

/* --- the clients ------------------------------------------------------------------------------ */

static int stream, tracked, http[CONNECTIONS];

static uint64_t next_time_ns(void) { return SAMPLE_TIME_NS + next_id * NS_PER_US; }

/* nanopb is slow under valgrind, so trades are copies of a few, with new ids and times. */
static size_t trade_make(uint8_t *to)
{
    static uint8_t sample[SAMPLES][EVENT_BYTES];
    const uint64_t n = next_id % SAMPLES, time_ns = next_time_ns(), sample_ns = SAMPLE_TIME_NS;
    uint8_t *id, *time;

    if (sample[n][0] == 0)
        sample_event(sample[n], EVENT_BYTES,
                     &(struct sample){
                         .type = 1, .n = n, .time_ns = sample_ns, .bytes_exact = EVENT_BYTES });
    memcpy(to, sample[n], EVENT_BYTES);
    id = memmem(to, EVENT_BYTES, "1-000000", 8);
    time = memmem(to, EVENT_BYTES, &sample_ns, sizeof sample_ns);
    check(id != NULL && time != NULL, "a sample has another form");
    memcpy(id, &next_id, sizeof next_id);
    memcpy(time, &time_ns, sizeof time_ns);
    next_id++;
    return EVENT_BYTES;
}

/* Two messages of 12 fields: one has only scalars, and one a time, a message, a list and a map. */
// clang-format off
#define SCHEMA(type, name, last_fields)                                                            \
    #type "\0{\"revision\":1,\"type\":" #type ",\"name\":\"" name "\",\"message\":\"M\","          \
    "\"reading\":1,\"ids\":40,\"id\":0,\"enums\":[{\"NONE\":0,\"BUY\":1}],\"fields\":["            \
    "[0,1,\"account\",9,0,2],[0,2,\"order\",9,0,4],[0,3,\"side\",14,0,6,0,0,1],"                   \
    "[0,4,\"qty\",3,0,8],[0,5,\"price\",1,0,10],[0,6,\"final\",8,0,12],[0,11,\"trader\",13,1,14]," \
    "[0,12,\"note\",9,0,16]," last_fields "]}\0"
#define BODY(middle)                                                                               \
    "0a044143433112076f313233343536180120dc0b2900000000007067403001" middle "580762016e"

static const char schemas[] =
    SCHEMA(64, "flat", "[0,7,\"sent\",3,0,18],[0,8,\"venue\",9,0,20],[0,9,\"fee\",1,0,22],"
           "[0,10,\"desk\",9,0,24]")
    SCHEMA(65, "nested", "[0,7,\"sent\",10,1,18],[0,8,\"leg\",11,1,20],[10,1,\"venue\",9,0,22],"
           "[10,2,\"price\",1,0,24],[0,9,\"fills\",17,2,26],[0,10,\"tags\",11,3,28],"
           "[14,1,\"key\",9,0,30],[14,2,\"value\",9,0,32]");
static const char *const bodies[] = { /* in hexadecimal */
    BODY("38959abbdac2f0d6eb184204584e415349000000000000d03f52086571756974696573"),
    BODY("3a0b08a0f1a3d90610c08c9245420f0a04584e4153110000000000686740"
         "4a020203520a0a046465736b12026431")
};
// clang-format on
static unsigned own_type; /* of the events in frames; 0: they are trades */

/* Its source is as long as it takes to have the size of a trade. */
static size_t message_make(uint8_t *to)
{
    const char *hex = bodies[own_type - SETTINGS_CUSTOM_MIN];
    uint8_t body[EVENT_BYTES], *at = wire_put_number(to, sluice_v1_Event_type_tag, own_type);
    const int bytes = (int)text_hex(hex, strlen(hex), body, sizeof body);
    const int source_bytes = (int)EVENT_BYTES - 33 - bytes;

    check(source_bytes > 0, "a body is too long");
    at += sprintf((char *)at, "\x12%c%*s\x1a\x08", source_bytes, source_bytes, "s");
    at = mempcpy(at, &next_id, sizeof next_id);
    at = wire_put_fixed64(at, sluice_v1_Event_timestamp_ns_tag, next_time_ns());
    at += sprintf((char *)at,
                  "\x2a\x04"
                  "AAPL%c%c\x12%c",
                  sluice_v1_Event_custom_tag << 3 | WIRE_LENGTH, bytes + 2, bytes);
    check(mempcpy(at, body, (size_t)bytes) == to + EVENT_BYTES, "an event has another size");
    next_id++;
    return EVENT_BYTES;
}

static void send_all(int fd, const uint8_t *data, size_t bytes)
{
    size_t at = fake_ring_receive(fd, data, bytes);

    while (at < bytes) {
        turn();
        at += fake_ring_receive(fd, data + at, bytes - at);
    }
}

static void connect_all(void)
{
    const sluice_v1_Hello with_run = { .protocol = 1, .producer = "count", .run = 1ull << 40 };
    uint8_t hello[256];

    (void)rig_tcp(&http_rig, false);
    stream = fake_ring_accept();
    (void)rig_tcp(&http_rig, false);
    tracked = fake_ring_accept();
    for (unsigned i = 0; i < CONNECTIONS; i++) {
        (void)http_connect();
        http[i] = fake_ring_accept();
    }
    turn();
    send_all(stream, hello, rig_hello(hello, 1, NULL));
    send_all(tracked, hello, (size_t)frame_put_hello(hello, sizeof hello, &with_run));
    turn_until(0);
}

static uint64_t send_frames(int fd, unsigned n, unsigned events)
{
    static uint8_t batch[BATCH_EVENTS * (FRAME_EVENT_HEAD_MAX + EVENT_BYTES)], frames[1 << 19];
    size_t bytes = 0;

    for (unsigned f = 0; f < n; f++) {
        size_t at = 0;

        for (unsigned i = 0; i < events; i++) {
            at += (size_t)frame_put_event_head(batch + at, sizeof batch - at, EVENT_BYTES);
            at += own_type != 0 ? message_make(batch + at) : trade_make(batch + at);
        }
        bytes += rig_batch_frame(frames + bytes, sizeof frames - bytes, next_id, batch, at);
    }
    send_all(fd, frames, bytes);
    return n * events;
}

/* A round sends events, and returns their number. */
static uint64_t round_of_frames(void) { return send_frames(stream, ROUND_FRAMES, BATCH_EVENTS); }
static uint64_t round_of_singles(void) { return send_frames(stream, 256, 1); }
static uint64_t round_of_tracked_singles(void) { return send_frames(tracked, 256, 1); }

static uint64_t round_of_datagrams(void)
{
    uint8_t event[EVENT_BYTES];

    for (unsigned t = 0; t < 16; t++) {
        for (unsigned i = 0; i < 32; i++)
            fake_ring_datagram(event, trade_make(event));
        turn();
    }
    return 16 * 32;
}

static void post(int fd, unsigned events)
{
    static char body[1 << 17], request[sizeof body + 256];
    int bytes = 0;

    for (unsigned i = 0; i < events; i++, next_id++)
        bytes +=
            sprintf(body + bytes,
                    "{\"type\":\"trade\",\"source\":\"feed-a\",\"id\":\"T-%07u\",\"timestamp\":%ju,"
                    "\"symbol\":\"AAPL\",\"price\":187.%02u,\"size\":100,\"venue\":\"XNAS\"}\n",
                    (unsigned)next_id, (uintmax_t)next_time_ns(), (unsigned)next_id % 100);
    bytes = sprintf(request,
                    "POST /ingest HTTP/1.1\r\nHost: localhost\r\n" NDJSON
                    "Content-Length: %d\r\n\r\n%s",
                    bytes, body);
    send_all(fd, (const uint8_t *)request, (size_t)bytes);
}

static uint64_t round_of_lines(void)
{
    post(http[0], 500);
    return 500;
}

static uint64_t round_of_requests(void)
{
    for (unsigned i = 0; i < CONNECTIONS; i++)
        post(http[i], 1);
    return CONNECTIONS;
}

/* --- the paths -------------------------------------------------------------------------------- */

/* The first round is not counted, because it touches what all later ones use. Duplicates are the
 * events of the path before. */
static void count_rounds(const char *path, enum part part, uint64_t (*round)(void), unsigned rounds,
                         bool duplicates)
{
    const uint64_t decided_before = decided, accepted_before = accepted, sends_before = sends;
    uint64_t sent = 0, first = 0;

    for (unsigned i = 0; i <= rounds; i++) {
        counted = i == 0 ? NOTHING : part;
        sent += round();
        turn_until(decided_before + sent);
        first = i == 0 ? sent : first;
    }
    check(accepted - accepted_before == (duplicates ? 0 : sent), "the verdicts are wrong");
    check(round == round_of_datagrams || sends - sends_before > rounds, "receipts are missing");
    report(path, sent - first);
}

static void count_index(const char *dir)
{
    const int fd = open(dir, O_RDONLY | O_DIRECTORY);
    struct index_maker maker = { 0 };
    struct file_pace pace = { .piece_bytes = 1u << 20 };
    struct sealed_list list;
    struct index *index;

    check(fd >= 0 && sealed_list_read(&list, fd) == 0 && list.n == 1, "no sealed segment");
    work(counted = INDEXER, true);
    check(index_make(fd, &list.at[0], &maker, &index) == 0, "no index was made");
    work(INDEXER, false);
    report("index", index->header.events);
    work(INDEXER, true);
    check(index_append_stripes(fd, &list.at[0], index->header, memfd_create("index", 0), &pace) ==
              0,
          "no stripes were made");
    work(INDEXER, false);
    report("index_stripes", index->header.events);
}

/* The lanes use AVX2 here, so they are counted as instructions. */
static void count_tree(const char *dir)
{
    struct log_reader *reader;
    struct log_record r;
    const void *payload;
    struct frontier f;

    check(log_reader_open(&reader, dir) == 0, "no log");
    frontier_init(&f, 1);
    while (f.size < 10000) {
        check(log_reader_get(reader, f.index + 1, NULL, LOG_RECORD_BYTES_MAX, &r, &payload) == 0,
              "no record");
        work(counted = TREE, true);
        check(frontier_advance(&f, &r, payload) == 0, "no block");
        work(TREE, false);
    }
    report("tree_hashes", f.size);
    log_reader_close(reader);
}

static void count_pack(const char *dir)
{
    struct buffer bytes = { 0 };
    const struct byte_sink sink = byte_sink_memory(&bytes);
    char error[PACK_ERROR_BYTES];
    struct byte_source source;
    struct pack_range range;
    struct pack_writer *w;
    struct pack *pack;
    struct disk *d;
    uint64_t last;

    check(disk_real_open_beside(&d, dir) == 0, "no log");
    work(counted = PACKER, true);
    check(pack_writer_open(&w, &sink, PACK_RIG_KEY, NULL, error) == 0, error);
    pack_writer_use_stripes(w, 0);
    check(pack_segments(w, d, 1, UINT64_MAX, 0, NULL, NULL, &last) == 0 &&
              pack_writer_finish(w, &range) == 0,
          "no pack was made");
    work(PACKER, false);
    report("pack_frames", range.events);
    source = byte_source_memory(bytes.data, bytes.bytes, "the pack");
    work(PACKER, true);
    check(pack_open(&pack, &source, NULL, error) == 0 && pack_verify(pack, &source, error) == 0,
          error);
    work(PACKER, false);
    report("pack_check", range.events);
}

/* What `sluice tail --json` makes of a node's responses, for generated events. */
static void count_tail(void)
{
    static uint8_t event[GENERATE_EVENT_BYTES_MAX], frame[2 * sizeof event];
    const uint32_t events = 1000;
    const struct log_record record = { .index = 4711, .time_ns = SAMPLE_TIME_NS };
    const struct block_header header = {
        .node = 1, .region = 1, .events = events, .receive_time_ns = SAMPLE_TIME_NS
    };
    struct generate_options o;
    struct generate *g;

    generate_options_init(&o);
    o.time_from_ns = SAMPLE_TIME_NS;
    check(generate_open(&g, &o) == 0 && freopen("/dev/null", "w", stdout),
          "no generator or output");
    for (uint32_t slot = 0; slot < events; slot++) {
        const struct block_desc desc = { .bytes = (uint16_t)generate_event(g, slot, event) };
        struct admin_response response;
        struct event_out out;
        uint64_t bytes = 0;
        uint8_t *to;

        event_out_make(&out, &record, &header, &desc, slot, event);
        const struct admin_event e = { .event_bytes = event_out_bytes(&out),
                                       .index = record.index,
                                       .slot = slot };
        struct wire w = wire_init(frame, sizeof frame);

        check(admin_response_event(frame, sizeof frame, false, &e, &to) > 0 &&
                  wire_varint(&w, &bytes),
              "no response");
        event_out_write(&out, to);
        work(counted = PRINTER, true);
        check(admin_response_decode(&response, w.at, bytes) == 0 &&
                  event_line_print(&response, true) == 0,
              "an event was not printed");
        work(PRINTER, false);
    }
    report("tail_json", events);
    generate_close(g);
}

int main(int argc, char **argv)
{
    char log[300];

    check(argc == 2 && RUNNING_ON_VALGRIND, "start it with `make instructions`");
    if (event_keys_best() != EVENT_KEYS_AVX2)
        return 77;
    snprintf(log, sizeof log, "%s/log", argv[1]);
    /* The ring is a fake one, so it works even where the kernel refuses io_uring. */
    check(setenv("SLUICE_TEST_ENGINE", io_engine_name(IO_ENGINE_URING), 1) == 0, "no memory");
    rig_init(&http_rig);
    rig_set(&http_rig, "type.flat", "64");
    rig_set(&http_rig, "type.nested", "65");
    check(schemas_publish(schemas, sizeof schemas - 1) == 0, "no schemas");
    http_rig.feed_producers = &feed_producers;
    http_listen();
    store_begin(argv[1]);
    CALLGRIND_START_INSTRUMENTATION;
    check(worker_start(http_rig.worker, (const uint8_t[16]){ 1 }, (const uint8_t[16]){ 2 }) == 0,
          "no worker");
    fake_ring_begin();
    connect_all();
    count_rounds("worker_tcp_batch", WORKER, round_of_frames, 4, false);
    count_rounds("worker_udp_single", WORKER, round_of_datagrams, 4, false);
    count_rounds("worker_json_lines", WORKER, round_of_lines, 4, false);
    count_rounds("worker_http_single", WORKER, round_of_requests, 32, false);
    count_rounds("dedupe_files", STORE, round_of_frames, 48, false);
    count_rounds("admit_new", ADMISSION, round_of_frames, 4, false);
    next_id -= (4 + 1) * ROUND_FRAMES * BATCH_EVENTS;
    count_rounds("admit_duplicate", ADMISSION, round_of_frames, 4, true);
    own_type = 64;
    count_rounds("worker_tcp_flat_message", WORKER, round_of_frames, 4, false);
    own_type = 65;
    count_rounds("worker_tcp_nested_message", WORKER, round_of_frames, 4, false);
    own_type = 0;
    count_rounds("worker_tcp_single", WORKER, round_of_singles, 4, false);
    http_rig.cluster.link.common.writes = PEER_VERSION_CRASHES;
    count_rounds("worker_tcp_tracked_single", WORKER, round_of_tracked_singles, 4, false);
    check(ranges > 0, "the client is not tracked");
    count_index(log);
    count_tree(log);
    count_pack(log);
    count_tail();
    return 0;
}
