#!/usr/bin/env bash
# try.sh - leaves a node of `sluice dev` running with sample data, and prints its console's address. `make try` runs it.
#
#   try.sh DIRECTORY_OF_THE_PROGRAMS [OPTION of sluice dev...]
#
# If the profile `dev` has a running cluster already, the script only prints its address.
set -euo pipefail

programs=$(realpath -- "$1")
sluice=$programs/sluice
shift

if state=$("$sluice" dev status --profile dev --json 2>/dev/null); then
  echo "A cluster of sluice dev is running already."
else
  # The node gets a session of its own and none of our files, so that it outlives the terminal, and a pipe of ours ends.
  errors=$(mktemp)
  trap 'cat "$errors" >&2; rm "$errors"; [ -z "${unfinished-}" ] || kill "$unfinished" 2>/dev/null' EXIT
  exec 3< <(exec setsid "$sluice" dev --json --outlive-parent "$@" </dev/null 2>"$errors")
  unfinished=$!
  read -r state <&3
  "$sluice" send --generate 10000 --quiet --profile dev >/dev/null
  echo "A node is running with 10000 sample events. To stop it and delete its data: kill $unfinished"
  unfinished=''
fi

[[ $state =~ \"console\":\ ?\"([^\"]+) ]]
cat <<END

Console:  ${BASH_REMATCH[1]}

To use the command line:
  export PATH=$(printf %q "$programs"):\$PATH SLUICE_PROFILE=dev
  sluice query --group-by symbol --limit 5
END
