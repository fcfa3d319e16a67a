/*
 * engine.c - see engine.h.
 *
 * A follower and a leader go once through every event with memory in it, in the order of a node's
 * life and as consensus.c and fetch.c handle them, on a heap that knows what is allocated. The heap
 * only notes when memory is freed twice, so a wrong engine does no harm here.
 */
#include "cluster/raft/engine.h"

#include <assert.h>
#include <errno.h>
#include <raft.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define LIVE_MAX 256u
#define TERM     3u
#define SNAPSHOT 5u /* the follower's log begins behind it */

static_assert(TERM > 0 && SNAPSHOT > 0, "the engine takes 0 for none");

#if RAFT_VERSION_NUMBER != 2201
#error "libraft 0.22.1 is needed: the memory rules of other versions are not known here"
#endif

/* --- a heap that knows what is allocated --------------------------------------------------------
 */

struct heap {
    void *live[LIVE_MAX];
    unsigned n;
    bool stray; /* something was freed that was not allocated, or not any more */
};

static void *note(struct heap *h, void *p)
{
    assert(h->n <= LIVE_MAX);
    if (p == NULL || h->n == LIVE_MAX) {
        free(p);
        return NULL;
    }
    h->live[h->n++] = p;
    return p;
}

static bool is_live(const struct heap *h, const void *p)
{
    for (unsigned i = 0; i < h->n; i++) {
        if (h->live[i] == p)
            return true;
    }
    return false;
}

static bool forget(struct heap *h, const void *p)
{
    for (unsigned i = 0; i < h->n; i++) {
        if (h->live[i] == p) {
            h->live[i] = h->live[--h->n];
            return true;
        }
    }
    h->stray = h->stray || p != NULL;
    return false;
}

static void *heap_malloc(void *data, size_t size) { return note(data, malloc(size)); }
static void *heap_calloc(void *data, size_t n, size_t size) { return note(data, calloc(n, size)); }

static void heap_free(void *data, void *p)
{
    if (forget(data, p))
        free(p);
}

static void *heap_realloc(void *data, void *p, size_t size)
{
    if (p != NULL && !forget(data, p))
        return NULL;
    return note(data, realloc(p, size));
}

static void *heap_aligned_alloc(void *data, size_t alignment, size_t size)
{
    return note(data, aligned_alloc(alignment, size));
}

static void heap_aligned_free(void *data, size_t alignment, void *p)
{
    (void)alignment;
    heap_free(data, p);
}

/* --- the rules ----------------------------------------------------------------------------------
 */

struct trial {
    struct heap heap;
    struct raft raft;
    struct raft_update update;
    const char *broken; /* the first rule that does not hold */
};

static void expect(struct trial *t, bool holds, const char *rule)
{
    if (t->broken == NULL && (!holds || t->heap.stray))
        t->broken = rule;
}

static struct raft_configuration voters(unsigned n)
{
    struct raft_configuration c;
    char address[2] = "a";

    assert(n > 0 && n <= 26);
    raft_configuration_init(&c);
    for (unsigned i = 1; i <= n; i++, address[0]++)
        (void)raft_configuration_add(&c, i, address, RAFT_VOTER); /* seen by what comes of it */
    return c;
}

/* Returns whether the engine took the event and answers with what is wanted of memory. */
static bool step(struct trial *t, struct raft_event *event, unsigned wanted)
{
    const unsigned memory = RAFT_UPDATE_ENTRIES | RAFT_UPDATE_SNAPSHOT;

    assert((wanted & ~memory) == 0);
    memset(&t->update, 0, sizeof t->update);
    event->time = 1;
    event->capacity = UINT16_MAX;
    return raft_step(&t->raft, event, &t->update) == 0 && (t->update.flags & memory) == wanted;
}

static bool init(struct trial *t)
{
    if (raft_init(&t->raft, NULL, NULL, 1, "") != 0)
        return false;
    t->raft.tracer = NULL;
    raft_seed(&t->raft, 1);
    return true;
}

/* An entry behind `previous` from the leader, node 2. */
static void receive_entry(struct trial *t, uint64_t previous, bool known, const char *rule)
{
    struct raft_entry entry = { .term = TERM, .type = RAFT_COMMAND };
    struct raft_message message = { .type = RAFT_APPEND_ENTRIES,
                                    .server_id = 2,
                                    .server_address = "b",
                                    .append_entries = { .term = TERM,
                                                        .prev_log_index = previous,
                                                        .prev_log_term = TERM,
                                                        .entries = &entry,
                                                        .n_entries = 1 } };
    struct raft_event event = { .type = RAFT_RECEIVE, .receive = { &message } };
    void *batch = raft_malloc(8);
    bool ok;

    assert(t->broken == NULL && previous >= SNAPSHOT);
    entry.batch = entry.buf.base = batch;
    entry.buf.len = 8;
    ok = step(t, &event, known ? 0 : RAFT_UPDATE_ENTRIES);
    if (known) {
        expect(t, ok && !is_live(&t->heap, batch), rule);
    } else {
        expect(t, ok && t->update.entries.batch == &entry && is_live(&t->heap, batch), rule);
        raft_free(batch);
    }
}

static void receive_snapshot(struct trial *t)
{
    assert(t->broken == NULL && t->raft.state == RAFT_FOLLOWER);
    struct raft_message message = { .type = RAFT_INSTALL_SNAPSHOT,
                                    .server_id = 2,
                                    .server_address = "b",
                                    .install_snapshot = { .term = TERM,
                                                          .last_index = 20,
                                                          .last_term = TERM,
                                                          .conf_index = 20,
                                                          .conf = voters(3),
                                                          .data = { raft_malloc(8), 8 } } };
    struct raft_event event = { .type = RAFT_RECEIVE, .receive = { &message } };
    const struct raft_server *servers = message.install_snapshot.conf.servers;
    bool ok = step(t, &event, RAFT_UPDATE_SNAPSHOT);

    expect(t,
           ok && t->update.snapshot.metadata.configuration.servers == servers &&
               t->update.snapshot.chunk.base == message.install_snapshot.data.base &&
               is_live(&t->heap, t->update.snapshot.chunk.base),
           "a received snapshot's configuration and data come out with the update");
    if (t->broken != NULL)
        return;
    raft_free(t->update.snapshot.chunk.base);
    event = (struct raft_event){ .type = RAFT_PERSISTED_SNAPSHOT };
    event.persisted_snapshot.metadata = t->update.snapshot.metadata;
    event.persisted_snapshot.last = true;
    ok = step(t, &event, 0);
    expect(t, ok && t->raft.configuration.servers == servers,
           "a persisted snapshot's configuration becomes the engine's");
}

static void try_follower(struct trial *t)
{
    struct raft_snapshot_metadata from = {
        .index = SNAPSHOT, .term = TERM, .configuration = voters(3), .configuration_index = SNAPSHOT
    };
    struct raft_event event = {
        .type = RAFT_START,
        .start = { .term = TERM, .metadata = &from, .start_index = SNAPSHOT + 1 }
    };

    expect(t, step(t, &event, 0) && t->raft.configuration.servers == from.configuration.servers,
           "a start's configuration becomes the engine's");
    if (t->broken == NULL)
        receive_entry(t, SNAPSHOT, false, "received entries come out in the message's own array");
    event = (struct raft_event){ .type = RAFT_PERSISTED_ENTRIES };
    event.persisted_entries.index = SNAPSHOT + 1;
    expect(t, t->broken != NULL || step(t, &event, 0), "persisted entries are taken note of");
    if (t->broken == NULL)
        receive_entry(t, SNAPSHOT, true, "received entries that are known are freed by the engine");
    if (t->broken != NULL)
        return;
    event = (struct raft_event){ .type = RAFT_CONFIGURATION };
    event.configuration.index = SNAPSHOT;
    event.configuration.conf = voters(3);
    expect(t, step(t, &event, 0) && !is_live(&t->heap, event.configuration.conf.servers),
           "a committed configuration is the engine's to free");
    event = (struct raft_event){ .type = RAFT_SNAPSHOT };
    event.snapshot.metadata = (struct raft_snapshot_metadata){ .index = SNAPSHOT + 1,
                                                               .term = TERM,
                                                               .configuration_index = SNAPSHOT };
    event.snapshot.metadata.configuration = voters(3);
    expect(t,
           step(t, &event, 0) && !is_live(&t->heap, event.snapshot.metadata.configuration.servers),
           "a checkpoint's configuration is the engine's to free");
    if (t->broken == NULL)
        receive_snapshot(t);
}

/* A sole voter leads from its start on. */
static void try_leader(struct trial *t)
{
    struct raft_configuration alone = voters(1);
    struct raft_entry first = { .term = TERM, .type = RAFT_CHANGE }, entry = { .term = TERM };
    struct raft_event event = { .type = RAFT_START, .start = { .term = TERM, .start_index = 1 } };
    bool ok = raft_configuration_encode(&alone, &first.buf) == 0;

    raft_configuration_close(&alone);
    first.batch = first.buf.base;
    event.start.entries = &first;
    event.start.n_entries = 1;
    ok = ok && step(t, &event, 0) && t->raft.state == RAFT_LEADER;
    expect(t, ok && is_live(&t->heap, first.batch), "a start's entries stay the caller's");
    raft_free(first.batch);
    if (t->broken != NULL)
        return;
    entry.type = RAFT_COMMAND;
    entry.batch = t; /* nothing that could be freed */
    event = (struct raft_event){ .type = RAFT_SUBMIT, .submit = { &entry, 1 } };
    expect(t, step(t, &event, RAFT_UPDATE_ENTRIES) && t->update.entries.batch == &entry,
           "submitted entries come out in the caller's own array");
}

/* Returns the rule that does not hold, or NULL. */
static const char *run(void (*life)(struct trial *t))
{
    struct trial *t = calloc(1, sizeof *t);
    const char *broken = "there is memory for a trial";
    struct raft_heap heap = {
        .malloc = heap_malloc,
        .free = heap_free,
        .calloc = heap_calloc,
        .realloc = heap_realloc,
        .aligned_alloc = heap_aligned_alloc,
        .aligned_free = heap_aligned_free,
    };

    if (t == NULL)
        return broken;
    heap.data = &t->heap;
    raft_heap_set(&heap);
    if (init(t)) {
        life(t);
        raft_close(&t->raft, NULL);
        expect(t, t->heap.n == 0, "all that is the engine's is freed with it");
        broken = t->broken;
    }
    raft_heap_set_default();
    assert(t->heap.n <= LIVE_MAX);
    while (t->heap.n > 0)
        free(t->heap.live[--t->heap.n]);
    free(t);
    return broken;
}

int engine_check(char sentence[LOG_ERROR_BYTES])
{
    const char *broken = run(try_follower);

    if (broken == NULL)
        broken = run(try_leader);
    if (broken == NULL)
        return 0;
    snprintf(sentence, LOG_ERROR_BYTES,
             "the installed libraft is not the one that this build knows. Version 0.22.1 is needed "
             "(package libraft0), where this holds: %s",
             broken);
    return -ENOTSUP;
}
