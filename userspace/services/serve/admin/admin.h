/*
 * admin.h - the admin server: answers the CLI (admin.proto) over a Unix stream socket and,
 * for other machines, over mutual TLS.
 *
 * The socket belongs to the daemon's user alone, and the peer's credentials are checked again when
 * it is accepted. Over TLS an admin may send all requests, a reader only those whose rows say
 * so (net/admin_requests.h), and others get a sentence for each request. It knows the daemon and
 * the log only through struct admin_source.
 *
 * Thread:  one, serve/loop.h; struct admin_source's functions run on it and may wait for other
 *          threads. A turn does a bounded piece of work for each connection: one request, a few
 *          records of its tail, or a few samples of its tap.
 * Memory:  per connection an input buffer of one request and an output buffer of ADMIN_OUT_BYTES.
 * Limits:  connections_max that follow the log, of which half may come over TLS. For other
 *          requests, the socket and TLS have CONFIG_ADMIN_RESERVE places each. A connection that
 *          has asked for nothing, or is not known yet, gives its place to the next one. Request and
 *          response sizes of
 *          net/admin_frame.h. A connection whose output is not read gets no new output. A slow
 *          tail is paused, and continues where it was, because the log has the events that it has
 *          not seen. A slow tap
 *          loses samples. One tap at a time.
 * Errors:  bad input gets one AdminResponse with a sentence, then the connection is closed.
 */
#ifndef SLUICE_SERVE_ADMIN_ADMIN_H
#define SLUICE_SERVE_ADMIN_ADMIN_H

#include <netinet/in.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <sys/types.h>

#include "base/thread/wake.h"
#include "cluster/log/log.h"
#include "config/config.h"
#include "net/admin_frame.h"
#include "net/status_list.h"
#include "net/tls/tls.h"
#include "proto/admin.pb.h"
#include "query/follow/source.h"
#include "query/engine/query.h"
#include "query/answer/live.h"

#define ADMIN_OPEN_ERROR_BYTES 256u
#define ADMIN_CONNECTIONS_MAX  1024u

/* Who may ask. Each value includes those before it. A client of the socket is an admin.
 * ADMIN_HTTP_READERS: readers get its HTTP route, but may not send the request itself. */
enum admin_role { ADMIN_NOBODY, ADMIN_ADMINS, ADMIN_HTTP_READERS, ADMIN_READERS };

/* From ADMIN_LOOK on, a request may wait, and a later class may take more of the threads. */
enum admin_class {
    ADMIN_INLINE, /* the server answers at once */
    ADMIN_STREAM, /* the server answers piece by piece */
    ADMIN_LOOK,   /* it only reads */
    ADMIN_WORK,   /* settings, rules, the archive and the like */
    ADMIN_CHANGE, /* of the cluster's members: this node makes one at a time */
};

struct audit_note;

/* The columns of net/admin_requests.h that both servers go by. */
struct admin_row {
    enum admin_role role;
    enum admin_class class;
    /* Words a change for the audit trail. It sets no action if this request changes nothing. */
    void (*changes)(struct audit_note *n, const struct admin_request *r);
    /* If it reads events: its words in the trail, and a function that adds to them, or NULL. */
    const char *reads;
    void (*detail)(struct audit_note *n, const struct admin_request *r);
    /* For refusals: its action in the trail, and what its HTTP route shows. */
    const char *command, *shows;
};

/* The rows of subcommands follow those of the requests. */
#define ADMIN_SUBCOMMAND(name, ...) ADMIN_##name,
enum {
    ADMIN_SUBCOMMANDS_AFTER = ADMIN_REQUESTS_END,
    ADMIN_SUBCOMMANDS(ADMIN_SUBCOMMAND) ADMIN_ROWS
};
extern const struct admin_row admin_rows[ADMIN_ROWS];

/* The row of the request's subcommand, or else its own. */
const struct admin_row *admin_row_of(const struct admin_request *r);

/* Takes one setting; nonzero ends the listing. */
typedef int (*admin_setting_fn)(void *arg, const sluice_v1_SettingEntry *entry);

/* The client that has sent a request. */
struct admin_asker {
    uint32_t uid;                      /* uid of the client, by the socket */
    char name[CERTIFICATE_NAME_BYTES]; /* name of the client, over TLS; else "" */
    bool sees_definitions;             /* of rules, which may have secrets */
    bool may_hurry;                    /* the jobs, which then write more often */
    const _Atomic bool *wanted;        /* false: no client waits for it, or it was replaced */
};

/* An encoded RuleResponse, ProofResponse, WhyResponse or WithdrawResponse. */
struct admin_rule_answer {
    size_t bytes;
    uint8_t data[400u * 1024u];
};

/* In a row, it stands for the message of an answer that its handler encodes. */
#define ADMIN_ENCODED        struct admin_rule_answer
#define ADMIN_ENCODED_fields NULL

#define ADMIN_ANSWER(name, number, member, message, handler, body, answer, ...) answer member;
union admin_operation_answer {
    ADMIN_REQUESTS(ADMIN_SKIP, ADMIN_ANSWER)
};

struct caps;

/* The questions that the server asks the daemon, on the server's thread except for operate(). All
 * functions must be set. */
struct admin_source {
    /* Tails, queries and single events are read from the store directly. */
    struct record_source log; /* for the server's thread, except where it says otherwise */
    struct parts *parts;      /* of that log */
    const struct calendar_set *calendars; /* for bars; may be NULL */

    void *arg;

    /* Fill in a zeroed message. The jobs and notes are added only to `list`, which may be NULL. */
    void (*status)(void *arg, sluice_v1_StatusResponse *ret, struct status_list *list);
    void (*ledger)(void *arg, sluice_v1_LedgerResponse *ret);
    /* Fills in a zeroed struct of serve/health/caps.h. May be NULL. */
    void (*caps)(void *arg, struct caps *ret);

    /* May the name of an unknown type be meant? May be NULL. */
    bool (*expects_other_types)(void *arg);
    /* Has the node no peers, and has it applied its whole log? Then it meets every read point. May
     * be NULL. */
    bool (*is_alone_and_current)(void *arg);

    /* From watch() on, w is woken whenever the commit index moves. 0 or a negative errno. */
    int (*watch)(void *arg, struct wake *w);
    void (*unwatch)(void *arg, struct wake *w);

    /* Calls each() for every setting in force, or for every change, oldest first. Returns 0, a
     * negative errno, or what each() returned. */
    int (*settings)(void *arg, bool history, admin_setting_fn each, void *each_arg);

    /* Writes the effective configuration as text or JSON. 0 or a negative errno. */
    int (*config)(void *arg, bool json, FILE *f);

    /* Fills in a zeroed message. The sources may take long, so they are only there when asked
     * for. */
    void (*xdp_status)(void *arg, bool sources, sluice_v1_XdpStatusResponse *ret);
    /* Tells what would become of the datagram; request->from is any text. Fills in a zeroed
     * message. Returns 0, or a negative errno with a sentence in error. */
    int (*policy_test)(void *arg, const sluice_v1_PolicyTestRequest *request,
                       sluice_v1_PolicyTestResponse *ret, char error[ADMIN_ERROR_BYTES]);

    /* Begins to sample; never called while a tap is open. The reasons are any texts. Returns 0, or
     * a negative errno with a sentence in error, and then there is nothing to stop. */
    int (*tap_start)(void *arg, const sluice_v1_TapRequest *request, char error[ADMIN_ERROR_BYTES]);
    /* Fills in a zeroed message, without waiting. Returns 1, 0 if there is none now, or a negative
     * errno if the tap cannot continue and is stopped. */
    int (*tap_next)(void *arg, sluice_v1_TapSample *ret);
    void (*tap_stop)(void *arg);

    /* The most that this node may be behind, for QueryEnd. Any thread. */
    uint64_t (*lag_ns)(void *arg);
    struct query_gaps gaps;           /* any thread */
    struct bars_setting bars_setting; /* any thread */

    /* Answers the requests that may wait, because other nodes are asked. On a thread of its own,
     * several at a time. Fills in the request's member of a zeroed answer. Returns 0, or a negative
     * errno with a sentence in error. */
    int (*operate)(void *arg, const struct admin_request *request, const struct admin_asker *asker,
                   union admin_operation_answer *ret, char error[ADMIN_ERROR_BYTES]);
};

struct admin_config {
    const char *path;
    /* May this uid administer? */
    bool (*allows)(void *arg, uid_t uid);
    void *allows_arg;
    bool shared;              /* allows() admits uids beside root and ours: mode 0666, not 0600 */
    unsigned connections_max; /* connections that follow the log; 0: 32 */
    uint32_t request_ms_max;  /* a request that has begun must be complete by then; 0: 5000 */
    uint32_t output_ms_max;   /* nothing read for so long: closed (a tap, not a tail); 0: 30000 */
    uint32_t idle_ms_max;     /* closed after so long without a request; 0: 300000 */
    struct tls_context *tls;  /* NULL: only the socket. Borrowed until admin_close() */
    struct auth *auth;        /* may refuse a certificate; NULL: none. Borrowed, too */
    struct in6_addr ip;       /* address to listen on for TLS; IPv4 as a mapped address */
    uint16_t port;            /* 0: any, see admin_port() */
};

struct admin;

/* Binds the socket. A socket that a dead daemon has left is removed when nobody answers on it.
 * Copies config and source. Returns 0 or a negative errno (-EADDRINUSE: a daemon answers there;
 * -EEXIST: path is something else than a socket) with a sentence. */
int admin_open(struct admin **ret, const struct admin_config *config,
               const struct admin_source *source, char error[ADMIN_OPEN_ERROR_BYTES]);

/* Starts the thread. 0 or a negative errno. */
int admin_start(struct admin *a);

/* One turn of the thread, for callers that have not started it. Waits at most timeout_ms. */
void admin_do_work(struct admin *a, int timeout_ms);

/* Ends the thread, closes all connections, removes the socket. Waits for operate() to return. Safe
 * on NULL. */
void admin_close(struct admin *a);

/* The port that listens for TLS; 0: none. */
uint16_t admin_port(const struct admin *a);

/* Any thread. */
unsigned admin_connections(const struct admin *a);

#endif
