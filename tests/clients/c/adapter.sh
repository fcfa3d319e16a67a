#!/usr/bin/env bash
# adapter.sh build|run PACKAGES OUT - builds or starts the adapter of libsluice, with the library in SLUICE_BIN.
set -euo pipefail
cd "$(dirname "$0")/../../.."
case $1 in
  build)
    gcc -O2 -Wall -Wextra -Wno-unused-parameter ${WERROR:+-Werror} -D_GNU_SOURCE -Iuserspace -o "$3/adapter" \
      tests/clients/c/adapter.c "${SLUICE_BIN:-build/release}/libsluice.a" \
      -ljansson -lsodium -lprotobuf-nanopb -lssl -lcrypto -lpthread
    ;;
  run) exec "$3/adapter" ;;
  *) exit 2 ;;
esac
