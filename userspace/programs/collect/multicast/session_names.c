/*
 * session_names.c - keeps the names of sessions in the order of their use, and in a file.
 *
 * A stream is SOURCE/SESSION, and a feed with `symbols` appends their digest. An ITCH name with a
 * lowercase letter or one of "/@~#" becomes "#" and a digest. A name that an earlier day has used
 * gets "+YYMMDD": the collector keeps its last 512 names beside its spool, and also learns names
 * from open gaps. If a session's numbers restart with later times, "+" and the second of the day
 * are appended. A collector that starts afterwards does not know that name.
 */
#include "collect/multicast/session_names.h"

#include <assert.h>
#include <stdio.h>

#include "base/file.h"
#include "base/text.h"

#define FILE_NAME  "sessions"
#define FILE_BYTES (SESSION_NAMES_MAX * (SEQUENCER_NAME_BYTES + 16))

int32_t session_names_use(struct session_names *names, const char *name, int32_t day)
{
    struct session_name used = { .day = day };
    unsigned i = 0;

    assert(strlen(name) < sizeof used.text && names->n <= SESSION_NAMES_MAX);
    strcpy(used.text, name);
    while (i < names->n && strcmp(names->at[i].text, name) != 0)
        i++;
    if (i < names->n)
        used.day = names->at[i].day;
    else if (names->n < SESSION_NAMES_MAX)
        names->n++;
    else
        i = 0;
    memmove(names->at + i, names->at + i + 1, (names->n - 1 - i) * sizeof used);
    names->at[names->n - 1] = used;
    return used.day;
}

void session_names_load(struct session_names *names, int dir_fd)
{
    char text[FILE_BYTES] = "", *rest = text;

    (void)file_load(dir_fd, FILE_NAME, text, sizeof text - 1);
    while (rest != NULL) {
        uint64_t day;
        const char *space = text_number(strsep(&rest, "\n"), &day);

        if (space != NULL && *space == ' ' && day <= INT32_MAX &&
            strlen(space + 1) < SEQUENCER_NAME_BYTES)
            (void)session_names_use(names, space + 1, (int32_t)day);
    }
}

int session_names_save(const struct session_names *names, int dir_fd)
{
    char text[FILE_BYTES] = "";
    size_t bytes = 0;

    for (const struct session_name *n = names->at; n < names->at + names->n; n++)
        bytes += (size_t)snprintf(text + bytes, sizeof text - bytes, "%d %s\n", n->day, n->text);
    assert(bytes < sizeof text);
    return file_replace(dir_fd, FILE_NAME ".new", FILE_NAME, text, bytes, false);
}
