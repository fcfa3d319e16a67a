/*
 * stale.h - finds the events that a run's files replace, and hides them through a node's admin
 * interface: steps 2 and 3 of docs/design/loads.md.
 *
 * Errors:  CLI_OK, or an enum cli_exit after an error message on stderr.
 */
#ifndef SLUICE_CLI_LOAD_STALE_H
#define SLUICE_CLI_LOAD_STALE_H

#include "cli/common/cli.h"
#include "cli/load/leftovers.h"
#include "cli/withdraw/ask.h"

/* The low bits of a value in file_rows.contents: two flags, and a part of
 * event_meaning_digest(), which tells a repeat in another spelling from a conflict. */
enum {
    FILE_ROW_SHOWN = 1,
    FILE_ROW_MATCHED = 2,
    FILE_ROW_MEANING = 0x3fffc,
    FILE_ROW_FLAGS = 0x3ffff
};

/* All rows of the files. */
struct file_rows {
    struct cover cover;
    struct digest_map contents; /* row_digest.contents and flags, by row_digest.name */
    struct digest_map variants; /* has the key file_rows_variant() of each row */
};

static inline uint64_t file_rows_variant(const struct row_fields *f)
{
    return cover_series_key(f) ^ row_variant(f);
}

/* It begins as zeros and the members up to `arg`. */
struct stale_plan {
    const struct cli_options *admin;
    struct file_rows *rows;
    struct cover_motion motion;
    bool has_copies;   /* of any rows; otherwise `motion` is not known */
    bool is_by_series; /* the cover is read in that order, as a row_list is */
    /* Prints the command for a withdrawal that the plan leaves to the user. */
    void (*suggest)(void *arg, const sluice_v1_Withdrawal *w);
    void *arg;

    uint64_t first, last;        /* the log's records that the plan considers */
    struct withdraw_answer list; /* the cluster's withdrawals */
    bool hides_other_series;     /* a noted range has none of the files' series */
    bool lacks_room;             /* the list is too full even for a plan of the usual size */
    uint64_t events;             /* stale events that were found */
    uint64_t spared;   /* other events at the times of cancels and corrections, which stay */
    unsigned n, noted; /* withdrawals; the first `noted` are those of noted ranges */
    sluice_v1_Withdrawal withdrawal[WITHDRAWN_MAX];
};

/* Checks that the admin interface belongs to this cluster, and waits until its node is current. */
int stale_begin(struct stale_plan *p, const uint8_t cluster[16]);
/* Plans to hide a noted range, in which a run has stored `events`, unless it has only copies of the
 * rows. With is_open, the run may have stored more events
 * after the range. */
int stale_plan_noted(struct stale_plan *p, const sluice_v1_Withdrawal *range, uint64_t events,
                     bool is_open);
/* Suggests a withdrawal of the events in this range that are no copies of the rows. */
int stale_suggest_kept(struct stale_plan *p, const sluice_v1_Withdrawal *range);
/* Suggests a withdrawal for each of the first few series of leftovers. */
int stale_suggest_leftovers(struct stale_plan *p, const struct leftovers *l);
/* Warns about the events that earlier versions of the files keep in n ranges of one source, and
 * adds their number to *sum. These ranges are in the log's order, and had wrong options. */
int stale_warn_versions(struct stale_plan *p, const sluice_v1_Withdrawal *ranges, size_t n,
                        uint64_t *sum);
/* Plans to hide the cover's stale events. Call it once, after all noted ranges. */
int stale_plan_cover(struct stale_plan *p);
/* Adds the withdrawals to the cluster, or only has them checked, and names each on stderr. */
int stale_withdraw(struct stale_plan *p, bool is_dry_run);
/* After a complete replacement: tells the cluster that the withdrawals lack no events. If that
 * fails, as during an upgrade, queries only go on reporting the rows that were deleted or moved. */
void stale_settle(const struct stale_plan *p);
/* Asks whether a visible event, of any time, has the row's source and id. */
int stale_id_is_visible(const struct stale_plan *p, const struct row_fields *row, bool *ret);

#endif
