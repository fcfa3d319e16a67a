/*
 * restart.h - passes the UDP sockets and XDP links from one process to the next, and counts the
 * datagrams in every socket that is closed instead. docs/design/restart.md has the invariants. The
 * functions are listed in the order of their calls.
 *
 * Thread:  main. The keeper calls restart_catch_up() if it starts the workers.
 */
#ifndef SLUICE_DAEMON_RESTART_H
#define SLUICE_DAEMON_RESTART_H

struct pipeline;

/* Moves the descriptors from the supervisor's store into the list of net/inherited.h. */
void restart_inherit(void);
/* Before the workers open: closes the descriptors for which the configuration has no use. */
void restart_close_unused(const struct pipeline *p);
/* After the ledger has opened: counts the datagrams of those sockets in it. */
void restart_count_unused(struct pipeline *p);
/* After the workers have started, and before XDP delivers to them: lets them read the backlog. */
void restart_catch_up(const struct pipeline *p);
/* After a failed start: closes the inherited descriptors, and reports the lost datagrams. */
void restart_abandon(void);

/* Is there a supervisor, and will any release that may start next get and adopt the descriptors?
 * Warns if a wrapper prevents that. */
bool restart_may_keep(const struct pipeline *p);
/* After the workers have drained, and before the ledger closes: stores the descriptors if `keep`
 * is set. All other UDP sockets stop receiving, and the ledger counts their datagrams. */
void restart_leave(struct pipeline *p, bool keep);

#endif
