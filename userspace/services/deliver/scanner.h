/*
 * scanner.h - reads the committed log once for all rules, and gives each the events that it wants.
 *
 * Each rule has the index of the next record that it needs. A record is matched with all patterns
 * at once, and serves every rule that needs just this record and has room. So a rule with a full
 * queue stays behind, and holds up no other. Rules that are behind are served in turn, between two
 * slices for those in front, and join them when they reach them.
 *
 * A runner is stopped in front of the entry that changes its rule. So the events behind that entry
 * always meet the new definition.
 *
 * Thread:  sluice-match, while it is started. All functions are for one other thread.
 * Memory:  for each of up to SCANNER_CURSORS places in the log, what query/follow/committed.h reads
 *          ahead.
 */
#ifndef SLUICE_DELIVER_SCANNER_H
#define SLUICE_DELIVER_SCANNER_H

#include "deliver/runner.h"

#define SCANNER_CURSORS 4u

struct scanner;

/* wake: its thread's. Returns 0 or -ENOMEM. */
int scanner_open(struct scanner **ret, const struct bus_config *config, struct wake *wake);
/* Serves these runners, and borrows them until scanner_stop(). Returns 0 or a negative errno. */
int scanner_start(struct scanner *s, struct runner *const *runner, uint32_t n);
/* Has it given all runners all that is committed? */
bool scanner_is_idle(const struct scanner *s);
/* Tells it that the log may have changed without a commit, as when a segment was packed. */
void scanner_tell(struct scanner *s);
void scanner_stop(struct scanner *s);  /* also if it is not started */
void scanner_close(struct scanner *s); /* safe on NULL */

#endif
