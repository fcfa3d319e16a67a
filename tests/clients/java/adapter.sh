#!/usr/bin/env bash
# adapter.sh build|run|example PACKAGES OUT [ARGUMENT...] - the Java adapter; see tests/clients/README.md.
set -euo pipefail
jars=("$2"/sluice-client-*[0-9].jar)
classpath="${jars[-1]}:/usr/share/java/protobuf.jar:/usr/share/java/gson.jar"
flags=(-XX:+UseSerialGC -XX:TieredStopAtLevel=1 -Xms16m -Xmx256m)

if [ "$1" = build ]; then
  exec javac "${flags[@]/#/-J}" -proc:none -cp "$classpath" -d "$3" "$(dirname "$0")"/{Adapter,JournalMember}.java \
    "$(dirname "$0")/../../../deploy/examples/java/ExactlyOnce.java"
fi
[ -z "${SLUICE_BENCH:-}" ] || flags=()
main=Adapter
[ "$1" != example ] || main=ExactlyOnce
exec java -Xlog:disable -Xlog:all=warning:stderr "${flags[@]}" -cp "$3:$classpath" "$main" "${@:4}"
