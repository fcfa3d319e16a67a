/*
 * removals.h - shares the changes of grants (grants.h) with the other members, so that a node
 * refuses what they have removed. An edit that looks like an accident is held back until most
 * voters have the same grants (docs/design/removals.md).
 *
 * Thread:  removals_answer() and removals_tell() are for any, and never wait for a disk. The other
 *          functions and auth_refresh() run one at a time.
 * Errors:  0 or a negative errno.
 */
#ifndef SLUICE_NET_AUTH_REMOVALS_H
#define SLUICE_NET_AUTH_REMOVALS_H

#include "net/auth/auth.h"
#include "proto/node.pb.h"

/* Has this node tokens or identities, and may it have other members? a may be NULL. */
bool removals_are_shared(const struct auth *a);
/* For a request: members that know the same changes have the same digest. */
uint64_t removals_digest(const struct auth *a);
/* Takes another member's changes. They apply with the next removals_apply(). */
void removals_learn(struct auth *a, const sluice_v1_GrantsPage *page);
/* Records or holds back what has changed in the files, and gives the views the grants to refuse.
 * Call it after auth_refresh() of all files, so that their changes count as one edit. */
int removals_apply(struct auth *a);
/* Call it once, after a starting node has asked the other members. No edit is recorded before. */
int removals_start(struct auth *a);
/* Is an edit waiting for removals_count_votes()? */
bool removals_are_held(const struct auth *a);
/* Takes the result of cluster_members(), and records a held edit if most voters have its grants. */
int removals_count_votes(struct auth *a, const sluice_v1_Member *member,
                         const sluice_v1_NodeReply *reply, unsigned members);
/* Completes the sentence "The edit ...". */
const char *removals_reason_text(sluice_v1_HeldEdit reason);
/* Writes the file `grants`, if it is out of date. */
[[nodiscard]] int removals_save(struct auth *a);

/* For struct cluster_config. arg is the struct auth, or NULL. */
void removals_answer(void *arg, const sluice_v1_GrantsRequest *request, sluice_v1_GrantsPage *ret);
void removals_tell(void *arg, sluice_v1_AccessStatus *ret);

#endif
