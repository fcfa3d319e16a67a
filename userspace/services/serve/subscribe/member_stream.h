/*
 * member_stream.h - the frames of one connection of a consumer group's member, as
 * docs/reference/group-protocol.md defines them: assignments, events within the member's credit,
 * and revocations.
 *
 * Thread:  one at a time. Times are monotonic.
 * Errors:  as in subscription.h. The caller closes the stream after an error.
 */
#ifndef SLUICE_SERVE_SUBSCRIBE_MEMBER_STREAM_H
#define SLUICE_SERVE_SUBSCRIBE_MEMBER_STREAM_H

#include "serve/subscribe/roster.h"

#define MEMBER_FRAMES_MAX 2u /* with events, which the program has not finished */

struct member_stream;

/* Adds the member at this address to the roster. The request has `group`. */
unsigned member_stream_open(struct member_stream **ret, struct roster *roster,
                            const struct record_source *log, const sluice_v1_Subscribe *request,
                            const char *address, uint64_t now_ns, sluice_v1_Error *ret_error);
/* If the node ends the connection, the member keeps its shares while it reconnects, unless the
 * stream has ended. Safe on NULL. */
void member_stream_close(struct member_stream *s, bool is_by_node);

/* Has the member stalled, or been refused? The next member_stream_fill() gives the error. */
bool member_stream_has_ended(const struct member_stream *s, uint64_t now_ns);
bool member_stream_is_due(const struct member_stream *s, const struct record_source *log,
                          uint64_t now_ns);
/* As subscription_fill(). It also makes the heartbeats. */
unsigned member_stream_fill(struct member_stream *s, const struct record_source *log,
                            uint64_t now_ns, uint8_t *to, size_t room, size_t *ret_bytes,
                            sluice_v1_Error *ret_error);
/* Returns false if the Ack is malformed. */
bool member_stream_ack(struct member_stream *s, const struct record_source *log,
                       const sluice_v1_Ack *ack, uint64_t now_ns);

#endif
