/*
 * line.h - one multicast line of a live feed: its socket, and the reports of its faults.
 *
 * A line is judged only by the other lines, so a quiet market raises no alarm.
 *
 * Thread:  the feed's reader.
 */
#ifndef SLUICE_COLLECT_MULTICAST_LINE_H
#define SLUICE_COLLECT_MULTICAST_LINE_H

#include "collect/feed.h"
#include "config/config.h"

/* The best that a line has delivered since its last check. */
enum line_traffic { LINE_NOTHING, LINE_OTHER_FEED, LINE_OWN_FEED };

/* The caller sets the first six members. All else begins as zero. */
struct feed_line {
    struct feed *feed;
    char letter;
    struct config_line config;
    struct pollfd *socket;
    enum line_traffic traffic;
    bool has_other_protocol; /* so its heartbeats do not count */
    uint32_t ifindex;
    bool is_up, was_heard;
    unsigned silent_checks; /* at which only other lines had delivered, since this one has */
    uint32_t drops;         /* the kernel's count for the socket */
    unsigned drop_checks;   /* for so many more checks, the last drop is reported */
};

/* Joins the group unless it is joined, and sets is_up. any_fd is any socket. */
void feed_line_open(struct feed_line *l, int any_fd);
/* Reports the lines that fail or have recovered. Call it once a second. */
void feed_lines_check(struct feed_line *line, unsigned lines);

#endif
