/*
 * sender.h - who sends on a connection, and what that permits.
 */
#ifndef SLUICE_INGEST_TRANSPORT_SENDER_H
#define SLUICE_INGEST_TRANSPORT_SENDER_H

#include "net/auth/auth.h"

struct connection;
struct worker;

/* Do the source rules deny the socket's peer? */
bool sender_is_denied(const struct worker *w, int fd);

/* Fills in c->who, with the token that the client shows (bytes 0: none). If it is refused, counts
 * it, and says why in the node's log. `producer` is what the client calls itself, or "". */
enum auth_verdict sender_identify(struct worker *w, struct connection *c, const uint8_t *token,
                                  size_t bytes, const char *producer);

/* The same for each request over HTTP, which a proxy may have forwarded. */
enum auth_verdict sender_identify_request(struct worker *w, struct connection *c,
                                          const uint8_t *token, size_t bytes, bool is_forwarded);

/* The same for a signed request. A fault is left to sender_refused(), which counts and reports
 * it. */
enum token_fault sender_identify_signed(struct worker *w, struct connection *c,
                                        const struct sigv4_received *s, struct http_text body);
void sender_refused(struct worker *w, const struct connection *c, enum token_fault fault,
                    const char *why);

/* Has this client the role? If not, says so in the node's log. */
bool sender_has_role(struct worker *w, const struct connection *c, enum identity_role role);

/* Does the client still have what it was let in with? Returns 0, or the ErrorCode with which its
 * connection ends. */
unsigned sender_lapsed(const struct worker *w, struct connection *c);
/* The same for its certificate alone. */
unsigned sender_certificate_lapsed(const struct worker *w, const struct connection *c);

/* The client's entry in auth.identities_file, or IDENTITY_NONE. */
uint32_t sender_entry(struct worker *w, struct connection *c);
/* The next n events are this client's, or come in a datagram from that address. */
void sender_begin(struct worker *w, struct connection *c, uint32_t n);
void sender_begin_datagram(struct worker *w, const struct in6_addr *ip, uint32_t n);

#endif
