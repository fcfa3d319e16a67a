#!/usr/bin/env bash
# libraries.sh - lists what the build needs, and what is found of it. The Makefile has the list (`make libraries`).
#
#   libraries.sh NEED...
#
# A NEED is a package of pkg-config (NAME, or NAME=VERSION for exactly that version), a library that pkg-config may not
# know (header:NAME:FILE), a tool (program:NAME), or a further compiler (compiler:NAME). $CC is the compiler with its
# flags, and $PKG_CONFIG is pkg-config.
# Exit: 0 all is found; 1 not, and one message on stderr names all that is missing.
set -euo pipefail

read -ra cc <<<"${CC:-gcc}"
pkg_config=${PKG_CONFIG:-pkg-config}
missing=()
found() { printf '  %-18s %s\n' "$1" "$2"; }
lacks() { found "$1" "MISSING${2:+ ($2)}"; missing+=("$1${2:+ ($2)}"); }

for need in "compiler:${cc[0]}" "program:$pkg_config" "$@"; do
  IFS=':=' read -r first second third <<<"$need"
  case $first in
    program)
      if command -v "$second" >/dev/null; then found "${second##*/}" found; else lacks "$second"; fi ;;
    compiler)
      if printf '#if __GNUC__ < 16 && __clang_major__ < 22\n#error\n#endif\n' | "$second" -E -x c - >/dev/null 2>&1; then
        found "${second##*/}" "$("$second" -dumpversion)"
      else
        if [[ $second == *clang* ]]; then lacks "$second" "22 or newer"; else lacks "$second" "16 or newer"; fi
      fi ;;
    header)
      if "${cc[@]}" -E -include "$third" -x c /dev/null >/dev/null 2>&1; then found "$second" found; else lacks "$second" "$third"; fi ;;
    *)
      if ! version=$("$pkg_config" --modversion "$first" 2>/dev/null); then
        lacks "$first" "${second:+exactly $second}"
      elif [ "$version" != "${second:-$version}" ]; then
        lacks "$first" "exactly $second, not $version"
      else
        found "$first" "$version"
      fi ;;
  esac
done
[ ${#missing[@]} -gt 0 ] || exit 0
printf -v names '%s, ' "${missing[@]}"
printf 'Sluice cannot be built without: %s.\nOn Debian and Ubuntu, run deploy/deps.sh build. For other systems, see docs/operate/install.md.\n' \
  "${names%, }" >&2
exit 1
