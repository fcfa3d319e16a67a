/*
 * identities.c - see identities.h.
 */
#include "net/auth/identities.h"

#include <arpa/inet.h>
#include <assert.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <xxhash.h>

#include "base/clock.h"
#include "config/quantity.h"
#include "config/yaml.h"

static_assert(IDENTITIES_ERROR_BYTES >= YAML_ERROR_BYTES, "yaml_parse() writes into error");
static_assert(YAML_NODES_MAX < UINT32_MAX / 4, "sizes fit");

struct reading {
    struct identities *to;
    const char *file;
    char *error;
};

#define REFUSE(r, n, ...) yaml_refuse((r)->error, (r)->file, (n)->line, (n)->column, __VA_ARGS__)

/* --- sources --------------------------------------------------------------------------------
 */

static uint32_t slot_of(const struct identities *i, const void *text, size_t bytes, bool prefix)
{
    return (uint32_t)XXH3_64bits_withSeed(text, bytes, i->seed + prefix) & i->source_mask;
}

static int add_source(struct reading *r, uint32_t owner, const struct yaml_node *n)
{
    struct identities *to = r->to;
    size_t bytes = n->type == YAML_SCALAR ? strlen(n->text) : 0;
    bool prefix = bytes > 0 && n->text[bytes - 1] == '*';
    uint32_t slot;

    bytes -= prefix;
    if (n->type != YAML_SCALAR || bytes + prefix == 0 || bytes > IDENTITIES_SOURCE_BYTES)
        return REFUSE(r, n, "a source is a text of 1 to %u bytes", IDENTITIES_SOURCE_BYTES);
    if (memchr(n->text, '*', bytes) != NULL)
        return REFUSE(r, n, "%.64s: a * is possible at the end alone", n->text);
    prefix = prefix && bytes < IDENTITIES_SOURCE_BYTES; /* else there is nothing behind it */
    for (slot = slot_of(to, n->text, bytes, prefix); to->source[slot].used;)
        slot = (slot + 1) & to->source_mask;
    to->source[slot] = (struct identity_source){
        .owner = owner, .bytes = (uint8_t)bytes, .used = true, .prefix = prefix
    };
    memcpy(to->source[slot].text, n->text, bytes);
    if (prefix)
        to->prefixes |= UINT64_C(1) << bytes;
    return 0;
}

/* Is the source, or the prefix, in somebody's list? *ret_own: in that of this entry? */
static bool is_listed(const struct identities *i, uint32_t entry, const void *source, size_t bytes,
                      bool prefix, bool *ret_own)
{
    bool listed = false;

    for (uint32_t slot = slot_of(i, source, bytes, prefix); i->source[slot].used;
         slot = (slot + 1) & i->source_mask) {
        const struct identity_source *s = &i->source[slot];

        if (s->bytes != bytes || s->prefix != prefix || memcmp(s->text, source, bytes) != 0)
            continue;
        listed = true;
        *ret_own |= s->owner == entry;
    }
    return listed;
}

bool identities_permit(const struct identities *i, uint32_t entry, const void *source, size_t bytes)
{
    bool own = false, listed = is_listed(i, entry, source, bytes, false, &own);

    assert(entry == IDENTITY_NONE || entry < i->n);
    for (uint64_t left = i->prefixes; left != 0; left &= left - 1) {
        const size_t n = (size_t)__builtin_ctzll(left);

        if (n <= bytes)
            listed |= is_listed(i, entry, source, n, true, &own);
    }
    if (entry != IDENTITY_NONE && i->at[entry].has_sources)
        return own;
    return !listed;
}

/* The generic cell rate algorithm (ITU-T I.371): tat_ns is the time when all events so far would
 * have come at an even pace, and may be a second ahead. A request is taken or refused as a whole.
 * Otherwise, one that is sent again would use up the rate with the events that were taken before,
 * and might never get through. So one with more events than a second's is taken when nothing is
 * ahead. */
bool identities_take(struct identities *i, uint32_t entry, uint32_t n, uint64_t now_ns)
{
    struct identity_entry *e = &i->at[entry];
    uint64_t old = atomic_load_explicit(&e->tat_ns, memory_order_relaxed), next;

    assert(entry < i->n);
    if (e->interval_ns == 0)
        return true;
    do {
        next = (old > now_ns ? old : now_ns) + n * e->interval_ns;
        if (old > now_ns && next - now_ns > NS_PER_S)
            return false;
    } while (!atomic_compare_exchange_weak_explicit(&e->tat_ns, &old, next, memory_order_relaxed,
                                                    memory_order_relaxed));
    return true;
}

/* --- one entry ------------------------------------------------------------------------------
 */

/* The entry of a short token stays, with its sources, and its role must not pass to a JSON Web
 * Token of its name. So it gets the inverse of the digest, which no known token has. */
static int set_token(struct reading *r, const struct yaml_node *n, bool *ret_has,
                     uint8_t ret_digest[TOKEN_DIGEST_BYTES])
{
    if (n->type != YAML_SCALAR)
        return REFUSE(r, n, "a token is a text: make one with `openssl rand -hex 32`");
    *ret_has = true;
    if (!token_digest(n->text, strlen(n->text), ret_digest))
        return -ENOMEM;
    if (strlen(n->text) < TOKEN_BYTES_MIN) {
        short_tokens_add(&r->to->ignored, n->line);
        for (unsigned k = 0; k < TOKEN_DIGEST_BYTES; k++)
            ret_digest[k] = (uint8_t)~ret_digest[k];
    }
    return 0;
}

static int set_key_id(struct reading *r, struct identity_entry *e, const struct yaml_node *n)
{
    const size_t bytes = n->type == YAML_SCALAR ? strlen(n->text) : 0;

    if (bytes == 0 || bytes >= sizeof e->key_id || strpbrk(n->text, "/, \t\r\n") != NULL)
        return REFUSE(r, n, "access_key_id has 1 to %u characters, without blanks, / and ,",
                      IDENTITIES_KEY_ID_BYTES_MAX);
    if (identities_find_key(r->to, (struct http_text){ n->text, bytes }) != IDENTITY_NONE)
        return REFUSE(r, n, "another name has the same access_key_id");
    memcpy(e->key_id, n->text, bytes);
    return 0;
}

static int set_secret(struct reading *r, struct identity_entry *e, const struct yaml_node *n)
{
    const size_t bytes = n->type == YAML_SCALAR ? strlen(n->text) : 0;

    if (bytes < TOKEN_BYTES_MIN || bytes >= sizeof e->secret)
        return REFUSE(r, n, "secret_access_key has %u to %u characters", TOKEN_BYTES_MIN,
                      SIGV4_SECRET_BYTES_MAX);
    memcpy(e->secret, n->text, bytes);
    return token_digest(n->text, bytes, e->secret_digest) ? 0 : -ENOMEM;
}

static int set_role(struct reading *r, struct identity_entry *e, const struct yaml_node *n)
{
    e->role = strcmp(n->text, "producer") == 0  ? ROLE_PRODUCER
              : strcmp(n->text, "reader") == 0  ? ROLE_READER
              : strcmp(n->text, "admin") == 0   ? ROLE_ALL
              : strcmp(n->text, "monitor") == 0 ? ROLE_MONITOR
                                                : 0;
    return e->role != 0
               ? 0
               : REFUSE(r, n, "a role is producer, reader or admin, or monitor for the metrics");
}

static int set_rate(struct reading *r, struct identity_entry *e, const struct yaml_node *n)
{
    uint64_t rate;

    if (quantity_read(n->name, n->text, &rate) < 0 || rate == 0 || rate > IDENTITIES_RATE_MAX)
        return REFUSE(r, n, "events_per_s is a number from 1 to %u", IDENTITIES_RATE_MAX);
    e->interval_ns = NS_PER_S / rate;
    return 0;
}

static int set_certificates(struct reading *r, const struct yaml_node *n)
{
    r->to->is_closed = strcmp(n->text, "refused") == 0;
    return r->to->is_closed || strcmp(n->text, "accepted") == 0
               ? 0
               : REFUSE(r, n, "certificates are accepted or refused");
}

static int set_revoked(struct reading *r, const struct yaml_node *list)
{
    if (list->type != YAML_SEQUENCE)
        return REFUSE(r, list, "revoked is a list");
    for (const struct yaml_node *n = list->first; n != NULL; n = n->next) {
        if (n->type != YAML_SCALAR || strlen(n->text) != 16 ||
            strspn(n->text, "0123456789abcdef") != 16)
            return REFUSE(r, n, "the mark of a key has 16 hexadecimal digits");
        r->to->revoked[r->to->revoked_n++] = strtoull(n->text, NULL, 16);
    }
    return 0;
}

static int set_member(struct reading *r, uint32_t entry, const struct yaml_node *n)
{
    struct identity_entry *e = &r->to->at[entry];
    int rc = 0;

    if (strcmp(n->name, "token") == 0)
        return set_token(r, n, &e->has_token, e->token);
    if (strcmp(n->name, "previous_token") == 0)
        return set_token(r, n, &e->has_previous_token, e->previous_token);
    if (strcmp(n->name, "access_key_id") == 0)
        return set_key_id(r, e, n);
    if (strcmp(n->name, "secret_access_key") == 0)
        return set_secret(r, e, n);
    if (strcmp(n->name, "role") == 0)
        return set_role(r, e, n);
    if (strcmp(n->name, "events_per_s") == 0)
        return set_rate(r, e, n);
    if (strcmp(e->name, "*") == 0 && strcmp(n->name, "certificates") == 0)
        return set_certificates(r, n);
    if (strcmp(e->name, "*") == 0 && strcmp(n->name, "revoked") == 0)
        return set_revoked(r, n);
    if (strcmp(n->name, "sources") != 0)
        return REFUSE(r, n,
                      "%.64s is not one of sources, events_per_s, token, previous_token, role, "
                      "access_key_id and secret_access_key",
                      n->name);
    if (n->type != YAML_SEQUENCE)
        return REFUSE(r, n, "sources is a list, like [feed-a]");
    e->has_sources = true;
    for (const struct yaml_node *s = n->first; s != NULL && rc == 0; s = s->next)
        rc = add_source(r, entry, s);
    return rc;
}

/* An address without a prefix is a network of one. */
static int read_network(struct reading *r, uint32_t entry, const struct yaml_node *n)
{
    struct identity_network *to = &r->to->network[r->to->networks];
    char host[INET6_ADDRSTRLEN], whole[IDENTITY_NAME_BYTES + 4];
    const size_t bytes = strcspn(n->name, "/");
    struct in6_addr ignored;

    if (bytes >= sizeof host)
        return 0;
    memcpy(host, n->name, bytes);
    host[bytes] = '\0';
    if (inet_pton(AF_INET, host, &ignored) != 1 && inet_pton(AF_INET6, host, &ignored) != 1)
        return 0; /* it is a name */
    snprintf(whole, sizeof whole, "%s%s", n->name,
             n->name[bytes] == '/'       ? ""
             : strchr(host, ':') != NULL ? "/128"
                                         : "/32");
    if (!config_network_read(whole, &to->network))
        return REFUSE(r, n, "%.64s is not a network like 10.0.0.0/8", n->name);
    to->entry = entry;
    r->to->networks++;
    r->to->at[entry].is_network = true;
    return 0;
}

static int read_entry(struct reading *r, uint32_t entry, const struct yaml_node *n)
{
    struct identity_entry *e = &r->to->at[entry];
    int rc = 0;

    snprintf(e->name, sizeof e->name, "%s", n->name);
    if (strlen(n->name) >= sizeof e->name || n->name[0] == '\0')
        return REFUSE(r, n, "a name has 1 to %u bytes", IDENTITY_NAME_BYTES - 1);
    if (n->type != YAML_MAPPING || n->first == NULL)
        return REFUSE(r, n, "%.64s has nothing that is said of it, like {events_per_s: 1000}",
                      n->name);
    rc = read_network(r, entry, n);
    for (const struct yaml_node *m = n->first; m != NULL && rc == 0; m = m->next)
        rc = set_member(r, entry, m);
    if (rc < 0)
        return rc;
    if (e->has_previous_token &&
        (!e->has_token || memcmp(e->token, e->previous_token, sizeof e->token) == 0))
        return REFUSE(r, n, "%.64s has a previous_token, so it needs a different token", n->name);
    if ((e->key_id[0] == '\0') != (e->secret[0] == '\0'))
        return REFUSE(r, n, "%.64s needs both access_key_id and secret_access_key", n->name);
    if ((identity_has_secret(e) || e->role != 0) && (e->is_network || strcmp(e->name, "*") == 0))
        return REFUSE(r, n, "%.64s is nobody's name, so it cannot have a %s", n->name,
                      e->has_token             ? "token"
                      : identity_has_secret(e) ? "key"
                                               : "role");
    if (e->role == ROLE_MONITOR && !e->has_token)
        return REFUSE(r, n, "%.64s is a monitor, so it needs a token", n->name);
    if (identity_has_secret(e) && e->role == 0)
        e->role = ROLE_PRODUCER;
    return 0;
}

/* --- the file -------------------------------------------------------------------------------
 */

static int by_name(const void *a, const void *b)
{
    const struct yaml_node *const *x = a, *const *y = b;

    return strcmp((*x)->name, (*y)->name);
}

static struct identities *make(const struct yaml_doc *doc, uint32_t n)
{
    struct identities *i = calloc(1, sizeof *i);
    uint32_t slots = 2;

    while (slots < 2 * doc->nodes) /* there are fewer sources than nodes */
        slots *= 2;
    if (i == NULL)
        return NULL;
    i->n = n;
    i->source_mask = slots - 1;
    i->at = calloc(n + 1, sizeof *i->at);
    i->network = calloc(n + 1, sizeof *i->network);
    i->source = calloc(slots, sizeof *i->source);
    i->revoked = calloc(doc->nodes, sizeof *i->revoked);
    if (i->at == NULL || i->revoked == NULL || i->network == NULL || i->source == NULL ||
        getrandom(&i->seed, sizeof i->seed, 0) != (ssize_t)sizeof i->seed) {
        identities_free(i);
        return NULL;
    }
    return i;
}

static int longer_first(const void *a, const void *b)
{
    const struct identity_network *x = a, *y = b;

    if (x->network.bits != y->network.bits)
        return x->network.bits < y->network.bits ? 1 : -1;
    return memcmp(&x->network.ip, &y->network.ip, sizeof x->network.ip);
}

/* 10.0.0.1 and 10.0.0.1/32 are one network: which of the entries would count? */
static int sort_networks(struct reading *r)
{
    const struct identity_network *n = r->to->network;

    qsort(r->to->network, r->to->networks, sizeof *n, longer_first);
    for (uint32_t i = 1; i < r->to->networks; i++) {
        if (longer_first(&n[i - 1], &n[i]) != 0)
            continue;
        snprintf(r->error, IDENTITIES_ERROR_BYTES, "%.200s: %.64s and %.64s are the same network",
                 r->file, r->to->at[n[i - 1].entry].name, r->to->at[n[i].entry].name);
        return -EINVAL;
    }
    return 0;
}

/* Adds up a hash of each fact, so that their order does not count. Readers can see the result, so
 * secrets enter it only by their SHA-256. */
static uint64_t digest_of(const struct identities *i)
{
    uint64_t sum = XXH3_64bits(&i->is_closed, sizeof i->is_closed);

    for (const struct identity_entry *e = i->at; e < i->at + i->n; e++) {
        const uint64_t facts[] = { XXH3_64bits(e->name, strlen(e->name)),
                                   XXH3_64bits(e->token, sizeof e->token),
                                   XXH3_64bits(e->key_id, strlen(e->key_id)),
                                   XXH3_64bits(e->secret_digest, sizeof e->secret_digest),
                                   e->role,
                                   e->interval_ns,
                                   e->has_sources };

        sum += XXH3_64bits(facts, sizeof facts);
        if (e->has_previous_token)
            sum += XXH3_64bits_withSeed(e->previous_token, sizeof e->previous_token, facts[0]);
    }
    for (const struct identity_source *s = i->source; s <= i->source + i->source_mask; s++)
        sum += s->used ? XXH3_64bits_withSeed(s->text, s->bytes, 2ull * s->owner + s->prefix) : 0;
    for (uint32_t k = 0; k < i->revoked_n; k++)
        sum += i->revoked[k];
    return sum | 1;
}

static int read_all(struct reading *r, const struct yaml_node *root)
{
    const struct yaml_node **order = malloc((r->to->n + 1) * sizeof(struct yaml_node *));
    uint32_t n = 0;
    int rc = 0;

    if (order == NULL)
        return -ENOMEM;
    for (const struct yaml_node *e = root->first; e != NULL; e = e->next)
        order[n++] = e;
    assert(n == r->to->n);
    qsort(order, n, sizeof *order, by_name);
    for (uint32_t i = 0; i < n && rc == 0; i++)
        rc = read_entry(r, i, order[i]);
    free(order);
    if (rc == 0)
        rc = sort_networks(r);
    r->to->others = identities_find(r->to, "*");
    r->to->digest = digest_of(r->to);
    return rc;
}

/* Nothing but blanks, comments and "---". */
static bool is_empty(const struct yaml_doc *doc)
{
    return doc->nodes == 0 || (doc->node[0].type == YAML_SCALAR && doc->node[0].text[0] == '\0');
}

/* Returns -ENODATA for an empty file. */
int identities_parse(struct identities **ret, const char *file, const char *text, size_t bytes,
                     char error[IDENTITIES_ERROR_BYTES])
{
    struct reading r = { .file = file, .error = error };
    struct yaml_doc doc;
    uint32_t n = 0;
    int rc = yaml_parse(&doc, file, text, bytes, error);

    if (rc == 0 && (doc.nodes == 0 || doc.node[0].type != YAML_MAPPING)) {
        snprintf(error, IDENTITIES_ERROR_BYTES, "%.200s has no names in it", file);
        rc = is_empty(&doc) ? -ENODATA : -EINVAL;
    }
    for (const struct yaml_node *e = rc == 0 ? doc.node[0].first : NULL; e != NULL; e = e->next)
        n++;
    if (rc == 0 && n > IDENTITIES_MAX) {
        snprintf(error, IDENTITIES_ERROR_BYTES, "%.200s has more than %u names", file,
                 IDENTITIES_MAX);
        rc = -EFBIG;
    }
    if (rc == 0) {
        r.to = make(&doc, n);
        rc = r.to != NULL ? read_all(&r, &doc.node[0]) : -ENOMEM;
        if (rc == -ENOMEM)
            snprintf(error, IDENTITIES_ERROR_BYTES, "no memory for %.200s", file);
    }
    yaml_fini(&doc);
    if (rc < 0)
        identities_free(r.to);
    else
        *ret = r.to;
    return rc;
}

static void *copy_of(const void *from, size_t bytes)
{
    void *to = malloc(bytes + 1);

    return to != NULL ? memcpy(to, from, bytes) : NULL;
}

struct identities *identities_emptied(const struct identities *before)
{
    struct identities *i = copy_of(before, sizeof *i);

    if (i == NULL)
        return NULL;
    i->at = calloc(i->n + 1, sizeof *i->at);
    i->network = copy_of(before->network, i->networks * sizeof *i->network);
    i->source = copy_of(before->source, (i->source_mask + (size_t)1) * sizeof *i->source);
    i->revoked = copy_of(before->revoked, i->revoked_n * sizeof *i->revoked);
    if (i->at == NULL || i->network == NULL || i->source == NULL || i->revoked == NULL) {
        identities_free(i);
        return NULL;
    }
    for (uint32_t e = 0; e < i->n; e++) /* without tat_ns, which other threads write */
        memcpy(&i->at[e], &before->at[e], offsetof(struct identity_entry, tat_ns));
    i->is_emptied = true;
    i->ignored.n = 0;
    i->digest = 1;
    return i;
}

void identities_free(struct identities *i)
{
    if (i == NULL)
        return;
    if (i->at != NULL)
        explicit_bzero(i->at, i->n * sizeof *i->at);
    free(i->at);
    free(i->network);
    free(i->source);
    free(i->revoked);
    free(i);
}

/* --- finding --------------------------------------------------------------------------------
 */

uint32_t identities_find(const struct identities *i, const char *name)
{
    uint32_t low = 0, high = i->n;

    while (low < high) {
        const uint32_t middle = low + (high - low) / 2;
        const int order = strcmp(i->at[middle].name, name);

        if (order == 0)
            return i->at[middle].is_network ? IDENTITY_NONE : middle;
        if (order < 0)
            low = middle + 1;
        else
            high = middle;
    }
    return IDENTITY_NONE;
}

unsigned identities_jwt_role(const struct identities *i, const char *name)
{
    const uint32_t e = i != NULL ? identities_find(i, name) : IDENTITY_NONE;

    return e != IDENTITY_NONE && !identity_has_secret(&i->at[e]) ? i->at[e].role : 0;
}

unsigned identities_certificate_roles(const struct identities *i,
                                      const struct identity_certificate *c)
{
    uint32_t e;

    assert(c->roles != 0);
    for (uint32_t k = 0; i != NULL && k < i->revoked_n; k++) {
        if (i->revoked[k] == c->key_mark)
            return 0;
    }
    if (i == NULL || !i->is_closed)
        return c->roles;
    e = c->is_node ? IDENTITY_NONE : identities_find(i, c->name);
    if (e != IDENTITY_NONE && i->at[e].role == ROLE_MONITOR && (c->roles & ROLE_READER) != 0)
        return ROLE_MONITOR;
    return e == IDENTITY_NONE ? 0 : c->roles & (i->at[e].role ?: ROLE_ALL);
}

uint32_t identities_find_token(const struct identities *i, const uint8_t digest[TOKEN_DIGEST_BYTES])
{
    if (i->is_emptied)
        return IDENTITY_NONE;
    for (uint32_t e = 0; e < i->n; e++) {
        if (i->at[e].has_token && memcmp(i->at[e].token, digest, TOKEN_DIGEST_BYTES) == 0)
            return e;
    }
    for (uint32_t e = 0; e < i->n; e++) {
        if (i->at[e].has_previous_token &&
            memcmp(i->at[e].previous_token, digest, TOKEN_DIGEST_BYTES) == 0)
            return e;
    }
    return IDENTITY_NONE;
}

uint32_t identities_find_key(const struct identities *i, struct http_text key_id)
{
    for (uint32_t e = 0; e < i->n && key_id.bytes > 0 && !i->is_emptied; e++) {
        if (http_text_is(key_id, i->at[e].key_id))
            return e;
    }
    return IDENTITY_NONE;
}

uint32_t identities_find_network(const struct identities *i, const struct in6_addr *ip)
{
    for (uint32_t k = 0; k < i->networks; k++) {
        if (config_network_holds(&i->network[k].network, ip))
            return i->network[k].entry;
    }
    return IDENTITY_NONE;
}
