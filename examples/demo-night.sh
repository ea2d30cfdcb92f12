#!/usr/bin/env bash
# Demo for `make demo-night`: three controllers share a schedule, and one of them is killed while it upgrades a node.
# The script removes its files and processes, even after an interrupt or a failure.
set -eu
cd "$(dirname "$0")/.."

pxrun=$PWD/pxrun
site=examples/nightly-upgrade
work=$(mktemp -d)

# tree prints the IDs of a process and its descendants.
tree() {
  echo "$1"
  for child in $(pgrep -P "$1"); do tree "$child"; done
}

finish() {
  status=$?
  trap '' HUP INT TERM PIPE
  set +e
  exec >/dev/null 2>&1
  # shellcheck disable=SC2046 # a word for each process
  kill -9 $(for child in $(pgrep -P $$); do tree "$child"; done)
  wait
  as admin lab down
  rm -rf "$work"
  exit "$status"
}
trap finish EXIT
trap 'exit 129' HUP
trap 'exit 130' INT
trap 'exit 141' PIPE
trap 'exit 143' TERM

bold='' yellow='' plain=''
if [ -t 1 ] && [ -z "${NO_COLOR:-}" ]; then
  bold=$'\033[1;36m' yellow=$'\033[33m' plain=$'\033[0m'
fi
say() {
  sleep 2
  printf '\n%s%s%s\n' "$bold" "$*" "$plain"
}

# as runs pxrun as one of the controllers. Each controller has its own user and state folder.
as() { USER=$1 PXRUN_STATE_DIR=$work/$1 "$pxrun" "${@:2}" -i "$site"; }

show() {
  say "$1\$ pxrun ${*:2}"
  as "$@" --lab
}

# follow logs the output of a machine, and shows the lines that match a pattern.
follow() {
  while IFS= read -r line; do
    printf '%s\n' "$line" >>"$work/$1.log"
    if [[ $line =~ $2 ]]; then printf '%s%-7s │ %s%s\n' "${3:-}" "$1" "$line" "$plain"; fi
  done
}

# Show only these lines of a run, because the full plan is long.
progress='^(Plan:|Apply|Resume|Done|Stopped|✗|x |[^ ]+ pve. (\(|ok)|[a-z]+: pve.: (migrate|upgrade|reboot|restart|bring))'

# timer simulates the systemd timer of a controller.
timer() {
  while sleep 2; do as "$1" schedule tick --wait --lab || true; done 2>&1 | follow "$1" "$progress" &
  jobs -p %% >"$work/$1.pid"
  disown
}

# await repeats a command until it succeeds.
await() {
  local end=$((SECONDS + 300))
  until "$@"; do
    if ((SECONDS > end)); then
      echo "The demo timed out while waiting for: $*" >&2
      tail -n 20 "$work"/*.log >&2
      exit 1
    fi
    sleep 0.3
  done
}

ended() { sleep 1 && as admin schedule list --lab | grep -q '^  last'; }

say "One night of a scheduled upgrade. The nodes are simulated and work 10 times faster; the controllers are real pxrun processes."
"${GO:-go}" build -o "$work/inbox" ./tools/inbox
"$work/inbox" "$work/address" | follow message . "$yellow" &
await test -s "$work/address"
inbox=generic+http://$(cat "$work/address")
export PAGER_URL=$inbox/pager CHAT_URL=$inbox/chat PXRUN_VAR_soak=1s
sed -n '/^schedule/,/^secret/{/^secret/!p;}' "$site/site.hcl"

say "Setting up: three nodes with a guest each, and a new release in their repository."
{
  as admin lab up --detach --speed 10
  CHAT_URL=$inbox/discard as admin apply form --lab --auto-approve
  for n in 1 2 3; do as admin lab guest add --quiet "pve$n" "10$n" "name=web$n" memory=2048 disk=shared:8 running=1; done
  as admin lab updates add --quiet release
} >"$work/admin.log"
for machine in ctl1 ctl2 ctl3 laptop; do
  mkdir -m 700 "$work/$machine"
  ln -s "$work/admin/lab" "$work/$machine/lab"
done

say "The schedule is set to this minute. This script is the timer of three controllers. The first tick requests an approval."
PXRUN_VAR_cron=$(date -u '+%M %H * * *')
export PXRUN_VAR_cron
timer ctl1
await grep -qs 'needs an approval' "$work/message.log"
show admin schedule approve upgrade
say "All three controllers tick now. One of them starts the scheduled run."
timer ctl2
timer ctl3

installing() { victim=$(cd "$work" && grep -ls 'packages.*upgraded' ctl?.log); }
await installing
victim=${victim%.log}
# shellcheck disable=SC2046 # a word for each process
kill -9 $(tree "$(cat "$work/$victim.pid")") 2>/dev/null || true
say "kill -9: $victim was killed while it upgraded a node."
show laptop schedule list

say "Its lease lasts 120 s by the nodes' clocks. The demonstration skips 100 s of that wait by moving those clocks ahead."
as admin lab fault add --quiet time-skip --value 100s >/dev/null
await ended

say "In the morning, on a laptop that was not involved in the run:"
show laptop schedule list
show laptop runs
say "Messages to the pager: $(grep -c '^to pager' "$work/message.log")."
as laptop schedule list --lab | grep -q 'changed.*taken over'
