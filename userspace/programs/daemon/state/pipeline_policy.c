/*
 * pipeline_policy.c - the settings' way to those who act on them: the workers, and the program in
 * the driver.
 *
 * The cluster thread makes a version of each change; the workers see it in their next turn. The
 * keeper pushes it into the driver, because that waits for packets on their way. A version is freed
 * when every worker has seen a newer one and it is not being pushed.
 */
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "daemon/state/pipeline_internal.h"
#include "event/event_envelope.h"
#include "import/mapping/mapping_set.h"
#include "ingest/xdp/bypass.h"
#include "schema/schemas.h"
#include "store/state/settings_ahead.h"

/* With policy_lock. */
static void versions_free_unseen(struct pipeline *p)
{
    struct policy_version **v = &p->policy->older;

    for (unsigned i = 0; i < p->workers; i++) {
        if (p->worker[i] == NULL || worker_admission_seen(p->worker[i]) != &p->policy->admission)
            return;
    }
    while (*v != NULL) {
        struct policy_version *gone = *v;

        if (gone == p->pushing) {
            v = &gone->older;
            continue;
        }
        *v = gone->older;
        mapping_set_release(gone->mappings);
        free(gone);
    }
}

/* Only the thread that publishes changes p->policy, so it reads that without the lock. */
static struct mapping_set *mappings_of(struct pipeline *p)
{
    const struct cluster_rules *t = p->store != NULL ? store_rules(p->store) : NULL;
    const char *list = t != NULL ? t->formats : "";
    const size_t bytes = t != NULL ? t->formats_bytes : 0;
    struct mapping_set *same =
        mapping_set_share(p->policy != NULL ? p->policy->mappings : NULL, list, bytes);

    return same != NULL ? same : mapping_set_make(list, bytes);
}

static int publish_schemas(const struct pipeline *p)
{
    const struct cluster_rules *t = p->store != NULL ? settings_ahead_schemas(p->store) : NULL;

    return t != NULL ? schemas_publish(t->schemas, t->schemas_bytes) : 0;
}

/* Returns the highest index that a withdrawal hides, or 0. */
static uint64_t withdrawn_last(const struct pipeline *p)
{
    struct expiry x;
    uint64_t last = 0;

    if (p->store == NULL)
        return 0;
    store_expiry(p->store, &x);
    for (uint32_t i = 0; i < withdrawn_count(x.withdrawn); i++)
        last = x.withdrawn->at[i].last > last ? x.withdrawn->at[i].last : last;
    return last;
}

int policy_publish(struct pipeline *p, const struct settings *settings)
{
    const struct settings *ahead = p->store != NULL ? settings_ahead_get(p->store) : NULL;
    struct policy_version *v = calloc(1, sizeof *v);

    if (v == NULL || publish_schemas(p) < 0 || (v->mappings = mappings_of(p)) == NULL) {
        free(v);
        return -1;
    }
    envelope_defaults_set(settings);
    admission_init(&v->admission, ahead ?: settings, &p->config->ingest.udp.allow);
    v->admission.mappings = v->mappings;
    v->admission.withdrawn_last = withdrawn_last(p);
    pthread_mutex_lock(&p->policy_lock);
    if (p->policy != NULL) {
        versions_free_unseen(p);
        v->number = p->policy->number + 1;
        v->admission.shadow_number = p->policy->admission.shadow_number +
                                     (v->admission.shadow && !p->policy->admission.shadow);
    }
    v->older = p->policy;
    p->policy = v;
    for (unsigned i = 0; i < p->workers; i++) {
        if (p->worker[i] != NULL)
            worker_set_admission(p->worker[i], &v->admission);
    }
    pthread_mutex_unlock(&p->policy_lock);
    job_wake(&p->keeper[KEEPER_MAIN]);
    return 0;
}

bool policy_pending(const struct pipeline *p)
{
    return p->prefilter != NULL && p->pushed != p->policy->number + 1;
}

void policy_push(struct pipeline *p)
{
    struct policy_version *v;
    int e;

    pthread_mutex_lock(&p->policy_lock);
    v = p->pushing = p->policy;
    pthread_mutex_unlock(&p->policy_lock);
    e = prefilter_push(p->prefilter, &v->admission);
    pthread_mutex_lock(&p->policy_lock);
    p->pushing = NULL;
    /* Who waits for one that cannot be pushed is told so; the keeper tries again. */
    p->pushed = v->number + 1;
    p->push_error = e;
    pthread_cond_broadcast(&p->pushed_wake);
    pthread_mutex_unlock(&p->policy_lock);
}

/* Without a policy the program would deny every source; so it passes them on until there is one. */
void policy_push_first(struct pipeline *p)
{
    struct worker_snapshot s;

    policy_push(p);
    if (p->push_error < 0)
        return;
    worker_snapshot(p->worker[0], &s);
    prefilter_go(p->prefilter, s.udp_port);
    bypass_begin(p->prefilter);
}

int policy_wait(struct pipeline *p)
{
    uint64_t deadline = clock_monotonic_ns() + POLICY_PUSH_S_MAX * NS_PER_S;
    int e = 0;

    pthread_mutex_lock(&p->policy_lock);
    while (policy_pending(p) && e == 0)
        e = thread_wait(&p->pushed_wake, &p->policy_lock, deadline) ? 0 : -ETIMEDOUT;
    e = e != 0 ? e : p->push_error;
    pthread_mutex_unlock(&p->policy_lock);
    return e;
}

void policy_free(struct pipeline *p)
{
    while (p->policy != NULL) {
        struct policy_version *v = p->policy;

        p->policy = v->older;
        mapping_set_release(v->mappings);
        free(v);
    }
}

/* --- the names of types ----------------------------------------------------------------------- */

/* The users' own types, for patterns. They are kept for each thread, because a match asks for a
 * name without an argument for the node. */
static thread_local struct {
    char name[SETTINGS_TYPES][sizeof((struct settings *)0)->name[0]];
} types;

static const char *type_name(unsigned type)
{
    return type < SETTINGS_TYPES && types.name[type][0] != '\0' ? types.name[type] : NULL;
}

const char *(*pipeline_type_names(void *arg))(unsigned type)
{
    struct pipeline *p = arg;

    pthread_mutex_lock(&p->policy_lock);
    memcpy(types.name, p->policy->admission.settings.name, sizeof types.name);
    pthread_mutex_unlock(&p->policy_lock);
    return type_name;
}

int pipeline_type_number(void *arg, const char *name)
{
    const char *(*name_of)(unsigned type) = pipeline_type_names(arg);

    for (unsigned type = SETTINGS_TYPES / 2; type < SETTINGS_TYPES; type++) {
        if (name_of(type) != NULL && strcmp(name_of(type), name) == 0)
            return (int)type;
    }
    return -ENOENT;
}

bool pipeline_expects_other_types(void *arg)
{
    const struct pipeline *p = arg;
    struct cluster_status status;

    cluster_status(p->cluster, &status);
    return status.events_by_type[SETTINGS_OTHER] > 0 || mapping_is_named(p->config->http.format);
}
