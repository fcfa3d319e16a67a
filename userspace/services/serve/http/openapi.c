/*
 * openapi.c - see openapi.h. The assembler includes the file as it is.
 */
#include "serve/http/openapi.h"

__asm__(".pushsection .rodata\n"
        ".global openapi_json, openapi_json_bytes\n"
        "openapi_json: .incbin \"userspace/services/serve/http/openapi.json\"\n"
        "openapi_json_end: .balign 8\n"
        "openapi_json_bytes: .quad openapi_json_end - openapi_json\n"
        ".popsection\n");
