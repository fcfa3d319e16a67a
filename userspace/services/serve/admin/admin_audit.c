/*
 * admin_audit.c - puts operators' requests into words for the audit trail, and has the rows of
 * net/admin_requests.h, which name the functions that do so.
 *
 * Definitions of rules and values of refused settings may have secrets, so they are left out, and
 * so is all that an error quotes.
 *
 * Thread:  the server's; audit_result() also an operation's. Any thread may read the rows.
 */
#include <errno.h>
#include <inttypes.h>

#include "base/format_rest.h"
#include "base/text.h"
#include "serve/admin/admin_connection.h"
#include "store/withdrawal_message.h"

__attribute__((format(printf, 2, 3))) static void add(struct audit_note *n, const char *format, ...)
{
    const size_t used = strlen(n->detail);

    FORMAT_REST(n->detail + used, sizeof n->detail - used, format);
}

static void name(struct audit_note *n, const char *action, enum log_type type, const char *detail)
{
    AUDIT_SET(n->action, "%s", action);
    AUDIT_SET(n->detail, "%s", detail);
    n->entry_type = type;
}

static void describe_rule(struct audit_note *n, const sluice_v1_RuleRequest *r)
{
    static const char *const actions[_sluice_v1_RuleRequest_Kind_ARRAYSIZE] = {
        [sluice_v1_RuleRequest_Kind_SET] = "rule set",
        [sluice_v1_RuleRequest_Kind_DELETE] = "rule delete",
        [sluice_v1_RuleRequest_Kind_ENABLE] = "rule enable",
        [sluice_v1_RuleRequest_Kind_DISABLE] = "rule disable",
        [sluice_v1_RuleRequest_Kind_REDRIVE] = "deadletter redrive",
        [sluice_v1_RuleRequest_Kind_DROP] = "deadletter drop",
        [sluice_v1_RuleRequest_Kind_FORMAT_SET] = "format set",
        [sluice_v1_RuleRequest_Kind_FORMAT_DELETE] = "format delete",
        [sluice_v1_RuleRequest_Kind_SCHEMA_SET] = "schema set",
        [sluice_v1_RuleRequest_Kind_SCHEMA_DELETE] = "schema delete",
    };

    if ((unsigned)r->kind >= sizeof actions / sizeof *actions || !actions[r->kind] || r->dry_run)
        return;
    name(n, actions[r->kind], LOG_RULES, r->name);
    add(n, "%s%s%s", r->force ? " --force" : "", r->event[0] != '\0' ? " event " : "", r->event);
}

static void describe_members(struct audit_note *n, const sluice_v1_MembershipRequest *r)
{
    static const char *const actions[] = { "cluster change",   "cluster add",
                                           "cluster remove",   "cluster replace",
                                           "cluster transfer", "cluster switchover",
                                           "cluster add" };

    name(n, actions[(unsigned)r->kind < sizeof actions / sizeof *actions ? r->kind : 0], LOG_AUDIT,
         "");
    if (r->region != 0)
        add(n, "region %" PRIu32, r->region);
    if (r->old != 0)
        add(n, "node %" PRIu32 " by ", r->old);
    if (r->node != 0)
        add(n, "node %" PRIu32 "%s%s", r->node, r->address[0] != '\0' ? " at " : "", r->address);
    for (pb_size_t i = 0; i < r->all_count; i++)
        add(n, "%snode %" PRIu32 " at %s", i > 0 ? ", " : "", r->all[i].node, r->all[i].address);
    add(n, "%s%s", r->dead ? " --dead" : "", r->force ? " --force" : "");
}

static void describe_recovery(struct audit_note *n, const sluice_v1_RecoveryRequest *r)
{
    if (r->kind == sluice_v1_RecoveryRequest_Kind_RECONCILE)
        name(n, "cluster reconcile", LOG_AUDIT, "");
    if (r->kind == sluice_v1_RecoveryRequest_Kind_FINISH_UPGRADE)
        name(n, "cluster upgrade finish", LOG_AUDIT, "");
    if (r->kind != sluice_v1_RecoveryRequest_Kind_FAILOVER || r->dry_run)
        return;
    name(n, "cluster failover", LOG_AUDIT, "");
    add(n, "region %" PRIu32 "%s", r->region, r->force ? " --force" : "");
    for (pb_size_t i = 0; i < r->dead_count; i++)
        add(n, " --dead %" PRIu32, r->dead[i]);
}

static void describe_prune(struct audit_note *n, const sluice_v1_PruneRequest *r)
{
    char time[TEXT_TIME_BYTES_MAX];

    text_time_put(time, r->before_ns);
    if (r->before_index != 0)
        AUDIT_SET(time, "%" PRIu64, r->before_index);
    name(n, "log prune", LOG_BEGINS, r->confirm_clock ? "--confirm-clock" : "--before ");
    add(n, "%s", r->confirm_clock ? "" : time);
}

static void describe_withdraw(struct audit_note *n, const sluice_v1_WithdrawRequest *r)
{
    const sluice_v1_Withdrawal *w = &r->withdrawal;
    char scope[WITHDRAWAL_SCOPE_TEXT_BYTES];
    const bool settles = r->kind == sluice_v1_WithdrawRequest_Kind_SETTLE;

    if (settles || r->kind == sluice_v1_WithdrawRequest_Kind_UNDO) {
        name(n, settles ? "withdraw settle" : "withdraw undo", LOG_SETTING, "");
        add(n, "%" PRIu32, w->number);
        return;
    }
    name(n, "withdraw add", LOG_SETTING, w->source);
    add(n, " %" PRIu64 "-%" PRIu64 " %" PRIu64 "-%" PRIu64, w->first_epoch, w->first, w->last_epoch,
        w->last);
    if (w->has_scope)
        add(n, ", %s", withdrawal_scope_text(scope, &w->scope));
}

static void describe_change(struct audit_note *n, const struct admin_request *r)
{
    const sluice_v1_SubscriptionSetRequest *s = &r->subscription_set;

    if (r->which == ADMIN_SETTING_SET) {
        name(n, "config set", LOG_SETTING, r->setting_set.key);
        add(n, " %s", r->setting_set.value[0] != '\0' ? r->setting_set.value : "(the default)");
    } else if (r->which == ADMIN_RULE) {
        describe_rule(n, &r->rule);
    } else if (r->which == ADMIN_CLUSTER_INIT) {
        name(n, "cluster init", LOG_AUDIT, "nodes");
        for (pb_size_t i = 0; i < r->cluster_init.members_count; i++)
            add(n, " %" PRIu32, r->cluster_init.members[i].node);
    } else if (r->which == ADMIN_CLUSTER_CHANGE) {
        describe_members(n, &r->cluster_change);
    } else if (r->which == ADMIN_RECOVERY) {
        describe_recovery(n, &r->recovery);
    } else if (r->which == ADMIN_SUBSCRIPTION_RELEASE) {
        name(n, "subscription release", LOG_POSITIONS, r->subscription_release.name);
    } else if (r->which == ADMIN_SUBSCRIPTION_SKIP) {
        name(n, "subscription skip", LOG_POSITIONS, r->subscription_skip.name);
        add(n, " %s", r->subscription_skip.event);
    } else if (r->which == ADMIN_SUBSCRIPTION_COPY) {
        name(n, "subscription create", LOG_POSITIONS, r->subscription_copy.name);
        add(n, " --from %s", r->subscription_copy.source);
    } else if (r->which == ADMIN_SUBSCRIPTION_SET) {
        name(n, s->remove ? "subscription delete" : "subscription seek", LOG_POSITIONS, s->name);
        if (s->from_time_ns != 0)
            text_time_put(n->message, s->from_time_ns);
        if (!s->remove)
            add(n, " --to %s",
                s->after[0] != '\0' ? s->after
                : s->from_time_ns   ? n->message
                : s->from_first     ? "first"
                                    : "now");
    } else if (r->which == ADMIN_PRUNE && !r->prune.dry_run) {
        describe_prune(n, &r->prune);
    } else if (r->which == ADMIN_WITHDRAW && !r->withdraw.dry_run) {
        describe_withdraw(n, &r->withdraw);
    } else if (r->which == ADMIN_GAPS_ACCEPT && r->gaps_accept.has_dismisses) {
        name(n, "gaps dismiss", LOG_GAPS, r->gaps_accept.producer);
        if (r->gaps_accept.dismisses.first == r->gaps_accept.dismisses.last)
            add(n, " %" PRIu64, r->gaps_accept.dismisses.first);
    } else if (r->which == ADMIN_GAPS_ACCEPT) {
        name(n, r->gaps_accept.forgets ? "gaps forget" : "gaps accept", LOG_GAPS,
             r->gaps_accept.producer[0] != '\0' ? r->gaps_accept.producer : "--all");
        if (r->gaps_accept.first == r->gaps_accept.last)
            add(n, " %" PRIu64, r->gaps_accept.first);
    } else if (r->which == ADMIN_ARCHIVE &&
               r->archive.kind == sluice_v1_ArchiveRequest_Kind_FETCH) {
        name(n, "archive fetch", 0, r->archive.name);
    } else if (r->which == ADMIN_ARCHIVE && !r->archive.dry_run &&
               r->archive.kind == sluice_v1_ArchiveRequest_Kind_ACCEPT_LOSS) {
        name(n, "archive accept-loss", 0, "");
        add(n, "%" PRIu64, r->archive.record);
    } else if (r->which == ADMIN_ARCHIVE && !r->archive.dry_run &&
               r->archive.kind == sluice_v1_ArchiveRequest_Kind_TAKE_OVER) {
        name(n, "archive take-over", 0, "");
    } else if (r->which == ADMIN_TABLE && r->table.kind == sluice_v1_TableRequest_Kind_REBUILD) {
        name(n, "table rebuild", 0, "");
    }
}

static void describe_event(struct audit_note *n, const struct admin_request *r)
{
    const sluice_v1_GetRequest *g = r->which == ADMIN_GET ? &r->get : &r->proof.event;

    add(n, "%s%s%s%.*s", g->ingestion_id, g->source, g->id.size > 0 ? " " : "", (int)g->id.size,
        (const char *)g->id.bytes);
}

static void describe_query(struct audit_note *n, const struct admin_request *r)
{
    char time[TEXT_TIME_BYTES_MAX];

    for (unsigned i = 0; i < 2; i++) {
        const uint64_t ns = i == 0 ? r->query.from_ns : r->query.to_ns;

        text_time_put(time, ns);
        if (ns != 0)
            add(n, " --%s %s", i == 0 ? "from" : "to", time);
    }
    for (pb_size_t i = 0; i < r->query.symbols_count; i++)
        add(n, " --symbol %s", r->query.symbols[i]);
    if (r->watch.n > 0)
        add(n, " of %u symbols", r->watch.n);
    if (r->query.follow)
        add(n, " --follow");
    if (r->query.withdrawal != 0)
        add(n, " --withdrawal %" PRIu32, r->query.withdrawal);
}

#define SERVED(name, number, member, message, handler, ...)              [number] = { __VA_ARGS__ },
#define WAITS(name, number, member, message, handler, body, answer, ...) [number] = { __VA_ARGS__ },

#define SUBCOMMAND(name, request, condition, ...) [ADMIN_##name] = { __VA_ARGS__ },

#define ROWS ADMIN_REQUESTS(SERVED, WAITS) ADMIN_SUBCOMMANDS(SUBCOMMAND)

const struct admin_row admin_rows[ADMIN_ROWS] = { ROWS };

#define FIND(name, request, condition, ...)                                                        \
    if (r->which == ADMIN_##request && (condition))                                                \
        return &admin_rows[ADMIN_##name];

const struct admin_row *admin_row_of(const struct admin_request *r)
{
    assert(r->which < ADMIN_REQUESTS_END);
    ADMIN_SUBCOMMANDS(FIND)
    return &admin_rows[r->which];
}

static void describe_read(struct audit_note *n, const struct admin_request *r)
{
    const struct admin_row *row = admin_row_of(r);

    if (row->reads != NULL)
        name(n, "read events", 0, row->reads);
    if (row->detail != NULL)
        row->detail(n, r);
}

static struct audit_note note_of(const struct admin_connection *c)
{
    struct audit_note n = { .pid = (uint32_t)c->pid };

    if (c->tls != NULL) {
        AUDIT_SET(n.actor, "%s", c->name);
        audit_address(&n, &c->from);
    } else {
        AUDIT_SET(n.actor, "uid %u", (unsigned)c->uid);
        AUDIT_SET(n.from, "uid %u", (unsigned)c->uid);
    }
    return n;
}

struct audit_note audit_change(const struct admin_connection *c, const struct admin_request *r)
{
    const struct admin_row *row = admin_row_of(r);
    struct audit_note n = note_of(c);

    if (row->changes != NULL)
        row->changes(&n, r);
    n.time_ns = clock_unix_ns();
    return n;
}

void audit_result(struct audit_note *n, int result, const char *error)
{
    const bool may_be_done = result == -ETIMEDOUT || result == -EAGAIN || result == -ESHUTDOWN ||
                             result == -ECANCELED || result == -EIO || result == -ENOSPC;
    const bool has_definition = !strcmp(n->action, "rule set") || !strcmp(n->action, "format set");
    const size_t plain = strcspn(error, "\"");

    if (n->action[0] == '\0')
        return;
    AUDIT_SET(n->result, result == 0 ? "ok" : may_be_done ? "failed" : "refused");
    if (result == 0)
        n->message[0] = '\0';
    else if (error[0] == '\0' || (has_definition && result != -EACCES))
        AUDIT_SET(n->message, "%s", strerror(-result));
    else
        AUDIT_SET(n->message, "%.*s%s", (int)plain, error, error[plain] != '\0' ? "\"...\"" : "");
    if (result != 0 && !may_be_done && n->entry_type == LOG_SETTING)
        n->detail[strcspn(n->detail, " =")] = '\0';
    /* If the change has left a record all the same, that has to stay in the list. A record of
     * LOG_AUDIT only repeats a refusal. */
    if (may_be_done || (result != 0 && n->entry_type != LOG_AUDIT))
        n->entry_type = 0;
    audit_note(result == 0 || may_be_done ? AUDIT_CHANGE : AUDIT_REFUSAL, n);
}

void audit_refusal(const struct admin_connection *c, const struct admin_request *r, int code,
                   const char *why)
{
    struct audit_note n = audit_change(c, r);

    if (n.action[0] == '\0' && code == -EACCES)
        describe_read(&n, r);
    if (n.action[0] == '\0' && code == -EACCES)
        name(&n, admin_rows[r->which].command ?: "request", 0, "");
    n.since_index = UINT64_MAX >> 1; /* it has left no entry */
    audit_result(&n, code, why);
}

void audit_request(const struct admin_connection *c, const struct admin_request *r)
{
    struct audit_note n;

    if (!audit_records_reads())
        return;
    n = note_of(c);
    describe_read(&n, r);
    AUDIT_SET(n.result, "ok");
    if (n.action[0] != '\0')
        audit_note(AUDIT_READ, &n);
}

void audit_stranger(uid_t uid, pid_t pid, const char *why)
{
    struct audit_note n = note_of(&(struct admin_connection){ .uid = uid, .pid = pid });

    name(&n, "login", 0, "admin socket");
    AUDIT_SET(n.result, "refused");
    AUDIT_SET(n.message, "%s", why);
    audit_note(AUDIT_LOGIN, &n);
}
