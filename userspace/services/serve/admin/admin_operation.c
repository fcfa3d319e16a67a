/*
 * admin_operation.c - requests that wait for other nodes: a thread for each, so that no other
 * request waits for it.
 *
 * The connection gets its answer when the operation has ended. The operation continues if the
 * connection is closed. A second request for the same change gets the answer of the one that is
 * under way. This node makes one change at a time, and refuses others until then, with three
 * exceptions: a switchover back replaces the one that is under way (cluster/node/change.c), a
 * transfer or the removal of a new node interrupts an addition, and a failover waits for no other
 * change.
 *
 * Thread:  the server's. An operation's thread sets `ended`, and from then on the operation belongs
 *          to the server again.
 * Memory:  an operation is allocated when it begins, and freed when it has ended and nobody waits.
 * Limits:  ADMIN_OPERATIONS_MAX.
 */
#include "serve/admin/admin_connection.h"

#include <errno.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>

#include "base/thread/thread.h"

#define WAIT_PLACES 4u

struct admin_operation {
    const struct admin_source *source;
    struct wake *wake;
    struct admin_request request;
    struct admin_asker asker;
    struct audit_note note;
    struct thread thread;
    _Atomic bool ended;
    unsigned waiting;    /* connections */
    _Atomic bool wanted; /* by a connection, and not replaced */
    int result;
    char error[ADMIN_ERROR_BYTES];
    union admin_operation_answer answer;
};

static_assert(sluice_v1_ClusterStatusResponse_size + 64u < ADMIN_RESPONSE_BYTES_MAX &&
                  sluice_v1_GapsResponse_size + 64u < ADMIN_RESPONSE_BYTES_MAX,
              "one response");

static bool is_change(const struct admin_request *r)
{
    return admin_row_of(r)->class == ADMIN_CHANGE;
}

static bool is_switchover(const struct admin_request *r)
{
    return r->which == ADMIN_CLUSTER_CHANGE &&
           r->cluster_change.kind == sluice_v1_MembershipRequest_Kind_SWITCHOVER;
}

/* A failover need not wait for changes that wait for a lost leader, because it ends them
 * (change_stop()). */
static bool is_failover(const struct admin_request *r)
{
    return r->which == ADMIN_RECOVERY &&
           r->recovery.kind == sluice_v1_RecoveryRequest_Kind_FAILOVER;
}

/* The number of operations up to which r may still begin. Readers leave places to operators who
 * look, those to settings, those to changes, and all of them leave one to a failover: without a
 * leader, all other operations wait, and a failover is the way out. Clients of `sluice wait` get
 * only a few places, since each of their looks is short, and they ask again if there is none. */
static unsigned places(const struct admin_connection *c, const struct admin_request *r)
{
    const enum admin_class class = admin_row_of(r)->class;

    if (r->which == ADMIN_WAIT)
        return WAIT_PLACES;
    return c->role == CERTIFICATE_READER ? ADMIN_OPERATIONS_MAX / 2
           : is_failover(r)              ? ADMIN_OPERATIONS_MAX
           : class == ADMIN_CHANGE       ? ADMIN_OPERATIONS_MAX - 1
           : class == ADMIN_WORK         ? ADMIN_OPERATIONS_MAX - 2
                                         : ADMIN_OPERATIONS_MAX - 4;
}

static bool adds(const sluice_v1_MembershipRequest *m, uint32_t node)
{
    for (pb_size_t i = 0; i < m->all_count; i++) {
        if (m->all[i].node == node)
            return true;
    }
    return m->all_count == 0 && m->node == node;
}

static bool interrupts_addition(const struct admin_request *r, const struct admin_request *other)
{
    const sluice_v1_MembershipRequest *m = &r->cluster_change, *o = &other->cluster_change;

    if (r->which != ADMIN_CLUSTER_CHANGE || other->which != ADMIN_CLUSTER_CHANGE ||
        (o->kind != sluice_v1_MembershipRequest_Kind_ADD &&
         o->kind != sluice_v1_MembershipRequest_Kind_ADD_ALL &&
         o->kind != sluice_v1_MembershipRequest_Kind_REPLACE))
        return false;
    return m->kind == sluice_v1_MembershipRequest_Kind_TRANSFER ||
           (m->kind == sluice_v1_MembershipRequest_Kind_REMOVE && adds(o, m->node));
}

/* May r begin beside that change? */
static bool may_begin(const struct admin_request *r, const struct admin_request *other)
{
    if (is_failover(r))
        return !is_failover(other);
    return (is_switchover(r) && is_switchover(other)) || interrupts_addition(r, other);
}

static void operation_main(void *arg)
{
    struct admin_operation *o = arg;

    o->result = o->source->operate(o->source->arg, &o->request, &o->asker, &o->answer, o->error);
    audit_result(&o->note, o->result, o->error);
    if (o->result == 0 && o->note.action[0] != '\0')
        audit_turn_wait();
    atomic_store(&o->ended, true);
    wake_up(o->wake);
}

/* Finds the same change, if it is under way, or another one that is in its way. NULL: none. */
static struct admin_operation *find_change(const struct admin_answerer *a,
                                           const struct admin_request *r)
{
    struct admin_operation *other = NULL;

    for (unsigned i = 0; i < ADMIN_OPERATIONS_MAX; i++) {
        struct admin_operation *o = a->operation[i];

        if (o == NULL || !is_change(&o->request) || atomic_load(&o->ended))
            continue;
        if (memcmp(&o->request, r, sizeof *r) == 0 && (atomic_load(&o->wanted) || o->waiting == 0))
            return o;
        if (atomic_load(&o->wanted) && (other == NULL || !is_failover(&other->request)))
            other = o;
    }
    return other;
}

static int operation_start(struct admin_answerer *a, struct admin_connection *c,
                           const struct admin_request *r)
{
    struct admin_operation *o;
    unsigned i = places(c, r);
    int rc;

    while (i > 0 && a->operation[i - 1] != NULL)
        i--;
    if (i-- == 0)
        return -EAGAIN;
    o = calloc(1, sizeof *o);
    if (o == NULL)
        return -ENOMEM;
    o->source = &a->source;
    o->wake = a->tasks.wake;
    o->request = *r;
    if (r->which == ADMIN_WHY)
        o->request.why.filter.with_bytes = c->role != CERTIFICATE_READER;
    o->note = audit_change(c, r);
    if (o->note.entry_type != 0)
        o->note.since_index = a->source.log.last(a->source.log.arg);
    o->asker.uid = c->uid;
    memcpy(o->asker.name, c->name, sizeof o->asker.name);
    o->asker.sees_definitions = c->role == CERTIFICATE_ADMIN;
    o->asker.may_hurry = c->role == CERTIFICATE_ADMIN;
    o->asker.wanted = &o->wanted;
    atomic_store(&o->wanted, true);
    rc = thread_start(&o->thread, "sluice-operator", operation_main, o);
    if (rc < 0) {
        free(o);
        return rc;
    }
    o->waiting = 1;
    a->operation[i] = c->operation = o;
    return 0;
}

void operation_begin(struct admin_answerer *a, struct admin_connection *c,
                     const struct admin_request *r)
{
    struct admin_operation *other;
    int rc;

    assert(c->operation == NULL);
    operations_reap(a);
    other = is_change(r) ? find_change(a, r) : NULL;
    if (other != NULL && memcmp(&other->request, r, sizeof *r) == 0) {
        struct audit_note n = audit_change(c, r);

        AUDIT_SET(n.result, "started");
        AUDIT_SET(n.message, "the same change was under way already");
        n.entry_type = 0;
        audit_note(AUDIT_REFUSAL, &n);
        other->waiting++;
        atomic_store(&other->wanted, true);
        c->operation = other;
        return;
    }
    if (other != NULL && !may_begin(r, &other->request)) {
        audit_refusal(c, r, -EBUSY, "this node carries out another change");
        connection_fail(c, EBUSY, false,
                        "this node carries out another change; sluice cluster status says which");
        return;
    }
    rc = operation_start(a, c, r);
    if (rc == 0 && other != NULL && is_switchover(r)) /* r takes its place */
        atomic_store(&other->wanted, false);
    if (rc < 0)
        audit_refusal(c, r, -EBUSY, "the node has no room for another request");
    if (rc == -EAGAIN)
        connection_fail(c, EBUSY, false, "%u requests of this kind are under way already",
                        places(c, r));
    else if (rc < 0)
        connection_fail(c, -rc, false, "the request cannot be begun: %s", strerror(-rc));
}

bool operation_has_ended(const struct admin_connection *c)
{
    return atomic_load(&c->operation->ended);
}

#define ANSWER(name, number, member, message, handler, body, answer, ...)                          \
    [number] = { ADMIN_BODY_##body, answer##_fields },

static void send_answer(struct admin_connection *c, const struct admin_operation *o)
{
    static const struct answer {
        enum admin_response_body body;
        const pb_msgdesc_t *fields; /* NULL: the handler has encoded it */
    } answers[] = { ADMIN_REQUESTS(ADMIN_SKIP, ANSWER) };
    const struct answer *a = &answers[o->request.which];

    /* The members of the union all begin where it begins. */
    if (a->fields != NULL)
        connection_reply(c, true, a->body, a->fields, &o->answer);
    else
        connection_reply_bytes(c, a->body, o->answer.rule.data, o->answer.rule.bytes);
}

int operation_work(struct admin_answerer *a, struct admin_connection *c)
{
    const struct admin_operation *o = c->operation;

    if (!operation_has_ended(c))
        return 0;
    if (o->result < 0)
        connection_fail(c, -o->result, false, "%s",
                        o->error[0] != '\0' ? o->error : strerror(-o->result));
    else
        send_answer(c, o);
    operation_leave(c);
    operations_reap(a);
    return 1;
}

void operation_leave(struct admin_connection *c)
{
    if (c->operation == NULL)
        return;
    assert(c->operation->waiting > 0);
    if (--c->operation->waiting == 0)
        atomic_store(&c->operation->wanted, false);
    c->operation = NULL;
}

static void operation_free(struct admin_answerer *a, unsigned i)
{
    thread_join(&a->operation[i]->thread);
    free(a->operation[i]);
    a->operation[i] = NULL;
}

void operations_reap(struct admin_answerer *a)
{
    for (unsigned i = 0; i < ADMIN_OPERATIONS_MAX; i++) {
        if (a->operation[i] != NULL && a->operation[i]->waiting == 0 &&
            atomic_load(&a->operation[i]->ended))
            operation_free(a, i);
    }
}

void operations_end(struct admin_answerer *a)
{
    for (unsigned i = 0; i < ADMIN_OPERATIONS_MAX; i++) {
        if (a->operation[i] != NULL)
            operation_free(a, i);
    }
}
