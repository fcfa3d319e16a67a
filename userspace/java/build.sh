#!/usr/bin/env bash
# build.sh OUTDIR - builds the Java client's jar, its sources jar and its POM. Needs a JDK, protoc and protobuf-java.
# PROTOBUF_JAR replaces Debian's protobuf-java, and must not be older than protoc.
set -euo pipefail
shopt -s globstar
mkdir -p "${1:?usage: build.sh OUTDIR}"
out=$(realpath "$1")
protobuf=$(realpath "${PROTOBUF_JAR:-/usr/share/java/protobuf.jar}")
cd "$(dirname "$0")"
version=$(sed -n 's|^  <version>\(.*\)</version>|\1|p' pom.xml)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
mkdir -p "$work"/{proto/sluice/v1,generated,classes/META-INF}

# Generate the messages in an internal package, so that a program can have its own classes in sluice.v1.
for name in event wire; do
  sed -e 's/^option java_package = .*/option java_package = "sluice.client.internal";/' \
    -e '/^option java_multiple_files/d' "../../proto/sluice/v1/$name.proto" >"$work/proto/sluice/v1/$name.proto"
done
protoc -I "$work/proto" --java_out="$work/generated" sluice/v1/{event,wire}.proto

javac -J-XX:+UseSerialGC -J-XX:TieredStopAtLevel=1 --release 17 -encoding UTF-8 -g -proc:none \
  -cp "$protobuf" -d "$work/classes" "$work"/generated/**/*.java src/**/*.java

cp ../../LICENSE "$work/classes/META-INF/"
printf 'Automatic-Module-Name: sluice.client\nImplementation-Version: %s\n' "$version" >"$work/manifest"
jar --create --file "$out/sluice-client-$version.jar" --manifest "$work/manifest" -C "$work/classes" .
jar --create --file "$out/sluice-client-$version-sources.jar" -C src .
cp pom.xml "$out/sluice-client-$version.pom"
