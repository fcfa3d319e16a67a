/*
 * page.c - see page.h. The assembler includes the files as they are.
 */
#include "serve/http/page.h"

#include <stdio.h>
#include <string.h>

/* clang-format off */
#define FILES(F) \
    F(index_html, "index.html") \
    F(address_js, "address.js") \
    F(candles_js, "candles.js") \
    F(changes_js, "changes.js") \
    F(depth_js, "depth.js") \
    F(elements_js, "elements.js") \
    F(format_js, "format.js") \
    F(live_bars_js, "live_bars.js") \
    F(main_js, "main.js") \
    F(metrics_js, "metrics.js") \
    F(names_js, "names.js") \
    F(periods_js, "periods.js") \
    F(plot_js, "plot.js") \
    F(requests_js, "requests.js") \
    F(style_css, "style.css") \
    F(uplot_iife_min_js, "uplot/uPlot.iife.min.js") \
    F(uplot_min_css, "uplot/uPlot.min.css") \
    F(view_js, "view.js") \
    F(alarms_js, "views/alarms.js") \
    F(archive_js, "views/archive.js") \
    F(audit_js, "views/audit.js") \
    F(cluster_js, "views/cluster.js") \
    F(coverage_js, "views/coverage.js") \
    F(dead_letters_js, "views/dead_letters.js") \
    F(events_js, "views/events.js") \
    F(execution_js, "views/execution.js") \
    F(gaps_js, "views/gaps.js") \
    F(overview_js, "views/overview.js") \
    F(refusals_js, "views/refusals.js") \
    F(rules_js, "views/rules.js") \
    F(settings_js, "views/settings.js") \
    F(subscriptions_js, "views/subscriptions.js") \
    F(symbols_js, "views/symbols.js") \
    F(why_js, "views/why.js")
/* clang-format on */

#define EMBED(name, path)                                                                          \
    __asm__(".pushsection .rodata\n"                                                               \
            ".global page_" #name ", page_" #name "_bytes\n"                                       \
            "page_" #name ": .incbin \"userspace/services/serve/http/page/" path "\"\n"            \
            "page_" #name "_end: .balign 8\n"                                                      \
            "page_" #name "_bytes: .quad page_" #name "_end - page_" #name "\n"                    \
            ".popsection\n");                                                                      \
    extern const char page_##name[];                                                               \
    extern const uint64_t page_##name##_bytes;
FILES(EMBED)

#define ROW(name, path) { "/page/" path, page_##name, &page_##name##_bytes },
static const struct {
    const char *path, *text;
    const uint64_t *bytes;
} files[] = { FILES(ROW) };

/* The browser loads nothing from other hosts, and runs no script in the page's text. */
static const char headers[] =
    "Content-Security-Policy: default-src 'none'; script-src 'self'; style-src 'self'; "
    "connect-src 'self'; img-src 'self' data:; base-uri 'none'; form-action 'none'; "
    "frame-ancestors 'none'\r\n"
    "Referrer-Policy: no-referrer\r\n";
static_assert(sizeof headers <= sizeof((struct http_access *)0)->headers, "fits");

static const char *media_type(const char *path)
{
    const char *ending = strrchr(path, '.');

    if (strcmp(ending, ".js") == 0)
        return "text/javascript; charset=utf-8";
    return strcmp(ending, ".css") == 0 ? "text/css; charset=utf-8" : "text/html; charset=utf-8";
}

void http_answer_page(struct http_answerer *a, struct http_connection *c)
{
    (void)a;
    snprintf(c->access.headers, sizeof c->access.headers, "%s", headers);
    for (size_t i = 0; i < sizeof files / sizeof files[0]; i++) {
        if (http_text_is(c->request.path, i == 0 ? "/" : files[i].path)) {
            http_answer(c, 200, media_type(files[i].path), files[i].text, *files[i].bytes);
            return;
        }
    }
    http_refuse(c, 404, "the web page has no such file");
}
