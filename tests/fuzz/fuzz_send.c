/*
 * fuzz_send.c - the options of `sluice send --dry-run` together with its file.
 *
 * An input is the file's name, then one option a line ("map symbol=-"), an empty line, and the
 * file. Only options that say how a file is read are passed on, so nothing else is opened.
 *
 * Each run ends with one of the command's exit codes, and each refusal has a message.
 */
#include <assert.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cli/send/send.h"
#include "import/mapping/mapping_set.h"

#define OPTIONS_MAX 80u /* more than a table may have maps */
#define HEAD_BYTES  4096u

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes);
int __wrap_send_stop_begin(void);
int __wrap_send_stop_end(void);

/* The signals and the timer are the fuzzer's. */
int __wrap_send_stop_begin(void) { return 0; }

int __wrap_send_stop_end(void) { return 0; }

static char folder[] = "/tmp/sluice-fuzz-send-XXXXXX";

static void folder_remove(void) { rmdir(folder); }

static bool is_passed_on(const char *name, const char *value)
{
    static const char *const names[] = {
        "list",     "from-line", "source", "now",       "text-ids",   "allow-missing-ids",
        "skip-bad", "numbers",   "round",  "time-unit", "base64-ids", "generation"
    };

    if (strcmp(name, "format") == 0)
        return value != NULL && mapping_name_is_good(value);
    for (size_t i = 0; i < sizeof names / sizeof *names; i++) {
        if (strcmp(name, names[i]) == 0)
            return true;
    }
    for (const struct flag *f = send_table_flags + 1; f->name != NULL; f++) {
        if (strcmp(name, f->name) == 0)
            return true;
    }
    return false;
}

/* Makes --NAME or --NAME=VALUE of each line. `csv` and `json` put that option before the file. */
static int words_make(char *lines, char *path, char **argv)
{
    static char text[HEAD_BYTES + 4 * OPTIONS_MAX], send[] = "send", dry_run[] = "--dry-run";
    char *at = text, *input = NULL;
    int argc = 0;

    argv[argc++] = send;
    argv[argc++] = dry_run;
    for (unsigned i = 0; i < OPTIONS_MAX && lines != NULL; i++) {
        char *value = strsep(&lines, "\n"), *word = at;
        const char *name = strsep(&value, " ");

        at += 1 + sprintf(at, "--%s%s%s", name, value ? "=" : "", value ? value : "");
        if (value == NULL && (strcmp(name, "csv") == 0 || strcmp(name, "json") == 0))
            input = word;
        else if (is_passed_on(name, value))
            argv[argc++] = word;
    }
    if (input != NULL)
        argv[argc++] = input;
    argv[argc++] = path;
    argv[argc] = NULL;
    return argc;
}

static void send_try(int argc, char **argv)
{
    FILE *const out = stdout, *const err = stderr;
    char *said = NULL;
    size_t said_bytes = 0;

    stdout = fopen("/dev/null", "we");
    stderr = open_memstream(&said, &said_bytes);
    if (stdout == NULL || stderr == NULL)
        abort();
    const int rc = send_main(argc, argv);

    fclose(stdout);
    fclose(stderr);
    stdout = out;
    stderr = err;
    assert(rc == SEND_OK || ((rc == SEND_USAGE || rc == SEND_BAD_INPUT) && said_bytes > 0));
    free(said);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes)
{
    static bool has_folder;
    const uint8_t *end = memmem(data, bytes < HEAD_BYTES ? bytes : HEAD_BYTES, "\n\n", 2);
    char head[HEAD_BYTES], path[sizeof folder + 128], *argv[OPTIONS_MAX + 5], *lines = head;

    /* A Parquet file would be read by Python. */
    if (end == NULL || memmem(data, bytes, "\n\nPAR1", 6) == end)
        return 0;
    if (!has_folder && (mkdtemp(folder) == NULL || atexit(folder_remove) != 0))
        abort();
    has_folder = true;
    *(char *)mempcpy(head, data, (size_t)(end - data)) = '\0';
    const char *name = strsep(&lines, "\n");
    const size_t file_bytes = bytes - (size_t)(end + 2 - data);

    snprintf(path, sizeof path, "%s/%.120s", folder,
             *name == '\0' || *name == '.' || strchr(name, '/') != NULL ? "file" : name);
    const int fd = open(path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);

    if (fd < 0 || write(fd, end + 2, file_bytes) != (ssize_t)file_bytes || close(fd) < 0)
        abort();
    send_try(words_make(lines, path, argv), argv);
    unlink(path);
    return 0;
}
