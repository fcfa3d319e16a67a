/*
 * schema_dir.h - the cluster's schemas and names of types, for commands that read a data
 * directory, a backup or a bucket without a node.
 */
#ifndef SLUICE_CLI_FILES_SCHEMA_DIR_H
#define SLUICE_CLI_FILES_SCHEMA_DIR_H

/* Lets schemas_now() and type_name() read those that are in force at the log's end, when they are
 * first needed. If they cannot, the answer is marked as incomplete. Returns as
 * log_dir_or_bucket(). */
int schema_dir_from(const char *dir, const char *config);
/* After that, reads the settings envelope.*, before events are printed in their envelope. */
void schema_dir_envelope(void);

#endif
