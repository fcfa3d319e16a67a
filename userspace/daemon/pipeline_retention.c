/*
 * pipeline_retention.c - the job that removes what the log does not keep any more.
 */
#include "daemon/answer/operate.h"

static int retention_step(void *arg, struct job *j)
{
    struct pipeline *p = arg;
    uint64_t settings;

    pthread_mutex_lock(&p->policy_lock);
    settings = p->policy->number;
    pthread_mutex_unlock(&p->policy_lock);
    if (job_now_ns(j) >= p->retain_ns || settings != p->retained_settings)
        p->retain_ns = job_now_ns(j) + (retention_turn(p) ? RETENTION_S : 1) * NS_PER_S;
    p->retained_settings = settings;
    retention_follow(p);
    job_due(j, p->retain_ns);
    job_due(j, job_now_ns(j) + FULL_DISK_S * NS_PER_S);
    return 0;
}

int pipeline_retention_start(struct pipeline *p)
{
    static const struct job_kind kind = { "retain",
                                          "retention_failed",
                                          .events = JOB_ON_SETTINGS,
                                          .retry_ns_min = NS_PER_S,
                                          .retry_ns_max = NS_PER_S,
                                          .step = retention_step };

    return job_start(&p->retain, &kind, p);
}
