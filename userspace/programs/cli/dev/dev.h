/*
 * dev.h - the parts of `sluice dev`, which runs a local cluster in the foreground.
 *
 * The command has two processes. The foreground process only waits for a signal or for the exit of
 * its parent. Its child, the supervisor, owns the ports, the directory and the nodes, and serves
 * the subcommands on a control socket. The supervisor has its own process group, so it can still
 * clean up after SIGKILL has ended the foreground process or that process's group. If the
 * supervisor itself is killed, the kernel kills the nodes.
 *
 * Thread:  one in each process.
 * Errors:  functions that return an exit code have printed the reason if it is not CLI_OK.
 */
#ifndef SLUICE_CLI_DEV_H
#define SLUICE_CLI_DEV_H

#include <limits.h>

#include "cli/common/cli.h"

#define DEV_NODES_MAX    6u
#define DEV_PORT_DEFAULT 7400u
#define DEV_PORT_MAX     65400u
#define DEV_NAME_DEFAULT "dev"
#define DEV_CLIENT       "sluice-dev"
#define DEV_PROFILE      "clients/" DEV_CLIENT /* the profile, in the cluster's directory */
#define DEV_POLL_MS      20
#define DEV_RELEASE_MS   3000 /* for a run that has just ended to release its ports and lock */

struct dev_options {
    struct cli_options common;
    const char *dir, *config, *name;
    uint32_t nodes; /* 0: not given */
    uint32_t port, region;
    bool has_port, tls, outlives_parent;
};

enum dev_node_state { DEV_DOWN, DEV_STARTING, DEV_UP, DEV_STOPPING };

struct dev_node {
    unsigned id;
    enum dev_node_state state;
    pid_t pid;  /* unless DEV_DOWN */
    int output; /* unless DEV_DOWN: the pipe on which `sluiced --dev` announces its start */
};

struct dev_cluster {
    unsigned nodes;
    unsigned port; /* the first one; 0: not chosen yet */
    bool tls;
    bool is_temporary; /* this run has created `dir`, and removes it */
    bool is_resumed;   /* `dir` has the cluster of an earlier run */
    bool is_ending;    /* a signal has asked the supervisor to stop */
    int signals;       /* a signalfd */
    char dir[PATH_MAX], sluiced[PATH_MAX];
    char link[PATH_MAX]; /* the named profile that this run has created, or "" */
    struct dev_node node[DEV_NODES_MAX];
};

#define DEV_EACH_NODE(n, c) for (__auto_type n = (c)->node; n < (c)->node + (c)->nodes; n++)

/* A set of nodes has one bit for each id. */
#define DEV_BIT(id) (1u << (id))
#define DEV_ALL     UINT_MAX

static inline unsigned dev_region(const struct dev_node *n) { return n->id <= 3 ? 1 : 2; }

int dev_main(int argc, char **argv);

/* --- dev_ports.c --- */

enum dev_service { DEV_INGEST, DEV_PEER, DEV_ADMIN, DEV_HTTP, DEV_SERVICES };

/* Returns 0 if the nodes of this cluster do not offer the service. */
unsigned dev_port(const struct dev_cluster *c, const struct dev_node *n, enum dev_service service);
/* Chooses c->port if it is 0, and reserves all ports until the process ends. */
[[nodiscard]] int dev_ports_reserve(struct dev_cluster *c);

/* --- dev_dir.c --- */

/* Creates or opens the directory, and locks it until the process ends. Sets the number of nodes,
 * the port and TLS, from the directory's earlier run or else from the options. */
int dev_dir_open(struct dev_cluster *c, const struct dev_options *o);
/* Records these three values for later runs. */
int dev_dir_mark(const struct dev_cluster *c);
/* Makes the profile available as `--profile NAME`. */
int dev_dir_link(struct dev_cluster *c, const char *name);
/* Removes that name, and a temporary directory. */
void dev_dir_close(const struct dev_cluster *c);

/* --- dev_files.c --- */

/* These paths live as long as the caller's block. */
#define DEV_SOCKET(c, n)     DEPLOY_PATH("%s/node%u.sock", (c)->dir, (n)->id)
#define DEV_FILE(c, n, name) DEPLOY_PATH("%s/hosts/node%u/" name, (c)->dir, (n)->id)

/* Writes the configurations, the profile and any certificates. `config` is a file with further keys
 * for all nodes, or NULL. */
[[nodiscard]] int dev_files_write(const struct dev_cluster *c, const char *config);

/* --- dev_status.c --- */

/* Returns the document that --json prints. */
json_t *dev_status(const struct dev_cluster *c);
json_t *dev_status_of_node(const struct dev_cluster *c, const struct dev_node *n);
int dev_status_print(const json_t *status, bool json);

/* --- dev_nodes.c --- */

int dev_nodes_find_program(struct dev_cluster *c);
/* Starts those nodes of the set that are down, and waits until they listen. */
int dev_nodes_start(struct dev_cluster *c, unsigned set);
/* Sends the signal to the nodes of the set, and waits until they have exited. */
void dev_nodes_stop(struct dev_cluster *c, unsigned set, int signal_number);
/* Waits up to `ms` for a signal, and updates the nodes' states. Fails if a node has died. */
int dev_nodes_watch(struct dev_cluster *c, int ms);

/* --- dev_control.c --- */

enum dev_action { DEV_STATUS, DEV_START, DEV_STOP, DEV_KILL };

struct dev_request {
    uint32_t action;
    uint32_t nodes;  /* a set, or DEV_ALL */
    uint32_t region; /* adds this region's nodes to the set; 0: none */
};

int dev_control_open(const struct dev_cluster *c, int *ret_fd);
/* Accepts one connection, and carries out its request. */
void dev_control_serve(struct dev_cluster *c, int listener);
/* Sends a request to the supervisor of a profile. The caller releases *ret_status. */
int dev_control_call(const char *profile, const struct dev_request *request, json_t **ret_status);

/* --- dev_run.c --- */

/* Runs the cluster until a signal ends it. Returns in both processes. */
int dev_run(const struct dev_options *o);

#endif
