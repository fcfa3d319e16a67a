/*
 * secret.h - the files in rules.secrets_dir that targets name.
 *
 * Thread:  any; no state.
 * Errors:  -EACCES with a sentence, which has the secret's name and never its bytes. It is
 *          -EPERM if the file's permissions keep this user from reading it. The name is in quotes,
 *          which keeps it out of the audit trail: an author may have written the secret itself.
 */
#ifndef SLUICE_DELIVER_TARGET_SECRET_H
#define SLUICE_DELIVER_TARGET_SECRET_H

#include "base/output/buffer.h"
#include "deliver/target/target.h"

#define SECRET_NAME_BYTES_MAX 64u
#define SECRET_BYTES_MAX      65536u
#define SECRET_PATH_BYTES     (CONFIG_PATH_BYTES + 1 + SECRET_NAME_BYTES_MAX)
#define SECRET_HEADERS_MAX    4u

/* The part that a secret plays in its target. Those from SECRET_PASSWORD on have one line. */
enum secret {
    SECRET_CA,
    SECRET_CERT,
    SECRET_KEY,
    SECRET_SIGNING,
    SECRET_CREDS,
    SECRET_PASSWORD,
    SECRET_NKEY,
    SECRET_TOKEN,
    SECRET_PATH,
    SECRET_BODY,
    SECRET_HEADER, /* the first of SECRET_HEADERS_MAX */
    SECRETS = SECRET_HEADER + SECRET_HEADERS_MAX,
};

/* Letters, digits, '.', '_' and '-', and no dot in front: such a name stays in its directory. */
bool secret_name_is_plain(const char *name);
const char *secret_path(char ret[SECRET_PATH_BYTES], const struct config_rules *config,
                        const char *name);
/* Replaces the bytes of ret with those of the file, less the line break at its end. A NUL follows
 * them. */
int secret_read(struct buffer *ret, const struct config_rules *config, const char *name,
                enum secret which, char error[TARGET_ERROR_BYTES]);
/* Overwrites its bytes, and frees them. */
void secret_fini(struct buffer *b);

#endif
