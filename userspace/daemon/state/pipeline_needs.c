/*
 * pipeline_needs.c - finds a failing job or a pending restart, which the node then tells the other
 * members with its status. So the cluster has the same health at whichever node one asks.
 *
 * Thread:  the job `timeline`, and those of requests, in turn (needs.lock).
 * Memory:  allocates only at the start, and when the configuration's file has changed.
 * Errors:  a file that cannot be read counts as unchanged, since the node may have given up the
 *          right to read it. A file that does not exist keeps the node from starting.
 */
#include <errno.h>
#include <jansson.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "daemon/state/pipeline_internal.h"

/* Returns as config_load(). A pipe cannot be read for a second time. */
static int read_values(const char *file, json_t **ret)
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
        *ret = config_values(c);
    config_fini(c);
    free(c);
    return e;
}

/* The file is read again, because options of the command line have changed p->config. */
void needs_init(struct pipeline *p)
{
    const char *file = p->config->file;

    pthread_mutex_init(&p->needs.lock, NULL);
    if (watch_init(&p->needs.file, &file, 1) == 0)
        (void)read_values(file, &p->needs.values);
    p->needs.next = json_incref(p->needs.values);
}

void needs_fini(struct pipeline *p)
{
    json_decref(p->needs.values);
    json_decref(p->needs.next);
    watch_fini(&p->needs.file);
    pthread_mutex_destroy(&p->needs.lock);
}

/* A member never looks at peer.founders again, and that key changes with every other host. */
static void compare_config(struct needs *n, const char *file)
{
    json_t *now = NULL, *value;
    const char *key;

    n->change[0] = '\0';
    n->is_refused = read_values(file, &now) == -EINVAL;
    if (n->is_refused)
        snprintf(
            n->change, sizeof n->change,
            "its configuration has changed, and this release would refuse it: see sluiced --check");
    json_object_foreach(now, key, value)
    {
        if (strcmp(key, "peer.founders") != 0 &&
            !json_equal(value, json_object_get(n->values, key))) {
            snprintf(n->change, sizeof n->change, "%s has changed in its configuration", key);
            break;
        }
    }
    json_decref(n->next);
    n->next = now;
}

/* systemd makes the files of LoadCredential= only when it starts the service. */
static bool is_missing(const char *path)
{
    static const char credentials[] = "/run/credentials/";
    struct stat st;

    return path[0] != '\0' && strncmp(path, credentials, strlen(credentials)) != 0 &&
           stat(path, &st) < 0 && (errno == ENOENT || errno == ENOTDIR);
}

/* Finds a missing file without which a start fails, and returns its name for a sentence, or NULL.
 * Such a file may come or go while the configuration stays the same. */
static const char *find_missing_file(const struct needs *n, const char *config_file)
{
    static const char *const keys[] = { "tls.ca",
                                        "tls.cert",
                                        "tls.key",
                                        "ingest.tcp.tokens_file",
                                        "auth.identities_file",
                                        "auth.jwt.keys",
                                        "encryption.keys_file" };

    if (n->values != NULL && is_missing(config_file))
        return "its configuration";
    for (size_t i = 0; i < sizeof keys / sizeof *keys; i++) {
        const char *path = json_string_value(json_object_get(n->next, keys[i])) ?: "";
        const bool is_address = strstr(path, "://") != NULL;

        if (!is_address && is_missing(path))
            return keys[i];
    }
    return NULL;
}

/* A package puts a new file in the program's place, so the one that runs loses its name. */
static bool is_program_replaced(void)
{
    struct stat st;

    return stat("/proc/self/exe", &st) == 0 && st.st_nlink == 0;
}

static bool has_changed(const struct needs *n, const char *key)
{
    return n->next != NULL &&
           !json_equal(json_object_get(n->values, key), json_object_get(n->next, key));
}

/* A new program may accept a configuration that this one refuses. A start does not read a file
 * that the configuration no longer names. */
static bool cannot_start(struct pipeline *p)
{
    bool is_refused = p->needs.is_refused && !is_program_replaced();

    pthread_mutex_lock(&p->files_lock);
    for (enum auth_file file = 0; p->auth != NULL && file < AUTH_FILES; file++) {
        const char *key = auth_refused_key(p->auth, file);

        is_refused |= key != NULL && !has_changed(&p->needs, key);
    }
    pthread_mutex_unlock(&p->files_lock);
    return is_refused;
}

static void note_job(void *arg, const struct job_status *s)
{
    const char **failing = arg;

    if (*failing == NULL && s->state >= JOB_FAILS)
        *failing = s->kind->name;
}

/* The table, the tree and the checkpoints may have problems although their steps succeed. */
static const char *find_failing_job(struct pipeline *p)
{
    sluice_v1_SignedStatus checkpoints = { 0 };
    sluice_v1_TableStatus table = { 0 };
    const char *failing = NULL;

    jobs_each(note_job, &failing);
    if (failing != NULL)
        return failing;
    if (p->table != NULL)
        table_status(p->table, &table);
    if (table.problem[0] != '\0')
        return "table";
    if (p->tree != NULL && tree_unproved(p->tree) != 0)
        return "tree";
    (void)signer_status(p->signer, &checkpoints);
    return checkpoints.problem[0] != '\0' ? "signer" : "";
}

void needs_look(struct pipeline *p)
{
    struct needs *n = &p->needs;
    sluice_v1_Needs now = { 0 };
    const char *missing;

    pthread_mutex_lock(&n->lock);
    if (n->values != NULL && watch_due(&n->file, WATCH_CHANGED))
        compare_config(n, p->config->file);
    missing = find_missing_file(n, p->config->file);
    if (missing != NULL)
        snprintf(now.restart, sizeof now.restart,
                 "it would fail, because the file of %s is missing", missing);
    else
        snprintf(now.restart, sizeof now.restart, "%s",
                 n->change[0] == '\0' && is_program_replaced() ? "its program was replaced"
                                                               : n->change);
    snprintf(now.failing_job, sizeof now.failing_job, "%s", find_failing_job(p));
    now.cannot_start = missing != NULL || cannot_start(p);
    if (memcmp(&now, &n->told, sizeof now) != 0)
        cluster_note_needs(p->cluster, &now);
    n->told = now;
    pthread_mutex_unlock(&n->lock);
}
