#!/usr/bin/env bash
# test_help.sh - what is made of the tables of --help: man pages without a word of warning, and the completion of
# command lines, also in a shell.
. "$(dirname "$0")/../rigs/lib.sh"

exits 0 sluice --complete ''
mapfile -t commands < <(grep -v '^help$' "$work/out")
[ ${#commands[@]} -gt 15 ] || fail "only ${#commands[@]} commands: ${commands[*]}"

# --- man pages -------------------------------------------------------------------------------------

# page NAME ARGUMENT...: writes a page; troff has nothing to say about it.
page() {
  exits 0 sluice --man "${@:2}"
  cp "$work/out" "$work/$1.1"
  head -n 3 "$work/$1.1" | grep -qF "${1//-/\\-} \\- " || fail "$1 has no line for whatis"
  exits 0 groff -man -Tutf8 -ww "$work/$1.1"
  [ ! -s "$work/err" ] || fail "groff warns of $1: $(cat "$work/err")"
}
page sluice
for c in "${commands[@]}"; do
  page "sluice-$c" "$c"
  grep -q "$c" "$work/sluice.1" || fail "sluice(1) does not list $c"
  # Every option of --help is in the page.
  exits 0 sluice "$c" --help
  grep -oE '^  (--[a-z0-9-]+)' "$work/out" | while read -r option; do
    grep -qF -- "${option//-/\\-}" "$work/sluice-$c.1" || fail "sluice-$c(1) lacks $option"
  done
done
exits 2 sluice --man nonsense
# The daemon's page is written by hand. It has every option, too.
exits 0 "$bin/sluiced" --help
mapfile -t options < <(grep -oE -- '--[a-z-]+  ' "$work/out" | tr -d ' ')
[ ${#options[@]} -gt 1 ] || fail 'sluiced --help has no options'
for option in "${options[@]}"; do
  grep -qF -- "${option//-/\\-}" "$root/deploy/man/sluiced.8" || fail "sluiced(8) lacks $option"
done
done_with "man pages of ${#commands[@]} commands"

# --- subcommands -----------------------------------------------------------------------------------

exits 0 sluice --help
says '^Set up:'
for words in 'cluster --to 2 --help failover' 'cluster --man status failover --help' 'cluster --to=2 failover --help'; do
  read -ra line <<<"$words"
  exits 0 sluice "${line[@]}"
  says '^sluice cluster failover --to'
done
exits 2 sluice cluster --back failover
says '^Try: sluice cluster failover --help'
exits 2 sluice xdp policy nonsense
says "there is no 'xdp policy nonsense': get, set"
# Earlier releases accepted these options, which have no effect.
exits 3 sluice cluster --yes transfer --socket "$work/none"
exits 3 sluice config get --dry-run --socket "$work/none"
exits 3 sluice audit keys --key unused --socket "$work/none"
XDG_STATE_HOME=$work exits 0 sluice replay --quiet list
exits 0 sluice help xdp policy suggest
expect "$(grep -oE '^  --(from|hex|json)' "$work/out" | xargs)" '--from --json' 'the options of a subcommand'
for words in 'cluster failover' 'cluster resume' 'replay resume' 'gaps list' 'xdp policy promote'; do
  exits 2 sluice "${words##* }"
  says "'sluice $words'"
done
done_with 'each subcommand has its help, and is found without its command'

# --- completion ------------------------------------------------------------------------------------

# completes "WORD ..." "CANDIDATE ...": the last word may be incomplete.
completes() {
  local -a words
  read -ra words <<<"$1"
  [[ $1 != *' ' ]] || words+=('')
  exits 0 sluice --complete "${words[@]}"
  expect "$(sort "$work/out" | xargs)" "$2" "what completes '$1'"
}
completes sta status
completes 'help sta' status
completes '--' '--help --version'
completes 'config ' 'check get history set show'
completes 'config --json s' 'set show'
completes 'config --file x s' 'set show'
completes 'xdp policy ' 'discard get promote set suggest test'
completes 'xdp policy set ' 'limit source'
completes 'cluster r' 'reconcile rejoin remove replace resume'
completes 'xdp ' 'policy status top'
completes 'cluster upgrade ' finish
completes 'cluster failover --f' --force
completes 'status --j' --json
completes 'status --socket ' ''
completes 'send --other-columns ' 'keep skip'
completes 'collect --durability ' 'quorum region'
completes 'restore --from ' ''
completes 'nonsense ' ''
completes 'get ' ''

# As bash asks.
PATH=$bin:$PATH
# shellcheck source=deploy/completion/sluice.bash
. "$root/deploy/completion/sluice.bash"
COMP_WORDS=(sluice cluster sw) COMP_CWORD=2
_sluice sluice sw cluster
expect "${COMPREPLY[*]}" switchover 'the completion in bash'
complete -p sluice | grep -q 'default.*_sluice' || fail 'files are not completed'
exits 0 zsh -n "$root/deploy/completion/sluice.zsh"
done_with 'completion of commands, words, options and values'
