/*
 * loan_files.c - the index files of runs with loans. The job writes them into the node's real
 * directory, while the segments lie on the disk in memory (beside.c). The calls that look from one
 * to the other are led here.
 */
#include "tests/sim/loans.h"

#include <dirent.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/file.h"
#include "tests/lib/test_disk.h"

#define FILE_PAGES_MAX 1024u

int loan_files_dir(const struct sim_node *n)
{
    static int dirs[NODES + 1];
    int *dir = &dirs[number_of(n)];

    if (*dir == 0 && (*dir = open(n->log_dir, O_RDONLY | O_DIRECTORY)) < 0)
        violation("cannot open %s", n->log_dir);
    return *dir;
}

static bool ends_with(const char *name, const char *end)
{
    return strcmp(strchrnul(name, '.'), end) == 0;
}

static int is_index(const struct dirent *f) { return ends_with(f->d_name, ".idx"); }

int loan_files_list(const struct sim_node *n, int (*each)(void *arg, const char *name), void *arg)
{
    struct dirent **files = NULL;
    const int count = loans_are_in(sim.seed) ? scandir(n->log_dir, &files, is_index, alphasort) : 0;
    int e = 0;

    for (int i = 0; i < count; i++) {
        e = e ?: each(arg, files[i]->d_name);
        free(files[i]);
    }
    free(files);
    return e;
}

static int lose(void *arg, const char *name)
{
    return chance(30) ? file_remove(loan_files_dir(sim.current), name) : 0;
}

void loan_files_lose(const struct sim_node *n)
{
    assert(n == sim.current);
    (void)loan_files_list(n, lose, NULL);
}

WRAP(file_exists);
bool __wrap_file_exists(int dir, const char *name)
{
    if (loans_are_in(sim.seed) && ends_with(name, ".seg"))
        return test_disk_bytes(sim.current->disk, name, NULL) != NULL;
    return __real_file_exists(dir, name);
}

WRAP(segment_index_remove);
int __wrap_segment_index_remove(const struct segment *s, struct disk *d)
{
    const int e = __real_segment_index_remove(s, d);
    char name[SEGMENT_NAME_BYTES];

    if (e < 0 || !loans_are_in(sim.seed))
        return e;
    segment_index_name(s, name);
    if (unlinkat(loan_files_dir(sim.current), name, 0) < 0)
        return 0;
    if (sim.current->c != NULL && sim.current->c->fenced)
        loans_reach(LOAN_PATH_INDEX_CUT);
    return 1;
}

/* --- wrong files ------------------------------------------------------------------------------ */

/* Gives the index other scores, and a header that says why. All checksums are valid afterwards. */
static void rewrite(struct index_page *page, enum wrong_file kind)
{
    struct index_header h;

    memcpy(&h, page->data, sizeof h);
    if (kind == FILE_OF_OLD_FORMAT)
        h.version--;
    else if (kind == FILE_OF_OTHER_HISTORY)
        h.digest[draw(SHA256_BYTES)] ^= 1;
    else
        h.risk_origin = h.next;
    memcpy(page->data, &h, sizeof h);
    for (uint32_t i = 0; i < h.section[SECTION_SCORES].pages; i++)
        page[h.section[SECTION_SCORES].page + i].data[0] ^= 1;
    for (uint32_t i = 0; i < h.pages; i++)
        page[i].crc = index_page_crc(&page[i], index_seed(h.digest), i);
}

bool loan_files_forge(int dir, const char *from, const char *to, enum wrong_file kind)
{
    static struct index_page pages[FILE_PAGES_MAX];
    ssize_t bytes = file_load(dir, from, pages, sizeof pages);

    if (bytes <= 0)
        return false;
    assert(bytes < (ssize_t)sizeof pages && kind > FILE_MISSING);
    if (kind == FILE_DAMAGED)
        ((uint8_t *)pages)[draw((uint64_t)bytes)] ^= (uint8_t)(1u << draw(8));
    else if (kind == FILE_SHORT)
        bytes = (ssize_t)draw((uint64_t)bytes / INDEX_PAGE_BYTES) * INDEX_PAGE_BYTES;
    else
        rewrite(pages, kind);
    if (file_replace(dir, "forging", to, pages, (size_t)bytes, false) < 0)
        violation("cannot write %s", to);
    return true;
}
