/*
 * signed_marks.h - where the latest LOG_SIGNED entries are, so that their reader can skip the
 * events between them. Zeroed, it knows nothing.
 *
 * Thread:  the cluster thread.
 */
#ifndef SLUICE_STORE_PROOF_SIGNED_MARKS_H
#define SLUICE_STORE_PROOF_SIGNED_MARKS_H

#include "cluster/log/log.h"

#define SIGNED_MARKS 64u

struct signed_marks {
    uint64_t first, last; /* all such entries between these are in `at` */
    uint64_t n, at[SIGNED_MARKS];
};

/* For each record that is applied. m may be NULL. */
static inline void signed_marks_note(struct signed_marks *m, const struct log_record *r)
{
    if (m == NULL)
        return;
    if (m->last == 0 || r->index != m->last + 1) {
        m->first = r->index;
        m->n = 0;
    }
    m->last = r->index;
    if (r->type != LOG_SIGNED)
        return;
    if (m->n >= SIGNED_MARKS)
        m->first = m->at[m->n % SIGNED_MARKS] + 1;
    m->at[m->n++ % SIGNED_MARKS] = r->index;
}

/* The first record from `index` on that may be such an entry. */
static inline uint64_t signed_marks_next(const struct signed_marks *m, uint64_t index)
{
    if (index < m->first || index > m->last)
        return index;
    for (uint64_t i = m->n > SIGNED_MARKS ? m->n - SIGNED_MARKS : 0; i < m->n; i++) {
        if (m->at[i % SIGNED_MARKS] >= index)
            return m->at[i % SIGNED_MARKS];
    }
    return m->last + 1;
}

#endif
