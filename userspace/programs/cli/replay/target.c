/*
 * target.c - opens the target that --target names.
 */
#include "cli/replay/target.h"

#include <string.h>
#include <unistd.h>

/* HOST:PORT. Somebody who means a node would find a file of that name. */
static bool is_address(const char *text)
{
    const char *colon = strrchr(text, ':');

    return colon != NULL && colon[1] != '\0' &&
           colon[1 + strspn(colon + 1, "0123456789")] == '\0' && strchr(text, '/') == NULL;
}

int replay_target_open(struct target **ret, const struct replay_options *o,
                       const struct replay_place *place)
{
    const char *text = o->target, *scheme = strstr(text, "://");

    *ret = NULL;
    if (strcmp(text, "stdout") == 0 || strcmp(text, "-") == 0)
        return target_file_open(ret, o, NULL, place);
    if (strncmp(text, "tcp://", 6) == 0)
        return target_tcp_open(ret, o, text + 6);
    if (strncmp(text, "udp://", 6) == 0)
        return target_udp_open(ret, o, text + 6);
    if (strncmp(text, "profile://", 10) == 0)
        return target_profile_open(ret, o, text + 10);
    if (strncmp(text, "file:", 5) == 0)
        text += strncmp(text, "file://", 7) == 0 ? 7 : 5;
    else if (scheme != NULL)
        return cli_usage("--target knows no %.*s://; it takes stdout, a file, tcp://, udp:// or "
                         "profile://",
                         (int)(scheme - text < 20 ? scheme - text : 20), text);
    else if (is_address(text) && access(text, F_OK) < 0)
        return cli_usage("--target: write tcp://%.60s for a node, or file:%.60s for a file", text,
                         text);
    if (text[0] == '\0')
        return cli_usage("--target names no file");
    return target_file_open(ret, o, text, place);
}
