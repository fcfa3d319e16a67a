/*
 * operate_upgrade.c - finishes an upgrade.
 *
 * Releases 0.2 to 0.8 began each cluster with retention.days at 365. The finish lifts that limit,
 * unless somebody has chosen it. The limit is lifted by an ordinary change of the setting, after
 * the finish. If that change fails, a repeated request makes it.
 *
 * Thread:  any that may wait.
 */
#include "daemon/answer/operate_upgrade.h"

#include <stdio.h>
#include <string.h>

#include "archiver/archiver.h"
#include "audit/trail/lines.h"
#include "audit/trail/list.h"
#include "audit/trail/trail.h"
#include "base/clock.h"
#include "base/report.h"
#include "client/sluice.h"

#define DAYS_KEY     "retention.days"
#define DAYS_UNASKED "365"
#define LIFTED                                                                                     \
    "events no longer expire after " DAYS_UNASKED " days, because nobody had chosen that limit; "  \
    "to keep it, run `sluice config set " DAYS_KEY " " DAYS_UNASKED "`"

/* An entry has an index if it is among the latest changes, which a node keeps in memory. */
static int note_days(void *ret_may_be_unasked, const sluice_v1_SettingEntry *entry)
{
    if (strcmp(entry->key, DAYS_KEY) == 0)
        *(bool *)ret_may_be_unasked = strcmp(entry->value, DAYS_UNASKED) == 0 && entry->index == 0;
    return 0;
}

/* Is the limit a year, although none of the latest changes of settings has set it? */
static int check_settings(struct pipeline *p, bool *ret, char error[ADMIN_ERROR_BYTES])
{
    int e = pipeline_barrier(p, error);

    if (e == 0 && (e = pipeline_recent_settings(p, false, note_days, ret)) < 0)
        refuse(error, e, "the settings cannot be read: %s", strerror(-e));
    return e;
}

static bool page_has_choice(const json_t *page)
{
    const json_t *entry;
    size_t i;

    json_array_foreach(json_object_get(page, "entries"), i, entry)
    {
        if (strncmp(lines_text(entry, "detail"), DAYS_KEY " ", strlen(DAYS_KEY " ")) == 0 &&
            strcmp(lines_text(entry, "result"), "ok") == 0)
            return true;
    }
    return false;
}

/* The trail lists every change of a setting that the log has, or had before a prune. */
static int find_choice(struct pipeline *p, bool *ret_found, char error[ADMIN_ERROR_BYTES])
{
    sluice_v1_AuditRequest request = { .action = "config set", .limit = TRAIL_PAGE_MAX };
    char why[BUCKET_WHY_BYTES];

    if (p->archiver != NULL)
        archiver_await_start(p->archiver);
    do {
        json_t *page;
        const int e = trail_answer(p->trail, &request, &page, why);

        if (e < 0)
            return refuse(error, e,
                          "first set " DAYS_KEY " to 0 or " DAYS_UNASKED
                          ", because the audit trail cannot tell who chose it: %s",
                          why);
        *ret_found = page_has_choice(page);
        snprintf(request.cursor, sizeof request.cursor, "%s", lines_text(page, "next"));
        json_decref(page);
    } while (!*ret_found && request.cursor[0] != '\0');
    return 0;
}

/* Leaves *is_unasked true if it has lifted the limit. An operator may have set one meanwhile. */
static int lift_limit(struct pipeline *p, const struct admin_asker *asker, bool *is_unasked,
                      char error[ADMIN_ERROR_BYTES])
{
    const sluice_v1_SettingSetRequest request = { .key = DAYS_KEY, .value = "0" };
    char why[ADMIN_ERROR_BYTES] = "out of memory";
    sluice_v1_SettingEntry changed;
    int e = check_settings(p, is_unasked, why);

    if (e == 0 && *is_unasked)
        e = pipeline_set(p, &request, asker, &changed, why);
    if (e < 0)
        return refuse(error, e,
                      "the upgrade is finished, but events still expire after " DAYS_UNASKED
                      " days, so repeat the command: %s",
                      why);
    if (*is_unasked)
        report_warn("retention_default_lifted", LIFTED);
    return 0;
}

int pipeline_finish_upgrade(struct pipeline *p, const struct admin_asker *asker,
                            sluice_v1_ClusterDone *ret, char error[ADMIN_ERROR_BYTES])
{
    sluice_v1_Audit audit = { .time_ns = clock_unix_ns(),
                              .command = "finish the upgrade to " SLUICE_VERSION,
                              .result = "done" };
    char sentence[LOG_ERROR_BYTES];
    bool is_unasked = false, is_chosen = false;
    int64_t index;
    int e = check_settings(p, &is_unasked, error);

    if (e == 0 && is_unasked)
        e = find_choice(p, &is_chosen, error);
    if (e < 0)
        return e;
    is_unasked &= !is_chosen;
    pipeline_actor(p, asker, audit.actor, sizeof audit.actor);
    index = cluster_finish_upgrade(p->cluster, &audit, sentence);
    if (index < 0)
        return refuse(error, (int)index, "%s", sentence);
    if (is_unasked && (e = lift_limit(p, asker, &is_unasked, error)) < 0)
        return e;
    snprintf(ret->sentence, sizeof ret->sentence,
             "the upgrade to " SLUICE_VERSION " is finished: no node can go back%s",
             is_unasked ? ". Also, " LIFTED : "");
    return 0;
}
