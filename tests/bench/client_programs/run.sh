#!/usr/bin/env bash
# run.sh LANGUAGE TREE OUT - builds the language's program in the directory OUT, with the client of a source tree, and
# starts it. Each line of input is a JSON object with `op`, `address`, `name` and `count`. The response has `events_per_s`.
set -euo pipefail
here=$(dirname "$0") tree=$2 out=$3
case $1 in
  c)
    gcc -O2 -Wall -I"$tree/userspace" -o "$out/consume" "$here/consume.c" "${SLUICE_BIN:-$tree/build/release}/libsluice.a" \
      -ljansson -lsodium -lprotobuf-nanopb -lssl -lcrypto -lpthread
    exec "$out/consume"
    ;;
  python) PYTHONPATH=$tree/userspace/python exec /usr/bin/python3 -B "$here/feed.py" ;;
  typescript)
    cp "$here/consume.mjs" "$out"
    mkdir -p "$out/node_modules/@sluice"
    ln -s "$tree/userspace/typescript" "$out/node_modules/@sluice/client"
    exec node "$out/consume.mjs"
    ;;
  java)
    jars=("$tree"/build/clients/sluice-client-*[0-9].jar)
    classpath="${jars[-1]}:/usr/share/java/protobuf.jar:/usr/share/java/gson.jar"
    javac -proc:none -cp "$classpath" -d "$out" "$here/Consume.java"
    exec java -Xlog:disable -Xlog:all=warning:stderr -cp "$out:$classpath" Consume
    ;;
esac
