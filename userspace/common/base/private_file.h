/*
 * private_file.h - creates the files and directories with events that other programs may want to
 * read: outputs of commands, files of rules, and buckets and tables in a directory.
 *
 * Under any umask, only their owner can read them, unless the parent directory grants a group.
 * That group may then read them, too. A directory grants its group if the group may list it, and
 * either other users may not (0750) or it has the setgid bit (2755). It also grants the groups of
 * its default ACL. A file that already exists keeps its permissions.
 *
 * Sluice's own files, such as a data directory, a backup or a spool, are always private: see
 * file_create().
 *
 * Thread:  any.
 * Errors:  as the functions of the C library: -1 or NULL, and errno. If a grant fails, the file
 *          stays private.
 */
#ifndef SLUICE_BASE_PRIVATE_FILE_H
#define SLUICE_BASE_PRIVATE_FILE_H

#include <stdio.h>

/* As openat() with O_CREAT and O_CLOEXEC. */
int private_open(int dirfd, const char *path, int flags);
/* As fopen(). The mode is "w" or "a". */
FILE *private_fopen(const char *path, const char *mode);
int private_mkdir(const char *path);
/* Applies the parent directory's grant to a private file that the caller has just created. */
void private_grant(int fd, int dirfd, const char *path);

#endif
