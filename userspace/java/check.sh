#!/usr/bin/env bash
# check.sh - lints the Java client with its tests and examples, checks its Javadoc, and runs its unit tests.
set -euo pipefail
shopt -s globstar
cd "$(dirname "$0")/../.."
export LC_ALL=C.UTF-8 # a test uses a file name that is not ASCII
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
flags=(-XX:+UseSerialGC -XX:TieredStopAtLevel=1)
sources=(userspace/java/src/**/*.java tests/clients/java/**/*.java deploy/examples/java/*.java)
libraries=$(printf '/usr/share/java/%s.jar:' protobuf gson junit-jupiter-{api,engine} opentest4j picocli \
  apiguardian-api junit-platform-{commons,console,engine,launcher,reporting})

JAVA_ARGS="${flags[*]}" checkstyle -c userspace/java/checkstyle.xml "${sources[@]}"

# The jar supplies the generated messages, which are exempt from the warnings.
userspace/java/build.sh "$work"
jars=("$work"/sluice-client-*[0-9].jar)
javac "${flags[@]/#/-J}" -proc:none -Werror -Xlint:all,-path -Xdoclint:all,-missing \
  -cp "$libraries${jars[0]}" -d "$work/classes" "${sources[@]}"

timeout 300 java "${flags[@]}" -ea -Djava.util.logging.config.file=/dev/null -cp "$work/classes:$libraries${jars[0]}" \
  org.junit.platform.console.ConsoleLauncher --scan-classpath "$work/classes" --fail-if-no-tests --disable-banner \
  --details summary --config junit.jupiter.execution.timeout.default=60s \
  --config junit.jupiter.execution.timeout.thread.mode.default=SEPARATE_THREAD
