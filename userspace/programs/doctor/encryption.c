/*
 * encryption.c - is the data directory encrypted at rest? Sluice does not encrypt its hot segments,
 * so they rely on fscrypt, or on dm-crypt somewhere below the file system.
 *
 * In sysfs, a device lists those that it is made of in `slaves`, and a partition is a directory in
 * its disk's. cryptsetup begins the uuid of its devices with "CRYPT-" and their type.
 */
#include <dirent.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>

#include "base/file.h"
#include "doctor/checks.h"

#define DEPTH_MAX 16u

static bool is_dm_crypt(const char *device)
{
    static const char *const only_checks[] = { "CRYPT-VERITY", "CRYPT-INTEGRITY", "CRYPT-SUBDEV" };
    char path[PATH_MAX], uuid[160];

    snprintf(path, sizeof path, "%.4000s/dm/uuid", device);
    if (!file_read_line(path, uuid, sizeof uuid))
        return false;
    for (size_t i = 0; i < sizeof only_checks / sizeof *only_checks; i++) {
        if (strncmp(uuid, only_checks[i], strlen(only_checks[i])) == 0)
            return false;
    }
    return strncmp(uuid, "CRYPT-", 6) == 0;
}

static bool is_encrypted(const char *device, unsigned depth);

/* A mirror with one plain half is not encrypted. */
static bool all_are_encrypted(const char *list, unsigned depth)
{
    DIR *dir = opendir(list);
    const struct dirent *e;
    char path[PATH_MAX];
    unsigned all = 0, encrypted = 0;

    while (dir != NULL && (e = readdir(dir)) != NULL) {
        if (e->d_name[0] == '.')
            continue;
        snprintf(path, sizeof path, "%.3800s/%s", list, e->d_name);
        all++;
        encrypted += is_encrypted(path, depth + 1);
    }
    if (dir != NULL)
        closedir(dir);
    return all > 0 && encrypted == all;
}

static bool is_encrypted(const char *device, unsigned depth)
{
    char path[PATH_MAX];

    if (depth > DEPTH_MAX || is_dm_crypt(device))
        return depth <= DEPTH_MAX;
    snprintf(path, sizeof path, "%.4000s/partition", device);
    if (access(path, F_OK) == 0) {
        snprintf(path, sizeof path, "%.4000s/..", device);
        return is_encrypted(path, depth + 1);
    }
    snprintf(path, sizeof path, "%.4000s/slaves", device);
    return all_are_encrypted(path, depth);
}

/* btrfs gives its files a device number that no block device has. Its mount names one of its
 * devices, and sysfs lists them all. */
static bool find_btrfs(const char *sys, const char *source, char ret[PATH_MAX])
{
    const char *name = source != NULL ? strrchr(source, '/') : NULL;
    const struct dirent *e;
    char path[PATH_MAX];
    bool is_found = false;
    DIR *dir;

    snprintf(path, sizeof path, "%s/fs/btrfs", sys);
    dir = name != NULL ? opendir(path) : NULL;
    while (dir != NULL && !is_found && (e = readdir(dir)) != NULL) {
        snprintf(ret, PATH_MAX, "%s/fs/btrfs/%s/devices", sys, e->d_name);
        snprintf(path, sizeof path, "%.3800s%.200s", ret, name);
        is_found = access(path, F_OK) == 0;
    }
    if (dir != NULL)
        closedir(dir);
    return is_found;
}

void doctor_judge_encryption(struct doctor *d, const char *sys, const struct doctor_mount *m)
{
    const bool has_keys =
        d->config->encryption.keys_file[0] != '\0' || d->config->encryption.keys_command[0] != '\0';
    char path[PATH_MAX];
    bool is_block, is_known;

    snprintf(path, sizeof path, "%s/dev/block/%u:%u", sys, major(m->device), minor(m->device));
    is_block = access(path, F_OK) == 0;
    is_known = is_block || find_btrfs(sys, m->source, path);
    if (m->fscrypt ||
        (is_known && (is_block ? is_encrypted(path, 0) : all_are_encrypted(path, 0)))) {
        doctor_say(d, DOCTOR_GOOD, "encryption", "%s is encrypted by %s", m->directory,
                   m->fscrypt ? "fscrypt" : "dm-crypt");
        return;
    }
    doctor_say(d, has_keys ? DOCTOR_NOTE : DOCTOR_GOOD, "encryption",
               is_known ? "%s is not encrypted by dm-crypt or fscrypt%s"
                        : "%s is on no block device that can be seen here, so its encryption is "
                          "not known%s",
               m->directory, has_keys ? "" : "; the configuration has no keys either");
    if (has_keys) {
        doctor_cost(d, "packs are encrypted, but whoever gets the disk can read the newest events, "
                       "unless the disk or its provider encrypts them");
        doctor_mend(d, "put data.dir on a LUKS device, as docs/operate/encryption.md shows");
    }
}

/* The source of a mount follows " - " and its type. */
static char *find_source(uint64_t mount, char ret[PATH_MAX])
{
    FILE *f = fopen("/proc/self/mountinfo", "re");
    char line[2 * PATH_MAX], source[256] = "";

    while (f != NULL && source[0] == '\0' && fgets(line, sizeof line, f) != NULL) {
        const char *rest = strstr(line, " - ");

        if (rest != NULL && strtoull(line, NULL, 10) == mount)
            (void)sscanf(rest, " - %*s %255s", source);
    }
    if (f != NULL)
        fclose(f);
    return source[0] == '/' ? realpath(source, ret) : NULL;
}

void doctor_encryption(struct doctor *d, const char *directory)
{
    char source[PATH_MAX];
    struct statx st;

    if (statx(AT_FDCWD, directory, 0, STATX_MNT_ID, &st) < 0)
        return;
    doctor_judge_encryption(
        d, "/sys",
        &(struct doctor_mount){ directory, makedev(st.stx_dev_major, st.stx_dev_minor),
                                find_source(st.stx_mnt_id, source),
                                (st.stx_attributes & STATX_ATTR_ENCRYPTED) != 0 });
}
