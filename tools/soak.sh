#!/bin/bash
# What takes long: whole upgrades with mixes of faults that nobody has seen yet, the tests of every package, most with the race detector, all chains of kills
# among them, and fuzzing. `make soak` calls it.
#
#   tools/soak.sh        everything: 3,000 mixes, all cuts of a run, 1,000 drawn sites, all packages, a minute for each fuzz target. It takes hours.
#   tools/soak.sh 30m    a sixth of the time each for mixes, cuts and drawn sites, then packages in a new order each time, then fuzz targets
#
# A part that has begun is finished. What failed is listed at the end, with the command that repeats it.
set -uo pipefail
cd "$(dirname "$0")/.." || exit

go=${GO:-go} plain=${PLAIN:-CGO_ENABLED=0} failures=()

seconds() {
  case $1 in
    *h) echo $((${1%h} * 3600)) ;;
    *m) echo $((${1%m} * 60)) ;;
    *) echo "${1%s}" ;;
  esac
}
total=
if [[ -n ${1:-} ]]; then
  [[ $1 =~ ^[1-9][0-9]*[hms]?$ ]] || { echo "soak: $1 is not a duration: use 30m, 2h or 90s" >&2; exit 2; }
  total=$(seconds "$1")
fi

# left PERCENT: whether less than that part of the time is over.
left() { [[ -z $total ]] || ((SECONDS * 100 < total * $1)); }

# run WORD...: runs a command, and keeps it for the end if it fails.
run() {
  echo "== $*"
  env "$@" || failures+=("$*")
}

first=$((RANDOM * 32768 + RANDOM + 1000))
if [[ -n $total ]]; then
  run $plain "$go" test -vet=off -timeout 0 ./test/rolling -run TestScenarioMixes -first $first -for $((total / 6))s
  run $plain "$go" test -vet=off -timeout 0 ./test/night -run TestScenarioCutAnywhere -seed $first -for $((total / 6))s
  run $plain "$go" test -vet=off -timeout 0 ./test/kinds -run TestDrawnSites -seed $first -for $((total / 6))s
else
  run $plain "$go" test -vet=off -timeout 0 ./test/rolling -run TestScenarioMixes -first $first -mixes 3000
  run $plain "$go" test -vet=off -timeout 0 ./test/night -run TestScenarioCutAnywhere -seed $first
  run $plain "$go" test -vet=off -timeout 0 ./test/kinds -run TestDrawnSites -seed $first -draws 1000
fi

# Upgrades in bubbles of time are too much for the race detector: those tests run without it. The Makefile says why it gets one processor.
begun=0 packages=$("$go" list ./... | shuf)
for package in $packages; do
  left 83 || break
  begun=$((begun + 1))
  case $package in
    */test/rolling | */test/night) run $plain "$go" test -vet=off -timeout 0 "$package" -skip 'TestScenarioMixes|TestScenarioCutAnywhere' ;;
    */cli)
      run "$go" test -race -cpu 1 -vet=off -timeout 0 -parallel 4 "$package"
      run $plain "$go" test -vet=off -timeout 0 "$package" -run 'TwoRoundTrips|AtADistance'
      ;;
    *) run "$go" test -race -cpu 1 -vet=off -timeout 0 -parallel 4 "$package" ;;
  esac
done
echo "== $begun of $(wc -w <<<"$packages") packages had their turn"

fuzzed=0
while read -r folder target; do
  ((fuzzed < 3)) || left 100 || break # a long package may have used their time
  fuzzed=$((fuzzed + 1))
  run $plain "$go" test -run '^$' -fuzz "^$target\$" -fuzztime "$([[ -n $total ]] && echo 20s || echo 60s)" "./$folder"
done < <(git grep -o '^func Fuzz[A-Za-z0-9]*' -- '*_test.go' | sed -E 's#/[^/]+_test\.go:func # #' | shuf)
echo "== $fuzzed fuzz targets had their turn"

if ((${#failures[@]} > 0)); then
  printf '\nsoak: %d parts failed. Again:\n' ${#failures[@]}
  printf '  %s\n' "${failures[@]}"
  exit 1
fi
echo "soak: nothing failed"
