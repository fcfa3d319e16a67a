/*
 * parquet_text.c - see parquet_text.h.
 */
#include "cli/load/parquet_text.h"

#include <errno.h>
#include <fcntl.h>
#include <openssl/evp.h>
#include <spawn.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/text_fault.h"

#define EXIT_NO_PACKAGE 3

/* It first removes the current directory from the path, so that no file there gets executed. */
static const char program[] = "import sys\n"
                              "sys.path[:] = filter(None, sys.path)\n"
                              "try:\n"
                              "    from sluice._parquet import main\n"
                              "except ImportError:\n"
                              "    sys.exit(3)\n"
                              "main()\n";

bool parquet_is_file(int fd)
{
    char signature[4];

    return pread(fd, signature, sizeof signature, 0) == sizeof signature &&
           memcmp(signature, "PAR1", sizeof signature) == 0;
}

uint64_t parquet_digest(int fd)
{
    EVP_MD_CTX *sha = EVP_MD_CTX_new();
    uint8_t piece[65536], digest[EVP_MAX_MD_SIZE];
    bool is_good = sha != NULL && EVP_DigestInit_ex(sha, EVP_sha256(), NULL) == 1;
    ssize_t n = 1;
    uint64_t first = 0;

    for (off_t at = 0; is_good && n > 0; at += n) {
        n = pread(fd, piece, sizeof piece, at);
        is_good = n >= 0 && EVP_DigestUpdate(sha, piece, (size_t)n) == 1;
    }
    if (is_good && EVP_DigestFinal_ex(sha, digest, NULL) == 1)
        memcpy(&first, digest, sizeof first);
    EVP_MD_CTX_free(sha);
    return first;
}

uint64_t parquet_name_digest(const char *name)
{
    uint64_t digest[EVP_MAX_MD_SIZE / sizeof(uint64_t)];

    return EVP_Digest(name, strlen(name), (uint8_t *)digest, NULL, EVP_sha256(), NULL) == 1
               ? digest[0]
               : 0;
}

/* Returns the exit code of the conversion, or -1 if it was killed. */
static int python_run(int from, int to)
{
    const char *python = getenv("SLUICE_PYTHON") ?: "python3";
    char *const words[] = { (char *)python, (char *)"-c", (char *)program, NULL };
    posix_spawn_file_actions_t actions;
    int status = 0;
    pid_t pid;

    if (posix_spawn_file_actions_init(&actions) != 0)
        return -1;
    const int e = posix_spawn_file_actions_adddup2(&actions, from, STDIN_FILENO)
                      ?: posix_spawn_file_actions_adddup2(&actions, to, STDOUT_FILENO)
                      ?: posix_spawnp(&pid, python, &actions, NULL, words, environ);

    posix_spawn_file_actions_destroy(&actions);
    if (e != 0)
        return EXIT_NO_PACKAGE;
    while (waitpid(pid, &status, 0) < 0) {
        if (errno != EINTR)
            return -1;
    }
    return WIFEXITED(status) ? WEXITSTATUS(status) : -1;
}

static int text_make(int fd, char *error, size_t error_bytes)
{
    const char *folder = getenv("TMPDIR") ?: "/var/tmp";
    char *path = NULL;
    const int text =
        asprintf(&path, "%s/sluice-XXXXXX", folder) < 0 ? -1 : mkostemp(path, O_CLOEXEC);

    if (text < 0) {
        text_refuse(error, error_bytes, "needs a temporary file in %s ($TMPDIR): %s", folder,
                    strerror(errno));
        free(path);
        return -EINVAL;
    }
    unlink(path);
    free(path);
    const int code = python_run(fd, text);

    if (code == 0)
        return text;
    close(text);
    return text_refuse(error, error_bytes, "is a Parquet file, %s",
                       code == EXIT_NO_PACKAGE
                           ? "which needs Sluice's Python package and pyarrow. Install them for "
                             "python3, or name another interpreter in $SLUICE_PYTHON"
                           : "and cannot be converted");
}

int parquet_text_open(int fd, char *error, size_t error_bytes)
{
    static struct stat converted;
    static int text = -1;
    struct stat st;

    if (fstat(fd, &st) < 0)
        return text_refuse(error, error_bytes, "%s", strerror(errno));
    if (text < 0 || st.st_dev != converted.st_dev || st.st_ino != converted.st_ino) {
        if (text >= 0)
            close(text);
        converted = st;
        text = text_make(fd, error, error_bytes);
    }
    if (text < 0)
        return text;
    const int copy = lseek(text, 0, SEEK_SET) < 0 ? -1 : fcntl(text, F_DUPFD_CLOEXEC, 0);

    return copy >= 0 ? copy : text_refuse(error, error_bytes, "%s", strerror(errno));
}
