/*
 * abi_unversioned.c - the symbols without a suffix, which the headers of 0.1 to 0.6 all use.
 *
 * These headers have four layouts, and nothing in an object tells them apart. The library assumes
 * the layout of 0.4 and 0.5, which also lies within the structs of 0.6, and the linker says so.
 * This file is a separate member of the archive, so that other programs do not link it.
 */
#include "client/abi.h"

ABI_DEFINE(, &sluice_abi_0_4)

__attribute__((used, section(".gnu.warning.sluice_options_init"))) static const char warning[] =
    "libsluice assumes that this object was compiled with sluice.h of 0.4 or 0.5. Otherwise, "
    "compile it again, or see 'Objects compiled with an earlier sluice.h' in the upgrade notes";
