/*
 * format.h - lets `sluice send` ask the server for one of the cluster's mappings, for its epoch,
 * and about trades. It is no part of the library's interface.
 */
#ifndef SLUICE_CLIENT_FORMAT_H
#define SLUICE_CLIENT_FORMAT_H

#include "client/sluice.h"
#include "proto/wire.pb.h"

/* As sluice_open(), but the caller deals with signals and with events that have no receipt, and
 * sluice_close() does not wait. The name is borrowed until sluice_close(), and may be NULL. */
int sluice_open_for_format(struct sluice_client **ret, const struct sluice_options *options,
                           const char *name);
/* The same for a live feed, which the nodes track, as they do a client of sluice_open(). */
int sluice_open_for_feed(struct sluice_client **ret, const struct sluice_options *options,
                         const char *name);
/* The same for events that were stored before: see Hello.copies in wire.proto. */
int sluice_open_for_copies(struct sluice_client **ret, const struct sluice_options *options);
/* Learns that a batch has its place in the log, and only waits for the other region (Held in
 * wire.proto). It runs like on_receipt, at most once for each attempt. */
typedef void (*sluice_held_fn)(void *arg, void *user);
int sluice_open_for_held(struct sluice_client **ret, const struct sluice_options *options,
                         sluice_held_fn on_held);
/* Gets a node's Error frame, on the client's thread: its kind (net/fault.h), and a sentence. */
typedef void (*sluice_refusal_fn)(void *arg, sluice_v1_FaultKind kind, const char *sentence);
/* As sluice_subscribe(), with a producer's rights. The answer comes as the only event. Unless
 * on_refusal is NULL, it gets the node's errors in place of on_state. */
int sluice_ask_trades(struct sluice_client **ret, const struct sluice_options *options,
                      const struct sluice_subscription *how, const sluice_v1_TradesQuestion *q,
                      sluice_refusal_fn on_refusal);
/* The YAML from the first welcome that had it, valid until sluice_close(); NULL: none had. */
const char *sluice_format_mapping(struct sluice_client *c);
/* The number of a type of the users', as sluice_send_custom() finds it; or an error. */
int client_await_type(struct sluice_client *c, const char *name, int timeout_ms);
/* Has the last welcome said that the cluster may have more names? */
bool client_types_may_be_old(const struct sluice_client *c);
/* For a type whose name the server lacks: has the last welcome given its number to another type?
 * Then ret gets a sentence that names both. */
#define CLIENT_CLASH_BYTES 160u
bool client_type_clashes(struct sluice_client *c, unsigned type, const char *name,
                         char ret[CLIENT_CLASH_BYTES]);
/* As the last welcome said; 0: it did not. */
uint64_t sluice_welcome_epoch(struct sluice_client *c);
uint64_t sluice_withdrawn_last(const struct sluice_client *c);
/* Does the node of the last welcome answer questions about rows? */
bool sluice_compares_rows(const struct sluice_client *c);
/* Asks this before each attempt to send a batch, with the client's lock held. True ends the batch
 * with -ETIME. To be called before the first batch. */
void sluice_recall_if(struct sluice_client *c, bool (*is_stale)(void *arg, void *user));
/* As sluice_send(), with a fence (trade_lease.h) or 0. A batch that is refused for it ends with
 * -ETIME. */
int sluice_send_fenced(struct sluice_client *c, const void *const *event, const size_t *event_bytes,
                       size_t n, void *user, int timeout_ms, uint64_t fence);
/* Has one of several servers not had its first turn to the end? Then it is too early to give up. */
bool sluice_has_untried(const struct sluice_client *c);
/* The place in options.addresses, from 0, of the server that has sent the last welcome. */
unsigned sluice_welcome_address(const struct sluice_client *c);
/* The room for events and their headers in one batch, by the last welcome. */
size_t sluice_batch_bytes_max(struct sluice_client *c);
/* Has a server refused the credentials, and has a further round of attempts failed since? */
bool sluice_is_refused(const struct sluice_client *c);
/* Lifts retry_ms_max, except for refused credentials. */
void sluice_retry_on(struct sluice_client *c);

#endif
