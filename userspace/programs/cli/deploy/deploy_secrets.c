/*
 * deploy_secrets.c - keeps the keys, certificates and tokens of an earlier run, and makes those
 * that are missing or end soon; see deploy.h.
 */
#include <dirent.h>
#include <inttypes.h>
#include <openssl/pem.h>
#include <openssl/rand.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "base/crypto/keyring.h"
#include "base/date.h"
#include "base/hex.h"
#include "cli/deploy/deploy.h"
#include "net/auth/identities.h"

#define RENEW_DAYS 60                 /* a node begins to warn at 30 */
#define ISSUED     "secrets/issued"   /* the name and mark of each key of the present clients */
#define REMOVED    "secrets/removed"  /* the same for the keys that have lost their access */
#define NO_MARK    "0000000000000000" /* the certificate was gone before ISSUED listed its key */
#define MONITOR    "secrets/monitor"  /* with this file, the client prometheus reads only metrics */

struct pair {
    EVP_PKEY *key;
    X509 *crt;
    struct certificate who;
};

struct issuer {
    struct folder *f;
    struct pair ca;
    json_t *trusted, *keys;
    int64_t nodes_until_s; /* when the first of the nodes' certificates ends */
};

static void pair_fini(struct pair *p)
{
    EVP_PKEY_free(p->key);
    X509_free(p->crt);
    *p = (struct pair){ 0 };
}

/* Reads BASE.key and BASE.crt. Leaves `ret` empty unless they belong together. */
static bool pair_read(struct folder *f, const char *base, struct pair *ret)
{
    json_auto_t *key = folder_read(f, DEPLOY_PATH("%s.key", base));
    json_auto_t *crt = folder_read(f, DEPLOY_PATH("%s.crt", base));
    BIO *b = BIO_new_mem_buf(json_string_value(key) ?: "", -1);
    char no_password[] = "";
    const char *why;

    ret->key = PEM_read_bio_PrivateKey(b, NULL, NULL, no_password);
    BIO_free(b);
    if (ret->key == NULL || crt == NULL ||
        certificate_parse(json_string_value(crt), json_string_length(crt), &ret->crt, &why) < 0 ||
        certificate_read(ret->crt, &ret->who, &why) < 0 ||
        X509_check_private_key(ret->crt, ret->key) != 1)
        pair_fini(ret);
    return ret->crt != NULL;
}

static json_t *pem(const struct pair *p, bool of_key)
{
    BIO *b = BIO_new(BIO_s_mem());
    json_t *ret = NULL;
    char *text;

    if (b != NULL && p->crt != NULL &&
        (of_key ? PEM_write_bio_PKCS8PrivateKey(b, p->key, NULL, NULL, 0, NULL, NULL)
                : PEM_write_bio_X509(b, p->crt)) == 1) {
        const long bytes = BIO_get_mem_data(b, &text);

        ret = json_stringn(text, (size_t)bytes);
    }
    BIO_free(b);
    return ret;
}

static void pair_want(struct folder *f, const char *base, const struct pair *p)
{
    folder_want(f, DEPLOY_PATH("%s.key", base), pem(p, true));
    folder_want(f, DEPLOY_PATH("%s.crt", base), pem(p, false));
}

/* A CA without a certificate signs itself. */
static void sign(struct pair *p, const struct pair *ca, const struct certificate_hosts *hosts)
{
    const int64_t now_s = time(NULL);

    p->who.from_s = now_s - CERT_EARLY_S;
    p->who.until_s = p == ca ? now_s + (int64_t)CERT_CA_DAYS * DAY_S
                             : MIN(now_s + (int64_t)CERT_LEAF_DAYS * DAY_S, ca->who.until_s);
    if (p->key == NULL)
        p->key = cert_make_key();
    X509_free(p->crt);
    p->crt = cert_make(&(struct cert_order){ &p->who, hosts, p->key, ca->crt, ca->key });
}

/* A warning only, because a CA that has ended or leaked may have to go at once. */
static void check_trust(struct issuer *s, const char *dir)
{
    json_auto_t *before = folder_read(s->f, DEPLOY_PATH("%s/ca.crt", dir));
    json_auto_t *ca = pem(&s->ca, false);

    if (before != NULL && ca != NULL && !strstr(json_string_value(before), json_string_value(ca)))
        cli_error(
            CLI_OK,
            "%s did not trust this CA yet: it is cut off from those that get their folders earlier",
            dir);
}

/* A node knows only the certificates of the clients that connect. So no client's certificate may
 * end long before those of the nodes, whose end they announce. */
static bool is_due(const struct issuer *s, const struct certificate *c)
{
    const int64_t soon_s = time(NULL) + (int64_t)RENEW_DAYS * DAY_S;
    const int64_t nodes_s = MIN(s->nodes_until_s, time(NULL) + (int64_t)CERT_LEAF_DAYS * DAY_S);
    const int64_t needed_s = c->role == CERTIFICATE_NODE ? soon_s : MAX(soon_s, nodes_s - DAY_S);

    return c->until_s < MIN(needed_s, s->ca.who.until_s);
}

/* Adds a node's other names to `hosts`. Returns whether its present certificate lacks one. */
static bool add_names(struct certificate_hosts *hosts, const json_t *names, X509 *present)
{
    struct certificate_hosts has = { 0 };
    bool lacks = false;
    const char *why;

    if (present != NULL)
        (void)certificate_read_hosts(present, &has, &why);
    for (size_t i = 0; i < json_array_size(names); i++) {
        const char *name = json_string_value(json_array_get(names, i));

        if (certificate_hosts_add(hosts, name, strlen(name), &why) == 0)
            lacks |= certificate_hosts_add(&has, name, strlen(name), &why) != -EEXIST;
    }
    return lacks;
}

/* Returns whether the holder is new. A node that replaces another one does not get its key. */
static bool issue(struct issuer *s, const char *dir, struct certificate who, const char *name,
                  const char *host, const json_t *other_names)
{
    const char *base = DEPLOY_PATH("%s/%s", dir, host != NULL ? "node" : "client"), *why;
    struct certificate_hosts hosts = { 0 };
    struct pair p = { 0 };
    bool is_new;

    snprintf(who.name, sizeof who.name, "%s", name);
    if (host != NULL)
        (void)certificate_hosts_add(&hosts, host, strlen(host), &why);
    is_new = !pair_read(s->f, base, &p) || p.who.role != who.role || p.who.node != who.node ||
             strcmp(p.who.name, name) != 0;
    if (p.crt != NULL && p.who.role != who.role)
        folder_fail(s->f,
                    "%s would keep its certificate as %s: give it a new name for another role",
                    name, certificate_role_name(p.who.role));
    if (is_new) {
        pair_fini(&p);
        p.who = who;
    }
    const bool lacks_name = add_names(&hosts, other_names, p.crt);

    if (is_new || lacks_name || X509_verify(p.crt, s->ca.key) != 1 || is_due(s, &p.who))
        sign(&p, &s->ca, &hosts);
    if (host != NULL)
        s->nodes_until_s = MIN(s->nodes_until_s, p.who.until_s);
    check_trust(s, dir);
    folder_want(s->f, DEPLOY_PATH("%s/ca.crt", dir), json_incref(s->trusted));
    pair_want(s->f, base, &p);
    pair_fini(&p);
    return is_new;
}

/* 32 random bytes in hex, and the end of a line. */
static json_t *random_line(const char *before)
{
    uint8_t bytes[32];
    char hex[2 * sizeof bytes + 1];

    return RAND_priv_bytes(bytes, sizeof bytes) != 1
               ? NULL
               : json_sprintf("%s%s\n", before, hex_put(hex, bytes, sizeof bytes));
}

static bool has(const struct folder *f, const char *name)
{
    return access(DEPLOY_PATH("%s/%s", f->path, name), F_OK) == 0;
}

/* Then a secret that is missing must not be made anew. */
static bool is_used(const struct folder *f)
{
    return has(f, "secrets/ca.crt") || has(f, "hosts") || has(f, DEPLOY_WRITTEN);
}

static void take_ca(struct issuer *s, const char *name)
{
    json_auto_t *others = folder_read(s->f, "secrets/trusted.crt");
    struct certificate_list list = { 0 };
    const char *why;

    if (!is_used(s->f)) {
        snprintf(s->ca.who.name, sizeof s->ca.who.name, "%s", name);
        sign(&s->ca, &s->ca, &(struct certificate_hosts){ 0 });
    } else if (!pair_read(s->f, "secrets/ca", &s->ca) || s->ca.who.role != CERTIFICATE_CA) {
        folder_fail(s->f, "ca.key or ca.crt in %s/secrets is missing or wrong: put your copy back",
                    s->f->path);
    } else if (time(NULL) < s->ca.who.from_s || time(NULL) >= s->ca.who.until_s) {
        folder_fail(s->f, "%s/secrets/ca.crt is not valid now: check the clock, or change the CA",
                    s->f->path);
    }
    pair_want(s->f, "secrets/ca", &s->ca);
    if (others != NULL && certificate_parse_list(json_string_value(others),
                                                 json_string_length(others), &list, &why) < 0)
        folder_fail(s->f, "%s/secrets/trusted.crt %s", s->f->path, why);
    s->trusted = pem(&s->ca, false);
    for (unsigned i = 0; i < list.n && s->f->rc == CLI_OK; i++) { /* and no key that it may have */
        json_auto_t *before = s->trusted;
        json_auto_t *one = pem(&(struct pair){ .crt = list.at[i] }, false);

        s->trusted = json_pack("s+", json_string_value(before), json_string_value(one));
    }
    certificate_list_free(&list);
}

static void take_keys(struct issuer *s, DIR *hosts, const char *retired)
{
    char error[KEYRING_ERROR_BYTES], today[CERT_TIME_BYTES];
    struct keyring *ring = NULL;

    s->keys = folder_read(s->f, "secrets/keys");
    if (s->keys == NULL && !is_used(s->f))
        s->keys = random_line(DEPLOY_PATH("%.10s ", cert_time(today, time(NULL))));
    else if (keyring_open(&ring, DEPLOY_PATH("%s/secrets/keys", s->f->path), NULL, error) < 0)
        folder_fail(s->f, "%s; mend it, or put your copy back", error);
    keyring_close(ring);
    folder_want(s->f, "secrets/keys", json_incref(s->keys));
    for (const struct dirent *e; hosts != NULL && s->f->rc == CLI_OK && (e = readdir(hosts));) {
        if (e->d_name[0] != '.' && e->d_type != DT_REG)
            folder_check_keys(s->f, DEPLOY_PATH("hosts/%s/keys", e->d_name),
                              json_string_value(s->keys), retired);
    }
}

static json_t *take_token(struct folder *f, const char *name)
{
    json_auto_t *line = folder_read(f, name) ?: random_line("");
    const char *text = json_string_value(line) ?: "";
    const size_t bytes = strspn(text, "0123456789abcdef");

    if (bytes != 64 || strcmp(text + bytes, "\n") != 0)
        folder_fail(f, "%s/%s was changed: remove it to get a new one", f->path, name);
    folder_want(f, name, json_incref(line));
    return json_stringn(text, bytes);
}

struct identities *deploy_host_identities(struct folder *f, const json_t *host)
{
    json_auto_t *text =
        folder_read(f, DEPLOY_PATH("hosts/%s/identities.yaml", deploy_text(host, "host")));
    char error[IDENTITIES_ERROR_BYTES];
    struct identities *all = NULL;

    if (text != NULL)
        (void)identities_parse(&all, "", json_string_value(text), json_string_length(text), error);
    return all;
}

/* Do the hosts' folders of the last run show that this is not a token of the client? */
static bool token_has_ended(struct folder *f, const json_t *values, const char *name,
                            const json_t *token)
{
    uint8_t digest[TOKEN_DIGEST_BYTES] = { 0 };
    bool has_files = false, is_valid = false;
    const json_t *host;
    size_t i;

    if (!token_digest(json_string_value(token), json_string_length(token), digest))
        folder_fail(f, "there is not enough memory");
    json_array_foreach (json_object_get(values, "hosts"), i, host) {
        struct identities *all = deploy_host_identities(f, host);
        const uint32_t entry = all != NULL ? identities_find_token(all, digest) : IDENTITY_NONE;

        has_files |= all != NULL;
        is_valid |= entry != IDENTITY_NONE && strcmp(all->at[entry].name, name) == 0;
        identities_free(all);
    }
    return has_files && !is_valid;
}

/* Keeps the token in a client's file token.old valid. A forgotten file of that name must not bring
 * back a token that has already ended. */
static void take_previous_token(struct folder *f, const json_t *values, json_t *client)
{
    const char *name = deploy_text(client, "client");
    const char *file = DEPLOY_PATH("clients/%s/token.old", name);
    json_auto_t *line = folder_read(f, file);
    const char *text = json_string_value(line) ?: "";
    json_auto_t *token = json_stringn(text, strspn(text, "0123456789abcdef"));

    if (line == NULL || f->rc != CLI_OK)
        return;
    folder_want(f, file, json_incref(line)); /* so that it is removed together with its client */
    if (json_equal(token, json_object_get(client, "token"))) {
        cli_error(CLI_OK,
                  "warning: %s/%s has the current token: delete the file `token` to get a new one",
                  f->path, file);
    } else if (json_string_length(token) != 64 || token_has_ended(f, values, name, token)) {
        cli_error(CLI_OK, "warning: %s/%s is ignored, because it has no valid token of %s", f->path,
                  file, name);
    } else {
        json_object_set_new(client, "is_rotating", json_true());
        json_object_set(client, "previous_token", token);
        cli_error(CLI_OK,
                  "the previous token of %s stays valid until you delete %s/%s and deploy again",
                  name, f->path, file);
    }
}

static void issue_client(struct issuer *s, const json_t *values, json_t *client)
{
    const char *name = deploy_text(client, "client"), *dir = DEPLOY_PATH("clients/%s", name);
    struct certificate who = { .role = CERTIFICATE_ADMIN };

    while (strcmp(certificate_role_name(who.role), deploy_text(client, "role")) != 0)
        who.role++;
    issue(s, dir, who, name, NULL, NULL);
    json_object_set_new(client, "token", take_token(s->f, DEPLOY_PATH("%s/token", dir)));
    take_previous_token(s->f, values, client);
}

static json_t *client_named(const json_t *values, const char *name)
{
    json_t *client;
    size_t i;

    json_array_foreach (json_object_get(values, "clients"), i, client) {
        if (strcmp(deploy_text(client, "client"), name) == 0)
            return client;
    }
    return NULL;
}

/* --- the clients' keys, each as an object with `client` and `key_mark` --- */

static json_t *key_new(const char *name, const char *mark)
{
    return json_pack("{ss ss}", "client", name, "key_mark", mark);
}

static json_t *key_of(const char *name, const json_t *crt)
{
    uint64_t mark = 0;
    const char *why;
    X509 *x = NULL;

    if (crt != NULL &&
        certificate_parse(json_string_value(crt), json_string_length(crt), &x, &why) == 0)
        mark = certificate_key_mark(x);
    X509_free(x);
    return key_new(name, DEPLOY_PATH("%016" PRIx64, mark));
}

/* The key that a client has after this run. */
static json_t *key_wanted(const struct folder *f, const char *name)
{
    return key_of(name, json_object_get(f->files, DEPLOY_PATH("clients/%s/client.crt", name)));
}

static bool key_is_known(const json_t *key)
{
    return strcmp(deploy_text(key, "key_mark"), NO_MARK) != 0;
}

static bool keys_have(const json_t *keys, const json_t *key)
{
    for (size_t i = 0; i < json_array_size(keys); i++) {
        if (json_equal(json_array_get(keys, i), key))
            return true;
    }
    return false;
}

static void keys_add(json_t *keys, json_t *key)
{
    if (!keys_have(keys, key))
        json_array_append(keys, key);
}

static json_t *keys_read(struct folder *f, const char *file)
{
    json_auto_t *text = folder_read(f, file);
    json_t *keys = json_array();
    size_t bytes;

    EACH_LINE (line, bytes, json_string_value(text) ?: "") {
        char name[CONFIG_NAME_BYTES], mark[sizeof NO_MARK];

        static_assert(sizeof name == 64, "as in the formats of sscanf()");
        if (bytes == 0)
            continue;
        if (sscanf(line, "%63s %16[0-9a-f]", name, mark) != 2 || strlen(mark) != strlen(NO_MARK) ||
            json_array_append_new(keys, key_new(name, mark)) < 0)
            folder_fail(f, "each line of %s/%s must have a name and 16 hex digits", f->path, file);
    }
    return keys;
}

static void keys_want(struct folder *f, const char *file, json_t *keys)
{
    json_auto_t *all = json_pack("{sO}", "keys", keys);

    if (json_array_size(keys) > 0)
        folder_want(f, file, deploy_fill("<<#keys>><<client>> <<key_mark>>\n<</keys>>", NULL, all));
}

/* Returns the keys in ISSUED, and those whose certificates this run replaces or removes, because a
 * folder of release 0.4 has no such list. */
static json_t *earlier_keys(struct folder *f)
{
    json_auto_t *written = folder_read(f, DEPLOY_WRITTEN);
    json_t *keys = keys_read(f, ISSUED);
    const bool has_list = json_array_size(keys) > 0;
    size_t bytes;

    EACH_LINE (line, bytes, json_string_value(written) ?: "") {
        char name[CONFIG_NAME_BYTES], file[16];

        if (sscanf(line, "clients/%63[^/]/%15s", name, file) != 2 ||
            strcmp(file, "client.crt") != 0)
            continue;
        json_auto_t *crt = folder_read(f, DEPLOY_PATH("clients/%s/client.crt", name));
        json_auto_t *key = key_of(name, crt);
        json_auto_t *wanted = key_wanted(f, name);

        if (key != NULL && (key_is_known(key) ? !json_equal(key, wanted) : !has_list))
            keys_add(keys, key);
    }
    return keys;
}

/* The old key may have leaked, or may only have moved to its user, so the operator decides. */
static void warn_of_old_key(const struct folder *f, const json_t *old)
{
    const char *name = deploy_text(old, "client");

    if (key_is_known(old))
        cli_error(CLI_OK,
                  "%s gets a new key, and the old one stays valid: to end it, add the line \"%s "
                  "%s\" to %s/" REMOVED " and deploy again",
                  name, name, deploy_text(old, "key_mark"), f->path);
    else
        cli_error(CLI_OK,
                  "%s gets a new key, and an old one stays valid because its certificate is gone: "
                  "to end it, give the client another name",
                  name);
}

/* Lists the keys of the present clients, and adds those of clients that have left to `removed`. */
static void track_keys(struct folder *f, const json_t *values, json_t *removed)
{
    json_auto_t *earlier = earlier_keys(f);
    json_auto_t *issued = json_array();
    json_t *one;
    size_t i;

    json_array_foreach (earlier, i, one) {
        json_auto_t *wanted = key_wanted(f, deploy_text(one, "client"));

        keys_add(key_is_known(wanted) ? issued : removed, one);
        if (f->rc == CLI_OK && !keys_have(removed, one) && !keys_have(earlier, wanted))
            warn_of_old_key(f, one);
    }
    json_array_foreach (json_object_get(values, "clients"), i, one) {
        json_auto_t *wanted = key_wanted(f, deploy_text(one, "client"));

        if (key_is_known(wanted))
            keys_add(issued, wanted);
    }
    keys_want(f, REMOVED, removed); /* first, so that a run that is killed forgets no key */
    keys_want(f, ISSUED, issued);
}

/* A key is revoked only if its name is in use, to keep the list short. */
static json_t *revoked_keys(struct folder *f, const json_t *values, const json_t *removed)
{
    json_t *revoked = json_array(), *key;
    size_t i;

    json_array_foreach (removed, i, key) {
        const char *name = deploy_text(key, "client");
        json_auto_t *wanted = key_wanted(f, name);

        if (client_named(values, name) == NULL)
            continue;
        if (!key_is_known(key))
            folder_fail(f,
                        "the old certificate of %s would work again, because its key is not known: "
                        "choose another name, or accept that by taking the line \"%s " NO_MARK
                        "\" out of %s/" REMOVED,
                        name, name, f->path);
        else if (json_equal(key, wanted))
            folder_fail(f,
                        "%s/clients/%s/client.key is revoked: remove it to get a new one, or take "
                        "the line \"%s %s\" out of " REMOVED,
                        f->path, name, name, deploy_text(key, "key_mark"));
        json_array_append(revoked, key);
    }
    return revoked;
}

/* A folder without MONITOR keeps the access that it has given: prometheus is a reader, and unlisted
 * certificates are accepted until a client is removed. */
static void limit_clients(struct folder *f, json_t *values)
{
    const bool has_monitor = has(f, MONITOR) || !has(f, DEPLOY_WRITTEN);
    json_auto_t *removed = keys_read(f, REMOVED);

    track_keys(f, values, removed);
    if (has_monitor) {
        folder_want(f, MONITOR, json_string("With this file, prometheus reads only metrics.\n"));
        json_object_set_new(client_named(values, "prometheus"), "role", json_string("monitor"));
    }
    json_object_set_new(values, "revoked", revoked_keys(f, values, removed));
    json_object_set_new(values, "is_closed",
                        json_boolean(has_monitor || json_array_size(removed) > 0));
}

void deploy_secrets(struct folder *f, json_t *values, const char *retired)
{
    DIR *hosts = opendir(DEPLOY_PATH("%s/hosts", f->path));
    struct issuer s = { .f = f, .nodes_until_s = INT64_MAX };
    json_t *one;
    size_t i;

    take_keys(&s, hosts, retired);
    take_ca(&s, deploy_text(values, "name"));
    json_object_set_new(values, "mark", take_token(f, "secrets/mark"));
    json_array_foreach (json_object_get(values, "hosts"), i, one) {
        const char *host = deploy_text(one, "host"), *dir = DEPLOY_PATH("hosts/%s", host);
        const struct certificate who = { .role = CERTIFICATE_NODE,
                                         .node = (uint16_t)atoi(deploy_text(one, "id")) };

        if (f->rc == CLI_OK &&
            issue(&s, dir, who, deploy_text(one, "node"),
                  deploy_text(one, "certified_host") ?: host, json_object_get(one, "other_names")))
            json_object_set_new(one, "is_new", json_true());
        folder_want(f, DEPLOY_PATH("%s/keys", dir), json_incref(s.keys));
    }
    json_array_foreach (json_object_get(values, "clients"), i, one) {
        if (f->rc == CLI_OK && json_is_true(json_object_get(one, "is_named")))
            issue_client(&s, values, one);
    }
    limit_clients(f, values);
    if (hosts != NULL)
        closedir(hosts);
    json_decref(s.trusted);
    json_decref(s.keys);
    pair_fini(&s.ca);
}

struct keyring *deploy_check_secrets(struct folder *f)
{
    json_auto_t *text = folder_read(f, "identities.yaml");
    char error[MAX(KEYRING_ERROR_BYTES, IDENTITIES_ERROR_BYTES)];
    struct certificate_list cas = { 0 };
    struct identities *all = NULL;
    struct keyring *ring = NULL;
    struct pair p = { 0 };
    const char *why;

    if (!pair_read(f, "node", &p) ||
        certificate_load_list(DEPLOY_PATH("%s/ca.crt", f->path), &cas, &why) < 0)
        folder_fail(f, "ca.crt, node.crt or node.key is damaged: copy the folder again");
    else if (keyring_open(&ring, DEPLOY_PATH("%s/keys", f->path), NULL, error) < 0 ||
             identities_parse(&all, "identities.yaml", json_string_value(text) ?: "",
                              json_string_length(text), error) < 0)
        folder_fail(f, "%s", error);
    else
        identities_free(all);
    certificate_list_free(&cas);
    pair_fini(&p);
    return ring;
}
