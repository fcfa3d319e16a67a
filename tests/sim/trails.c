/*
 * trails.c - in some runs, each node has the daemon's audit trail: it writes notes to the log,
 * copies the trail from there, and uploads the day that ends during the run. Somebody may edit or
 * remove a node's files while it is down. Checked in the end:
 *
 *   - each member lists the entries of the committed log and no others, page by page. It may lack
 *     some only with a warning, and only if its files were edited or no member may have had them
 *   - the check without a node finds no edit in a member's files
 *   - the bucket has the finished day, with the same entries
 *
 * A day in the bucket is never replaced. So it is another history's if a second writer was faster,
 * or if a failover without dead nodes has cut its end (docs/design/testing.md, "Known limits").
 *
 * The product's table of notes is one for a process, so this file makes the notes' lines.
 */
#include "tests/sim/sim.h"

#include <fcntl.h>
#include <inttypes.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "audit/trail/check.h"
#include "audit/trail/list.h"
#include "base/audit/notes.h"
#include "base/text.h"
#include "audit/trail/trail.h"
#include "tests/sim/bucket.h"

static struct {
    struct trail *trail;
    struct trail_share share;
    uint64_t notes, taken;
    bool was_edited;
} nodes[NODES + 1];

static uint64_t first_day(void) { return sim.bootstrap.time_ns / TRAIL_DAY_NS; }

/* --- notes ------------------------------------------------------------------------------------ */

WRAP(audit_notes_open);
void __wrap_audit_notes_open(struct job *job, uint32_t node, uint64_t run) {}

WRAP(audit_turn_wait);
void __wrap_audit_turn_wait(void) {}

WRAP(audit_notes_print);
void __wrap_audit_notes_print(FILE *out, enum audit_take how, uint64_t now_ns)
{
    const unsigned i = number_of(sim.current);
    char time[TEXT_TIME_BYTES_MAX];

    text_time_put(time, machine_unix_ns(sim.current));
    for (uint64_t k = nodes[i].taken; k < nodes[i].notes && !sim.current->is_dying; k++)
        fprintf(out,
                "{\"time\":\"%s\",\"actor\":\"sim\",\"node\":%u,\"action\":\"note\",\"result\":"
                "\"ok\",\"count\":1,\"key\":\"%u-%" PRIu64 "@%" PRIu64 "\"}\n",
                time, i, i, k, sim.current->epoch);
    if (how != AUDIT_COPY_ALL)
        nodes[i].taken = nodes[i].notes;
}

void trails_send(struct sim_node *n) { nodes[number_of(n)].notes++; }

void trails_note(struct committed_entry *e, const struct log_record *r, const void *payload)
{
    static json_t *all; /* of all epochs */
    char *text = NULL;
    size_t bytes = 0;
    FILE *out = sim.has_trail && r->type != LOG_EVENTS ? open_memstream(&text, &bytes) : NULL;

    if (out == NULL)
        return;
    lines_print(out, r, payload);
    all = all ?: json_array();
    if (fclose(out) != 0 || json_array_append_new(all, json_stringn(text, bytes)) != 0)
        violation("no memory");
    e->trail = json_string_value(json_array_get(all, json_array_size(all) - 1));
    free(text);
}

/* --- the nodes -------------------------------------------------------------------------------- */

int trails_answer(void *node, const sluice_v1_TrailRequest *request, sluice_v1_TrailPage *ret)
{
    return trail_share_answer(&nodes[number_of(node)].share, request, ret);
}

static void edit(struct sim_node *n)
{
    char name[DAYS_NAME_BYTES], path[160];
    struct stat s;
    int fd;

    days_name(first_day() + draw(2), name);
    snprintf(path, sizeof path, "%s/" DAYS_FOLDER "/%s", n->dir, name);
    if (stat(path, &s) < 0 || s.st_size == 0)
        return;
    trace("node %u: %s is edited", number_of(n), name);
    nodes[number_of(n)].was_edited = true;
    reach(RARE_TRAIL_EDITED);
    fd = chance(70) ? open(path, O_WRONLY) : -1;
    if (fd < 0 ? unlink(path) < 0
               : pwrite(fd, "~", 1, (off_t)draw((uint64_t)s.st_size)) != 1 || close(fd) < 0)
        violation("cannot edit %s", path);
}

void trails_start(struct sim_node *n)
{
    const unsigned i = number_of(n);
    const struct trail_config config = { n->c,         n->store,        n->access,
                                         n->consumers, &nodes[i].share, n->log_dir };

    if (!sim.has_trail)
        return;
    if (!sim.healing && chance(8))
        edit(n);
    if (trail_start(&nodes[i].trail, &config) < 0)
        violation("node %u cannot start its trail", i);
}

void trails_stop(struct sim_node *n)
{
    const unsigned i = number_of(n);

    if (!sim.has_trail)
        return;
    fibers_job(n, "audit")->thread.stop = false; /* or it would count as joined already */
    trail_stop(nodes[i].trail);
    trail_close(nodes[i].trail);
    nodes[i].trail = NULL;
    nodes[i].taken = nodes[i].notes;
    memset(&nodes[i].share, 0, sizeof nodes[i].share);
}

/* --- the end ---------------------------------------------------------------------------------- */

static bool day_has_ended(void)
{
    return sim.newest->entry[sim.newest->committed].time_ns / TRAIL_DAY_NS > first_day();
}

const char *trails_lag(struct sim_node *n)
{
    const unsigned i = number_of(n);

    return sim.has_trail && nodes[i].taken < nodes[i].notes ? "notes wait for the log" : NULL;
}

/* The entries of one day of the committed log, by their ids. */
static void add_committed(json_t *to, uint64_t day)
{
    char *text = NULL;
    size_t bytes = 0, damaged, k;
    FILE *out = open_memstream(&text, &bytes);
    json_t *all, *entry;

    for (uint64_t i = 1; out != NULL && i <= sim.newest->committed; i++) {
        if (sim.newest->entry[i].time_ns / TRAIL_DAY_NS == day)
            fputs(sim.newest->entry[i].trail ?: "", out);
    }
    if (out == NULL || fclose(out) != 0 || (all = lines_settle(text, bytes, &damaged)) == NULL)
        violation("no memory");
    json_array_foreach(all, k, entry) json_object_set(to, lines_text(entry, "id"), entry);
    json_decref(all);
    free(text);
}

/* There may be more than two, and they may lie years apart: a node that is left alone dates the log
 * by its own clock. */
static void add_all_days(json_t *to)
{
    uint64_t last_day = UINT64_MAX;

    for (uint64_t i = 1; i <= sim.newest->committed; i++) {
        const uint64_t day = sim.newest->entry[i].time_ns / TRAIL_DAY_NS;

        if (day != last_day)
            add_committed(to, day);
        last_day = day;
    }
}

/* Takes the entries out of those that are due, and returns the number of the others. The log has
 * those, but they count only if the line that they repeat is lost. */
static size_t tick_off(json_t *due, const json_t *entries, const char *who)
{
    size_t k, repeats = 0;
    json_t *entry;

    json_array_foreach(entries, k, entry)
    {
        const char *text = lines_text(entry, "id");
        struct trail_id id = { 0 };

        if (strcmp(lines_text(entry, "action"), TRAIL_LOSS) == 0)
            continue;
        (void)lines_id(entry, &id);
        if (json_equal(entry, json_object_get(due, text)))
            json_object_set_new(due, text, json_null());
        else if (json_object_get(due, text) == NULL && id.index <= sim.newest->committed &&
                 strstr(sim.newest->entry[id.index].trail ?: "", text) != NULL)
            repeats++;
        else
            violation("%s has an entry twice, or one that the log does not have: %s", who,
                      json_dumps(entry, 0));
    }
    return repeats;
}

static void check_rest(json_t *due, size_t repeats, bool warns, bool may_lack, const char *who)
{
    const char *id;
    json_t *entry;

    json_object_foreach(due, id, entry)
    {
        if (!json_is_null(entry) && !(warns && may_lack))
            violation("%s lacks the entry %s, %s a warning", who, id, warns ? "with" : "without");
    }
    if (repeats > 0 && !warns)
        violation("%s has %zu entries that repeat others", who, repeats);
    json_decref(due);
}

/* Retention waits for the leader's copy alone, and a size limit not even for that. */
static bool may_be_lost(void)
{
    struct member m[CLUSTER_MEMBERS_MAX];
    const int members = newest_members(m);
    bool may = sim.retains == RETAINS_BY_SIZE;

    for (unsigned i = 1; i <= sim.nodes; i++)
        may |= sim.node[i].led_ns != 0 && (nodes[i].was_edited || sim.node[i].was_removed ||
                                           members_find(m, (unsigned)members, (uint16_t)i) == NULL);
    return may && sim.beginnings > 0;
}

static bool is_of_another_history(void)
{
    STORED_EACH(s)
    {
        if (strncmp(s->object.name, DAYS_IN_BUCKET, strlen(DAYS_IN_BUCKET)) == 0 &&
            (!twin_has(s->side, sim.newest->committed) ||
             (sim.declared.kept != 0 && loss_cuts(s->epoch) &&
              sim.newest->entry[sim.declared.kept].time_ns / TRAIL_DAY_NS == first_day())))
            return true;
    }
    return false;
}

static bool has_first_day(const struct sim_node *n)
{
    char name[DAYS_NAME_BYTES], path[160];

    days_name(first_day(), name);
    snprintf(path, sizeof path, "%s/" DAYS_FOLDER "/%s", n->dir, name);
    return access(path, F_OK) == 0;
}

static void check_list(struct sim_node *n, const char *who)
{
    sluice_v1_AuditRequest request = { .limit = (uint32_t)between(20, 200) };
    char error[BUCKET_WHY_BYTES] = "";
    json_t *due, *page;
    size_t repeats = 0;
    const bool may_lack = may_be_lost() || (nodes[number_of(n)].was_edited && sim.beginnings > 0);
    bool warns = false;

    if ((may_lack || !has_first_day(n)) && is_of_another_history())
        return; /* the node takes what it lacks from that day */
    due = json_object();
    add_all_days(due);
    do {
        if (trail_answer(nodes[number_of(n)].trail, &request, &page, error) < 0)
            violation("%s cannot be listed: %s", who, error);
        repeats += tick_off(due, json_object_get(page, "entries"), who);
        warns |= json_object_get(page, "warning") != NULL;
        snprintf(request.cursor, sizeof request.cursor, "%s", lines_text(page, "next"));
        json_decref(page);
    } while (request.cursor[0] != '\0');
    check_rest(due, repeats, warns, may_lack, who);
}

static void on_edited(void *who, const char *sentence)
{
    violation("%s: %s", (const char *)who, sentence);
}

void trails_check_end(struct sim_node *n)
{
    char who[40];
    struct trail_check c = { n->log_dir, (unsigned)draw(TRAIL_ALL + 1), on_edited, .arg = who };
    int e;

    if (!sim.has_trail)
        return;
    snprintf(who, sizeof who, "the trail of node %u", number_of(n));
    machine_enter(n);
    check_list(n, who);
    c.right = chance(50) ? json_object() : NULL;
    e = trail_check(&c);
    /* A command has a cache of its own. This is the node's, which keeps what it has fetched of a
     * garbled pack until a reader refuses that. */
    if (e == -EREMOTEIO && bucket_has_garbled() && tiers_error_is_of_pack())
        e = trail_check(&c);
    if (e < 0)
        violation("%s cannot be checked: %s", who, tiers_strerror(e));
    json_decref(c.right);
    reach(RARE_TRAIL);
}

void trails_check_bucket(struct archive_access *access)
{
    struct days d = { -1, access->bucket, .ring = access->ring };
    struct buffer text = { 0 };
    json_t *due, *entries;
    const char *who = "the trail in the bucket";

    if (!sim.has_trail || !day_has_ended() || is_of_another_history())
        return;
    due = json_object();
    add_committed(due, first_day());
    if (json_object_size(due) == 0) {
        json_decref(due);
        return;
    }
    if (days_read_bucket(&d, first_day(), &text) < 0 ||
        days_settle(&d, first_day(), &text, &entries) < 0)
        violation("the finished day of the trail cannot be read: %s", d.call.why);
    check_rest(due, tick_off(due, entries, who), lines_loss(entries) != NULL, may_be_lost(), who);
    json_decref(entries);
    free(text.data);
    reach(RARE_TRAIL_UPLOADED);
}
