/*
 * python.c - see python.h.
 */
#include "cli/common/python.h"

#include <errno.h>
#include <spawn.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "cli/common/cli.h"

/* It first removes the current directory from the path, so that no file there gets executed. */
static const char program[] = "import sys\n"
                              "sys.path[:] = filter(None, sys.path)\n"
                              "module, if_missing, *arguments = sys.argv[1:]\n"
                              "try:\n"
                              "    main = __import__('sluice.' + module, fromlist=['main']).main\n"
                              "except KeyboardInterrupt:\n"
                              "    sys.exit(130)\n"
                              "except ImportError as e:\n"
                              "    if if_missing:\n"
                              "        print(f'{if_missing} ({e})', file=sys.stderr)\n"
                              "    sys.exit(4 if if_missing else 125)\n"
                              "main(*arguments)\n";

static_assert(CLI_REFUSED == 4 && PYTHON_MISSING == 125, "the program has these numbers");

static const char *interpreter(void) { return getenv("SLUICE_PYTHON") ?: "python3"; }

int python_run(const char *module, const char *first, const char *second, int from, int to)
{
    const char *const words[] = { interpreter(), "-c", program, module, "", first, second, NULL };
    posix_spawn_file_actions_t actions;
    int status = 0;
    pid_t pid;

    if (posix_spawn_file_actions_init(&actions) != 0)
        return -1;
    const int e = posix_spawn_file_actions_adddup2(&actions, from, STDIN_FILENO)
                      ?: posix_spawn_file_actions_adddup2(&actions, to, STDOUT_FILENO)
                      ?: posix_spawnp(&pid, words[0], &actions, NULL, (char **)words, environ);

    posix_spawn_file_actions_destroy(&actions);
    if (e != 0)
        return PYTHON_MISSING;
    while (waitpid(pid, &status, 0) < 0) {
        if (errno != EINTR)
            return -1;
    }
    return WIFEXITED(status) ? WEXITSTATUS(status) : -1;
}

int python_become(const char *module, const char *argument, const char *if_missing)
{
    const char *const words[] = {
        interpreter(), "-c", program, module, if_missing, argument, NULL
    };

    execvp(words[0], (char **)words);
    fprintf(stderr, "%s (%s: %s)\n", if_missing, words[0], strerror(errno));
    return CLI_REFUSED;
}
