/*
 * archive.c - `sluice archive`: shows the packs in the bucket, and has a node verify or fetch them,
 * one request for each.
 */
#include <inttypes.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "archiver/holdings/holdings.h"
#include "base/clock.h"
#include "cli/archive/archive_status.h"
#include "cli/common/await.h"
#include "cli/common/confirm.h"
#include "cli/common/subcommand.h"
#include "cli/common/times.h"
#include "cli/print/view.h"
#include "cli/restore/drill.h"

#define PROGRESS_NS      (5 * NS_PER_S) /* between two lines that are not for a terminal */
#define THAW_POLL_MS_MAX 60000

#define KIND(name)  sluice_v1_ArchiveRequest_Kind_##name
#define STATE(name) sluice_v1_ArchivePack_State_##name

static const char about[] = "sluice archive SUBCOMMAND [options]\n"
                            "\n"
                            "Manages the archive: the packs of events in the bucket.\n";

static const char examples[] = "Examples:\n"
                               "  sluice archive status --json | jq .bucket.eventsAtRisk\n"
                               "  sluice archive verify --from '7 days ago'\n" CLI_EXIT_HELP;

struct archive_options {
    struct cli_options common;
    const char *from, *to, *zone;
    uint32_t days;
    bool wait, dry_run, yes;
};

#define FLAG_STRUCT struct archive_options
static const struct flag flags[] = {
    { "from", "TIME", FLAG_TEXT(from), "only packs with events stored at or after this time" },
    { "to", "TIME", FLAG_TEXT(to), "only packs with events stored before this time" },
    { "time-zone", "ZONE", FLAG_TEXT(zone), TIMES_ZONE_HELP },
    { "days", "N", FLAG_NUMBER(days, 1, 3650),
      "how many days the packs stay on disk (default: 7)" },
    { "wait", NULL, FLAG_BOOL(wait), "wait until the object store has thawed the packs" },
    { "dry-run", NULL, FLAG_BOOL(dry_run),
      "only show the loss; a cached copy of the pack is still\n"
      "uploaded" },
    { "yes", NULL, FLAG_BOOL(yes), "do not ask for confirmation; required without a terminal" },
    { .name = NULL },
};

static const struct command_line command = {
    .name = "archive",
    .about = about,
    .flags = { flags, CLI_FLAGS },
    .more = examples,
    .arguments = true,
};

/* --- status ----------------------------------------------------------------------------------- */

static const sluice_v1_ArchiveStatus *part_of(const void *answer)
{
    return &((const sluice_v1_StatusResponse *)answer)->archive;
}

static int judge(const void *answer)
{
    return part_of(answer)->problem[0] != '\0' ? CLI_NEGATIVE : CLI_OK;
}

static json_t *status_json(const void *answer) { return archive_status_json(part_of(answer)); }

static void status_print(const void *answer)
{
    struct columns *t = columns_open("ll", isatty(STDOUT_FILENO), NULL);

    if (((const sluice_v1_StatusResponse *)answer)->has_archive)
        archive_status_rows(t, part_of(answer), true);
    else
        columns_pair(t, "note", "this node runs a release without packs and an archive");
    columns_close(t);
}

static int status(const struct archive_options *o)
{
    static const struct view view = {
        .request = { .which = ADMIN_STATUS },
        .which = ADMIN_BODY_STATUS,
        .fields = sluice_v1_StatusResponse_fields,
        .answer_bytes = sizeof(sluice_v1_StatusResponse),
        .judge = judge,
        .json = status_json,
        .print = status_print,
    };

    return view_show(&view, &o->common);
}

/* --- choosing packs --------------------------------------------------------------------------- */

struct packs {
    struct entry {
        sluice_v1_ArchivePack pack;
        char *problem; /* may be NULL */
    } * at;
    size_t n;
};

struct choice {
    uint64_t from_ns, to_ns, index; /* index 0: any */
    uint64_t end_ns;                /* the time of the last record before the pack */
    uint64_t seen, seen_ns;         /* the last record of all packs so far, and its time */
};

static int choice_read(const struct archive_options *o, struct choice *ret)
{
    const char *record = o->common.words.arg[0];
    struct ingestion_id id = { 0 };

    *ret = (struct choice){ .to_ns = UINT64_MAX };
    if (record != NULL && ingestion_id_parse(&id, record) < 0 &&
        (!cli_number(record, INT64_MAX, &id.index) || id.index == 0))
        return cli_usage("'%s' is neither the index of a record nor an event's id", record);
    ret->index = id.index;
    return times_from(&(struct times_source){ .zone = o->zone, .common = &o->common })
               ?: times_read("from", o->from, clock_unix_ns(), &ret->from_ns)
               ?: times_read("to", o->to, clock_unix_ns(), &ret->to_ns);
}

/* A pack's time is that of its last record, in whole seconds. It begins where the one before ends.
 */
static bool is_chosen(struct choice *c, const sluice_v1_ArchivePack *p)
{
    if (p->first > c->seen)
        c->end_ns = c->seen_ns;
    if (p->last > c->seen) {
        c->seen = p->last;
        c->seen_ns = p->last_ns;
    }
    return p->last_ns + NS_PER_S > c->from_ns && c->end_ns < c->to_ns &&
           (c->index == 0 || (p->first <= c->index && c->index <= p->last));
}

static int take_response(void *ret, const struct admin_response *r)
{
    return cli_decode(r, ADMIN_BODY_ARCHIVE, sluice_v1_ArchiveResponse_fields, ret);
}

static int ask(const struct archive_options *o, sluice_v1_ArchiveRequest_Kind kind,
               const char *name, sluice_v1_ArchiveResponse *ret)
{
    struct admin_request q = { .which = ADMIN_ARCHIVE, .archive = { kind, .days = o->days } };

    snprintf(q.archive.name, sizeof q.archive.name, "%s", name);
    return cli_answers(&o->common, &q, take_response, ret);
}

/* The records of a cut pack are not the log's. It is only listed, and so is a lost one. */
static int choose(const struct archive_options *o, sluice_v1_ArchiveRequest_Kind kind,
                  struct packs *ret)
{
    sluice_v1_ArchiveResponse *r = cli_alloc(sizeof *r);
    struct choice c;
    int rc = choice_read(o, &c);

    for (const char *after = ""; rc == CLI_OK; after = r->packs[r->packs_count - 1].name) {
        struct entry *more;

        rc = ask(o, KIND(LIST), after, r);
        if (rc != CLI_OK || r->packs_count == 0)
            break;
        more = reallocarray(ret->at, ret->n + r->packs_count, sizeof *more);
        if (more == NULL) {
            rc = cli_error(CLI_REFUSED, "there is no memory for the list");
            break;
        }
        ret->at = more;
        for (pb_size_t i = 0; i < r->packs_count; i++) {
            struct choice aside = c;
            const bool is_cut = r->packs[i].state == STATE(CUT);

            if (is_chosen(is_cut ? &aside : &c, &r->packs[i]) &&
                ((!is_cut && r->packs[i].state != STATE(LOST)) || kind == KIND(LIST)))
                ret->at[ret->n++] = (struct entry){ .pack = r->packs[i] };
        }
    }
    free(r);
    if (rc == CLI_OK && ret->n == 0 && c.index != 0)
        return cli_error(CLI_NEGATIVE, "no pack in the bucket has record %" PRIu64, c.index);
    return rc;
}

/* --- what is printed -------------------------------------------------------------------------- */

static const char *state_of(const sluice_v1_ArchivePack *p)
{
    static const char *const names[] = { "uploaded", "verified", "damaged", "missing",
                                         "frozen",   "thawing",  "cut",     "lost" };

    return (size_t)p->state < sizeof names / sizeof *names ? names[p->state] : "unknown";
}

static json_t *packs_json(const struct packs *all)
{
    json_t *list = json_array();

    for (size_t i = 0; i < all->n; i++) {
        const sluice_v1_ArchivePack *p = &all->at[i].pack;
        json_t *o = json_pack(
            "{s:s, s:I, s:I, s:I, s:I, s:I, s:s, s:s, s:b, s:b, s:s*}", "name", p->name,
            "firstIndex", (json_int_t)p->first, "lastIndex", (json_int_t)p->last, "lastTimeNs",
            (json_int_t)p->last_ns, "events", (json_int_t)p->events, "bytes", (json_int_t)p->bytes,
            "state", state_of(p), "storageClass", p->storage_class, "recent", p->is_recent,
            "onNode", p->is_local || p->fetched_until_ns != 0, "problem", all->at[i].problem);

        if (p->fetched_until_ns != 0)
            json_object_set_new(o, "fetchedUntilTimeNs",
                                json_integer((json_int_t)p->fetched_until_ns));
        json_array_append_new(list, o);
    }
    return list;
}

static void packs_print(const struct packs *all)
{
    struct columns *t = columns_open("rrlrrlll", isatty(STDOUT_FILENO), NULL);
    char time[CLI_TIME_BYTES], bytes[CLI_BYTES_BYTES];

    for (size_t i = 0; i < all->n; i++) {
        const sluice_v1_ArchivePack *p = &all->at[i].pack;

        if (i == 0)
            columns_head(t, "first|last|up to|events|size|state|class|on this node");
        columns_text(t, "%" PRIu64, p->first);
        columns_text(t, "%" PRIu64, p->last);
        columns_text(t, "%s", cli_time(time, p->last_ns));
        columns_number(t, p->events);
        columns_text(t, "%s", cli_bytes(bytes, p->bytes));
        columns_text(t, "%s%s", state_of(p), p->is_recent ? ", recent" : "");
        columns_text(t, "%s", p->storage_class[0] != '\0' ? p->storage_class : "-");
        if (p->fetched_until_ns != 0)
            columns_text(t, "until %s", cli_time(time, p->fetched_until_ns));
        else
            columns_text(t, "%s", p->is_local ? "yes" : "no");
    }
    columns_close(t);
}

/* --- commands --------------------------------------------------------------------------------- */

static void progress(const struct packs *all, size_t done, uint64_t *next_ns)
{
    const bool is_terminal = isatty(STDERR_FILENO);
    char a[CLI_BYTES_BYTES], b[CLI_BYTES_BYTES];
    uint64_t bytes[2] = { 0 };

    if (done < all->n && clock_monotonic_ns() < *next_ns)
        return;
    *next_ns = clock_monotonic_ns() + (is_terminal ? NS_PER_S / 10 : PROGRESS_NS);
    for (size_t i = 0; i < all->n; i++)
        bytes[i >= done] += all->at[i].pack.bytes;
    if (is_terminal)
        fputs("\r\033[K", stderr);
    if (done < all->n)
        fprintf(stderr, "%zu of %zu packs, %s of %s%s", done, all->n, cli_bytes(a, bytes[0]),
                cli_bytes(b, bytes[0] + bytes[1]), is_terminal ? "" : "\n");
}

/* Sends the request for each pack, or `again` for those that were thawing. */
static int ask_each(const struct archive_options *o, sluice_v1_ArchiveRequest_Kind kind,
                    struct packs *all, bool again, size_t *ret_thawing)
{
    sluice_v1_ArchiveResponse *r = cli_alloc(sizeof *r);
    uint64_t next_ns = clock_monotonic_ns() + NS_PER_S;
    char activity[64];
    int rc = CLI_OK;

    *ret_thawing = 0;
    for (struct entry *e = all->at; rc == CLI_OK && e != all->at + all->n; e++) {
        if (again && e->pack.state != STATE(THAWING))
            continue;
        progress(all, (size_t)(e - all->at), &next_ns);
        snprintf(activity, sizeof activity, "pack %zu of %zu", (size_t)(e - all->at) + 1, all->n);
        await_activity = activity;
        rc = ask(o, kind, e->pack.name, r);
        await_activity = NULL;
        if (rc == CLI_OK && r->packs_count == 0) { /* it was replaced, or has expired */
            e->pack.name[0] = '\0';
        } else if (rc == CLI_OK) {
            e->pack = r->packs[0];
            e->problem = r->problem[0] != '\0' ? strdup(r->problem) : NULL;
            *ret_thawing += e->pack.state == STATE(THAWING);
        }
    }
    progress(all, all->n, &next_ns);
    free(r);
    for (size_t i = 0, n = all->n, kept = 0; i < n; i++, all->n = kept) {
        if (all->at[i].pack.name[0] != '\0')
            all->at[kept++] = all->at[i];
    }
    return rc;
}

/* Returns CLI_NEGATIVE if a pack is not as the command wants it. */
static int summary(const struct archive_options *o, sluice_v1_ArchiveRequest_Kind kind,
                   const struct packs *all)
{
    uint64_t bytes = 0, events = 0;
    char text[CLI_BYTES_BYTES];
    size_t good = 0, thawing = 0;

    for (size_t i = 0; i < all->n; i++) {
        const struct entry *e = &all->at[i];
        const bool is_good = e->problem == NULL && e->pack.state != STATE(THAWING);

        good += is_good;
        thawing += e->pack.state == STATE(THAWING);
        bytes += is_good ? e->pack.bytes : 0;
        events += is_good ? e->pack.events : 0;
        if (e->problem != NULL && !o->common.json)
            printf("records %" PRIu64 " to %" PRIu64 " are %s: %s\n", e->pack.first, e->pack.last,
                   state_of(&e->pack), e->problem);
    }
    if (!o->common.json)
        printf("%zu of %zu packs are %s: %" PRIu64 " events, %s\n", good, all->n,
               kind == KIND(VERIFY) ? "good" : "on the node's disk", events,
               cli_bytes(text, bytes));
    if (!o->common.json && thawing > 0)
        printf("the store is thawing %zu, which takes minutes to hours: run this command again "
               "later, or with --wait\n",
               thawing);
    return good == all->n ? CLI_OK : CLI_NEGATIVE;
}

/* Adds the objects that are bad to `bad`. */
static int verify_objects(const struct archive_options *o, const struct holding *k, json_t *bad)
{
    sluice_v1_ArchiveResponse *r = cli_alloc(sizeof *r);
    const sluice_v1_ArchivePack *p = &r->packs[0];
    uint64_t all = 0, good = 0;
    int rc;

    for (const char *after = k->folder;
         (rc = ask(o, KIND(VERIFY), after, r)) == CLI_OK && r->packs_count > 0; after = p->name) {
        all += p->events;
        good += p->events - (r->problem[0] != '\0');
        if (r->problem[0] != '\0' && !o->common.json)
            printf("%s\n", r->problem);
        if (r->problem[0] != '\0')
            json_array_append_new(bad, json_pack("{s:s, s:s, s:s, s:o*}", "name", p->name, "kind",
                                                 k->name, "state", state_of(p), "problem",
                                                 json_string(r->problem)));
    }
    if (rc == CLI_OK && all > 0 && !o->common.json)
        printf("%" PRIu64 " of %" PRIu64 " %s are good\n", good, all, k->words);
    free(r);
    return rc;
}

static int run(const struct archive_options *o, sluice_v1_ArchiveRequest_Kind kind)
{
    struct packs all = { 0 };
    const bool verifies_all =
        kind == KIND(VERIFY) && o->common.words.arg[0] == NULL && o->from == NULL && o->to == NULL;
    json_t *bad = json_array(), *list;
    size_t thawing = 0;
    int rc = choose(o, kind, &all);

    if (rc == CLI_OK && kind != KIND(LIST))
        rc = ask_each(o, kind, &all, false, &thawing);
    for (int ms = 250; rc == CLI_OK && o->wait && thawing > 0;
         ms = ms < THAW_POLL_MS_MAX / 2 ? 2 * ms : THAW_POLL_MS_MAX) {
        fprintf(stderr, "the store is thawing %zu of %zu packs\n", thawing, all.n);
        (void)poll(NULL, 0, ms);
        rc = ask_each(o, kind, &all, true, &thawing);
    }
    HOLDINGS_EACH (k) {
        if (rc == CLI_OK && verifies_all && k->form == HOLDING_OBJECTS)
            rc = verify_objects(o, k, bad);
    }
    if (rc == CLI_OK) {
        rc = kind != KIND(LIST) ? summary(o, kind, &all) : CLI_OK;
        rc = json_array_size(bad) > 0 ? CLI_NEGATIVE : rc;
        list = o->common.json ? packs_json(&all) : NULL;
        json_array_extend(list, bad);
        if (kind == KIND(LIST) && !o->common.json)
            packs_print(&all);
        rc = o->common.json ? cli_print_json(list, rc) : cli_finish(rc);
    }
    json_decref(bad);
    for (size_t i = 0; i < all.n; i++)
        free(all.at[i].problem);
    free(all.at);
    return rc;
}

static int list_packs(const struct archive_options *o) { return run(o, KIND(LIST)); }
static int verify(const struct archive_options *o) { return run(o, KIND(VERIFY)); }
static int drill(const struct archive_options *o) { return drill_run(&o->common); }

static int fetch(const struct archive_options *o)
{
    /* Thawing a year costs money, and it would not fit on the disk. */
    if (o->common.words.arg[0] == NULL && o->from == NULL && o->to == NULL)
        return cli_usage("fetch needs a record, --from or --to");
    return run(o, KIND(FETCH));
}

/* A dry run comes first, so that the question can say what goes. */
static int accept_loss(const struct archive_options *o)
{
    sluice_v1_ArchiveResponse *r = &(sluice_v1_ArchiveResponse){ 0 };
    struct admin_request q = { .which = ADMIN_ARCHIVE,
                               .archive = { KIND(ACCEPT_LOSS), .dry_run = true } };
    char amount[CONFIRM_TEXT_BYTES], what[2 * CONFIRM_TEXT_BYTES];
    const sluice_v1_ArchivePack *p = &r->packs[0];
    struct choice c;
    int rc = choice_read(o, &c);

    q.archive.record = c.index;
    if ((rc = rc ?: cli_answers(&o->common, &q, take_response, r)) != CLI_OK)
        return rc;
    snprintf(what, sizeof what,
             "This %s up the records %" PRIu64 " to %" PRIu64 " for good, with %s.%s",
             o->dry_run ? "would give" : "gives", p->first, p->last,
             confirm_amount(amount, p->events, "event", "taken", p->first_ns, p->last_ns),
             p->state == STATE(DAMAGED) ? " Some of them may still be readable." : "");
    q.archive.dry_run = false;
    if (!o->dry_run &&
        (rc = confirm(o->yes, what) ?: cli_answers(&o->common, &q, take_response, r)) != CLI_OK)
        return rc;
    if (o->common.json)
        return cli_print_json(json_pack("{s:b, s:I, s:I, s:I, s:I, s:I}", "accepted", !o->dry_run,
                                        "firstIndex", (json_int_t)p->first, "lastIndex",
                                        (json_int_t)p->last, "events", (json_int_t)p->events,
                                        "fromTimeNs", (json_int_t)p->first_ns, "toTimeNs",
                                        (json_int_t)p->last_ns),
                              CLI_OK);
    puts(o->dry_run ? what : "the loss is accepted, and those events can be sent again");
    return cli_finish(CLI_OK);
}

static int take_over(const struct archive_options *o)
{
    sluice_v1_ArchiveResponse *r = &(sluice_v1_ArchiveResponse){ 0 };
    const int rc =
        confirm(o->yes,
                "This node will write to the bucket and the table, and remove all that "
                "it has pruned. If the original still runs, it may lose its archived events.")
            ?: ask(o, KIND(TAKE_OVER), "", r);

    if (rc != CLI_OK)
        return rc;
    if (o->common.json)
        return cli_print_json(json_pack("{s:b}", "original", true), CLI_OK);
    puts("this data directory counts as the original now: the node goes on within ten seconds, "
         "unless the bucket has another history");
    return cli_finish(CLI_OK);
}

static const struct archive_command {
    struct subcommand is;
    int (*run)(const struct archive_options *o);
} commands[] = {
    { { .name = "status",
        .args = { 0, 0, "no argument" },
        .summary = "shows each tier's size, and what is not archived yet",
        .about = "Shows the bytes in each storage tier of this node, and the events that the\n"
                 "bucket does not have yet. Losing all nodes would lose these events.\n",
        .examples = "  sluice archive status --json | jq .bucket.eventsAtRisk\n",
        .exits = SUBCOMMAND_EXITS("the archive has a problem") },
      status },
    { { .name = "list",
        .usage = "[RECORD]",
        .args = { 0, 1, "one record at most" },
        .summary = "lists the packs in the bucket",
        .about = "Lists the packs in the bucket, with their records, size, state and storage\n"
                 "class. RECORD is a log index or an ingestion id, and selects the pack that\n"
                 "contains it.\n",
        .options = "from|to|time-zone",
        .examples = "  sluice archive list --from yesterday\n",
        .exits = SUBCOMMAND_EXITS("no pack contains RECORD") },
      list_packs },
    { { .name = "verify",
        .usage = "[RECORD]",
        .args = { 0, 1, "one record at most" },
        .summary = "downloads packs and checks every record",
        .about = "Makes the node download packs with its own credentials, and check every\n"
                 "record. A damaged pack is marked, and a node that still has its records\n"
                 "uploads them again.\n"
                 "\n"
                 "RECORD is a log index or an ingestion id, and selects the pack that contains\n"
                 "it. Without RECORD, --from or --to, the node reads all packs, and also checks\n"
                 "the audit trail, the signed checkpoints and the public keys.\n",
        .options = "from|to|time-zone",
        .examples = "  sluice archive verify --from '7 days ago'\n",
        .exits = SUBCOMMAND_EXITS("an object is damaged, missing or not thawed yet") },
      verify },
    { { .name = "fetch",
        .usage = "RECORD\n"
                 "[--from TIME] [--to TIME]",
        .args = { 0, 1, "one record at most" },
        .summary = "copies packs back to a node's disk",
        .about = "Copies packs from the bucket to this node's disk. Frozen packs are thawed\n"
                 "first, which takes minutes to hours, and may incur retrieval fees.\n"
                 "\n"
                 "Give RECORD, --from or --to. RECORD is a log index or an ingestion id, and\n"
                 "selects the pack that contains it.\n",
        .options = "from|to|time-zone|days|wait",
        .examples = "  sluice archive fetch --from 2026-03-02 --to 2026-03-07 --days 3 --wait\n",
        .exits = SUBCOMMAND_EXITS("a pack is damaged, missing or not thawed yet") },
      fetch },
    { { .name = "drill",
        .usage = "[URL]",
        .args = { 0, 1, "one bucket at most" },
        .summary = "tests a restore from the bucket alone",
        .about = "Runs `sluice restore --verify` in $TMPDIR, to test that the bucket alone is\n"
                 "enough for a restore. The bucket is only read.\n"
                 "\n"
                 "With URL or --config, the drill needs no node. Otherwise it asks a node for\n"
                 "the bucket's URL. Credentials and encryption keys come from the configuration\n"
                 "file, or else from the environment.\n",
        .option_help = { { "config",
                           "a node's configuration, for its bucket, credentials and keys" } },
        .examples = "  sluice archive drill --config /etc/sluice/sluiced.yaml\n",
        .exits = "0 ok, 1 the bucket is damaged or incomplete, 2 usage, 3 cannot\n"
                 "reach the daemon, 4 part of the bucket cannot be read, such as a frozen pack" },
      drill },
    { { .name = "accept-loss",
        .usage = "RECORD",
        .args = { 1, 1, "a record of the pack" },
        .summary = "permanently gives up a missing or damaged pack",
        .about = "Permanently gives up all events of a missing or damaged pack, even those that\n"
                 "are still readable. Producers can then send these events again. First try to\n"
                 "recover the pack, for example from a replica of the bucket.\n"
                 "\n"
                 "RECORD is a log index or an ingestion id, and selects the pack that contains\n"
                 "it.\n",
        .options = "dry-run|yes",
        .examples = "  sluice archive accept-loss 4711 --dry-run\n" },
      accept_loss },
    { { .name = "take-over",
        .args = { 0, 0, "no argument" },
        .summary = "lets a copied data directory write to the bucket",
        .about = "Lets a node on a copied data directory write to the bucket and the table. Run\n"
                 "it on that node, and only if the original is permanently stopped. The copy\n"
                 "deletes the packs that it has pruned, so a running original could lose its\n"
                 "archived events.\n",
        .options = "yes",
        .examples = "  sluice archive take-over\n" },
      take_over },
};

int archive_main(int argc, char **argv)
{
    struct archive_options o = { .days = 7 };
    const struct archive_command *c;
    int rc;

    c = cli_parse_subcommand(&command, SUBCOMMANDS(commands), argc, argv, &o, &o.common, &rc);
    return c != NULL ? c->run(&o) : rc;
}
