/*
 * http.c - trades by HTTP into one server, for http_peers.sh:
 * `http sluice|influxdb|clickhouse PORT CONNECTIONS EVENTS SECONDS`.
 *
 * Prints the events a second, and how many were answered in all. Sluice is started here, with a
 * JSON Web Token, and PORT does not count; its log must have all of these events.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "tests/lib/http_load.h"

int main(int argc, char **argv)
{
    static char token[HTTP_LOAD_TOKEN_BYTES];
    static struct daemon sluiced;
    sluice_v1_StatusResponse status;
    struct http_load load = { 0 };
    struct http_loaded done;

    if (argc == 6)
        load = (struct http_load){ .server = strcmp(argv[1], "influxdb") == 0     ? LOAD_INFLUXDB
                                             : strcmp(argv[1], "clickhouse") == 0 ? LOAD_CLICKHOUSE
                                                                                  : LOAD_SLUICE,
                                   .port = (uint16_t)atoi(argv[2]),
                                   .connections = (unsigned)atoi(argv[3]),
                                   .events = (uint32_t)atoi(argv[4]),
                                   .seconds = atof(argv[5]) };
    if (load.connections < 1 || load.connections > HTTP_LOAD_CONNECTIONS_MAX || load.events < 1 ||
        load.events > 999 || load.seconds <= 0) {
        fprintf(stderr, "http sluice|influxdb|clickhouse PORT CONNECTIONS EVENTS SECONDS\n");
        return 2;
    }
    if (load.server == LOAD_SLUICE) {
        daemon_close_at_exit(&sluiced);
        load.port = http_load_daemon(&sluiced, token);
        load.token = token;
    }
    done = http_load_run(&load);
    if (load.server == LOAD_SLUICE) {
        daemon_status(&sluiced, &status);
        if (status.events != done.events) {
            fprintf(stderr, "http: the log has not as many events as were answered\n");
            return 1;
        }
    }
    printf("%.0f %ju\n", done.requests_per_s * load.events, (uintmax_t)done.events);
    return 0;
}
