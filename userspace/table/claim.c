/*
 * claim.c - see claim.h.
 */
#include "table/claim.h"

#include <inttypes.h>
#include <limits.h>
#include <sys/param.h>

#include "base/file.h"
#include "base/text.h"

#define CLAIM_NAME  "table-claim"
#define CLAIM_BYTES 80u

static void save(struct claim *c, const struct site *site)
{
    const int dir = open(site->data_dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    char line[CLAIM_BYTES];

    c->is_saved = false;
    if (dir < 0)
        return;
    snprintf(line, sizeof line, "1 %" PRIu64 " %s\n", c->record_ns, c->refused);
    c->is_saved = file_replace(dir, CLAIM_NAME ".new", CLAIM_NAME, line, strlen(line), true) == 0;
    close(dir);
}

void claim_load(struct claim *c, const struct site *site)
{
    const struct record_source *log = site->log;
    char path[PATH_MAX], line[CLAIM_BYTES] = "";
    const char *rest = NULL;
    uint64_t record_ns = 0;
    struct log_record last;
    const void *payload;

    if (c->record_ns != 0)
        return;
    snprintf(path, sizeof path, "%s/" CLAIM_NAME, site->data_dir);
    if (file_load(AT_FDCWD, path, line, sizeof line - 1) > 0 && strncmp(line, "1 ", 2) == 0)
        rest = text_number(line + 2, &record_ns);
    if (rest != NULL && *rest == ' ') {
        *c = (struct claim){ record_ns, .is_saved = true };
        snprintf(c->refused, sizeof c->refused, "%.*s", (int)strcspn(rest + 1, "\n"), rest + 1);
    } else if (log->get(log->arg, log->last(log->arg), &last, &payload) == 0) {
        c->record_ns = last.time_ns; /* the node may have written the table with an earlier disk */
        save(c, site);
    }
}

void claim_position(struct claim *c, const struct site *site, struct progress *p)
{
    *c = (struct claim){ .record_ns = MAX(c->record_ns, p->record_ns) };
    save(c, site);
    p->node = c->is_saved ? site->node : 0;
}

bool claim_refuses(struct claim *c, const struct site *site, const char *uuid,
                   const struct progress *p, const struct progress *moved)
{
    const bool was_refused = c->refused[0] != '\0' && strcmp(c->refused, uuid) == 0;
    const bool is_proved = p->record_ns != 0 && p->record_ns == moved->record_ns;
    const bool is_of_twin =
        p->node == site->node && c->record_ns != 0 && p->record_ns > c->record_ns;
    const bool refuses =
        progress_is_of_copy(p, moved, site->log) || (!is_proved && (was_refused || is_of_twin));

    if (refuses != was_refused) {
        snprintf(c->refused, sizeof c->refused, "%s", refuses ? uuid : "");
        c->is_saved = false;
    }
    if (!refuses && is_of_twin) { /* the directory was put back, and the cluster has filled it */
        c->record_ns = p->record_ns;
        c->is_saved = false;
    }
    if (!c->is_saved)
        save(c, site);
    return refuses;
}
