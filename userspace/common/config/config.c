/*
 * config.c - the walk that lays a file's tree over the table of keys (config_keys.c).
 *
 * A value's own syntax and range are checked in config_value.c, calendars in config_calendar.c,
 * relations between values here, in check_relations().
 */
#include "config/config.h"

#include <arpa/inet.h>
#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <sched.h>
#include <stdlib.h>
#include <string.h>
#include <sys/un.h>
#include <unistd.h>

#include "base/calendar/calendar.h"
#include "base/distance.h"
#include "base/file.h"
#include "base/format_rest.h"
#include "base/text_fault.h"
#include "base/time/zone.h"
#include "config/config_table.h"

/* --- laying the tree over the table ------------------------------------------------------------
 */

struct walk {
    struct config *c;
    const char *file;
    char *error;
    uint32_t column[CONFIG_KEYS_MAX]; /* of the values that the file gives */
};

/* The key's place in the table, or config_keys_n if there is no such key. */
static uint32_t key_find(const char *path)
{
    uint32_t i = 0;

    while (i < config_keys_n && strcmp(config_keys[i].path, path) != 0)
        i++;
    return i;
}

static const char *last_part(const char *path)
{
    const char *dot = strrchr(path, '.');

    return dot != NULL ? dot + 1 : path;
}

/* The known key or group that looks most like path: a wrong letter, or a right key in the wrong
 * group. */
static const char *nearest_key(const char *path, char best[CONFIG_NAME_BYTES])
{
    uint32_t best_distance = UINT32_MAX;

    for (uint32_t i = 0; i < config_keys_n; i++) {
        uint32_t whole = name_distance(path, config_keys[i].path);
        uint32_t part = name_distance(last_part(path), last_part(config_keys[i].path)) + 1;
        uint32_t distance = whole < part ? whole : part;

        if (distance < best_distance) {
            best_distance = distance;
            snprintf(best, CONFIG_NAME_BYTES, "%s", config_keys[i].path);
        }
        /* A group: what stands before one of the dots. */
        for (const char *dot = strchr(config_keys[i].path, '.'); dot; dot = strchr(dot + 1, '.')) {
            char group[CONFIG_NAME_BYTES];

            snprintf(group, sizeof group, "%.*s", (int)(dot - config_keys[i].path),
                     config_keys[i].path);
            distance = name_distance(path, group);
            if (distance < best_distance) {
                best_distance = distance;
                snprintf(best, CONFIG_NAME_BYTES, "%s", group);
            }
        }
    }
    return best;
}

static bool is_group(const char *path)
{
    size_t bytes = strlen(path);

    for (uint32_t i = 0; i < config_keys_n; i++)
        if (strncmp(config_keys[i].path, path, bytes) == 0 && config_keys[i].path[bytes] == '.')
            return true;
    return false;
}

static int set_key(struct walk *w, uint32_t i, const struct yaml_node *n)
{
    const struct config_key *key = &config_keys[i];
    int error;

    assert(i < config_keys_n && n->name != NULL && n->name_line > 0);
    if (key->type == TYPE_CALENDARS)
        error = config_calendars_set(w->c->calendars, n, w->file, w->error);
    else if (key->type == TYPE_FUNCTIONS)
        error = config_functions_set(&w->c->rules.functions, n, w->file, w->error);
    else if (key->type == TYPE_FEEDS)
        error = config_feeds_set(&w->c->ingest.feeds, n, w->file, w->error);
    else
        error = config_value_set(w->c, key, n, w->file, w->error);
    w->c->origin_line[i] = n->name_line;
    w->column[i] = n->column;
    return error;
}

static int walk_group(struct walk *w, const struct yaml_node *group, const char *prefix)
{
    for (const struct yaml_node *n = group->first; n != NULL; n = n->next) {
        char path[128], nearest[CONFIG_NAME_BYTES];
        uint32_t i;
        int error;

        if (snprintf(path, sizeof path, "%s%s%.64s", prefix, *prefix ? "." : "", n->name) >=
            (int)sizeof path)
            return yaml_refuse(w->error, w->file, n->name_line, n->name_column,
                               "the key is too long");
        i = key_find(path);
        if (i < config_keys_n && strchr(n->name, '.') == NULL) {
            error = set_key(w, i, n);
        } else if (is_group(path) && strchr(n->name, '.') == NULL) {
            if (n->type != YAML_MAPPING && !yaml_is_null(n))
                return yaml_refuse(w->error, w->file, n->line, n->column,
                                   "%s is a group of keys, not %s", path, yaml_type_name(n));
            error = walk_group(w, n, path);
        } else if (i < config_keys_n || is_group(path)) {
            return yaml_refuse(w->error, w->file, n->name_line, n->name_column,
                               "write \"%s\" as nested keys, one a line, without dots", n->name);
        } else {
            return yaml_refuse(w->error, w->file, n->name_line, n->name_column,
                               "unknown key \"%s\"; the nearest one is \"%s\"", path,
                               nearest_key(path, nearest));
        }
        if (error != 0)
            return error;
    }
    return 0;
}

/* --- relations ---------------------------------------------------------------------------------
 */

/* A relation names a key; its line is where the error points, or line 1 when it is a default. */
__attribute__((format(printf, 3, 4))) static int broken(struct walk *w, const char *path,
                                                        const char *format, ...)
{
    char sentence[CONFIG_ERROR_BYTES - 256];
    uint32_t i = key_find(path);

    assert(i < config_keys_n);
    FORMAT_REST(sentence, sizeof sentence, format);
    if (w->c->origin_line[i] == 0)
        return yaml_refuse(w->error, w->file, 1, 1, "%s", sentence);
    return yaml_refuse(w->error, w->file, w->c->origin_line[i], w->column[i], "%s", sentence);
}

static bool is_stated(const struct config *c, const char *path)
{
    uint32_t i = key_find(path);

    assert(i < config_keys_n);
    return c->origin_line[i] != 0;
}

/* Checks on which addresses the node may listen with this configuration. */
static int check_listening(struct walk *w)
{
    const struct config_ingest *in = &w->c->ingest;
    const struct config_http *http = &w->c->http;
    char text[INET6_ADDRSTRLEN];

    if (http->listen.port != 0 && !http->tls && !http->insecure &&
        !config_address_is_loopback(&http->listen.ip))
        return broken(w, "http.listen",
                      "http.listen is reachable from other machines, and HTTP without TLS is not "
                      "encrypted: set http.tls: true, or http.insecure: true to accept that");
    if ((in->udp.enabled || in->tcp.enabled) && in->address.n == 0)
        return broken(w, "ingest.address",
                      "ingest.address is empty: give at least one address, "
                      "or switch ingest.udp.enabled and ingest.tcp.enabled off");
    for (uint32_t i = 0; i < in->address.n; i++) {
        if (config_address_is_loopback(&in->address.at[i].ip))
            continue;
        config_address_text(&in->address.at[i].ip, text);
        if (!in->insecure && (in->udp.enabled || (in->tcp.enabled && !in->tcp.tls)))
            return broken(w, "ingest.address",
                          "ingest.address %s is reachable from other machines, and %s is not "
                          "encrypted: %s, or set ingest.insecure: true to accept that",
                          text, in->tcp.enabled && !in->tcp.tls ? "TCP without TLS" : "UDP",
                          in->tcp.enabled && !in->tcp.tls ? "set ingest.tcp.tls: true"
                                                          : "set ingest.udp.enabled: false");
        if (!in->udp.enabled)
            continue;
        if (in->udp.allow.n == 0 || !is_stated(w->c, "ingest.udp.allow"))
            return broken(w, in->udp.allow.n == 0 ? "ingest.udp.allow" : "ingest.address",
                          "UDP on %s needs ingest.udp.allow: list the networks whose datagrams "
                          "are taken, or set ingest.udp.enabled: false",
                          text);
    }
    return 0;
}

/* A group is open to its whole network, as an address beyond loopback is. */
static int check_feeds(struct walk *w)
{
    const struct config_ingest *in = &w->c->ingest;

    if (in->feeds.n > 0 && !in->udp.enabled)
        return broken(w, "ingest.feeds", "ingest.feeds needs ingest.udp.enabled: true");
    for (uint32_t i = 0; i < in->feeds.lines; i++) {
        const char *interface = in->feeds.line[i].interface;

        if (strcmp(interface, "lo") == 0)
            continue;
        if (!in->insecure)
            return broken(
                w, "ingest.feeds",
                "a group on %s is reachable from other machines, and multicast is neither "
                "encrypted nor authenticated: set ingest.insecure: true to accept that",
                interface);
        if (in->udp.allow.n == 0 || !is_stated(w->c, "ingest.udp.allow"))
            return broken(w, "ingest.feeds",
                          "a group on %s needs ingest.udp.allow: list the networks of its senders",
                          interface);
    }
    return 0;
}

/* Checks that the files of TLS are given if any other key needs them. */
static int check_tls(struct walk *w)
{
    const struct config *c = w->c;
    const char *missing = c->tls.ca[0] == '\0'     ? "tls.ca"
                          : c->tls.cert[0] == '\0' ? "tls.cert"
                                                   : "tls.key";
    bool some = c->tls.ca[0] != '\0' || c->tls.cert[0] != '\0' || c->tls.key[0] != '\0';

    if (config_has_tls(c))
        return 0;
    if (some)
        return broken(w,
                      c->tls.ca[0] != '\0'     ? "tls.ca"
                      : c->tls.cert[0] != '\0' ? "tls.cert"
                                               : "tls.key",
                      "%s is missing: give all of tls.ca, tls.cert and tls.key, or none", missing);
    if (c->ingest.tcp.tls)
        return broken(w, "ingest.tcp.tls",
                      "ingest.tcp.tls needs tls.ca, tls.cert and tls.key: `sluice cert` makes "
                      "such files");
    if (c->http.tls)
        return broken(
            w, "http.tls",
            "http.tls needs tls.ca, tls.cert and tls.key: `sluice cert` makes such files");
    if (c->peer.listen.port != 0 && !c->peer.insecure &&
        !config_address_is_loopback(&c->peer.listen.ip))
        return broken(w, "peer.listen",
                      "peer.listen is reachable from other machines and needs tls.ca, tls.cert and "
                      "tls.key: `sluice cert` makes such files; or set peer.insecure: true");
    if (c->admin.listen.port != 0)
        return broken(w, "admin.listen",
                      "admin.listen needs tls.ca, tls.cert and tls.key: `sluice cert` makes such "
                      "files");
    return 0;
}

static int check_auth(struct walk *w)
{
    const struct config_jwt *j = &w->c->auth.jwt;

    if (j->issuer[0] == '\0' && (j->audiences.n > 0 || j->keys[0] != '\0'))
        return broken(w, j->keys[0] != '\0' ? "auth.jwt.keys" : "auth.jwt.audiences",
                      "auth.jwt.issuer is missing: without it, no JSON Web Token is accepted");
    if (j->issuer[0] != '\0' && (j->audiences.n == 0 || j->keys[0] == '\0'))
        return broken(w, "auth.jwt.issuer", "auth.jwt.issuer needs %s",
                      j->keys[0] == '\0' ? "auth.jwt.keys: a file or an https address"
                                         : "auth.jwt.audiences: this cluster's names there");
    if (j->name_claim[0] == '\0')
        return broken(w, "auth.jwt.name_claim", "auth.jwt.name_claim needs a claim, such as sub");
    if (strncmp(j->keys, "http://", 7) == 0)
        return broken(w, "auth.jwt.keys",
                      "auth.jwt.keys must begin with https://: otherwise anybody on the way could "
                      "give this node other keys");
    return 0;
}

static int check_zone(struct walk *w)
{
    char error[ZONE_ERROR_BYTES];
    struct zone *z = NULL;

    if (w->c->time.zone[0] != '\0' && zone_open(&z, w->c->time.zone, error) < 0)
        return broken(w, "time.zone", "time.zone: %s", error);
    zone_close(z);
    return 0;
}

static int check_founders(struct walk *w)
{
    const struct config_peer *p = &w->c->peer;
    const struct in6_addr *ip = &p->listen.ip;

    if (p->founders.n > 0 && p->listen.port == 0)
        return broken(w, "peer.founders", "peer.founders needs peer.listen");
    if (p->founders.n > 0 && p->founders.n < 3)
        return broken(w, "peer.founders", "peer.founders needs at least three nodes");
    if (p->founders.n > 0 && p->advertise[0] == '\0' &&
        (IN6_IS_ADDR_UNSPECIFIED(ip) || (IN6_IS_ADDR_V4MAPPED(ip) && ip->s6_addr32[3] == 0)))
        return broken(w, "peer.founders",
                      "peer.founders needs peer.advertise, because peer.listen is no address that "
                      "others can dial");
    return 0;
}

static int check_origins(struct walk *w)
{
    const struct config_texts *o = &w->c->http.cors.origins;

    for (uint32_t i = 0; i < o->n; i++) {
        const char *host = strstr(o->at[i], "://");

        if (strcmp(o->at[i], "*") != 0 &&
            (host == NULL || strncmp(o->at[i], "http", 4) != 0 || host[3] == '\0' ||
             strpbrk(host + 3, "/?#* \r\n") != NULL))
            return broken(w, "http.cors.origins",
                          "http.cors.origins: \"%.100s\" is not an origin like "
                          "https://charts.example.org, without a path",
                          o->at[i]);
    }
    return 0;
}

static int check_trace(struct walk *w)
{
    const struct config_trace *t = &w->c->trace;

    if (t->endpoint[0] == '\0' || strncmp(t->endpoint, "https://", 8) == 0)
        return 0;
    if (strncmp(t->endpoint, "http://", 7) != 0)
        return broken(w, "trace.endpoint", "trace.endpoint must begin with http:// or https://");
    if (!t->insecure && !config_url_is_local(t->endpoint))
        return broken(w, "trace.endpoint",
                      "trace.endpoint is on another machine: use https://, or set trace.insecure: "
                      "true");
    return 0;
}

static bool is_s3(const char *url) { return strncmp(url, "s3://", 5) == 0; }

static bool is_bucket_url(const char *url)
{
    return strstr(url, "://") == NULL || is_s3(url) || strncmp(url, "file:///", 8) == 0;
}

/* The archive and the table share the keys for S3, so one may be a directory beside the other. */
static bool seems_s3(const struct config_bucket *b, const char *url, const char *other_url)
{
    const bool has_s3_keys = b->region[0] != '\0' || b->endpoint[0] != '\0' ||
                             b->credentials.role != CONFIG_AWS_NONE ||
                             b->credentials.file[0] != '\0' || b->credentials.profile[0] != '\0' ||
                             b->credentials.command[0] != '\0';

    if (url[0] == '\0' || strstr(url, "://") != NULL)
        return false;
    return strncasecmp(url, "s3:", 3) == 0 || (is_s3(other_url) ? url[0] != '/' : has_s3_keys);
}

bool config_url_doubt(const struct config *c, char ret[CONFIG_ERROR_BYTES])
{
    const struct config_bucket *b = &c->archive.bucket;
    const bool archive = seems_s3(b, b->url, c->table.url),
               table = seems_s3(b, c->table.url, b->url);

    if (archive || table)
        snprintf(
            ret, CONFIG_ERROR_BYTES,
            "%s a directory on this machine: write s3://BUCKET/PREFIX for a bucket; a directory "
            "should have an absolute path, and needs no region, endpoint or credentials",
            !table     ? "archive.url names"
            : !archive ? "table.url names"
                       : "archive.url and table.url each name");
    return archive || table;
}

static int check_archive(struct walk *w)
{
    const struct config_bucket *b = &w->c->archive.bucket;
    const bool is_plain = strncmp(b->endpoint, "http://", 7) == 0;

    if (!is_bucket_url(b->url))
        return broken(w, "archive.url", "archive.url must be s3://BUCKET/PREFIX, or a directory");
    if (b->endpoint[0] != '\0' && !is_plain && strncmp(b->endpoint, "https://", 8) != 0)
        return broken(w, "archive.endpoint",
                      "archive.endpoint must begin with http:// or https://");
    if (is_plain && !b->insecure && !config_url_is_local(b->endpoint))
        return broken(w, "archive.endpoint",
                      "archive.endpoint is on another machine: use https://, or set "
                      "archive.insecure: true");
    if (b->credentials.role != CONFIG_AWS_NONE &&
        (b->credentials.file[0] != '\0' || b->credentials.profile[0] != '\0' ||
         b->credentials.command[0] != '\0'))
        return broken(w, "archive.credentials.role",
                      "archive.credentials.role excludes a file, a profile and a command");
    if (b->kms_key[0] != '\0' && b->sse != CONFIG_SSE_KMS)
        return broken(w, "archive.sse.kms_key", "archive.sse.kms_key needs archive.sse.mode: kms");
    if ((b->lock != CONFIG_LOCK_OFF || b->sse >= CONFIG_SSE_S3) && b->url[0] != '\0' &&
        !is_s3(b->url))
        return broken(w, b->lock != CONFIG_LOCK_OFF ? "archive.lock.mode" : "archive.sse.mode",
                      "Object Lock and server-side encryption need an archive.url with s3://");
    if (b->cold.days != 0 && b->cold.days <= b->cool.days)
        return broken(w, "archive.cold.days",
                      "archive.cold.days (%u) must be 0, or more than archive.cool.days (%u)",
                      b->cold.days, b->cool.days);
    if (w->c->encryption.keys_file[0] != '\0' && w->c->encryption.keys_command[0] != '\0')
        return broken(w, "encryption.keys_command",
                      "give encryption.keys_file or encryption.keys_command, but not both");
    return 0;
}

static int check_table(struct walk *w)
{
    const struct config_table *t = &w->c->table;
    const size_t name_bytes = strspn(t->name, "abcdefghijklmnopqrstuvwxyz0123456789_");
    const bool is_encrypted = w->c->encryption.keys_file[0] != '\0' ||
                              w->c->encryption.keys_command[0] != '\0' ||
                              (w->c->archive.bucket.sse >= CONFIG_SSE_S3 && !is_s3(t->url));

    if (!is_bucket_url(t->url))
        return broken(w, "table.url", "table.url must be s3://BUCKET/PREFIX, or a directory");
    if (strpbrk(t->url, "#?%") != NULL)
        return broken(w, "table.url",
                      "table.url cannot have \"#\", \"?\" or \"%%\": engines read it as a URL");
    if (t->name[0] < 'a' || t->name[name_bytes] != '\0' || name_bytes > 32)
        return broken(w, "table.name",
                      "table.name must begin with a small letter, and have at most 32 small "
                      "letters, digits and \"_\"");
    if (strcmp(t->name, "packs") == 0 || strcmp(t->name, "catalog") == 0 ||
        strcmp(t->name, "probe") == 0 || strcmp(t->name, "encrypted") == 0)
        return broken(w, "table.name", "table.name cannot be \"%s\": an archive uses that name",
                      t->name);
    if (t->url[0] != '\0' && is_encrypted && !t->clear_text)
        return broken(w, "table.url",
                      "the packs are encrypted, but the table would have all events in clear text: "
                      "set table.clear_text: true to accept that");
    return 0;
}

void config_table_bucket(const struct config *c, struct config_bucket *ret)
{
    *ret = c->archive.bucket;
    memcpy(ret->url, c->table.url, sizeof ret->url);
    ret->lock = CONFIG_LOCK_OFF;
    ret->cool.days = ret->cold.days = 0;
}

static int check_powers(struct walk *w)
{
    const struct config_ingest *in = &w->c->ingest;
    const struct {
        const char *path;
        uint32_t number;
    } power[] = {
        { "ingest.sources_max", in->sources_max },
        { "ingest.feed_window", in->feed_window },
        { "ingest.udp.buffers", in->udp.buffers },
        { "ingest.xdp.ring", in->xdp.ring },
    };

    for (size_t i = 0; i < sizeof power / sizeof *power; i++)
        if ((power[i].number & (power[i].number - 1)) != 0)
            return broken(w, power[i].path, "%s must be a power of two, not %u", power[i].path,
                          power[i].number);
    return 0;
}

static int check_relations(struct walk *w)
{
    const struct config *c = w->c;
    uint64_t room = c->pipeline.block_bytes_max - CONFIG_BLOCK_ROOM_BYTES;
    struct sockaddr_un sun;
    char path[CONFIG_PATH_BYTES];
    int error;

    assert(c->pipeline.block_bytes_max > CONFIG_BLOCK_ROOM_BYTES);
    if (c->data.dir[0] == '\0')
        return broken(w, "data.dir", "data.dir is empty");
    config_admin_socket(c, path);
    if (strlen(path) >= sizeof sun.sun_path)
        return broken(w, c->admin.socket[0] != '\0' ? "admin.socket" : "data.dir",
                      "the admin socket's path has %zu bytes and at most %zu are possible; set a "
                      "shorter admin.socket",
                      strlen(path), sizeof sun.sun_path - 1);
    if (c->ingest.tcp.frame_bytes_max > room)
        return broken(w, "ingest.tcp.frame_bytes_max",
                      "ingest.tcp.frame_bytes_max (%ju) must be at most pipeline.block_bytes_max "
                      "less %u (%ju): a frame's events go into one block",
                      (uintmax_t)c->ingest.tcp.frame_bytes_max, CONFIG_BLOCK_ROOM_BYTES,
                      (uintmax_t)room);
    if (c->ingest.udp.datagram_bytes_max > room)
        return broken(w, "ingest.udp.datagram_bytes_max",
                      "ingest.udp.datagram_bytes_max (%ju) must be at most "
                      "pipeline.block_bytes_max less %u (%ju): a datagram's events go into one "
                      "block",
                      (uintmax_t)c->ingest.udp.datagram_bytes_max, CONFIG_BLOCK_ROOM_BYTES,
                      (uintmax_t)room);
    if (c->ingest.udp.buffers * c->ingest.udp.datagram_bytes_max > GiB)
        return broken(w, "ingest.udp.buffers",
                      "ingest.udp.buffers times ingest.udp.datagram_bytes_max is more than 1 GiB "
                      "a worker");
    if (c->log.segment_bytes % 4096 != 0)
        return broken(w, "log.segment_bytes", "log.segment_bytes must be a multiple of 4096");
    if (c->ingest.tcp.frame_s_max > c->ingest.tcp.idle_s_max)
        return broken(w, "ingest.tcp.frame_s_max",
                      "ingest.tcp.frame_s_max (%u) must be at most ingest.tcp.idle_s_max (%u)",
                      c->ingest.tcp.frame_s_max, c->ingest.tcp.idle_s_max);
    if (c->ingest.xdp.interfaces.n > 0 && !c->ingest.udp.enabled)
        return broken(w, "ingest.xdp.interfaces",
                      "ingest.xdp.interfaces names an interface although ingest.udp.enabled is "
                      "false: XDP has nothing to take there");
    error = check_powers(w);
    if (error == 0)
        error = check_tls(w);
    if (error == 0)
        error = check_auth(w);
    if (error == 0)
        error = check_zone(w) ?: check_founders(w);
    if (error == 0)
        error = check_origins(w);
    if (error == 0)
        error = check_trace(w);
    if (error == 0)
        error = check_archive(w);
    if (error == 0)
        error = check_table(w);
    if (error == 0)
        error = check_feeds(w);
    return error != 0 ? error : check_listening(w);
}

/* --- the face ----------------------------------------------------------------------------------
 */

int config_init_defaults(struct config *c)
{
    char error[CONFIG_ERROR_BYTES];

    static_assert(CONFIG_BLOCK_ROOM_BYTES < 16 * KiB, "less than the smallest block");
    memset(c, 0, sizeof *c);
    c->calendars = malloc(sizeof *c->calendars);
    const int e = c->calendars != NULL ? calendar_set_init(c->calendars) : -ENOMEM;

    if (e < 0) {
        free(c->calendars);
        c->calendars = NULL;
        return e;
    }
    for (uint32_t i = 0; i < config_keys_n; i++) {
        const char *text = config_keys[i].value_default;
        struct yaml_doc doc;
        int result;

        if (config_keys[i].type == TYPE_CALENDARS || config_keys[i].type == TYPE_FUNCTIONS ||
            config_keys[i].type == TYPE_FEEDS)
            continue;
        if (*text == '\0')
            continue; /* an empty path: zeroed already */
        result = yaml_parse(&doc, config_keys[i].path, text, strlen(text), error);
        if (result == 0)
            result = config_value_set(c, &config_keys[i], &doc.node[0], config_keys[i].path, error);
        yaml_fini(&doc);
        if (result == -ENOMEM)
            return result;
        assert(result == 0 && "a default that its own key refuses");
    }
    return 0;
}

int config_read(const char *file, const struct yaml_node *root, struct config *c,
                char error[CONFIG_ERROR_BYTES])
{
    struct walk w = { .c = c, .file = file, .error = error };
    int result = config_init_defaults(c);

    error[0] = '\0';
    if (result != 0)
        return text_fail(error, CONFIG_ERROR_BYTES, result, "%.200s: %s", file,
                         result == -ENOMEM ? "out of memory" : CALENDAR_NO_ZONE);
    snprintf(c->file, sizeof c->file, "%s", file);
    if (root != NULL && !yaml_is_null(root)) {
        if (root->type != YAML_MAPPING)
            return yaml_refuse(error, file, root->line, root->column,
                               "the file must be a group of keys, not %s", yaml_type_name(root));
        result = walk_group(&w, root, "");
    }
    return result != 0 ? result : check_relations(&w);
}

int config_parse(const char *file, const char *text, size_t bytes, struct config *c,
                 char error[CONFIG_ERROR_BYTES])
{
    struct yaml_doc doc;
    int result = yaml_parse(&doc, file, text, bytes, error);

    static_assert(CONFIG_ERROR_BYTES >= YAML_ERROR_BYTES, "yaml_parse() writes into error");
    if (result == 0)
        result = config_read(file, doc.nodes > 0 ? &doc.node[0] : NULL, c, error);
    else
        (void)config_init_defaults(c);
    yaml_fini(&doc);
    return result;
}

int config_load(const char *file, struct config *c, char error[CONFIG_ERROR_BYTES])
{
    char *buf = malloc(YAML_BYTES_MAX + 1); /* one more than allowed: yaml_parse() refuses it */
    ssize_t bytes = buf != NULL ? file_load(AT_FDCWD, file, buf, YAML_BYTES_MAX + 1) : -ENOMEM;
    int result;

    memset(c, 0, sizeof *c);
    if (bytes < 0) {
        snprintf(error, CONFIG_ERROR_BYTES, "%.200s: %s", file, strerror((int)-bytes));
        result = (int)bytes;
    } else {
        result = config_parse(file, buf, (size_t)bytes, c, error);
    }
    free(buf);
    return result;
}

void config_fini(struct config *c)
{
    if (c->calendars != NULL)
        calendar_set_fini(c->calendars);
    free(c->calendars);
    c->calendars = NULL;
    free(c->rules.functions.at);
    c->rules.functions = (struct config_functions){ 0 };
}

uint32_t config_cores(void)
{
    cpu_set_t cores;

    return sched_getaffinity(0, sizeof cores, &cores) == 0 ? (uint32_t)CPU_COUNT(&cores) : 2;
}

uint32_t config_workers(const struct config *c)
{
    const uint32_t n = c->ingest.workers ?: config_cores() / 2;

    return n < 1 ? 1 : n > CONFIG_WORKERS_MAX ? CONFIG_WORKERS_MAX : n;
}

void config_admin_socket(const struct config *c, char ret_path[CONFIG_PATH_BYTES])
{
    if (c->admin.socket[0] != '\0')
        snprintf(ret_path, CONFIG_PATH_BYTES, "%s", c->admin.socket);
    else
        snprintf(ret_path, CONFIG_PATH_BYTES, "%.*s/admin.sock", (int)CONFIG_PATH_BYTES - 12,
                 c->data.dir);
}

bool config_admin_allows(const struct config *c, uid_t peer, uid_t self)
{
    for (uint32_t i = 0; i < c->admin.uids.n; i++)
        if (c->admin.uids.at[i] == peer)
            return true;
    return peer == 0 || peer == self;
}

bool config_has_tls(const struct config *c)
{
    return c->tls.ca[0] != '\0' && c->tls.cert[0] != '\0' && c->tls.key[0] != '\0';
}
