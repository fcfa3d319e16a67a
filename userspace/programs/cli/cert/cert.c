/*
 * cert.c - `sluice cert`: the certificates for TLS between nodes, producers, readers and admins.
 *
 * The key is written before the certificate. If a run is killed between the two, it leaves a key
 * without a certificate, and the next run makes the certificate for it. See cert.h for the parts.
 */
#include "cli/cert/cert.h"

#include <assert.h>
#include <openssl/evp.h>
#include <openssl/x509.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>

#include "base/date.h"
#include "cli/common/subcommand.h"

#define DIR_DEFAULT   "./sluice-certs"
#define CA_NAME       "sluice"
#define CA_DAYS_MAX   7300u
#define LEAF_DAYS_MAX 3650u

static const char about[] =
    "sluice cert SUBCOMMAND [options]\n"
    "\n"
    "Creates and inspects TLS certificates. Needs no node. A certificate names its\n"
    "holder's role, name and node id in a URI, urn:sluice:... Each machine needs\n"
    "ca.crt, and its own certificate and key.\n";

static const char examples[] =
    "Examples:\n"
    "  sluice cert create-ca --name trading\n"
    "  sluice cert create-node --id 1 --host node1.example.org,192.0.2.10\n"
    "\n"
    "Exit codes: 0 ok, 1 negative finding, 2 usage, 4 refused.\n";

struct cert_options {
    struct cli_options common;
    const char *dir, *out, *name;
    struct certificate who; /* role and node as given; name and dates are set when it is made */
    struct certificate_hosts hosts;
    uint64_t days; /* 0: the default */
};

static int take_name(void *text, const char *name, const char *value)
{
    if (!certificate_name_valid(value, strlen(value)))
        return cli_usage("a name has 1 to %u characters of A-Z a-z 0-9 . _ -",
                         CERTIFICATE_NAME_BYTES - 1);
    *(const char **)text = value;
    return CLI_OK;
}

static int take_hosts(void *hosts, const char *name, const char *value)
{
    const char *why;

    for (const char *at = value;; at++) {
        size_t bytes = strcspn(at, ",");

        if (certificate_hosts_add(hosts, at, bytes, &why) < 0)
            return cli_usage("host '%.*s' %s", (int)bytes, at, why);
        at += bytes;
        if (*at == '\0')
            return CLI_OK;
    }
}

static int take_role(void *who, const char *name, const char *value)
{
    for (enum certificate_role role = CERTIFICATE_ADMIN; role < CERTIFICATE_ROLES; role++) {
        if (strcmp(value, certificate_role_name(role)) == 0) {
            ((struct certificate *)who)->role = role;
            return CLI_OK;
        }
    }
    return cli_usage("there is no role '%s': admin, producer or reader", value);
}

#define FLAG_STRUCT struct cert_options
static const struct flag flags[] = {
    { "dir", "DIR", FLAG_TEXT(dir),
      "the directory of ca.crt and ca.key (default: ./sluice-certs)" },
    { "out", "DIR", FLAG_TEXT(out), "the output directory (default: --dir)" },
    { "days", "N", FLAG_NUMBER(days, 1, CA_DAYS_MAX, .takes = "1 to 3650, for a CA 1 to 7300"),
      "validity: 1 to 3650 days (default: 365), but never beyond the\n"
      "CA's expiry" },
    { "name", "NAME", FLAG_CALL(name, take_name), "1 to 64 characters of A-Z a-z 0-9 . _ -" },
    { "id", "N", FLAG_NUMBER(who.node, 1, CERTIFICATE_NODE_MAX), "the node's id, 1 to 65535" },
    { "host", "HOST,...", FLAG_CALL(hosts, take_hosts),
      "up to 16 DNS names or IP addresses at which others reach the\n"
      "node; repeatable" },
    { "role", "ROLE", FLAG_CALL(who, take_role), "admin, producer or reader" },
    { .name = NULL },
};

static const struct command_line command = {
    .name = "cert",
    .about = about,
    .flags = { flags, CLI_LOCAL_FLAGS },
    .more = examples,
    .arguments = true,
};

/* The certificate that is being made, and its issuer. */
struct making {
    struct cert_dir ca_dir, out;
    char key_name[CERT_FILE_BYTES], crt_name[CERT_FILE_BYTES];
    EVP_PKEY *key, *ca_key;
    X509 *ca, *crt;
    struct certificate ca_who;
};

static void making_fini(struct making *m)
{
    X509_free(m->crt);
    X509_free(m->ca);
    EVP_PKEY_free(m->ca_key);
    EVP_PKEY_free(m->key);
    cert_dir_close(&m->out);
    cert_dir_close(&m->ca_dir);
}

/* --- making --------------------------------------------------------------------------------- */

static int load_ca(struct making *m, const char *path)
{
    int rc = cert_dir_open(&m->ca_dir, path, false);

    if (rc != CLI_OK)
        return rc;
    if (!cert_dir_has(&m->ca_dir, "ca.crt"))
        return cli_error(CLI_REFUSED, "there is no CA in %s: `sluice cert create-ca` makes one",
                         path);
    rc = cert_load_ca(&m->ca_dir, "ca.crt", &m->ca, &m->ca_who);
    if (rc == CLI_OK)
        rc = cert_load_key(&m->ca_dir, "ca.key", &m->ca_key);
    if (rc != CLI_OK)
        return rc;
    if (EVP_PKEY_eq(X509_get0_pubkey(m->ca), m->ca_key) != 1)
        return cli_error(CLI_REFUSED, "%s/ca.key does not belong to %s/ca.crt", path, path);
    return CLI_OK;
}

/* Sets the dates, so that it does not outlast the CA. */
static int set_dates(const struct making *m, struct certificate *who, uint64_t days)
{
    int64_t now_s = time(NULL);
    char text[CERT_TIME_BYTES];

    who->from_s = now_s - CERT_EARLY_S;
    who->until_s = now_s + (int64_t)days * DAY_S;
    if (m->ca == NULL)
        return CLI_OK;
    if (now_s < m->ca_who.from_s)
        return cli_error(CLI_REFUSED,
                         "the CA is not valid before %s: is this machine's clock right?",
                         cert_time(text, m->ca_who.from_s));
    if (now_s >= m->ca_who.until_s)
        return cli_error(CLI_REFUSED, "the CA is not valid any more, since %s",
                         cert_time(text, m->ca_who.until_s));
    if (who->from_s < m->ca_who.from_s)
        who->from_s = m->ca_who.from_s;
    if (who->until_s > m->ca_who.until_s) {
        who->until_s = m->ca_who.until_s;
        cli_error(CLI_OK, "the certificate ends with its CA, at %s, and not after %u days",
                  cert_time(text, who->until_s), (unsigned)days);
    }
    return CLI_OK;
}

/* Under the lock: checks that no file is there yet, or only a key without its certificate. */
static int take_key(struct making *m)
{
    bool have_key = cert_dir_has(&m->out, m->key_name);

    cert_dir_tidy(&m->out, m->key_name);
    cert_dir_tidy(&m->out, m->crt_name);
    if (cert_dir_has(&m->out, m->crt_name))
        return cli_error(CLI_REFUSED, "%s/%s exists already, and stays as it is%s", m->out.path,
                         m->crt_name,
                         have_key ? ": for a new one, move it away (its key may stay)"
                                  : "; but its key is not there");
    if (have_key) {
        cli_error(CLI_OK, "%s/%s exists already: the certificate is made for it", m->out.path,
                  m->key_name);
        return cert_load_key(&m->out, m->key_name, &m->key);
    }
    m->key = cert_make_key();
    if (m->key == NULL)
        return cli_error(CLI_REFUSED, "OpenSSL cannot make a key");
    return cert_write_key(&m->out, m->key_name, m->key);
}

static int make(struct making *m, const struct cert_options *o, const struct certificate *who)
{
    struct cert_order order = { .who = who, .hosts = &o->hosts, .ca = m->ca, .ca_key = m->ca_key };
    int rc = cert_dir_lock(&m->out);

    if (rc == CLI_OK)
        rc = take_key(m);
    if (rc != CLI_OK)
        return rc;
    order.key = m->key;
    m->crt = cert_make(&order);
    if (m->crt == NULL)
        return cli_error(CLI_REFUSED, "OpenSSL cannot make the certificate");
    return cert_write_crt(&m->out, m->crt_name, m->crt);
}

static int print_made(const struct making *m, bool json)
{
    char key[4096 + CERT_FILE_BYTES], crt[sizeof key];
    const char *const files[2] = { key, crt };

    snprintf(key, sizeof key, "%s/%s", m->out.path, m->key_name);
    snprintf(crt, sizeof crt, "%s/%s", m->out.path, m->crt_name);
    return cert_print(m->crt, crt, json, files);
}

/* base: the files' names without their extensions. */
static int create(const struct cert_options *o, const char *name, const char *base)
{
    struct making m = { .ca_dir.fd = -1, .out.fd = -1 };
    struct certificate who = o->who;
    bool ca = who.role == CERTIFICATE_CA;
    const char *dir = o->dir ? o->dir : DIR_DEFAULT;
    uint64_t days = o->days ? o->days : ca ? CERT_CA_DAYS : CERT_LEAF_DAYS;
    int rc = CLI_OK;

    assert(certificate_name_valid(name, strlen(name)));
    snprintf(who.name, sizeof who.name, "%s", name);
    snprintf(m.key_name, sizeof m.key_name, "%s.key", base);
    snprintf(m.crt_name, sizeof m.crt_name, "%s.crt", base);
    umask(077); /* so no file or directory is open to other users, not even for a moment */
    if (!ca)
        rc = load_ca(&m, dir);
    if (rc == CLI_OK)
        rc = set_dates(&m, &who, days);
    if (rc == CLI_OK)
        rc = cert_dir_open(&m.out, o->out ? o->out : dir, true);
    if (rc == CLI_OK)
        rc = make(&m, o, &who);
    if (rc == CLI_OK)
        rc = print_made(&m, o->common.json);
    making_fini(&m);
    return rc;
}

/* --- the commands --------------------------------------------------------------------------- */

static int run_create_ca(struct cert_options *o)
{
    o->who.role = CERTIFICATE_CA;
    return create(o, o->name ? o->name : CA_NAME, "ca");
}

static int run_create_node(struct cert_options *o)
{
    char base[sizeof "node-65535"];

    if (o->who.node == 0)
        return cli_usage("which node is it? --id N");
    if (o->hosts.n == 0)
        return cli_usage("by which names or addresses is it reached? --host HOST[,HOST...]");
    o->who.role = CERTIFICATE_NODE;
    snprintf(base, sizeof base, "node-%u", o->who.node);
    return create(o, o->name ? o->name : base, base);
}

static int run_create_client(struct cert_options *o)
{
    char base[CERTIFICATE_NAME_BYTES + sizeof "producer-"];

    if (o->who.role == CERTIFICATE_CA)
        return cli_usage("what is the client? --role admin, producer or reader");
    if (o->name == NULL)
        return cli_usage("what is the client's name? --name NAME");
    snprintf(base, sizeof base, "%s-%s", certificate_role_name(o->who.role), o->name);
    return create(o, o->name, base);
}

static int run_show(struct cert_options *o)
{
    return cert_show(o->common.words.arg[0], o->common.json);
}

static const struct cert_command {
    struct subcommand is;
    int (*run)(struct cert_options *o);
    unsigned days_max;
} commands[] = {
    { { .name = "create-ca",
        .summary = "creates the certificate authority (CA)",
        .about = "Creates the CA that signs all other certificates: ca.crt and ca.key. Anyone\n"
                 "with ca.key can issue an admin's certificate, so do not copy that file to the\n"
                 "nodes. Existing files are never overwritten.\n",
        .options = "dir|days|name",
        .option_help = { { "days", "validity: 1 to 7300 days (default: 3650)" },
                         { "name", "1 to 64 characters of A-Z a-z 0-9 . _ - (default: sluice)" } },
        .examples = "  sluice cert create-ca --name trading\n",
        .exits = "0 ok, 2 usage, 4 refused" },
      run_create_ca,
      CA_DAYS_MAX },
    { { .name = "create-node",
        .usage = "--id N --host HOST[,HOST...]",
        .summary = "creates a node's certificate",
        .about = "Creates node-N.crt and node-N.key, signed by the CA. Existing files are never\n"
                 "overwritten. To renew the certificate, move the old .crt file away and repeat\n"
                 "the command, which reuses the key.\n",
        .options = "dir|out|days|name|id|host",
        .option_help = { { "name", "1 to 64 characters of A-Z a-z 0-9 . _ - (default: node-N)" } },
        .examples = "  sluice cert create-node --id 1 --host node1.example.org,192.0.2.10\n",
        .exits = "0 ok, 2 usage, 4 refused" },
      run_create_node,
      LEAF_DAYS_MAX },
    { { .name = "create-client",
        .usage = "--role ROLE --name NAME",
        .summary = "creates a certificate for an admin, producer or reader",
        .about = "Creates ROLE-NAME.crt and ROLE-NAME.key, signed by the CA. Existing files are\n"
                 "never overwritten. To renew the certificate, move the old .crt file away and\n"
                 "repeat the command, which reuses the key.\n",
        .options = "dir|out|days|name|role",
        .examples =
            "  sluice cert create-client --role producer --name feed-a --out ./for-feed-a\n",
        .exits = "0 ok, 2 usage, 4 refused" },
      run_create_client,
      LEAF_DAYS_MAX },
    { { .name = "show",
        .usage = "FILE",
        .args = { 1, 1, "one file" },
        .summary = "shows a certificate's holder and expiry",
        .about = "Shows a certificate's holder, role and period of validity.\n",
        .examples = "  sluice cert show sluice-certs/node-1.crt --json | jq .daysLeft\n",
        .exits = "0 ok, 1 the certificate is not valid now or has no Sluice role,\n"
                 "2 usage, 4 refused" },
      run_show,
      0 },
};

int cert_main(int argc, char **argv)
{
    struct cert_options o = { .who.role = CERTIFICATE_CA };
    const struct cert_command *c;
    int rc;

    c = cli_parse_subcommand(&command, SUBCOMMANDS(commands), argc, argv, &o, &o.common, &rc);
    if (c != NULL && o.days > c->days_max)
        return cli_usage("%s takes --days of 1 to %u", c->is.name, c->days_max);
    return c != NULL ? c->run(&o) : rc;
}
