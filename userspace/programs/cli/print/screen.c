/*
 * screen.c - see screen.h. The sequences are those of ECMA-48 and of the VT100, which every
 * terminal of today knows.
 */
#include "cli/print/screen.h"

#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/ioctl.h>
#include <termios.h>
#include <unistd.h>

#include "base/clock.h"
#include "base/utf8.h"

#define BEGIN "\033[?25l\033[?7l\033[2J" /* no cursor, no line breaks of its own, all clear */
#define END   "\033[?7h\033[?25h"

static struct termios before;
static bool is_open, has_keys;
static volatile sig_atomic_t resized;

static const int deadly[] = { SIGINT, SIGTERM, SIGHUP, SIGPIPE };

/* Also in a signal's handler: all functions here may be called there. */
static void restore(void)
{
    (void)!write(STDOUT_FILENO, END, sizeof END - 1);
    if (has_keys)
        (void)tcsetattr(STDIN_FILENO, TCSANOW, &before);
}

static void on_deadly(int signal_number)
{
    restore();
    signal(signal_number, SIG_DFL);
    raise(signal_number);
}

static void on_resize(int signal_number)
{
    (void)signal_number;
    resized = 1;
}

void screen_open(void)
{
    const struct sigaction resize = { .sa_handler = on_resize }; /* without SA_RESTART */
    struct termios keys;

    if (is_open || !isatty(STDOUT_FILENO))
        return;
    is_open = true;
    for (size_t i = 0; i < sizeof deadly / sizeof *deadly; i++)
        signal(deadly[i], on_deadly);
    sigaction(SIGWINCH, &resize, NULL);
    has_keys = isatty(STDIN_FILENO) && tcgetattr(STDIN_FILENO, &before) == 0;
    if (has_keys) {
        keys = before;
        keys.c_lflag &= ~(tcflag_t)(ICANON | ECHO);
        keys.c_cc[VSUSP] = _POSIX_VDISABLE; /* the shell would find no cursor */
        (void)tcsetattr(STDIN_FILENO, TCSANOW, &keys);
    }
    fputs(BEGIN, stdout);
}

void screen_close(void)
{
    if (!is_open)
        return;
    fflush(stdout);
    restore();
    for (size_t i = 0; i < sizeof deadly / sizeof *deadly; i++)
        signal(deadly[i], SIG_DFL);
    signal(SIGWINCH, SIG_DFL);
    is_open = has_keys = false;
}

/* Lines that the terminal shows, but for the last one; 0: all. */
static unsigned lines_max(void)
{
    struct winsize w;

    return is_open && ioctl(STDOUT_FILENO, TIOCGWINSZ, &w) == 0 && w.ws_row > 1 ? w.ws_row - 1u : 0;
}

void screen_draw(const char *text)
{
    const unsigned max = lines_max();
    size_t left = strlen(text), n;

    resized = 0;
    if (is_open)
        fputs("\033[H", stdout);
    for (unsigned lines = 0; left > 0 && (max == 0 || lines < max); text += n, left -= n) {
        n = utf8_bytes(text, left);
        if (*text == '\n') {
            /* Clears the rest of a line that was longer in the last picture. */
            fputs(is_open ? "\033[K\n" : "\n", stdout);
            lines++;
        } else if (n == 0 || utf8_is_control(text, n)) {
            n += n == 0;
            putchar('?');
        } else {
            fwrite(text, 1, n, stdout);
        }
    }
    fputs(is_open ? "\033[J" : "\n", stdout);
}

enum screen_event screen_wait(uint64_t until_ns)
{
    struct pollfd keys = { .fd = has_keys ? STDIN_FILENO : -1, .events = POLLIN };
    char key;

    for (uint64_t now = clock_monotonic_ns(); now < until_ns; now = clock_monotonic_ns()) {
        if (resized) {
            resized = 0;
            return SCREEN_RESIZED;
        }
        if (poll(&keys, 1, (int)((until_ns - now + NS_PER_MS - 1) / NS_PER_MS)) <= 0)
            continue;
        /* Without a key, the terminal is gone. */
        if (read(STDIN_FILENO, &key, 1) != 1 || key == 'q' || key == 'Q')
            return SCREEN_QUIT;
    }
    return SCREEN_TIME;
}
