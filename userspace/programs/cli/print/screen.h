/*
 * screen.h - a picture in the terminal that is drawn again and again: `top`, `xdp top`.
 *
 * Where stdout is no terminal, the pictures follow one another, and nobody can type.
 *
 * Thread:  one.
 * Limits:  lines below the terminal's last one are left out. Long lines are cut by the terminal.
 * Errors:  none. Control characters in the text are printed as "?", so that no name can drive the
 *          terminal. A signal that ends the process leaves the terminal as it was.
 */
#ifndef SLUICE_CLI_PRINT_SCREEN_H
#define SLUICE_CLI_PRINT_SCREEN_H

#include <stdint.h>

/* Clears the terminal. Does nothing if stdout is none, or if a picture is not to be replaced. */
void screen_open(void);
/* Leaves the last picture where it is. */
void screen_close(void);

/* Goes to stdout, which the caller flushes. */
void screen_draw(const char *text);

enum screen_event {
    SCREEN_TIME,    /* it is that late */
    SCREEN_RESIZED, /* the picture has to be drawn again */
    SCREEN_QUIT,    /* somebody has typed q, or closed the terminal */
};
/* Waits until a monotonic time, or until something happens. */
enum screen_event screen_wait(uint64_t until_ns);

#endif
