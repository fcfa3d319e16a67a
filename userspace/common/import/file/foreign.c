/*
 * foreign.c - the signatures of files that are neither tables nor JSON.
 */
#include "import/file/foreign.h"

#include <stdint.h>
#include <string.h>

#define PYTHON(read)                                                                               \
    ", which this command does not read; load it with the Python package: client.send(" read ")"
#define PIPED(command) "; unpack it into a pipe: " command " FILE | sluice send -"
#define WORKBOOK       "is a workbook, which Sluice does not read; save each sheet as CSV"

#define SIGNATURE(at, text, what)                                                                  \
    {                                                                                              \
        at, sizeof(text) - 1, text, what                                                           \
    }

static const struct {
    size_t at, bytes;
    const char *text, *what;
} signatures[] = {
    SIGNATURE(0, "PAR1",
              "is a Parquet file"
              ", which `sluice send FILE` reads only unpacked and by its name"),
    SIGNATURE(0, "ARROW1\0",
              "is an Arrow (Feather) file" PYTHON("pyarrow.feather.read_table(FILE)")),
    SIGNATURE(0, "FEA1", "is a Feather file" PYTHON("pyarrow.feather.read_table(FILE)")),
    SIGNATURE(0, "\xff\xff\xff\xff",
              "is an Arrow stream" PYTHON("pyarrow.ipc.open_stream(FILE).read_all()")),
    SIGNATURE(0, "\x89HDF", "is an HDF5 file" PYTHON("pandas.read_hdf(FILE)")),
    SIGNATURE(0, "Obj\1", "is an Avro file" PYTHON("polars.read_avro(FILE)")),
    SIGNATURE(0, "\x93NUMPY", "is a NumPy array" PYTHON("pandas.DataFrame(numpy.load(FILE))")),
    SIGNATURE(0, "SQLite format 3",
              "is an SQLite database; export a table with sqlite3 -csv -header"),
    SIGNATURE(8, "DUCK\x40", "is a DuckDB database; export a table with COPY ... TO 'FILE.csv'"),
    SIGNATURE(0, "\xd0\xcf\x11\xe0", WORKBOOK),
    SIGNATURE(0, "%PDF-", "is a PDF document; ask its author for the table as CSV"),
    SIGNATURE(0,
              "\xfd"
              "7zXZ",
              "is compressed by xz" PIPED("xzcat")),
    SIGNATURE(0, "\x5d\0\0",
              "is compressed by LZMA, as Dukascopy's binary .bi5 files are; export "
              "these as CSV, and unpack others with lzcat"),
    SIGNATURE(4, "1AY&SY", "is compressed by bzip2" PIPED("bzcat")),
    SIGNATURE(0, "\x04\x22\x4d\x18", "is compressed by LZ4" PIPED("lz4cat")),
    SIGNATURE(0, "\x1f\x9d", "is compressed by compress" PIPED("zcat")),
    SIGNATURE(0, "7z\xbc\xaf", "is a 7z archive; unpack it with 7z x FILE, and send its files"),
    SIGNATURE(0, "Rar!\x1a", "is a RAR archive; unpack it with unrar x FILE, and send its files"),
    SIGNATURE(257, "ustar\0", "is a tar archive; unpack it with tar xf FILE, and send its files"),
    SIGNATURE(257, "ustar  \0", "is a tar archive; unpack it with tar xf FILE, and send its files"),
};

const char *foreign_by_signature(const void *head, size_t bytes)
{
    for (size_t i = 0; i < sizeof signatures / sizeof *signatures; i++) {
        if (bytes >= signatures[i].at + signatures[i].bytes &&
            memcmp((const char *)head + signatures[i].at, signatures[i].text,
                   signatures[i].bytes) == 0)
            return signatures[i].what;
    }
    return NULL;
}

static bool begins(const char *text, size_t bytes, const char *word)
{
    return bytes >= strlen(word) && strncasecmp(text, word, strlen(word)) == 0;
}

/* A FIX message may follow the time stamp of a log, but is not in a cell or a JSON text. */
static bool is_fix(const char *text, size_t bytes)
{
    const char *tag = memmem(text, bytes < 128 ? bytes : 128, "8=FIX", 5);

    return tag != NULL && memchr(text, '\n', (size_t)(tag - text)) == NULL &&
           memchr(text, '"', (size_t)(tag - text)) == NULL;
}

const char *foreign_by_text(const char *text, size_t bytes)
{
    const size_t look = bytes < 1024 ? bytes : 1024;
    size_t controls = 0;

    if (is_fix(text, bytes))
        return "is a log of FIX messages, which Sluice does not read; write its executions or "
               "market data as CSV or JSON lines with a FIX library, and send that";
    if (begins(text, bytes, "<!doctype html") || begins(text, bytes, "<html"))
        return "is a web page: perhaps the download has failed, or needs a login";
    if (begins(text, bytes, "<?xml"))
        return "is XML, which Sluice does not read; if it is a workbook, save each sheet as CSV";
    if (begins(text, bytes, "version https://git-lfs"))
        return "is a pointer of Git LFS; git lfs pull fetches the file itself";
    for (size_t i = 0; i < look; i++)
        controls += (uint8_t)text[i] < '\t' || ((uint8_t)text[i] > '\r' && (uint8_t)text[i] < 26);
    return controls > 1 && controls > look / 32
               ? "is binary data of a kind that Sluice does not know; convert it to CSV or JSON"
               : NULL;
}

const char *foreign_by_member(const char *name)
{
    static const char *const parts[] = { "[Content_Types].xml", "_rels/",   "xl/",
                                         "docProps/",           "mimetype", "Index/Document.iwa" };

    for (size_t i = 0; i < sizeof parts / sizeof *parts; i++) {
        if (strncmp(name, parts[i], strlen(parts[i])) == 0)
            return WORKBOOK;
    }
    return NULL;
}
