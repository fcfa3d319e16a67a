/*
 * start_check.h - predicts whether a node would start with a configuration, by calling the
 * functions that a start calls. `sluice cluster ok-to-stop` relies on the result.
 *
 * The checks write nothing, send nothing, and run no command of the configuration. A running node
 * cannot read everything that a start can, and skips the checks that need such a file.
 *
 * Thread:  any.
 * Errors:  0, or a negative errno with the reason why the start would fail.
 */
#ifndef SLUICE_DAEMON_STATE_START_CHECK_H
#define SLUICE_DAEMON_STATE_START_CHECK_H

#include "daemon/state/pipeline.h"
#include "doctor/uring.h"

#define START_FILES 7u

/* A file that a start reads. */
struct start_file {
    const char *key;  /* the configuration key that names the file */
    const char *path; /* borrowed from the configuration; "": there is no such file */
};

void start_check_list(const struct config *c, struct start_file ret[START_FILES]);

/* Returns true if the next start would not find this file. */
bool start_check_is_missing(const char *path);

/* Checks the I/O engine, the libraries and the memory limit. Returns 1, with a warning in `error`,
 * if the node starts but may run out of memory later. */
int start_check_host(const struct config *c, struct uring_choice *ret_io,
                     char error[PIPELINE_ERROR_BYTES]);

/* Loads the certificates, tokens, identities and keys. With `was_privileged`, the process has
 * dropped capabilities that a start has, so a denied permission proves nothing. */
int start_check_files(const struct config *c, bool was_privileged,
                      char error[PIPELINE_ERROR_BYTES]);

/* Checks the node's id, directories, buckets and ports, beside the node that runs with `running`.
 */
int start_check_places(const struct config *next, const struct config *running, bool was_privileged,
                       char error[PIPELINE_ERROR_BYTES]);

/* For a node with XDP, before it attaches the program: checks that the host has all listening
 * addresses, and enables free_bind(). Waits some seconds for a missing address, because the
 * previous process may have reset the link when it detached its program. */
int start_check_addresses(const struct config *c, char error[PIPELINE_ERROR_BYTES]);

#endif
