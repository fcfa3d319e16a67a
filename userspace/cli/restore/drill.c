/*
 * drill.c - finds the bucket, rehearses a restore from it, and gives the verdict.
 *
 * A bucket that has lost its newest packs with their entries looks like an older one. Only a node
 * can tell, so a node that runs is asked first how far the bucket should reach.
 */
#include "cli/restore/drill.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "archive/access.h"
#include "archive/holdings/holdings.h"
#include "base/hex.h"
#include "cli/common/incomplete.h"
#include "cli/common/log_dir.h"
#include "cli/common/times.h"
#include "cli/restore/restore.h"

static int take_status(void *ret, const struct admin_response *r)
{
    return cli_decode(r, ADMIN_BODY_STATUS, sluice_v1_StatusResponse_fields, ret);
}

static bool node_runs(const struct cli_options *o)
{
    char path[CONFIG_PATH_BYTES];
    struct admin_client c = { .fd = -1 };
    const bool runs = cli_socket_path(o, path) == CLI_OK && admin_client_open(&c, path) == 0;

    admin_client_close(&c);
    return runs;
}

/* The status stays empty if no node is asked. */
static int find_bucket(const struct cli_options *o, sluice_v1_StatusResponse *status,
                       const char **ret_url)
{
    const struct admin_request q = { .which = ADMIN_STATUS };
    const char *url = o->words.arg[0];
    const struct archive_access *access;
    int rc = CLI_OK;

    if (url == NULL && o->config == NULL) {
        rc = cli_answer(o, &q, take_status, status);
        url = status->archive.url[0] != '\0' ? status->archive.url : NULL;
    }
    rc = rc ?: log_dir_access(o->config, url, &access);
    if (rc == CLI_OK && access->bucket == NULL)
        return cli_error(CLI_REFUSED, "this node has no bucket: set archive.url, or name one");
    if (rc == CLI_OK && url == NULL && node_runs(o))
        rc = cli_answer(o, &q, take_status, status);
    if (rc == CLI_OK)
        *ret_url = bucket_url(access->bucket);
    return rc;
}

static int check_end(const char *url, const sluice_v1_ArchiveStatus *node, uint64_t last)
{
    const uint64_t known =
        node->safe_index > node->archived_index ? node->safe_index : node->archived_index;

    if (strcmp(node->url, url) != 0 || last >= known)
        return CLI_OK;
    cli_error(CLI_NEGATIVE,
              "%s ends with record %" PRIu64 ", but the node knows of packs up to record %" PRIu64,
              url, last, known);
    return incomplete_note("end");
}

static int print_json(const char *url, const struct rehearsal *r, int rc)
{
    json_t *o = json_pack("{s:b, s:o*}", "restorable", rc == CLI_OK, "url", json_string(url));
    char digest[2 * SHA256_BYTES + 1];

    hex_put(digest, r->copied.digest, SHA256_BYTES);
    if (r->counts != NULL)
        json_object_update_new(
            o, json_pack("{s:I, s:I, s:I, s:s, s:O, s:I}", "firstIndex",
                         (json_int_t)r->copied.first, "lastIndex", (json_int_t)r->copied.index,
                         "timeNs", (json_int_t)r->copied.time_ns, "digest", digest, "holdings",
                         r->counts, "frozenPacks", (json_int_t)r->frozen));
    return cli_print_json(o, rc);
}

static int print_text(const char *url, const struct rehearsal *r, int rc)
{
    char time[CLI_TIME_BYTES];

    if (rc != CLI_OK) {
        printf("a restore from %s would not bring everything back\n", url);
        return cli_finish(rc);
    }
    printf("a restore from %s would work: it has the records %" PRIu64 " to %" PRIu64
           ", up to %s\n",
           url, r->copied.first, r->copied.index, cli_time(time, r->copied.time_ns));
    HOLDINGS_EACH (k) {
        const json_int_t n = json_integer_value(json_object_get(r->counts, k->name));

        if (k->form != HOLDING_DERIVED)
            printf("%s checked: %lld\n", k->words, n);
        else if (n > 0)
            printf("%s not checked, since they can be made again from the log: %lld\n", k->words,
                   n);
    }
    if (r->frozen > 0)
        printf("frozen packs, whose events were not read: %" PRIu64 "\n", r->frozen);
    return cli_finish(rc);
}

int drill_run(const struct cli_options *o)
{
    sluice_v1_StatusResponse *status = cli_alloc(sizeof *status);
    struct rehearsal r = { .counts = NULL };
    const char *url = NULL;
    int rc = find_bucket(o, status, &url);

    if (rc == CLI_OK) {
        rc = restore_rehearse(url, o->config, &r)
                 ?: check_end(url, &status->archive, r.copied.index);
        if (rc != CLI_OK)
            incomplete_note(rc == CLI_NEGATIVE ? "damaged" : "unreadable");
        if (status->archive.problem[0] != '\0') /* such as a move that has yet to bring the trail */
            fprintf(stderr, "the node has a problem with its archive: %s\n",
                    status->archive.problem);
        rc = (o->json ? print_json : print_text)(url, &r, rc);
    }
    json_decref(r.counts);
    free(status);
    return rc;
}
