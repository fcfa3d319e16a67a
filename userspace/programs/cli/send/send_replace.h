/*
 * send_replace.h - the shared state of `sluice send --replace` (docs/design/loads.md).
 *
 *   send_replace.c            the order of the steps, and sending
 *   send_replace_compare.c    compares the files with the cluster
 *   send_replace_plan.c       chooses the withdrawals
 *   send_replace_leftovers.c  warns about the events that a replacement cannot correct
 *
 * Memory:  an entry of a digest_map and of a row_list for each row.
 * Errors:  an enum send_exit, after a message on stderr.
 */
#ifndef SLUICE_CLI_SEND_REPLACE_H
#define SLUICE_CLI_SEND_REPLACE_H

#include "cli/load/row_list.h"
#include "cli/load/stale.h"
#include "cli/send/send_load.h"
#include "cli/send/send_tcp.h"

#define SUFFIX_BYTES 24u

/* The result of one comparison. */
struct comparison {
    uint64_t shown;  /* distinct rows with a visible copy */
    uint64_t events; /* visible events in the cover */
    uint64_t id_bytes_max;
    uint64_t kept;           /* copies in the rows' own sources that are older than this run */
    uint64_t first_index;    /* the first record with such a copy */
    uint64_t shown_to_index; /* the record with the copy at shown_to_ns */
    uint64_t shown_from_ns, shown_to_ns, missing_from_ns, missing_to_ns;
};

struct send_replace {
    struct file_rows rows;
    struct row_list list;
    struct comparison found;
    uint64_t missing; /* rows that had no copy before the replacement */
    uint64_t before;  /* the log's end after the first comparison; 0 until then */
    struct leftovers earlier;
    struct load_range *path; /* borrows send_load.path, and sorts it by runs */
    size_t paths;
    struct load_range path_load; /* the last noted run with the files' paths and options */
    bool has_same_series;
    uint64_t leftovers;        /* events that a warning has reported */
    unsigned withdrawals_used; /* of the cluster, if a warning has reported them */
    struct tie_order ties;
    struct cli_options admin;
    char socket[pb_membersize(struct rows_known, admin_socket)];
    struct stale_plan plan;
    bool renames_all; /* every row without a copy gets a suffix */
    bool checks_ids;  /* unless a visible event has its id */
    uint8_t renamed[pb_membersize(struct send_batch, data) + SEND_BATCH_EVENTS_MAX * SUFFIX_BYTES];
};

static inline bool send_replace_has_stale(const struct comparison *found)
{
    return found->events != found->shown;
}

[[nodiscard]] static inline int send_replace_exit(int cli_exit)
{
    static_assert((int)CLI_USAGE == SEND_USAGE && (int)CLI_UNREACHABLE == SEND_UNREACHABLE, "");
    return cli_exit == CLI_REFUSED ? SEND_SOME_REFUSED : cli_exit;
}

static inline sluice_v1_Withdrawal load_range_withdrawal(const struct load_range *range)
{
    sluice_v1_Withdrawal w = { .first_epoch = range->first.epoch,
                               .first = range->first.index,
                               .last_epoch = range->last.epoch,
                               .last = range->last.index };

    strcpy(w.source, range->source);
    return w;
}

/* Have two loads the same options and source? */
static inline bool load_range_is_same_job(const struct load_range *a, const struct load_range *b)
{
    return a->meaning == b->meaning && strcmp(a->source, b->source) == 0;
}

/* --- send_replace_compare.c --- */
/* Reads all files into `list`, once before the first comparison. */
[[nodiscard]] int send_replace_list(struct send_run *r);
/* Reads all files, and sets `rows` and `found`. */
[[nodiscard]] int send_replace_compare(struct send_run *r);
/* Renews the verdicts of all rows, and rewinds the files. */
[[nodiscard]] int send_replace_pass_begin(struct send_run *r);
/* Frees the results of a comparison. */
void send_replace_compare_fini(struct send_replace *p);

/* --- send_replace_plan.c --- */
/* Connects a plan to the node that an option names, or else to the socket of the one that takes the
 * events. The plan borrows *admin, which this fills, and the socket. */
int send_admin_begin(struct send_run *r, struct stale_plan *plan, struct cli_options *admin,
                     const char *socket);
/* The same for the replacement's plan. */
[[nodiscard]] int send_replace_admin_begin(struct send_run *r);
[[nodiscard]] int send_replace_plan(struct send_run *r);

/* --- send_replace_leftovers.c --- */
/* Finds the records of the earlier load, after the first comparison has succeeded. */
void send_replace_earlier_find(struct send_run *r);
/* A plan that corrects options hides only the loads of these very files, and the cover. Earlier
 * versions at the same paths had those options, too, but only the user knows if they were wrong. */
void send_replace_versions_warn(struct send_run *r);
/* `planned` events are still visible, but would be hidden. */
void send_replace_leftovers_warn(struct send_run *r, uint64_t planned);

#endif
