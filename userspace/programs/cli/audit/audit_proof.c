/*
 * audit_proof.c - `sluice audit prove`, `check` and `consistent`: gets proofs from a node, and
 * verifies them without trusting that node.
 */
#include <errno.h>
#include <inttypes.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>

#include "audit/trail/list.h"
#include "base/clock.h"
#include "base/private_file.h"
#include "base/protobuf/field_walk.h"
#include "base/text.h"
#include "cli/audit/audit.h"
#include "cli/common/text_file.h"
#include "cli/print/print_event.h"
#include "query/follow/position.h"
#include "audit/tree/proof.h"

#define LOOK_MS        100
#define TELL_LOOKS     20 /* after so many, the user learns what the command waits for */
#define SECOND_LOOKS   50 /* for the other region to sign, too */
#define CATCH_UP_LOOKS 30 /* for a node that may only lag behind the new checkpoint */

/* There is one for each run of the program. */
static struct work {
    struct note_keys keys;
    struct proof proof;
    struct text_file file; /* witnesses may have made it much longer than a node's text */
    char text[PROOF_BYTES_MAX];
    size_t bytes;
    unsigned regions;
    char why[ADMIN_ERROR_BYTES];
} w;

/* --- what all three need ---------------------------------------------------------------------- */

static int load_keys(const struct audit_options *o)
{
    for (size_t i = 0; i < o->keys; i++) {
        const char *wrong = note_keys_load(&w.keys, o->key[i]);

        if (wrong != NULL)
            return cli_error(CLI_USAGE, "--key %.200s: %s", o->key[i], wrong);
    }
    return w.keys.n > 0
               ? CLI_OK
               : cli_usage("give the cluster's public keys with --key: `sluice audit keys` "
                           "prints them");
}

/* Mail and version control may have added carriage returns. */
static int load_text(const char *path)
{
    struct text_file *f = &w.file;
    size_t n = 0;
    int rc;

    free(f->data);
    rc = text_file_whole(f, path);
    for (size_t i = 0; i < f->bytes; i++) {
        if (f->data[i] != '\r' || i + 1 == f->bytes || f->data[i + 1] != '\n')
            f->data[n++] = f->data[i];
    }
    f->bytes = n;
    return rc;
}

static int save_text(const char *path)
{
    FILE *out = path != NULL ? private_fopen(path, "w") : stdout;
    bool is_written = out != NULL && fwrite(w.text, 1, w.bytes, out) == w.bytes;

    if (path == NULL)
        return cli_finish(CLI_OK);
    is_written &= out != NULL && fclose(out) == 0;
    return is_written ? CLI_OK : cli_error(CLI_REFUSED, "%s: %s", path, strerror(errno));
}

/* Asks once. *ret_error is the node's errno, with its sentence in w.why. */
static int ask(const struct audit_options *o, const struct admin_request *q, uint32_t *ret_error)
{
    struct admin_client client;
    struct admin_response r;
    struct field_walk walk;
    struct field text;
    int rc = cli_ask(&client, &o->common, q);

    if (rc == CLI_OK)
        rc = cli_any_response_to(&client, q, &r);
    if (rc == CLI_OK) {
        *ret_error = r.code ?: r.error[0] != '\0' ? EIO : 0;
        strcpy(w.why, r.error);
        field_walk_init(&walk, r.body, r.body_bytes);
    }
    if (rc == CLI_OK && *ret_error == 0) {
        if (r.which != ADMIN_BODY_PROOF || field_walk_next(&walk, &text) <= 0 ||
            text.wire != PB_WT_STRING || text.bytes > PROOF_BYTES_MAX)
            rc = cli_unreadable();
        else
            memcpy(w.text, text.data, w.bytes = text.bytes);
    }
    admin_client_close(&client);
    return rc;
}

static bool waits(const struct audit_options *o, unsigned looks)
{
    if ((uint64_t)looks * LOOK_MS >= o->wait_s * 1000ull)
        return false;
    if (looks == TELL_LOOKS)
        fprintf(stderr, "waiting for up to %u s: %s\n", o->wait_s, w.why);
    (void)poll(NULL, 0, LOOK_MS);
    return true;
}

static int report_node(uint32_t error)
{
    return cli_error(error == ENOENT || error == EUCLEAN ? CLI_NEGATIVE : CLI_REFUSED, "%s", w.why);
}

static int report(const struct audit_options *o, const char *finding)
{
    if (o->common.json)
        return cli_print_json(
            json_pack("{s:b, s:s, s:s}", "valid", false, "finding", finding, "reason", w.why),
            CLI_NEGATIVE);
    printf("%s: %s\n", finding, w.why);
    return cli_finish(CLI_NEGATIVE);
}

static json_t *note_json(const struct note *n, const char *cluster)
{
    return json_pack("{s:s, s:I, s:I, s:I, s:I}", "cluster", cluster, "size", (json_int_t)n->size,
                     "epoch", (json_int_t)n->epoch, "index", (json_int_t)n->index, "timeNs",
                     (json_int_t)n->time_ns);
}

static json_t *event_json(const struct proof *p)
{
    char *text = NULL;
    size_t bytes = 0;
    FILE *out = open_memstream(&text, &bytes);
    json_t *event;

    if (out == NULL)
        return NULL;
    (void)event_print_json(out, p->event, p->event_bytes);
    event = fclose(out) == 0 ? json_loadb(text, bytes, JSON_ALLOW_NUL, NULL) : NULL;
    free(text);
    return event;
}

/* The JSON has the id in base64, so it comes as text first. */
static void print_event(const struct proof *p)
{
    struct event_names names;

    if (event_names_find(&names, p->event, p->event_bytes) == 0 && names.id != NULL) {
        fputs("id ", stdout);
        event_print_id(stdout, names.id, names.id_bytes);
        fputs(": ", stdout);
    }
    if (event_print_json(stdout, p->event, p->event_bytes) < 0)
        puts("the event's bytes cannot be shown as JSON");
}

static int print_valid(const struct audit_options *o)
{
    const struct proof *p = &w.proof;
    char place[POSITION_TEXT_BYTES], time[CLI_TIME_BYTES], cluster[33] = "", old[33] = "";

    text_hex_put(cluster, p->note.cluster_id, sizeof p->note.cluster_id);
    text_hex_put(old, p->old.cluster_id, sizeof p->old.cluster_id);
    position_text(place, &p->at);
    if (o->common.json) {
        json_t *j = json_pack("{s:b, s:s, s:i, s:o}", "valid", true, "finding", "valid", "regions",
                              (int)w.regions, "checkpoint", note_json(&p->note, cluster));

        json_object_update_new(j, p->is_consistency
                                      ? json_pack("{s:o}", "old", note_json(&p->old, old))
                                      : json_pack("{s:s, s:I, s:o?}", "ingestionId", place, "leaf",
                                                  (json_int_t)p->leaf, "event", event_json(p)));
        return cli_print_json(j, CLI_OK);
    }
    if (p->is_consistency)
        printf("valid: the %" PRIu64 " events of the old checkpoint are the first of the %" PRIu64
               " of the new one\n",
               p->old.size, p->note.size);
    else
        printf("valid: event %s is leaf %" PRIu64 " of %" PRIu64 "\n", place, p->leaf,
               p->note.size);
    printf("cluster %s, up to %s, signed in %u region%s\n", cluster,
           cli_time(time, p->note.time_ns), w.regions, w.regions == 1 ? "" : "s");
    if (!p->is_consistency)
        print_event(p);
    return cli_finish(CLI_OK);
}

/* How many regions can sign w.proof with w.keys? A key that both regions use counts once. */
static unsigned regions_with_keys(void)
{
    const uint8_t *cluster = w.proof.note.cluster_id;
    const size_t id_bytes = sizeof w.proof.note.cluster_id;

    for (const struct note_key *a = w.keys.at; a < w.keys.at + w.keys.n; a++) {
        for (const struct note_key *b = w.keys.at; b < a; b++) {
            if (a->region != b->region && memcmp(a->cluster_id, cluster, id_bytes) == 0 &&
                memcmp(b->cluster_id, cluster, id_bytes) == 0 &&
                memcmp(a->bytes, b->bytes, NOTE_KEY_BYTES) != 0)
                return 2;
        }
    }
    return 1;
}

static bool lacks_region(const struct audit_options *o, unsigned regions)
{
    const bool lacks = regions < (o->regions ?: regions_with_keys());

    if (lacks)
        snprintf(w.why, sizeof w.why, "only one region has signed the checkpoint%s",
                 o->regions == 0 ? ", and the keys are of two (--regions 1 accepts that)" : "");
    return lacks;
}

/* Verifies w.proof, saves it if that is wanted, and prints the result. */
static int conclude(const struct audit_options *o)
{
    const enum proof_finding f = proof_verify(&w.proof, &w.keys, &w.regions, w.why);

    if (f != PROOF_VALID)
        return report(o, proof_finding_name(f));
    if (lacks_region(o, w.regions))
        return report(o, "one region");
    w.bytes = proof_put(w.text, &w.proof);
    return (o->output != NULL ? save_text(o->output) : CLI_OK) ?: print_valid(o);
}

/* --- the commands ----------------------------------------------------------------------------- */

/* Gets the node's own list of keys into w.keys. */
static int ask_keys(const struct audit_options *o)
{
    char *text = NULL;
    size_t bytes = 0;
    FILE *out = open_memstream(&text, &bytes);
    int rc = out != NULL ? audit_keys_write(o, out) : cli_error(CLI_REFUSED, "no memory");

    if (out != NULL && fclose(out) != 0)
        rc = rc ?: cli_error(CLI_REFUSED, "no memory");
    if (rc == CLI_OK && note_keys_parse(&w.keys, text, bytes) != NULL)
        rc = cli_unreadable();
    free(text);
    return rc;
}

/* Without --regions, waits a little for the second signature that `check` will require. A region
 * that is unreachable must not keep the user from saving a proof. */
int audit_prove(const struct audit_options *o)
{
    struct admin_request q = { .which = ADMIN_PROOF, .proof.has_event = true };
    int rc = get_request(&q.proof.event, o->common.words.arg[0], o->source);
    unsigned single_looks = 0;
    uint32_t error = 0;

    for (unsigned looks = 0; rc == CLI_OK && (rc = ask(o, &q, &error)) == CLI_OK; looks++) {
        if (error != 0) {
            if ((error != EAGAIN && error != EBUSY) || !waits(o, looks))
                return report_node(error);
            continue;
        }
        if (proof_parse(&w.proof, w.text, w.bytes, NULL, w.why) != PROOF_VALID)
            return cli_unreadable();
        const unsigned signers = note_signers(&w.proof.note);

        if (o->regions == 0 && signers == 1 && single_looks++ == 0)
            rc = ask_keys(o);
        if (rc != CLI_OK || !lacks_region(o, signers))
            return rc ?: save_text(o->output);
        if (single_looks <= SECOND_LOOKS && waits(o, looks))
            continue;
        return o->regions != 0 ? report_node(0)
                               : cli_error(CLI_OK, "%s", w.why) ?: save_text(o->output);
    }
    return rc;
}

int audit_check(const struct audit_options *o)
{
    const int rc = load_keys(o) ?: load_text(o->common.words.arg[0]);
    enum proof_finding f;

    if (rc != CLI_OK)
        return rc;
    f = proof_parse(&w.proof, w.file.data, w.file.bytes, &w.keys, w.why);
    return f == PROOF_VALID ? conclude(o) : report(o, proof_finding_name(f));
}

/* The file has a checkpoint, or a proof with one. Without keys, only its form is checked. */
static int load_note(const struct audit_options *o, const char *path, struct note *ret)
{
    static struct proof proof;
    char why[NOTE_WHY_BYTES];
    enum proof_finding f = PROOF_VALID;
    const char *wrong = NULL;
    const int rc = load_text(path);

    if (rc != CLI_OK)
        return rc;
    if (proof_parse(&proof, w.file.data, w.file.bytes, &w.keys, why) == PROOF_VALID)
        *ret = proof.note;
    else if ((wrong = note_parse_for(ret, w.file.data, w.file.bytes, &w.keys)) != NULL)
        f = w.file.bytes == 0 || w.file.data[w.file.bytes - 1] != '\n' ? PROOF_CUT : PROOF_ALTERED;
    f = f ?: proof_verify_note(ret, &w.keys, &w.regions, why);
    snprintf(w.why, sizeof w.why, "%.200s: %s", path, wrong ?: f != PROOF_VALID ? why : "");
    return f == PROOF_VALID ? CLI_OK : report(o, proof_finding_name(f));
}

#define FINDING(o, name, ...) (snprintf(w.why, sizeof w.why, __VA_ARGS__), report(o, name))

/* The record that a page of the audit trail gives up between the two checkpoints, or 0. */
static uint64_t loss_in(const json_t *page)
{
    const json_t *e;

    for (size_t i = 0; (e = json_array_get(json_object_get(page, "entries"), i)) != NULL; i++) {
        struct trail_id id;

        if (lines_id(e, &id) && id.index > w.proof.old.index && id.index <= w.proof.note.index &&
            strcmp(lines_text(e, "result"), "refused") != 0)
            return strtoull(lines_text(e, "detail"), NULL, 10);
    }
    return 0;
}

/* The new checkpoint does not extend the old one. An accepted loss between them may be why. That is
 * only the node's word, so the check fails all the same. */
static int report_break(const struct audit_options *o, const char *finding)
{
    struct admin_request q = {
        .which = ADMIN_AUDIT, .audit = { .action = "archive accept-loss", .limit = TRAIL_PAGE_MAX }
    };
    uint64_t record = 0;

    while (record == 0 && w.proof.old.index < w.proof.note.index) {
        struct admin_client client;
        struct admin_response r;
        json_t *page = NULL;

        if (cli_ask(&client, &o->common, &q) == CLI_OK &&
            cli_response_to(&client, &q, &r) == CLI_OK && r.which == ADMIN_BODY_AUDIT)
            page = json_loadb((const char *)r.body, r.body_bytes, 0, NULL);
        admin_client_close(&client);
        record = loss_in(page);
        snprintf(q.audit.cursor, sizeof q.audit.cursor, "%s", lines_text(page, "next"));
        json_decref(page);
        if (q.audit.cursor[0] == '\0')
            break;
    }
    if (record == 0)
        return report(o, finding);
    return FINDING(o, "lost",
                   "the two cannot be shown consistent: between them, the loss of the pack with "
                   "record %" PRIu64
                   " was accepted (see `sluice audit list`), and a new tree begins "
                   "if its hashes are gone",
                   record);
}

#define BREAK(o, name, ...) (snprintf(w.why, sizeof w.why, __VA_ARGS__), report_break(o, name))

/* The node has sent its own roots at both sizes, and its path between them. */
static int judge(const struct audit_options *o)
{
    struct proof *p = &w.proof;
    const struct merkle_hash old = proof_root_of(&p->old), new = proof_root_of(&p->note);
    const char *end = w.text + w.bytes, *at;
    struct merkle_hash has_old, has_new;

    at = proof_get_hash(&has_old, w.text, end);
    at = at != NULL ? proof_get_hash(&has_new, at, end) : NULL;
    while (at != NULL && at < end && p->path.hashes < MERKLE_PATH_MAX)
        at = proof_get_hash(&p->path.hash[p->path.hashes++], at, end);
    if (at != end)
        return cli_unreadable();
    if (proof_fits(p))
        return conclude(o);
    if (merkle_check_consistency(&p->path, p->old.size, &has_old, p->note.size, &new))
        return BREAK(o, "forked",
                     "the first %" PRIu64 " events of the new checkpoint are not those of the old "
                     "one, which ends with record %" PRIu64 "%s",
                     p->old.size, p->old.index,
                     p->note.epoch > p->old.epoch ? "; a failover lies between the two" : "");
    return FINDING(o, "forked", "the log of this node is not that of the new checkpoint, and %s",
                   merkle_same(&has_old, &old) ? "differs only after the old one"
                                               : "not that of the old one either");
}

int audit_consistent(const struct audit_options *o)
{
    struct proof *p = &w.proof;
    struct admin_request q = { .which = ADMIN_PROOF };
    int rc = load_keys(o)
                 ?: load_note(o, o->common.words.arg[0], &p->old)
                 ?: load_note(o, o->common.words.arg[1], &p->note);
    uint32_t error = 0;

    p->is_consistency = true;
    if (rc != CLI_OK)
        return rc;
    if (p->note.size < p->old.size && p->note.time_ns < p->old.time_ns &&
        p->note.epoch <= p->old.epoch)
        return FINDING(o, "rolled back",
                       "the new checkpoint is %" PRIu64
                       " events short of the old one, and is dated "
                       "before it: were the two files given in the wrong order?",
                       p->old.size - p->note.size);
    if (p->note.size < p->old.size)
        return BREAK(o, "rolled back",
                     "the old checkpoint has %" PRIu64 " events, and the new one only %" PRIu64,
                     p->old.size, p->note.size);
    if (p->note.size == p->old.size || p->old.size == 0)
        return proof_fits(p) ? conclude(o)
                             : BREAK(o, "forked",
                                     "both checkpoints have %" PRIu64 " events, but not the same",
                                     p->old.size);
    q.proof = (sluice_v1_ProofRequest){ .old_size = p->old.size, .size = p->note.size };
    for (unsigned looks = 0; (rc = ask(o, &q, &error)) == CLI_OK && error != 0; looks++) {
        if (error == ERANGE && (looks >= CATCH_UP_LOOKS || !waits(o, looks)))
            return FINDING(o, "rolled back",
                           "the new checkpoint has %" PRIu64 " events, but this node has fewer: it "
                           "has lost them, or it is cut off and has not got them yet",
                           p->note.size);
        if (error != ERANGE && ((error != EAGAIN && error != EBUSY) || !waits(o, looks)))
            return report_node(error);
    }
    return rc ?: judge(o);
}
