/*
 * loan_checks.c - checks the indexes of runs with loans:
 *
 *   I1  a copy, and every index in the end, has the bytes that the node would build from its own
 *       log. If its scores begin at another record, only those and their state may differ
 *   I2  a copy's scores begin no later than those of the previous index, and earlier only if it
 *       has their state
 *   I3  after the faults, every sealed segment of every member gets an index
 */
#include "tests/sim/loans.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/file.h"
#include "query/index/state.h"

#define LOOK_NS (100 * NS_PER_MS)

static bool has_same_section(const struct index *a, const struct index *b, enum index_section s)
{
    const struct index_page *of_a = a->image + a->header.section[s].page;
    const struct index_page *of_b = b->image + b->header.section[s].page;
    bool is_same = a->header.section[s].pages == b->header.section[s].pages;

    for (uint32_t i = 0; is_same && i < a->header.section[s].pages; i++)
        is_same = memcmp(&of_a[i], &of_b[i], offsetof(struct index_page, crc)) == 0;
    return is_same;
}

/* Returns a negative errno if the node cannot build the index, because its disk or its log is
 * damaged. */
static int compare(struct sim_node *n, const struct sealed_segment *s, const struct index *x)
{
    struct index_header header = x->header;
    struct index *own;
    int e = index_make(loan_files_dir(n), s, NULL, &own);

    if (e < 0)
        return e;
    header.pages = own->header.pages; /* it follows from the sections */
    if (memcmp(&header, &own->header, offsetof(struct index_header, section)) != 0)
        violation("I1: node %u has an index of other records for %" PRIu64, number_of(n), s->first);
    for (enum index_section i = 0; i < SECTION_N; i++) {
        const bool may_differ = (i == SECTION_SCORES || i == SECTION_STATE) &&
                                header.risk_origin != own->header.risk_origin;

        if (!may_differ && !has_same_section(x, own, i))
            violation("I1: node %u would build another section %d for the index of %" PRIu64,
                      number_of(n), i, s->first);
    }
    index_close(own);
    return 0;
}

void loan_checks_copy(struct sim_node *n, const struct sealed_segment *s, uint64_t origin,
                      const struct index *copy)
{
    const struct index_header *h = &copy->header;

    (void)compare(n, s, copy);
    if (h->risk_origin > origin ||
        (h->risk_origin < origin && h->section[SECTION_STATE].pages == 0))
        violation("I2: node %u cannot go on from the scores of the copy for %" PRIu64, number_of(n),
                  s->first);
    if (h->risk_origin < origin)
        loans_reach(LOAN_PATH_OLDER_SCORES);
}

/* Only now is the previous index sure to have its file. */
void loan_checks_saved(struct sim_node *n, const struct index *copy)
{
    const struct index_header *h = &copy->header;
    const int dir = loan_files_dir(n);
    struct sealed_list list;

    (void)sealed_list_read_brief(&list, dir);
    for (size_t i = 0; i < list.n; i++) {
        const uint64_t origin =
            list.at[i].next == h->first ? state_index_origin(dir, &list.at[i]) : 0;

        if (origin != 0 && origin < h->risk_origin)
            violation("I2: the scores of node %u begin anew at %" PRIu64, number_of(n), h->first);
    }
    sealed_list_fini(&list);
    loans_reach(LOAN_PATH_COPIED);
    if (region_of(number_of(n)) == 2)
        loans_reach(LOAN_PATH_COPIED_BY_STANDBY);
    if (h->epoch > 1)
        loans_reach(LOAN_PATH_COPIED_AFTER_FAILOVER);
}

/* Returns the first record of the first segment for which check() fails, or 0. */
static uint64_t find_failing(struct sim_node *n,
                             int (*check)(struct sim_node *n, const struct sealed_segment *s))
{
    struct sim_node *before = sim.current;
    struct sealed_list list;
    uint64_t first = 0;

    machine_enter(n);
    if (sealed_list_read_brief(&list, loan_files_dir(n)) < 0)
        violation("the log of node %u cannot be listed", number_of(n));
    for (size_t i = 0; first == 0 && i < list.n; i++) {
        if (list.at[i].tier == SEALED_PLAIN && check(n, &list.at[i]) < 0)
            first = list.at[i].first;
    }
    sealed_list_fini(&list);
    machine_enter(before);
    return first;
}

static int check_exists(struct sim_node *n, const struct sealed_segment *s)
{
    return s->has_index ? 0 : -1;
}

const char *loans_lag(struct sim_node *n)
{
    static uint64_t lags_until_ns[NODES + 1]; /* a look is too slow for every millisecond */
    uint64_t *until_ns = &lags_until_ns[number_of(n)];

    if (loans_are_in(sim.seed) && sim.now_ns >= *until_ns && find_failing(n, check_exists) != 0)
        *until_ns = sim.now_ns + LOOK_NS;
    return sim.now_ns < *until_ns ? "I3: a sealed segment has no index" : NULL;
}

static int check_file(struct sim_node *n, const struct sealed_segment *s)
{
    struct index *file = NULL, *x = NULL;
    int e = index_open_valid(&file, loan_files_dir(n), s);

    if (e == 0) {
        const size_t bytes = file->header.pages * (size_t)INDEX_PAGE_BYTES;
        void *image = malloc(bytes);

        if (image == NULL || file_read(file->file, image, bytes, 0) < 0)
            violation("an index of node %u cannot be read", number_of(n));
        e = index_take(&x, image, bytes) ?: compare(n, s, x);
    }
    index_close(file);
    index_close(x);
    return e;
}

void loans_check_end(struct sim_node *n)
{
    const uint64_t first = loans_are_in(sim.seed) ? find_failing(n, check_file) : 0;

    if (first != 0)
        violation("I1: node %u has no valid index for %" PRIu64, number_of(n), first);
}
