/*
 * group.h - the part of a reader that makes it a member of a consumer group: its assignment and its
 * commits. docs/reference/group-protocol.md has the rules. No part of the library's interface.
 *
 * The names have the library's prefix, so that they cannot collide with an existing program's.
 *
 * Thread:  the client's, except for sluice_group_new().
 * Memory:  one struct membership, for free().
 */
#ifndef SLUICE_CLIENT_GROUP_H
#define SLUICE_CLIENT_GROUP_H

#include "client/internal.h"

/* Returns NULL without memory. */
struct membership *sluice_group_new(const struct sluice_member *member);
/* Fills in the request for a new connection. */
void sluice_group_connected(struct sluice_client *c, sluice_v1_Subscribe *request);
/* Takes an Events frame that is no heartbeat; read.c has found its events and its position. Returns
 * 0, -EBADMSG, or -ECANCELED if a callback has failed. */
int sluice_group_take(struct sluice_client *c, const struct frame *f,
                      const struct sluice_event *event, size_t n, const char *position);
const struct sluice_assignment *sluice_group_assignment(const struct sluice_client *c);
/* Moves past a frame about a withdrawal. is_undone: on_withdrawal has handled its spans. Returns 0
 * or -EBADMSG. */
int sluice_group_pass(struct sluice_client *c, const char *position, bool is_undone);
/* Tells the program of a withdrawal that on_withdrawal has not undone. */
void sluice_group_report_withdrawal(struct sluice_client *c, const char *message);
/* Ends the assignment without on_revoke, which might commit the work that has failed. Returns
 * -ECANCELED. */
int sluice_group_callback_failed(struct sluice_client *c, const char *callback);
/* Gives the next Ack to send; false: none is due. */
bool sluice_group_ack(struct sluice_client *c, sluice_v1_Ack *ret);
/* Calls on_revoke and ends the assignment, if the member holds shares. */
void sluice_group_revoke(struct sluice_client *c);
/* Tells the program that the member has ended, with c->failure as the reason. */
void sluice_group_failed(struct sluice_client *c, int status);

#endif
