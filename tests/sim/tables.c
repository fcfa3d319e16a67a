/*
 * tables.c - in some runs, each node has the daemon's job `table`, which writes the Iceberg table
 * to the store of bucket.c: beside the archive, or in a place of its own. The operator asks for a
 * rebuild now and then. The rows are read from the data files (parquet.c). Checked:
 *
 *   - after each commit that changes files, the table has each event of its writer's log once, from
 *     the log's beginning up to the table's position, and no other row in that range or after it
 *   - T1: no node begins a step of its writer while another one of its epoch has a lease
 *   - T2: a writer's log has the position that the last writer of its epoch has committed
 *   - it lacks exactly the events of the withdrawals that it names, and in the end those of the log
 *   - after the faults, the leader's table catches up, and no member has a problem
 *   - then it has exactly the events of the newest log, and none that retention has removed, and
 *     `table verify` finds no difference on any member
 *
 * No node indexes its segments here, so all risk scores are unknown.
 */
#include "tests/sim/sim.h"
#include "tests/sim/withdrawals.h"

#include <errno.h>
#include <inttypes.h>
#include <string.h>
#include <sys/param.h>

#include "archive/access.h"
#include "base/text.h"
#include "query/index/scores.h"
#include "query/index/state.h"
#include "table/lease.h"
#include "table/progress.h"
#include "table/table.h"
#include "table/verify.h"
#include "tests/sim/bucket.h"

struct row {
    uint64_t epoch, index, slot, time_ns;
};

static struct table *tables[NODES + 1];
static const struct lease *leases[NODES + 1];
static uint64_t committed_up_to[PLACE_NUMBERS], committed_in_epoch[PLACE_NUMBERS];

/* --- risk scores ------------------------------------------------------------------------------ */

static int take_unknown(struct risk_lookup *l, const struct log_record *record, const void *payload,
                        uint8_t *scores)
{
    if (record->type == LOG_EVENTS)
        memset(scores, RISK_UNKNOWN, ((const struct block_header *)payload)->events);
    return 0;
}

static void close_unknown(struct risk_lookup *l) {}

WRAP(scores_open);
int __wrap_scores_open(struct risk_lookup **ret, const struct scores_log *log, uint64_t index)
{
    static struct risk_lookup unknown = { take_unknown, close_unknown };

    *ret = &unknown;
    return 0;
}

WRAP(state_log_origin);
uint64_t __wrap_state_log_origin(int dir) { return 1; }

WRAP(scores_hold);
struct risk_lookup *__wrap_scores_hold(const struct risk_lookup *lookup) { return NULL; }

/* --- the nodes -------------------------------------------------------------------------------- */

static type_name_fn no_type_names(void *arg) { return NULL; }

static enum place_number place_of(const struct sim_node *n)
{
    return sim.table_is_apart ? PLACE_TABLE : n->place;
}

void tables_start(struct sim_node *n)
{
    struct config_table *c = &n->config.table;
    char why[BUCKET_WHY_BYTES] = "no memory";

    if (!sim.has_table)
        return;
    snprintf(c->url, sizeof c->url, "s3://simulated/%d", place_of(n));
    c->delay_s_max = (uint32_t)between(1, 6);
    c->compact_after_s = (uint32_t)between(2, 10);
    c->snapshot_age_s_max = (uint32_t)between(2, 20);
    c->memory_bytes_max = 4u << 20;
    if (table_start(&tables[number_of(n)],
                    &(struct table_config){ &n->config, n->c, n->store, n->log_dir, no_type_names,
                                            NULL, n->consumers, n->access->bucket, NULL },
                    why) < 0)
        violation("node %u cannot start its table: %s", number_of(n), why);
}

void tables_stop(struct sim_node *n)
{
    leases[number_of(n)] = NULL;
    table_close(tables[number_of(n)]);
    tables[number_of(n)] = NULL;
}

void tables_ask_rebuild(struct sim_node *n)
{
    static sluice_v1_TableResponse answer;
    const sluice_v1_TableRequest request = { .kind = sluice_v1_TableRequest_Kind_REBUILD };
    char why[BUCKET_WHY_BYTES] = "";

    machine_enter(n);
    if (table_answer(tables[number_of(n)], &request, &answer, why) == 0)
        why[0] = '\0';
    trace("node %u is asked to rebuild the table: %s", number_of(n), why[0] ? why : "it will");
}

/* --- leases ----------------------------------------------------------------------------------- */

WRAP(lease_start);
int __wrap_lease_start(struct lease *l, struct cluster *cluster, struct job *table_job)
{
    leases[number_of(sim.current)] = l;
    return __real_lease_start(l, cluster, table_job);
}

static bool has_lease(struct sim_node *n, uint64_t epoch)
{
    const struct lease *l = leases[number_of(n)];

    return l != NULL && !n->is_dying && !l->is_over && machine_monotonic_ns(n) < l->until_ns &&
           l->answer.term >> CLUSTER_EPOCH_SHIFT == epoch;
}

/* Node 0 runs on a restored log, and is of another cluster. */
WRAP(writer_step);
bool __wrap_writer_step(struct writer *w, const struct writer_moment *moment)
{
    struct sim_node *n = sim.current;

    for (unsigned i = 1; n != sim.node && has_lease(n, moment->epoch) && i <= sim.nodes; i++) {
        if (&sim.node[i] != n && has_lease(&sim.node[i], moment->epoch))
            violation("T1: node %u writes the table, and node %u has a lease", number_of(n), i);
    }
    if (n != sim.node && has_lease(n, moment->epoch) &&
        committed_in_epoch[place_of(n)] == moment->epoch &&
        cluster_history(n->c) == moment->history && !n->c->fenced && !n->c->repairing &&
        cluster_commit_index(n->c) < committed_up_to[place_of(n)])
        violation("T2: node %u writes the table, which is ahead of its log", number_of(n));
    return __real_writer_step(w, moment);
}

/* --- rows ------------------------------------------------------------------------------------- */

static void read_rows(struct stored *s, size_t n)
{
    uint64_t *value = calloc(n, sizeof *value);

    if (value == NULL || (s->rows = calloc(n, sizeof *s->rows)) == NULL)
        violation("no memory");
    parquet_read(s->data, s->object.bytes, "time_ns", value, n);
    for (size_t i = 0; i < n; i++)
        s->rows[i].time_ns = value[i];
    parquet_read(s->data, s->object.bytes, "ingestion_id", value, n);
    for (struct row *r = s->rows; r < s->rows + n; r++) {
        const char *text = (const char *)(uintptr_t)value[r - s->rows];
        char id[POSITION_TEXT_BYTES];
        uint32_t bytes;

        memcpy(&bytes, text, sizeof bytes);
        memcpy(id, text + sizeof bytes, bytes = MIN(bytes, sizeof id - 1));
        id[bytes] = '\0';
        if (sscanf(id, "%" SCNu64 "-%" SCNu64 "-%" SCNu64, &r->epoch, &r->index, &r->slot) != 3)
            violation("%s has a row with the ingestion id \"%s\"", s->object.name, id);
    }
    free(value);
}

/* NULL: the bucket does not have that file. */
static const struct row *rows_of(const struct iceberg_file *f, enum place_number place)
{
    STORED_EACH(s)
    {
        if (s->place != place || strcmp(s->object.name, f->name) != 0)
            continue;
        if (s->rows == NULL)
            read_rows(s, f->rows);
        return s->rows;
    }
    return NULL;
}

/* The times of the events that are still to be found, by their places. */
static uint64_t due_ns[INDEX_MAX][EVENTS_MAX];

static void expect(uint32_t number, const struct accepted *a)
{
    due_ns[a->place.index][a->place.slot] =
        client_event_time((struct sim_event){ number, a->version });
}

/* Rows before `first` are not looked at. withdrawn: the table's property sluice.withdrawn. */
static void compare(const struct sim_node *n, const struct iceberg_state *table,
                    const struct history *h, uint64_t first, uint64_t last, uint64_t withdrawn)
{
    const bool is_mixed = withdrawn == PROGRESS_MIXED;
    const struct withdrawals *list = is_mixed ? NULL : withdrawals_of_digest(withdrawn);

    for (uint32_t i = 1; i <= sim.number; i++)
        expect(i, &h->event[i]);
    for (uint32_t i = 0; i < h->formers; i++)
        expect(h->former[i].number, &h->former[i].was);
    for (const struct iceberg_file *f = table->file; f < table->file + table->files; f++) {
        const struct row *rows = rows_of(f, place_of(n));

        if (rows == NULL)
            violation("version %" PRIu64 " of the table lacks %s", table->version, f->name);
        for (const struct row *r = rows; r < rows + f->rows; r++) {
            const struct committed_entry *e = &h->entry[r->index <= last ? r->index : 0];

            if (r->index < first)
                continue;
            if (r->slot >= e->events || r->epoch != e->term >> CLUSTER_EPOCH_SHIFT ||
                r->time_ns != due_ns[r->index][r->slot])
                violation("the table has the row %" PRIu64 "-%" PRIu64 "-%" PRIu64
                          " twice, or the log of epoch %" PRIu64 " does not have it",
                          r->epoch, r->index, r->slot, h->epoch);
            if (withdrawals_hidden(list, h, r->index) >> r->slot & 1)
                violation("the table has a withdrawn row of entry %" PRIu64, r->index);
            due_ns[r->index][r->slot] = 0;
        }
    }
    for (uint64_t i = MAX(first, 1); !is_mixed && i <= last; i++) {
        for (uint32_t slot = 0; slot < h->entry[i].events; slot++) {
            if (due_ns[i][slot] != 0 && !accept_covers(i) &&
                (withdrawals_hidden(list, h, i) >> slot & 1) == 0)
                violation("the table goes up to entry %" PRIu64 ", and lacks event %u of entry "
                          "%" PRIu64,
                          last, slot, i);
        }
    }
}

/* --- commits ---------------------------------------------------------------------------------- */

static uint64_t summary(const struct iceberg *t, const char *key)
{
    return strtoull(iceberg_summary(t, key) ?: "0", NULL, 10);
}

static uint64_t position_of(const struct iceberg *t)
{
    return strtoull(strchr(iceberg_summary(t, "sluice.position") ?: "-0", '-') + 1, NULL, 10);
}

/* The node on a restored log has the newest history's events, and no later ones. */
static uint64_t last_of(const struct sim_node *n)
{
    return n == sim.node ? restore_last() : sim.newest->committed;
}

/* A restore lacks the packs that later entries have pruned. restore.c checks where it begins. */
static uint64_t first_of(const struct sim_node *n)
{
    return MAX(retention_at(sim.newest, last_of(n)), n == sim.node ? cluster_first_index(n->c) : 0);
}

/* While a commit's answer is under way, another writer may replace and remove its files. */
static bool is_newest(const struct iceberg_state *table)
{
    static uint64_t newest[PLACE_NUMBERS];
    uint64_t *version = &newest[place_of(sim.current)];

    *version = MAX(*version, table->version);
    return *version == table->version;
}

/* If a failover takes back a prune, the table lacks those rows until it is rebuilt. */
static void check_commit(const struct iceberg *t, const struct iceberg_state *table)
{
    const struct sim_node *n = sim.current;
    const struct history *h =
        n == sim.node ? sim.newest : sim.history[summary(t, "sluice.writer-epoch")];
    const uint64_t last = n == sim.node ? MIN(position_of(t), last_of(n)) : position_of(t);
    uint64_t first = 0;

    if (last > h->committed)
        violation("the table goes up to entry %" PRIu64 ", which is not committed", last);
    for (unsigned epoch = 1; epoch <= h->epoch; epoch++) {
        if (sim.history[epoch] != NULL)
            first = MAX(first, retention_at(sim.history[epoch], sim.history[epoch]->committed));
    }
    compare(n, table, h, first, last, summary(t, "sluice.withdrawn"));
}

WRAP(iceberg_commit);
int __wrap_iceberg_commit(struct iceberg *t, struct bucket_call *c,
                          const struct iceberg_change *change)
{
    const uint64_t before = change->is_fresh ? 0 : position_of(t), rows = iceberg_state(t).rows;
    const int e = __real_iceberg_commit(t, c, change);
    const struct iceberg_state table = iceberg_state(t);

    if (e == -EINPROGRESS)
        reach(RARE_TABLE_IN_DOUBT);
    if (e < 0) {
        trace("node %u fails to commit to the table: %s", number_of(sim.current), c->why);
        return e;
    }
    trace("node %u commits version %" PRIu64 " of the table, up to %s: %zu files come, %zu go",
          number_of(sim.current), table.version, iceberg_summary(t, "sluice.position"),
          change->adds, change->removes);
    if (sim.current != sim.node && !sim.current->is_dying && !consensus_leads(sim.current->c))
        reach(RARE_TABLE_AT_FOLLOWER);
    if (sim.current != sim.node && change->adds > 0 && position_of(t) > before &&
        has_lease(sim.current, summary(t, "sluice.writer-epoch"))) {
        committed_up_to[place_of(sim.current)] = position_of(t);
        committed_in_epoch[place_of(sim.current)] = summary(t, "sluice.writer-epoch");
    }
    if (change->is_compaction && change->adds < change->removes)
        reach(RARE_TABLE_COMPACTED);
    if (table.rows < rows && position_of(t) < before)
        reach(RARE_TABLE_TAKEN_BACK);
    if (table.rows < rows && position_of(t) == before && change->adds > 0)
        reach(RARE_TABLE_TRIMMED);
    if (is_newest(&table) && change->adds + change->removes > 0)
        check_commit(t, &table);
    return e;
}

/* --- the end ---------------------------------------------------------------------------------- */

static uint64_t events_of(const struct sim_node *n)
{
    const struct withdrawals *list = sim.newest->entry[last_of(n)].withdrawals;
    uint64_t events = 0;

    for (uint64_t i = first_of(n); i <= last_of(n); i++)
        events += sim.newest->entry[i].events -
                  (unsigned)__builtin_popcount(withdrawals_hidden(list, sim.newest, i));
    return events;
}

const char *tables_lag(struct sim_node *n, const char **ret_problem)
{
    static sluice_v1_TableStatus s;
    static char text[80];

    if (!sim.has_table)
        return NULL;
    machine_enter(n);
    table_status(tables[number_of(n)], &s);
    if (s.problem[0] != '\0')
        return *ret_problem = s.problem;
    if (!n->led && n != sim.node)
        return the_leader() == NULL ? "no node writes the table" : NULL;
    if (!s.is_loaded || s.rebuilds || s.behind_entries > 0)
        return "the table is behind";
    snprintf(text, sizeof text, "the table has %" PRIu64 " rows for %" PRIu64 " events",
             (uint64_t)s.rows, events_of(n));
    return s.rows != events_of(n) ? text : NULL;
}

static void check_site(const struct sim_node *n, const struct site *site)
{
    struct bucket_call call = { 0 };
    struct iceberg_state table;
    struct iceberg *t;

    if (site_open_table(&t, site, call.why) < 0 || iceberg_load(t, &call) < 0)
        violation("the table cannot be loaded: %s", call.why);
    table = iceberg_state(t);
    compare(n, &table, sim.newest, first_of(n), last_of(n), summary(t, "sluice.withdrawn"));
    if (table.rows != events_of(n))
        violation("the table has rows that retention has removed");
    iceberg_close(t);
    reach(RARE_TABLE);
}

void tables_check_end(struct sim_node *n)
{
    static sluice_v1_TableVerification report;
    static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
    char owner[33] = "", why[BUCKET_WHY_BYTES] = "no memory";
    struct record_source log;
    struct site site = { &n->config.table, .owner = owner, .log = &log };
    struct config_bucket bucket;
    struct committed *committed;

    if (!sim.has_table)
        return;
    machine_enter(n);
    text_hex_put(owner, cluster_id(n->c), 16);
    config_table_bucket(&n->config, &bucket);
    if (bucket_open(&site.bucket, &bucket, why) < 0 ||
        committed_open(&committed, n->c, n->store, n->log_dir) < 0)
        violation("%s", why);
    log = committed_source(committed, no_type_names, NULL);
    if (n->led || n == sim.node)
        check_site(n, &site);
    report = (sluice_v1_TableVerification){ 0 };
    table_verify(&site, &lock, &report);
    if (report.error[0] != '\0' || report.differences > 0)
        violation("node %u verifies the table: %s%s", number_of(n), report.error,
                  report.difference[0]);
    committed_close(committed);
    bucket_close(site.bucket);
}
