/*
 * file_loan.c - see file_loan.h.
 */
#include "cluster/node/file_loan.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/file.h"
#include "cluster/disk/tiers_private.h"
#include "cluster/node/node_call.h"
#include "cluster/node/packer.h"
#include "cluster/read/sealed.h"

#define ANSWER_NS (2 * NS_PER_S)    /* for a piece, once the one before it is there */
#define CALL_NS   (15 * NS_PER_S)   /* for a piece, from its request on */
#define QUEUE_NS  (400 * NS_PER_MS) /* beyond a round trip: other answers wait behind the pieces */
#define LENDS_NS  (60 * NS_PER_S)   /* after a request for a pack; a slow borrower needs so long */

static_assert(FILE_LOAN_PIECE_BYTES <= PEER_POST_MAX / 2, "a piece fits into a REPLY");
static_assert(FILE_LOAN_WINDOW_MAX <= MIN(PEER_CALLS_MAX, PEER_WORKS_MAX) / 2, "room for others");

/* --- the lender ------------------------------------------------------------------------------- */

struct lending {
    struct node_caller to;
    sluice_v1_FileRequest request;
    char dir[PATH_MAX];
    int result; /* the bytes in `piece`, or a negative errno */
    struct file_stamp stamp;
    uint8_t piece[];
};
static_assert(offsetof(struct lending, piece) ==
                  offsetof(struct lending, stamp) + sizeof(struct file_stamp),
              "the two are sent as one");

/* The job `index` will make the index of a segment that still has a file of its own. */
static int explain_absence(int dir, const sluice_v1_FileRequest *q)
{
    char name[SEALED_NAME_BYTES];

    sealed_index_name(q->epoch, q->first, name);
    strcpy(strrchr(name, '.'), ".seg");
    return file_exists(dir, name) ? -EAGAIN : -ENOENT;
}

static int read_index(struct lending *l, int dir)
{
    const sluice_v1_FileRequest *q = &l->request;
    char name[SEALED_NAME_BYTES];
    struct stat st;
    size_t bytes = 0;
    int e, file;

    sealed_index_name(q->epoch, q->first, name);
    file = openat(dir, name, O_RDONLY | O_CLOEXEC | O_NOFOLLOW);
    if (file < 0)
        return errno == ENOENT ? explain_absence(dir, q) : -errno;
    e = fstat(file, &st) < 0 ? -errno : 0;
    if (e == 0) {
        l->stamp = (struct file_stamp){ .bytes = (uint64_t)st.st_size,
                                        .inode = st.st_ino,
                                        .modified_ns = (uint64_t)st.st_mtim.tv_sec * NS_PER_S +
                                                       (uint64_t)st.st_mtim.tv_nsec };
        bytes = MIN(q->bytes, l->stamp.bytes - MIN(q->offset, l->stamp.bytes));
    }
    if (bytes > 0)
        e = file_read(file, l->piece, bytes, q->offset);
    close(file);
    return e ?: (int)bytes;
}

/* Replaces a range of records by the name of the first pack that ends within it. */
static int find_pack(struct disk *d, struct pack_name *range)
{
    struct segment_list list;
    int e = tiers_local_packs(&list, d) ?: -ENOENT;

    for (size_t i = 0; e == -ENOENT && i < list.packs; i++) {
        if (list.pack[i].last >= range->first && list.pack[i].last <= range->last) {
            *range = list.pack[i];
            e = 0;
        }
    }
    segment_list_fini(&list);
    return e;
}

static int read_pack(struct lending *l, struct disk *d)
{
    const sluice_v1_FileRequest *q = &l->request;
    struct pack_name name = { .first = q->first, .last = q->last, .id = q->id };
    struct pack_file f;
    int e = (q->bytes == 0 ? find_pack(d, &name) : 0) ?: pack_file_open(&f, d, &name);

    if (e < 0)
        return e;
    l->stamp = (struct file_stamp){ f.trailer.pack_bytes, .first = name.first, name.last, name.id };
    e = pack_file_read(&f, l->piece, q->bytes, q->offset);
    pack_file_close(&f);
    return e ?: (int)q->bytes;
}

/* These two run on a thread of libuv's pool. */
static void lend_index(void *arg)
{
    struct lending *l = arg;
    const int dir = open(l->dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);

    l->result = dir < 0 ? -errno : read_index(l, dir);
    if (dir >= 0)
        close(dir);
}

static void lend_pack(void *arg)
{
    struct lending *l = arg;
    struct disk *d;

    l->result = disk_real_open_beside(&d, l->dir);
    if (l->result < 0)
        return;
    l->result = read_pack(l, d);
    d->ops->fini(d);
}

static void on_lent(void *arg)
{
    struct lending *l = arg;

    assert(l->result <= (int)l->request.bytes);
    if (l->result < 0)
        node_refuse(&l->to, l->result, "the file cannot be read: %s", strerror(-l->result));
    else
        peers_reply(l->to.c->peers, &l->to.remote, 0, &l->stamp,
                    sizeof l->stamp + (size_t)l->result);
    free(l);
}

/* P1 of the design. With packs switched off, a new node gets none. */
static bool lends_packs(const struct node_caller *to)
{
    const struct cluster *c = to->c;

    if (c->log == NULL || c->repairing || c->fenced)
        node_refuse(to, -EAGAIN, "this node's log is not open");
    else if (!packer_is_on(c))
        node_refuse(to, -ENOENT, "log.packs is off");
    else
        return node_shares_epoch(to);
    return false;
}

void file_loan_answer(const struct node_caller *to, const sluice_v1_FileRequest *request)
{
    const bool is_pack = request->kind == sluice_v1_FileRequest_Kind_PACK;
    struct lending *l;
    int e;

    if (to->ask != NULL || !to->remote.member) {
        node_refuse(to, -EACCES, "only other members may ask for files");
        return;
    }
    if ((request->kind != sluice_v1_FileRequest_Kind_INDEX && !is_pack) ||
        request->bytes > FILE_LOAN_PIECE_BYTES) {
        node_refuse(to, -EOPNOTSUPP, "this node lends no such file, or no piece of that size");
        return;
    }
    /* Release 0.9 would report an index of a later version as damaged. */
    if (!is_pack && peers_lacking(to->c->peers, PEER_VERSION_CRASHES) != 0) {
        node_refuse(to, -EOPNOTSUPP, "no index is lent while a member runs the previous release");
        return;
    }
    if (is_pack && !lends_packs(to))
        return;
    if (is_pack)
        to->c->lends_until_ns = node_now_ns(to->c) + LENDS_NS;
    l = malloc(sizeof *l + request->bytes);
    if (l != NULL) {
        *l = (struct lending){ *to, *request, .result = 0 };
        l->request.last = request->bytes > 0 ? request->last : to->c->applied_index;
        snprintf(l->dir, sizeof l->dir, "%s/log", to->c->config.dir);
    }
    e = l != NULL ? peers_work(to->c->peers, is_pack ? lend_pack : lend_index, on_lent, l)
                  : -ENOMEM;
    if (e < 0) {
        node_refuse(to, e, "the file cannot be read now: %s", strerror(-e));
        free(l);
    }
}

/* --- the borrower ----------------------------------------------------------------------------- */

static int take_stamp(void *arg, const void *body, size_t bytes)
{
    struct file_loan *l = arg;

    if (bytes < sizeof l->stamp)
        return -EBADMSG;
    memcpy(&l->stamp, body, sizeof l->stamp);
    return 0;
}

static int take_piece(void *arg, const void *body, size_t bytes)
{
    const struct file_piece *p = arg;

    if (bytes < sizeof(struct file_stamp))
        return -EBADMSG;
    if (memcmp(&p->loan->stamp, body, sizeof(struct file_stamp)) != 0)
        return -ESTALE;
    if (bytes - sizeof(struct file_stamp) != p->bytes)
        return -EBADMSG;
    memcpy(p->data, (const uint8_t *)body + sizeof(struct file_stamp), p->bytes);
    return 0;
}

int file_loan_open(struct file_loan *l)
{
    sluice_v1_NodeRequest request = { .which_body = sluice_v1_NodeRequest_file_tag };
    const uint64_t asked_ns = node_now_ns(l->c);
    struct ask *a;
    int e;

    assert(l->pieces == 0 && l->window_max >= 1 && l->window_max <= FILE_LOAN_WINDOW_MAX);
    l->request.offset = l->request.bytes = 0;
    request.body.file = l->request;
    e = node_ask_begin(l->c, l->node, &request, ANSWER_NS, take_stamp, l, &a);
    e = e ?: node_ask_end(a, ANSWER_NS);
    l->trip_ns = node_now_ns(l->c) - asked_ns;
    l->piece_bytes = FILE_LOAN_PIECE_BYTES;
    return e;
}

static int ask_for_piece(struct file_loan *l)
{
    sluice_v1_NodeRequest request = { .which_body = sluice_v1_NodeRequest_file_tag,
                                      .body.file = l->request };
    sluice_v1_FileRequest *q = &request.body.file;
    struct file_piece *p = &l->piece[(l->first + l->pieces) % FILE_LOAN_WINDOW_MAX];
    int e;

    if (q->kind == sluice_v1_FileRequest_Kind_PACK) {
        q->first = l->stamp.first;
        q->last = l->stamp.last;
        q->id = l->stamp.id;
    }
    q->offset += l->asked_bytes;
    q->bytes = (uint32_t)MIN(l->stamp.bytes - q->offset, l->piece_bytes);
    *p = (struct file_piece){ l, NULL, malloc(q->bytes), q->bytes, node_now_ns(l->c) };
    e = p->data != NULL ? node_ask_begin(l->c, l->node, &request, CALL_NS, take_piece, p, &p->ask)
                        : -ENOMEM;
    if (e < 0) {
        free(p->data);
        return e;
    }
    l->pieces++;
    l->asked_bytes += p->bytes;
    return 0;
}

/* Ends the oldest request. ret_piece NULL: does not wait for it. */
static int end_piece(struct file_loan *l, void *ret_piece)
{
    const struct file_piece *p = &l->piece[l->first];
    const int e = node_ask_end(p->ask, ret_piece != NULL ? ANSWER_NS : 0);

    assert(l->pieces > 0 && l->asked_bytes >= p->bytes);
    if (e == 0 && ret_piece != NULL)
        memcpy(ret_piece, p->data, p->bytes);
    free(p->data);
    l->first = (l->first + 1) % FILE_LOAN_WINDOW_MAX;
    l->pieces--;
    l->asked_bytes -= p->bytes;
    return e;
}

void file_loan_close(struct file_loan *l)
{
    while (l->pieces > 0)
        (void)end_piece(l, NULL);
}

/* The window doubles in each round trip, until pieces have to wait: for the link, for a disk, or
 * for the caller's limit on its rate. */
int file_loan_next(struct file_loan *l, void *ret_piece)
{
    const struct file_piece *p = &l->piece[l->first];
    int e = 0;

    assert(ret_piece != NULL && l->request.offset < l->stamp.bytes);
    l->window = MIN(MAX(l->window, 1), l->window_max);
    while (e == 0 && l->pieces < l->window && l->request.offset + l->asked_bytes < l->stamp.bytes)
        e = ask_for_piece(l);
    e = e ?: end_piece(l, ret_piece);
    if (e < 0) {
        file_loan_close(l);
        l->window = 1;
        if (e == -EBUSY) /* the lender's queue is full */
            l->window_max = MAX(l->window_max / 8, 1);
        return e;
    }
    l->window =
        node_now_ns(l->c) <= p->asked_ns + l->trip_ns + QUEUE_NS ? l->window + 1 : l->window - 1;
    l->request.bytes = p->bytes;
    l->request.offset += p->bytes;
    return l->request.offset < l->stamp.bytes;
}
