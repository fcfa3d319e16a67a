/*
 * accept.c - the operator runs `sluice archive accept-loss` for a pack that is lost for good, and
 * repeats it while it is refused. Checked:
 *
 *   - in the end no member lists a problem of the archive
 *   - a hole has only records of that pack, and none that another recorded pack has
 *   - a pack whose mark of a cut the operator is told to remove has the committed records
 *   - every member counts the hole's events as the committed log does
 */
#include "tests/sim/sim.h"

#include <inttypes.h>
#include <string.h>

#include "archiver/archiver_private.h"
#include "tests/sim/bucket.h"

#define ACCEPT_NS (150 * NS_PER_S) /* an idle node lists the bucket once a minute */

static struct {
    sluice_v1_ArchiveRequest request;
    sluice_v1_ArchiveResponse answer;
    char why[BUCKET_WHY_BYTES];
    uint64_t first, last; /* of the lost pack */
    bool runs;
} command;

static bool is_fetched[INDEX_MAX];

void accept_note_fetch(uint64_t first, uint64_t last)
{
    memset(&is_fetched[first], true, last - first + 1);
}

bool accept_has_begun(void) { return command.request.record != 0; }

bool accept_covers(uint64_t index)
{
    return accept_has_begun() && index >= command.first && index <= command.last;
}

/* The daemon asks all members at once, over connections that the simulator lacks. */
WRAP(cluster_members);
int __wrap_cluster_members(struct cluster *c, uint64_t timeout_ns,
                           sluice_v1_Member member[CLUSTER_MEMBERS_MAX],
                           sluice_v1_NodeReply ret[CLUSTER_MEMBERS_MAX])
{
    static const sluice_v1_NodeRequest status = { .which_body = sluice_v1_NodeRequest_status_tag };
    struct member m[CLUSTER_MEMBERS_MAX];
    int n;

    if (!command.runs)
        return __real_cluster_members(c, timeout_ns, member, ret);
    n = operator_members(c, m);
    for (int i = 0; i < n; i++) {
        member[i] = (sluice_v1_Member){ .node = m[i].node };
        (void)cluster_ask_node(c, m[i].node, &status, timeout_ns, &ret[i]);
    }
    return n;
}

static void *run_command(void *node)
{
    struct sim_node *n = node;

    if (archiver_answer(n->archiver, &command.request, &command.answer, command.why) == 0)
        strcpy(command.why, "done");
    trace("node %u is to accept the loss of record %" PRIu64 ": %s", number_of(n),
          (uint64_t)command.request.record, command.why);
    command.runs = false;
    return NULL;
}

/* As the manual says for recent packs that have only a part of the records. */
static void move_recent_packs(uint64_t first, uint64_t last)
{
    struct catalog_object o;

    STORED_EACH(s)
    {
        if (catalog_name_read(s->object.name, &o) == CATALOG_PACK && o.is_recent &&
            o.first <= last && o.last >= first) {
            s->harm = HARM_LOST;
            s->was_harmed = true;
        }
    }
}

static void check_not_cut(const struct stored *mark, const struct catalog_object *o)
{
    char name[BUCKET_NAME_BYTES];

    catalog_name(o, CATALOG_PACK, name);
    STORED_EACH(s)
    {
        if (s->place == mark->place && strcmp(s->object.name, name) == 0 &&
            sim.newest->entry[o->last].term == s->last_term && twin_has(s->side, o->last))
            return;
    }
    violation("the operator is told to bring back %s, which is not of the log", name);
}

/* As the manual says for a refusal that names the mark of a cut. */
static void remove_named_mark(void)
{
    struct catalog_object o;

    STORED_EACH(s)
    {
        if (s->harm == HARM_LOST || catalog_name_read(s->object.name, &o) != CATALOG_CUT ||
            strstr(command.why, s->object.name) == NULL)
            continue;
        check_not_cut(s, &o);
        trace("the operator removes %s", s->object.name);
        s->harm = HARM_LOST;
    }
}

static void ask(struct sim_node *n, uint64_t record)
{
    pthread_t thread;

    command.request.kind = sluice_v1_ArchiveRequest_Kind_ACCEPT_LOSS;
    command.request.record = record;
    command.runs = true;
    machine_enter(n);
    pthread_create(&thread, NULL, run_command, n);
    while (command.runs)
        sim_step();
    pthread_join(thread, NULL);
}

static void check_hole(const sluice_v1_ArchiveHole *h, uint64_t first, uint64_t last)
{
    struct catalog_object o;
    uint64_t events = 0;

    for (uint64_t i = h->first; i <= h->last; i++)
        events += sim.newest->entry[i].events;
    if (h->first < first || h->last > last || h->events != events)
        violation("the hole %" PRIu64 " to %" PRIu64 " is too wide, or has not %" PRIu64 " events",
                  (uint64_t)h->first, (uint64_t)h->last, events);
    STORED_EACH(s)
    {
        if (s->place == archive_place() && s->was_verified && !s->was_harmed &&
            catalog_name_read(s->object.name, &o) == CATALOG_PACK && !o.is_recent &&
            o.first <= h->last && o.last >= h->first && o.last >= archive_beginning() &&
            sim.newest->entry[o.last].term == s->last_term && twin_has(s->side, o.last))
            violation("records of the good %s are given up", s->object.name);
    }
}

/* Returns a member that lists a problem, or NULL. */
static struct sim_node *check_members(uint64_t first, uint64_t last)
{
    struct member m[CLUSTER_MEMBERS_MAX];
    const int members = newest_members(m);
    const int begin = (int)draw((uint64_t)members);

    for (int i = 0; i < members; i++) {
        struct sim_node *n = &sim.node[m[(begin + i) % members].node];
        const sluice_v1_ArchiveStatus *s = archive_status(n);

        for (pb_size_t k = 0; k < s->holes_count; k++)
            check_hole(&s->holes[k], first, last);
        if (s->problem[0] != '\0')
            return n;
    }
    return NULL;
}

bool accept_loss(uint64_t first, uint64_t last)
{
    const uint64_t until_ns = sim.now_ns + ACCEPT_NS;

    command.first = first;
    command.last = last;
    for (struct sim_node *n = check_members(first, last); n != NULL;
         n = check_members(first, last)) {
        const sluice_v1_ArchiveStatus *s = archive_status(n);

        if (sim.now_ns > until_ns)
            violation("accept-loss says \"%s\", and node %u still lists: %s", command.why,
                      number_of(n), s->problem);
        if (is_fetched[s->missing_index]) /* that node has a copy, and uploads it when it leads */
            return false;
        if (sim.now_ns > until_ns - ACCEPT_NS / 2)
            move_recent_packs(first, last);
        if (s->missing_index != 0 && the_leader() != NULL)
            ask(the_leader(), s->missing_index);
        remove_named_mark();
        for (const uint64_t look_ns = sim.now_ns + NS_PER_S; sim.now_ns < look_ns;)
            sim_step();
    }
    return true;
}
