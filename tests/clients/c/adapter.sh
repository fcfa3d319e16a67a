#!/usr/bin/env bash
# adapter.sh build|run|example PACKAGES OUT - builds or starts the adapter and the example, with libsluice in SLUICE_BIN.
set -euo pipefail
cd "$(dirname "$0")/../../.."
case $1 in
  build)
    flags=(-O2 -Wall -Wextra -Wno-unused-parameter ${WERROR:+-Werror})
    sluice=("${SLUICE_BIN:-build/release}/libsluice.a" -lprotobuf-nanopb -lssl -lcrypto -lpthread)
    gcc "${flags[@]}" -D_GNU_SOURCE -Iuserspace -Iuserspace/common -o "$3/adapter" tests/clients/c/adapter.c "${sluice[@]}" -ljansson -lsodium
    gcc "${flags[@]}" -Iuserspace/client -o "$3/example" deploy/examples/c/exactly_once.c "${sluice[@]}" -lsqlite3
    ;;
  run) exec "$3/adapter" ;;
  example) exec "$3/example" "${@:4}" ;;
  *) exit 2 ;;
esac
