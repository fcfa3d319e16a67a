/*
 * auth.c - the files behind auth.h: read, watched, and shared with the views. For view.c see there.
 */
#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/file.h"
#include "config/yaml.h"
#include "net/auth/auth_internal.h"
#include "net/auth/issuer.h"
#include "net/auth/jwks.h"
#include "net/auth/tokens.h"

static_assert(AUTH_ERROR_BYTES >= 256 + IDENTITIES_ERROR_BYTES, "a file and what is wrong fit");

/* --- one kind of file each ------------------------------------------------------------------- */

static int parse_tokens(void **ret, const char *path, const char *text, size_t bytes,
                        char error[AUTH_ERROR_BYTES])
{
    struct token_list *l = NULL;
    int rc = token_list_parse(&l, text, bytes);

    if (rc < 0)
        snprintf(error, AUTH_ERROR_BYTES, "no memory for %.200s", path);
    *ret = l;
    return rc;
}

static int parse_keys(void **ret, const char *path, const char *text, size_t bytes,
                      char error[AUTH_ERROR_BYTES])
{
    char why[JWKS_ERROR_BYTES];
    struct jwks *keys = NULL;
    int rc = jwks_parse(&keys, text, bytes, why);

    if (rc < 0)
        snprintf(error, AUTH_ERROR_BYTES, "auth.jwt.keys %.200s %s", path, why);
    *ret = keys;
    return rc;
}

static int parse_identities(void **ret, const char *path, const char *text, size_t bytes,
                            char error[AUTH_ERROR_BYTES])
{
    struct identities *i = NULL;
    int rc = identities_parse(&i, path, text, bytes, error);

    *ret = i;
    return rc;
}

static void free_keys(void *it) { jwks_free(it); }
static void free_identities(void *it) { identities_free(it); }

static const struct {
    const char *key; /* of the configuration */
    size_t bytes_max;
    int (*parse)(void **ret, const char *path, const char *text, size_t bytes,
                 char error[AUTH_ERROR_BYTES]);
    void (*free)(void *it);
} kind[AUTH_PARTS] = {
    [AUTH_TOKENS] = { "ingest.tcp.tokens_file", TOKENS_BYTES_MAX, parse_tokens, free },
    [AUTH_KEYS] = { "auth.jwt.keys", JWKS_BYTES_MAX, parse_keys, free_keys },
    [AUTH_IDENTITIES] = { "auth.identities_file", YAML_BYTES_MAX, parse_identities,
                          free_identities },
    [AUTH_REMOVED] = { .free = free },
};

const char *auth_path(const struct config *c, enum auth_file file)
{
    return file == AUTH_TOKENS                ? c->ingest.tcp.tokens_file
           : file == AUTH_IDENTITIES          ? c->auth.identities_file
           : issuer_has_address(&c->auth.jwt) ? ""
                                              : c->auth.jwt.keys;
}

/* --- parts ----------------------------------------------------------------------------------- */

void auth_part_drop(struct auth_part *p)
{
    if (p == NULL || atomic_fetch_sub(&p->users, 1) > 1)
        return;
    kind[p->file].free(p->it);
    free(p);
}

int auth_part_take(struct auth *a, enum auth_file file, void *it)
{
    struct auth_part *p = it != NULL ? malloc(sizeof *p) : NULL, *old;

    if (it != NULL && p == NULL) {
        kind[file].free(it);
        return -ENOMEM;
    }
    if (p != NULL) {
        atomic_init(&p->users, 1);
        p->file = file;
        p->it = it;
    }
    pthread_mutex_lock(&a->lock);
    old = a->part[file];
    a->part[file] = p;
    atomic_fetch_add(&a->version, 1);
    pthread_mutex_unlock(&a->lock);
    auth_part_drop(old);
    return 0;
}

bool auth_set_left(struct auth *a, bool has_left)
{
    pthread_mutex_lock(&a->lock);
    const bool is_news = a->has_left != has_left;

    a->has_left = has_left;
    if (is_news)
        atomic_fetch_add(&a->version, 1);
    pthread_mutex_unlock(&a->lock);
    return is_news;
}

static void on_keys(void *arg, struct jwks *keys) { (void)auth_part_take(arg, AUTH_KEYS, keys); }

/* --- files ----------------------------------------------------------------------------------- */

/* Refuses a role that would do nothing, because it limits neither a JSON Web Token nor a
 * certificate. */
static int check_roles(const struct config *c, const struct identities *i,
                       char error[AUTH_ERROR_BYTES])
{
    for (uint32_t e = 0; c->auth.jwt.issuer[0] == '\0' && !i->is_closed && e < i->n; e++) {
        if (i->at[e].role == 0 || identity_has_secret(&i->at[e]))
            continue;
        snprintf(error, AUTH_ERROR_BYTES,
                 "%.200s: %.64s has a role without a token, which is for JSON Web Tokens, but "
                 "there is no auth.jwt.issuer",
                 c->auth.identities_file, i->at[e].name);
        return -EINVAL;
    }
    return 0;
}

static int load(const struct config *c, enum auth_file file, void **ret,
                char error[AUTH_ERROR_BYTES])
{
    const char *path = auth_path(c, file);
    const size_t max = kind[file].bytes_max;
    char *text = malloc(max + 1);
    ssize_t n = text != NULL ? file_load(AT_FDCWD, path, text, max + 1) : -ENOMEM;
    int rc = n > (ssize_t)max ? -EFBIG : (int)n;

    if (rc < 0)
        snprintf(error, AUTH_ERROR_BYTES, "%s %.200s: %s", kind[file].key, path, strerror(-rc));
    else
        rc = kind[file].parse(ret, path, text, (size_t)n, error);
    free(text);
    if (rc == 0 && file == AUTH_IDENTITIES && (rc = check_roles(c, *ret, error)) < 0)
        identities_free(*ret);
    return rc;
}

static int begin(struct auth *a, enum auth_file file, char error[AUTH_ERROR_BYTES])
{
    const char *path = auth_path(a->config, file);
    void *it;
    int rc;

    if (path[0] == '\0')
        return 0;
    rc = watch_init(&a->watch[file], &path, 1);
    if (rc == 0)
        rc = load(a->config, file, &it, error);
    if (rc == -ENODATA) /* a start with an empty file of identities is taken for a mistake */
        return -EINVAL;
    return rc < 0 ? rc : auth_part_take(a, file, it);
}

bool auth_is_configured(const struct config *config)
{
    return config->ingest.tcp.tokens_file[0] != '\0' || config->auth.jwt.issuer[0] != '\0' ||
           config->auth.identities_file[0] != '\0';
}

int auth_open(struct auth **ret, const struct config *config, char error[AUTH_ERROR_BYTES])
{
    struct auth *a;
    int rc = 0;

    *ret = NULL;
    if (!auth_is_configured(config))
        return 0;
    snprintf(error, AUTH_ERROR_BYTES, "no memory for tokens");
    a = calloc(1, sizeof *a);
    if (a == NULL)
        return -ENOMEM;
    a->config = config;
    atomic_init(&a->version, 1);
    pthread_mutex_init(&a->lock, NULL);
    json_object_seed(0); /* jansson's secret, before there are threads */
    for (enum auth_file file = 0; file < AUTH_FILES && rc == 0; file++)
        rc = begin(a, file, error);
    if (rc == 0 && config->peer.listen.port != 0 &&
        (a->part[AUTH_TOKENS] != NULL || a->part[AUTH_IDENTITIES] != NULL))
        rc = removals_open(a);
    if (rc < 0)
        auth_close(a);
    else
        *ret = a;
    return rc;
}

int auth_start(struct auth *a)
{
    struct issuer_config config = { .take = on_keys, .arg = a };

    if (a == NULL || !issuer_has_address(&a->config->auth.jwt))
        return 0;
    config.jwt = &a->config->auth.jwt;
    config.dir = a->config->data.dir;
    return issuer_start(&a->issuer, &config);
}

void auth_close(struct auth *a)
{
    if (a == NULL)
        return;
    issuer_stop(a->issuer);
    for (enum auth_file file = 0; file < AUTH_FILES; file++) {
        watch_fini(&a->watch[file]);
        auth_part_drop(a->part[file]);
    }
    auth_part_drop(a->part[AUTH_REMOVED]);
    removals_close(a->removals);
    pthread_mutex_destroy(&a->lock);
    free(a);
}

int auth_refresh(struct auth *a, enum auth_file file, enum watch_when when,
                 char error[AUTH_ERROR_BYTES])
{
    struct watch *w = &a->watch[file];
    void *it;
    int rc;

    assert(file < AUTH_FILES);
    if (w->n == 0 || !watch_due(w, when))
        return 0;
    rc = load(a->config, file, &it, error);
    if (rc == -ENODATA && file == AUTH_IDENTITIES) {
        it = identities_emptied(a->part[file]->it);
        rc = it != NULL ? 0 : -ENOMEM;
    }
    if (rc == 0) {
        rc = auth_part_take(a, file, it);
        if (rc < 0)
            snprintf(error, AUTH_ERROR_BYTES, "no memory for %.200s", w->path[0]);
    }
    w->refused = rc < 0;
    return rc < 0 ? rc : 1;
}

static void describe(const struct config *c, enum auth_file file, const void *it,
                     char ret[AUTH_ERROR_BYTES])
{
    const struct identities *identities = file == AUTH_IDENTITIES ? it : NULL;
    const struct token_list *tokens = file == AUTH_TOKENS ? it : NULL;
    const struct short_tokens ignored = identities != NULL ? identities->ignored
                                        : tokens != NULL   ? tokens->ignored
                                                           : (struct short_tokens){ 0 };

    ret[0] = '\0';
    if (identities != NULL && identities->is_emptied)
        snprintf(ret, AUTH_ERROR_BYTES,
                 "%s is empty: its tokens are revoked, and its limits stay until it is rewritten",
                 kind[file].key);
    else if (ignored.n > 0)
        snprintf(ret, AUTH_ERROR_BYTES,
                 "%s has %u token%s shorter than %u characters%s, which the node ignores: see line "
                 "%u of %.200s",
                 kind[file].key, ignored.n, ignored.n == 1 ? "" : "s", TOKEN_BYTES_MIN,
                 tokens != NULL ? ", or with a blank or a leading semicolon" : "",
                 ignored.first_line, auth_path(c, file));
}

void auth_notice(struct auth *a, enum auth_file file, char ret[AUTH_ERROR_BYTES])
{
    assert(file < AUTH_FILES);
    pthread_mutex_lock(&a->lock);
    describe(a->config, file, a->part[file] != NULL ? a->part[file]->it : NULL, ret);
    pthread_mutex_unlock(&a->lock);
}

int auth_check(const struct config *config, enum auth_file file, char sentence[AUTH_ERROR_BYTES])
{
    void *it;
    int rc;

    assert(file < AUTH_FILES && auth_path(config, file)[0] != '\0');
    rc = load(config, file, &it, sentence);
    if (rc < 0)
        return rc;
    describe(config, file, it, sentence);
    kind[file].free(it);
    return 0;
}
