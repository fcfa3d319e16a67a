/*
 * admin_path.h - tests whether a node may create its admin socket at a path.
 */
#ifndef SLUICE_SERVE_ADMIN_ADMIN_PATH_H
#define SLUICE_SERVE_ADMIN_ADMIN_PATH_H

#include "serve/admin/admin.h"

/* Returns 0 if nothing is at the path, 1 for a dead daemon's socket, or a negative errno. -EEXIST
 * and -EADDRINUSE come with a message. */
int admin_path_check(const char *path, char error[ADMIN_OPEN_ERROR_BYTES]);

#endif
