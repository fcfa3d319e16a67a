/*
 * pipeline_needs.c - finds a failing job or a pending restart, which the node then tells the other
 * members with its status and the cause. So the cluster has the same health at whichever node one
 * asks.
 *
 * Thread:  the job `timeline`, and those of requests, in turn (needs.lock).
 * Memory:  keeps a changed configuration. Files are parsed again only when they have changed, or
 *          while they are refused.
 * Errors:  start_check.h says which failures of the next start a running node can predict.
 */
#include <errno.h>
#include <jansson.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/report.h"
#include "base/text_fault.h"
#include "base/utf8.h"
#include "daemon/state/pipeline_internal.h"
#include "daemon/state/privileges.h"

static void free_config(struct config *c)
{
    if (c != NULL)
        config_fini(c);
    free(c);
}

/* Returns as config_load(). A pipe cannot be read for a second time. */
static int read_config(const char *file, struct config **ret)
{
    char error[CONFIG_ERROR_BYTES];
    struct config *c;
    struct stat st;
    int e;

    if (stat(file, &st) < 0 || !S_ISREG(st.st_mode))
        return -ENOENT;
    c = malloc(sizeof *c);
    if (c == NULL)
        return -ENOMEM;
    e = config_load(file, c, error);
    if (e == 0)
        *ret = c;
    else
        free_config(c);
    return e;
}

static void watch_start_files(struct needs *n, const struct config *next)
{
    struct start_file files[START_FILES];

    start_check_list(next, files);
    for (unsigned i = 0; i < START_FILES; i++) {
        watch_fini(&n->start_file[i]);
        if (files[i].path[0] != '\0')
            (void)watch_init(&n->start_file[i], &files[i].path, 1);
    }
}

/* The file is read again, because options of the command line have changed p->config. */
void needs_init(struct pipeline *p)
{
    struct needs *n = &p->needs;
    const char *file = p->config->file;
    struct config *c = NULL;

    pthread_mutex_init(&n->lock, NULL);
    if (watch_init(&n->file, &file, 1) == 0 && read_config(file, &c) == 0)
        n->values = config_values(c);
    free_config(c);
    n->was_privileged = privileges_any();
    watch_start_files(n, p->config);
    n->are_files_good = true; /* otherwise this start fails */
}

void needs_fini(struct pipeline *p)
{
    json_decref(p->needs.values);
    free_config(p->needs.edited);
    watch_fini(&p->needs.file);
    for (unsigned i = 0; i < START_FILES; i++)
        watch_fini(&p->needs.start_file[i]);
    pthread_mutex_destroy(&p->needs.lock);
}

/* A member never looks at peer.founders again, and that key changes with every other host. */
static void name_changed_key(struct needs *n)
{
    json_t *now = config_values(n->edited), *value;
    const char *key;

    json_object_foreach(now, key, value)
    {
        if (strcmp(key, "peer.founders") != 0 &&
            !json_equal(value, json_object_get(n->values, key))) {
            snprintf(n->change, sizeof n->change, "%s has changed in its configuration", key);
            break;
        }
    }
    json_decref(now);
}

static void compare_config(struct needs *n, const struct config *running)
{
    const char *dir_in_file = json_string_value(json_object_get(n->values, "data.dir")) ?: "";
    int e;

    free_config(n->edited);
    n->edited = NULL;
    n->change[0] = '\0';
    e = read_config(running->file, &n->edited);
    n->is_next_unknown = e < 0;
    n->is_refused = e == -EINVAL || e == -EFBIG || (e == -EACCES && !n->was_privileged);
    if (n->is_refused)
        snprintf(
            n->change, sizeof n->change,
            "its configuration has changed, and this release would refuse it: see sluiced --check");
    if (e < 0)
        return;
    name_changed_key(n);
    if (strcmp(dir_in_file, running->data.dir) != 0) /* --data overrides the file */
        strcpy(n->edited->data.dir, running->data.dir);
    watch_start_files(n, n->edited);
    n->are_files_good = false;
}

static int refuse_missing(const char *name, char error[PIPELINE_ERROR_BYTES])
{
    return text_fail(error, PIPELINE_ERROR_BYTES, -ENOENT, "the file of %s is missing", name);
}

/* Runs the checks of the next start. Files and addresses may change while the
 * configuration stays the same. */
static int check_start(struct needs *n, const struct config *running,
                       char error[PIPELINE_ERROR_BYTES])
{
    const struct config *next = n->edited ?: running;
    struct start_file files[START_FILES];
    struct uring_choice io;
    int e = 0;

    if (n->values != NULL && start_check_is_missing(running->file))
        return refuse_missing("its configuration", error);
    if (n->is_next_unknown)
        return 0;
    start_check_list(next, files);
    for (unsigned i = 0; i < START_FILES; i++) {
        if (start_check_is_missing(files[i].path))
            return refuse_missing(files[i].key, error);
        n->are_files_good &= !watch_due(&n->start_file[i], WATCH_CHANGED);
    }
    if (!n->are_files_good)
        e = start_check_files(next, n->was_privileged, error);
    n->are_files_good = e == 0;
    if (e == 0 && n->edited != NULL)
        e = start_check_host(next, &io, error);
    return e < 0 ? e : start_check_places(next, running, n->was_privileged, error);
}

/* A member of several nodes cannot start on its data without peer.listen. */
static int check_peering(struct pipeline *p, char error[PIPELINE_ERROR_BYTES])
{
    const struct config *next = p->needs.edited;
    sluice_v1_Member members[CLUSTER_MEMBERS_MAX];

    if (next == NULL || next->peer.listen.port != 0 ||
        strcmp(next->data.dir, p->config->data.dir) != 0 ||
        cluster_known_members(p->cluster, members) < 2)
        return 0;
    return text_refuse(error, PIPELINE_ERROR_BYTES, "a member of a cluster needs peer.listen");
}

/* A package puts a new file in the program's place, so the one that runs loses its name. */
static bool is_program_replaced(void)
{
    struct stat st;

    return stat("/proc/self/exe", &st) == 0 && st.st_nlink == 0;
}

#define PROBLEM_BYTES sizeof((sluice_v1_Needs *)0)->job_problem

static void put_problem(char ret[PROBLEM_BYTES], const char *text)
{
    snprintf(ret, PROBLEM_BYTES, "%.*s", (int)PROBLEM_BYTES - 1, text);
    utf8_make_plain(ret);
}

/* Keeps the first job that it is given. */
static void put_job(sluice_v1_Needs *now, const char *name, const char *problem)
{
    if (now->failing_job[0] != '\0')
        return;
    snprintf(now->failing_job, sizeof now->failing_job, "%s", name);
    put_problem(now->job_problem, problem);
}

static void note_job(void *now, const struct job_status *s)
{
    if (s->state >= JOB_FAILS)
        put_job(now, s->kind->name, s->state == JOB_STALLS ? "it makes no progress" : s->text);
}

/* The table, the tree and the checkpoints may have problems although their steps succeed. */
static void find_failing_job(struct pipeline *p, sluice_v1_Needs *now)
{
    sluice_v1_SignedStatus checkpoints = { 0 };
    sluice_v1_TableStatus table = { 0 };

    jobs_each(note_job, now);
    if (now->failing_job[0] != '\0')
        return;
    if (p->table != NULL)
        table_status(p->table, &table);
    if (table.problem[0] != '\0' && !table_is_stopped(p->table)) /* each node lists that */
        put_job(now, "table", table.problem);
    if (p->tree != NULL && tree_unproved(p->tree) != 0)
        put_job(now, "tree", "it lacks the hashes in front of its log, so some proofs fail");
    (void)signer_status(p->signer, &checkpoints);
    if (checkpoints.problem[0] != '\0')
        put_job(now, "signer", checkpoints.problem);
}

/* The cluster thread tells that there are these faults, but does not know why. */
static void find_causes(struct pipeline *p, sluice_v1_Needs *now)
{
    sluice_v1_ArchiveStatus archive = { 0 };
    char tls[TLS_ERROR_BYTES] = "";

    if (p->archiver != NULL)
        archiver_status(p->archiver, 0, &archive);
    if (p->tls != NULL)
        tls_context_problem(p->tls, tls);
    put_problem(now->archive_problem, archive.problem);
    put_problem(now->tls_problem, tls);
}

/* The consoles link to each other by it. */
static void put_http_url(const struct config_http *http, sluice_v1_Needs *now)
{
    char text[CONFIG_ENDPOINT_BYTES];

    if (http->listen.port == 0 || http->readers_max == 0)
        return;
    config_endpoint_text(&http->listen, text);
    snprintf(now->http_url, sizeof now->http_url, "http%s://%.63s", http->tls ? "s" : "", text);
}

/* The status has room for only the beginning of the reason, so the log gets all of it, once. */
static void describe_failure(const struct needs *n, const char *error, sluice_v1_Needs *now)
{
    snprintf(now->restart, sizeof now->restart, "it would fail, because %.104s", error);
    utf8_make_plain(now->restart);
    if (strcmp(now->restart, n->told.restart) != 0)
        report_warn("cannot_start", "the next start would fail: %s", error);
}

void needs_look(struct pipeline *p)
{
    struct needs *n = &p->needs;
    sluice_v1_Needs now = { 0 };
    char error[PIPELINE_ERROR_BYTES];

    pthread_mutex_lock(&n->lock);
    if (n->values != NULL && watch_due(&n->file, WATCH_CHANGED))
        compare_config(n, p->config);
    now.cannot_start = check_start(n, p->config, error) < 0 || check_peering(p, error) < 0;
    if (now.cannot_start)
        describe_failure(n, error, &now);
    else
        snprintf(now.restart, sizeof now.restart, "%s",
                 n->change[0] == '\0' && is_program_replaced() ? "its program was replaced"
                                                               : n->change);
    find_failing_job(p, &now);
    find_causes(p, &now);
    put_http_url(&p->config->http, &now);
    /* A new program may accept a configuration that this one refuses. */
    now.cannot_start |= n->is_refused && !is_program_replaced();
    if (memcmp(&now, &n->told, sizeof now) != 0)
        cluster_note_needs(p->cluster, &now);
    n->told = now;
    pthread_mutex_unlock(&n->lock);
}
