/*
 * deploy_folder.c - compares the wanted files with a folder, and writes the difference; see
 * deploy.h. Each file is replaced as a whole, so the next run completes one that was killed.
 */
#include <dirent.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/file.h"
#include "base/format_rest.h"
#include "cli/deploy/deploy.h"

const char *deploy_path(char ret[PATH_MAX], const char *format, ...)
{
    FORMAT_REST(ret, PATH_MAX, format);
    if (strlen(ret) == PATH_MAX - 1)
        exit(cli_error(CLI_USAGE, "a path is too long"));
    return ret;
}

void folder_fail(struct folder *f, const char *format, ...)
{
    char sentence[PATH_MAX];

    FORMAT_REST(sentence, sizeof sentence, format);
    if (f->rc == CLI_OK)
        f->rc = cli_error(CLI_REFUSED, "%s", sentence);
}

json_t *folder_read(struct folder *f, const char *name)
{
    static char buf[16 * DEPLOY_FILE_BYTES_MAX]; /* a manifest has the files of a region's hosts */
    const char *path = DEPLOY_PATH("%s/%s", f->path, name);
    const ssize_t bytes = file_load(AT_FDCWD, path, buf, sizeof buf);

    if (bytes >= 0 && bytes < (ssize_t)sizeof buf)
        return json_stringn_nocheck(buf, (size_t)bytes);
    if (bytes != -ENOENT)
        folder_fail(f, "%s: %s", path, strerror(bytes < 0 ? (int)-bytes : EFBIG));
    return NULL;
}

void folder_want(struct folder *f, const char *name, json_t *content)
{
    if (json_object_get(f->files, name) != NULL)
        folder_fail(f, "two files would have the name %s", name);
    if (json_object_set_new(f->files, name, content) < 0)
        folder_fail(f, "%s cannot be made", name);
}

static bool read_key(const char *line, size_t bytes, char id[80], char key[80])
{
    char copy[512];

    snprintf(copy, sizeof copy, "%.*s", (int)bytes, line);
    return sscanf(copy + (strncmp(copy, "\ufeff", 3) == 0 ? 3 : 0), "%79s %79s", id, key) == 2 &&
           id[0] != '#';
}

void folder_check_keys(struct folder *f, const char *name, const char *keys, const char *retired)
{
    json_auto_t *old = folder_read(f, name);
    char id[2][80], key[2][80];
    bool retires_last = false;
    size_t bytes[2];

    EACH_LINE (was, bytes[0], json_string_value(old) ?: "") {
        bool stays;

        if (!read_key(was, bytes[0], id[0], key[0]))
            continue;
        stays = retires_last = strcmp(id[0], retired ?: "") == 0;
        EACH_LINE (is, bytes[1], keys) {
            stays = stays || (read_key(is, bytes[1], id[1], key[1]) && strcmp(id[0], id[1]) == 0 &&
                              strcasecmp(key[0], key[1]) == 0);
        }
        if (!stays)
            folder_fail(f,
                        "the key %s of %s/%s would be lost, and with it the events that it has "
                        "encrypted: put it into secrets/keys, or give --retire-key if `sluice log "
                        "keys` lists it nowhere",
                        id[0], f->path, name);
    }
    if (retires_last)
        folder_fail(f, "the key %s still encrypts: first install keys that end with another one",
                    retired);
}

int folder_make_parents(const struct folder *f, char *path)
{
    int e = 0;

    for (char *slash = path; e == 0 && (slash = strchr(slash + 1, '/')) != NULL; *slash = '/') {
        *slash = '\0';
        if (mkdir(path, f->readers != 0 || f->is_public ? 0755 : 0700) == 0)
            e = file_sync_path(AT_FDCWD, DEPLOY_PATH("%s/..", path));
    }
    return e;
}

static int set_access(const struct folder *f, const char *path)
{
    if (f->readers != 0 && chown(path, 0, f->readers) < 0)
        return -errno;
    return chmod(path, f->is_public ? 0644 : f->readers != 0 ? 0640 : 0600) < 0 ? -errno : 0;
}

void folder_write_file(struct folder *f, const char *name, const json_t *content)
{
    json_auto_t *old = folder_read(f, name);
    const bool differs = !json_equal(old, content);
    const char *next = DEPLOY_PATH("%s/%s~", f->path, name);
    char path[PATH_MAX];
    int e;

    if (differs)
        json_object_set_new(f->changes, name, json_string(old != NULL ? "changed" : "new"));
    if (f->is_dry || f->rc != CLI_OK)
        return;
    deploy_path(path, "%s/%s", f->path, name);
    e = folder_make_parents(f, path);
    if (e == 0 && differs)
        e = file_replace(AT_FDCWD, DEPLOY_PATH("%s~", next), next, json_string_value(content),
                         json_string_length(content), false);
    if (e == 0) /* a node must never find a file that it may not read */
        e = set_access(f, differs ? next : path);
    if (e == 0 && differs)
        e = file_rename_durably(AT_FDCWD, next, path);
    if (e < 0)
        folder_fail(f, "%s cannot be written: %s", path, strerror(-e));
}

static void prune(struct folder *f, const char *list)
{
    size_t bytes;

    EACH_LINE (line, bytes, list) {
        const char *name = DEPLOY_PATH("%.*s", (int)bytes, line);
        char path[PATH_MAX];

        if (f->rc != CLI_OK || json_object_get(f->files, name) != NULL ||
            strstr(DEPLOY_PATH("/%s", name), "/../") != NULL)
            continue;
        json_object_set_new(f->changes, name, json_string("removed"));
        if (f->is_dry)
            continue;
        if (unlink(deploy_path(path, "%s/%s", f->path, name)) < 0 && errno != ENOENT)
            folder_fail(f, "%s cannot be removed: %s", path, strerror(errno));
        *strrchr(path, '/') = '\0';
        (void)rmdir(path); /* if that was its last file */
    }
}

void folder_write(struct folder *f)
{
    json_auto_t *before = folder_read(f, DEPLOY_WRITTEN);
    json_auto_t *list = json_pack("{s[]}", "files");
    const char *name;
    json_t *content;

    json_object_foreach (f->files, name, content)
        json_array_append_new(json_object_get(list, "files"), json_pack("{ss}", "file", name));
    folder_want(f, DEPLOY_WRITTEN,
                deploy_fill(DEPLOY_WRITTEN "\n<<#files>><<file>>\n<</files>>", NULL, list));
    json_object_foreach (f->files, name, content) {
        if (strcmp(name, DEPLOY_WRITTEN) == 0) /* the last one, so nothing needs the old files */
            prune(f, json_string_value(before) ?: "");
        folder_write_file(f, name, content);
    }
    json_object_del(f->changes, DEPLOY_WRITTEN);
}

/* Prints the lines that `a` has more often than `b`. */
static void print_surplus(char sign, const char *a, const char *b)
{
    json_auto_t *left = json_object();
    size_t bytes;

    for (int step = 1; step >= -1; step -= 2) {
        EACH_LINE (line, bytes, step > 0 ? b : a) {
            const json_int_t n = json_integer_value(json_object_getn(left, line, bytes)) + step;
            const bool is_secret = memmem(line, bytes, "token:", 6) != NULL ||
                                   memmem(line, bytes, "secret_", 7) != NULL;

            json_object_setn_new_nocheck(left, line, bytes, json_integer(n));
            if (n < 0)
                printf("  %c %.*s%s\n", sign, (int)(is_secret ? strcspn(line, ":\n") : bytes), line,
                       is_secret ? ": ..." : "");
        }
    }
}

void folder_print(struct folder *f)
{
    static const char shown[] = " sluiced.yaml identities.yaml profile.yaml prometheus.yml "
                                "inventory.yaml compose.yaml ";
    const char *name;
    json_t *change;

    json_object_foreach (f->changes, name, change) {
        json_auto_t *old = f->is_dry ? folder_read(f, name) : NULL;
        const char *text = deploy_text(f->files, name);

        printf("%-8s %s/%s\n", json_string_value(change), f->path, name);
        if (old != NULL && text != NULL && strstr(shown, DEPLOY_PATH(" %s ", basename(name)))) {
            print_surplus('-', json_string_value(old), text);
            print_surplus('+', text, json_string_value(old));
        }
    }
    if (json_object_size(f->changes) == 0)
        printf("%s is up to date.\n", f->path);
}

bool folder_is_empty(const char *path)
{
    DIR *d = opendir(path);
    bool is_empty = d != NULL || errno == ENOENT;

    for (const struct dirent *e; d != NULL && (e = readdir(d)) != NULL;)
        is_empty &= e->d_name[0] == '.' || strcmp(e->d_name, "lost+found") == 0;
    if (d != NULL)
        closedir(d);
    return is_empty;
}
