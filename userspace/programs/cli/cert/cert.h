/*
 * cert.h - the parts of `sluice cert`: cert.c reads the words and options and calls the others in
 * order, cert_make.c makes keys and certificates, cert_files.c is their way to the disk and back,
 * cert_show.c prints them.
 *
 * Functions that return an exit code have printed the reason if it is not CLI_OK. One thread.
 */
#ifndef SLUICE_CLI_CERT_H
#define SLUICE_CLI_CERT_H

#include <openssl/types.h>

#include "cli/common/cli.h"
#include "net/tls/certificate.h"

#define CERT_FILE_BYTES 96u /* producer-NAME.crt, and what a temporary name adds */
#define CERT_CA_DAYS    3650u
#define CERT_LEAF_DAYS  365u
#define CERT_EARLY_S    300 /* valid from so long ago: the peers' clocks may be behind */

/* --- cert_files.c --- */

struct cert_dir {
    int fd;
    const char *path; /* as the user gave it, for messages; borrowed */
};

/* Opens a directory to which no other user may write. make: creates it if it does not exist. */
int cert_dir_open(struct cert_dir *d, const char *path, bool make);
void cert_dir_close(struct cert_dir *d);

/* Waits for every other `sluice cert` that makes something in d. */
int cert_dir_lock(struct cert_dir *d);

/* Under the lock: removes the temporary file that a killed run has left for this name. */
void cert_dir_tidy(const struct cert_dir *d, const char *name);

bool cert_dir_has(const struct cert_dir *d, const char *name);

/* Under the lock: writes the file as a whole, or not at all. A file that exists is not changed. */
[[nodiscard]] int cert_write_key(const struct cert_dir *d, const char *name, EVP_PKEY *key);
[[nodiscard]] int cert_write_crt(const struct cert_dir *d, const char *name, X509 *x);

/* Reads a key that no other user can read. To be freed. */
int cert_load_key(const struct cert_dir *d, const char *name, EVP_PKEY **ret);
/* Reads a CA's certificate that no other user can write. To be freed. ret_who may be set on
 * failure. */
int cert_load_ca(const struct cert_dir *d, const char *name, X509 **ret,
                 struct certificate *ret_who);

/* --- cert_make.c --- */

struct cert_order {
    const struct certificate *who; /* the whole name, with the dates */
    const struct certificate_hosts *hosts;
    EVP_PKEY *key;
    X509 *ca; /* NULL: the certificate signs itself */
    EVP_PKEY *ca_key;
};

/* Returns NULL if OpenSSL fails. To be freed. */
EVP_PKEY *cert_make_key(void);
X509 *cert_make(const struct cert_order *o);

/* Is the key of the kind that cert_make_key() makes? */
bool cert_is_our_key(const EVP_PKEY *key);

/* --- cert_show.c --- */

#define CERT_TIME_BYTES 32u

/* Unix time as ISO 8601 to the second, UTC. */
const char *cert_time(char ret[CERT_TIME_BYTES], int64_t unix_s);

/* Prints the certificate. files: NULL, or the two that were written, key first. name: for
 * messages. */
int cert_print(X509 *x, const char *name, bool json, const char *const files[2]);
/* `sluice cert show`. */
int cert_show(const char *path, bool json);

#endif
