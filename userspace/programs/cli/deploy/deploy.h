/*
 * deploy.h - the parts of `sluice deploy`, which makes all files of a cluster from one.
 *
 * Everything is made and checked in memory first, so a mistake leaves the disk as it was. Functions
 * that return an exit code have printed the reason if it is not CLI_OK. One thread.
 */
#ifndef SLUICE_CLI_DEPLOY_H
#define SLUICE_CLI_DEPLOY_H

#include <limits.h>

#include "base/crypto/keyring.h"
#include "cli/cert/cert.h"
#include "config/config.h"
#include "config/spec.h"

#define DEPLOY_FILE_BYTES_MAX  (1u << 20)
#define DEPLOY_HEADER_OF(name) "# `sluice " name "` has written this file, and replaces it.\n"
#define DEPLOY_HEADER          DEPLOY_HEADER_OF("deploy")
#define DEPLOY_WRITTEN         ".written" /* the last run's files; no others are removed */
#define DEPLOY_KEYS(...)       ((const char *const[]){ __VA_ARGS__, NULL })

/* --- deploy_file.c --- */

/* Reads the user's file into the values for the templates: `name`, `image`, `hosts`, `regions`,
 * `clients` and `files`. Their texts need no escapes in YAML, a path or a command line, except for
 * a host's `config` and a client's `rights`, which are YAML. Returns NULL after a mistake. */
json_t *deploy_file_read(const char *file, const char *text, size_t bytes,
                         char error[YAML_ERROR_BYTES]);

static inline const char *deploy_text(const json_t *group, const char *key)
{
    return json_string_value(json_object_get(group, key));
}

/* --- deploy_kubernetes.c --- */

/* Adds what the manifests need to the values, from the file's key `kubernetes` or by default. The
 * user's texts become YAML. Each host gets the `other_names` for its certificate. Sets
 * `is_for_kubernetes` if the file has that key, or names Services as hosts.
 * Returns 0 or -EINVAL. */
int deploy_kubernetes_read(const struct yaml_node *root, json_t *values, struct text_fault *f);

/* --- deploy_config.c --- */

/* Returns a node's sluiced.yaml: `own` with the keys of the user's file, or NULL. */
json_t *deploy_config(const char *file, const char *own, const struct yaml_node *root,
                      const struct yaml_node *host, char error[YAML_ERROR_BYTES]);
/* Returns the keys of a group as YAML, indented by `depth` levels. */
json_t *deploy_yaml(const struct yaml_node *group, int depth);

/* --- deploy_template.c --- */

extern const char deploy_sluiced[], deploy_identities[], deploy_profile[], deploy_prometheus[],
    deploy_alerts[], deploy_compose[], deploy_seccomp[], deploy_kubernetes[], deploy_playbook[],
    deploy_inventory[], deploy_xdp[], deploy_kubernetes_client[], deploy_kubernetes_monitor[],
    deploy_kubernetes_restart[], deploy_kubernetes_restore[], deploy_kubernetes_pod[],
    deploy_kubernetes_secret[];

/* Replaces <<KEY>> by its value in `inner`, which may be NULL, or else in `outer`. Repeats the
 * text between <<#KEY>> and <</KEY>> for each item of a list, or keeps it if KEY is true. */
json_t *deploy_fill(const char *template, const json_t *inner, const json_t *outer);

/* --- deploy_folder.c --- */

struct folder {
    const char *path;
    json_t *files;  /* the wanted contents by name, in the order in which they are written */
    gid_t readers;  /* a group that may read them; 0: none */
    bool is_public; /* everybody may read them */
    bool is_dry;
    int rc;          /* of the first failure, after which nothing is written */
    json_t *changes; /* "new", "changed" or "removed" by name */
};

#define EACH_LINE(line, bytes, text)                                                               \
    for (const char *line = (text); (bytes) = strcspn(line, "\n"), *line != '\0';                  \
         line += (bytes) + (line[bytes] == '\n'))

/* A path that lives as long as the caller's block. */
#define DEPLOY_PATH(...) deploy_path((char[PATH_MAX]){ 0 }, __VA_ARGS__)
const char *deploy_path(char ret[PATH_MAX], const char *format, ...)
    __attribute__((format(printf, 2, 3)));

void folder_fail(struct folder *f, const char *format, ...) __attribute__((format(printf, 2, 3)));
/* Returns what the disk has, or NULL. It is no failure if the file does not exist. */
json_t *folder_read(struct folder *f, const char *name);
/* Owns the content. NULL, from a function that has failed, is a failure. */
void folder_want(struct folder *f, const char *name, json_t *content);
/* Fails if the file on the disk has a key for encryption that `keys` lacks, except `retired`. */
void folder_check_keys(struct folder *f, const char *name, const char *keys, const char *retired);
/* Also removes the files of the last run that are not wanted any more. */
void folder_write(struct folder *f);
/* Writes one file if it differs, and notes the change. */
void folder_write_file(struct folder *f, const char *name, const json_t *content);
void folder_print(struct folder *f);
/* Creates the directories above a path. Returns 0 or a negative errno. */
int folder_make_parents(const struct folder *f, char *path);
bool folder_is_empty(const char *path);

/* --- deploy_secrets.c --- */

/* Keeps or makes the CA, keys, certificates and tokens. Adds the folder's random `mark`, gives each
 * client its `token`, and flags the hosts that the folder did not have with `is_new`. Sets
 * `is_closed` and `revoked` for the certificates of removed clients. A client with a file
 * token.old also gets `is_rotating` and `previous_token`. A node's certificate names its
 * `certified_host`, or else its `host`, and its `other_names`. */
void deploy_secrets(struct folder *f, json_t *values, const char *retired);
/* Returns the identities that the last run gave to a host, for the caller to free, or NULL. */
struct identities *deploy_host_identities(struct folder *f, const json_t *host);
/* Fails unless a node can read the certificates, keys and identities in this folder of a host.
 * Returns its keys for the caller to close, or NULL. */
struct keyring *deploy_check_secrets(struct folder *f);

/* --- deploy_data.c --- */

enum deploy_owner { DEPLOY_OWN, DEPLOY_UNKNOWN_CLUSTER, DEPLOY_OTHER_KEYS, DEPLOY_OTHER_NODE };

/* Compares a data directory with a host's folder, and changes nothing. */
enum deploy_owner deploy_data_owner(const char *dir, const struct config *config,
                                    const char *identities, struct keyring *ring);

/* --- deploy_system.c --- */

#define DEPLOY_DROP_IN "systemd/system/sluiced.service.d/xdp.conf"

/* Writes or removes the drop-in and the sysctl file in a host's /etc. With `is_this_host`, also
 * raises the limit in the running kernel. */
void deploy_system(struct folder *etc, const struct config *c, bool is_this_host);

/* --- deploy_install.c --- */

struct deploy_options {
    struct cli_options common;
    const char *out, *root, *host, *retired;
    bool is_dry, all_hosts_new, own_data;
};

int deploy_install(const struct deploy_options *o, const char *from);

#endif
