#!/bin/bash
# What takes long: whole upgrades with mixes of faults that nobody has seen yet, the tests of every package, most with the race detector, all chains of kills
# among them, fuzzing, and a build for macOS. `make soak` calls it.
#
#   tools/soak.sh        everything: 3,000 mixes, 2,000 updates, all cuts of a run, 50 years, 1,000 drawn sites, 5,000 runbooks, 100,000 Lua programs, all mutants, all packages, a minute for each fuzz target. It takes hours.
#   tools/soak.sh 30m    a seventh of the time each for mixes, bad updates, cuts and drawn sites, then years, recoveries, runbooks, Lua programs, mutants, tests in a new order each time, then fuzz targets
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
  env "$@" || failures+=("${*@Q}")
}

# docs/guides/install.md offers macOS.
run $plain GOOS=darwin GOARCH=arm64 "$go" build -o /dev/null .

# With -C instead of a package, go test also shows the output of a test that passes: the use of each exception.
first=$((RANDOM * 32768 + RANDOM + 1000))
if [[ -n $total ]]; then
  run $plain "$go" test -vet=off -timeout 0 ./test/rolling -run TestScenarioMixes -first $first -for $((total / 7))s
  run $plain "$go" test -C test/rolling -vet=off -timeout 0 -run TestScenarioBadUpdates -first $first -for $((total / 7))s
  # All stories run at once: one that waits for a processor would begin when the time is over.
  run $plain "$go" test -vet=off -timeout 0 -parallel 8 ./test/night -run TestScenarioCutAnywhere -seed $first -for $((total / 7))s
  run $plain "$go" test -vet=off -timeout 0 ./test/night -run TestScenarioYear -seed $first -years 1000 -for $((total / 20))s
  run $plain "$go" test -vet=off -timeout 0 ./test/kinds -run TestDrawnSites -seed $first -for $((total / 7))s
  run $plain "$go" test -vet=off -timeout 0 ./test/kinds -run TestScenarioRoundTrip -seed $first -for $((total / 10))s
  run $plain "$go" test -vet=off -timeout 0 ./test/programs -run TestScenarioGeneratedPrograms -seed $first -programs 100000 -for $((total / 20))s
else
  run $plain "$go" test -vet=off -timeout 0 ./test/rolling -run TestScenarioMixes -first $first -mixes 3000
  run $plain "$go" test -C test/rolling -vet=off -timeout 0 -run TestScenarioBadUpdates -first $first -mixes 2000
  run $plain "$go" test -vet=off -timeout 0 ./test/night -run TestScenarioCutAnywhere -seed $first
  run $plain "$go" test -vet=off -timeout 0 ./test/night -run TestScenarioYear -seed $first -years 50
  run $plain "$go" test -vet=off -timeout 0 ./test/kinds -run TestDrawnSites -seed $first -draws 1000
  run $plain "$go" test -vet=off -timeout 0 ./test/kinds -run TestScenarioRoundTrip -seed $first -trips 100
  run $plain "$go" test -vet=off -timeout 0 ./test/programs -run TestScenarioGeneratedPrograms -seed $first -programs 5000
  run $plain "$go" test -vet=off -timeout 0 ./test/programs -run TestScenarioDisturbedResumes -seed $first -disturbed 500
  run $plain "$go" test -vet=off -timeout 0 ./test/failures -seed $first -clusters 500
fi
# Five programs for each second take a few percent of the time.
run $plain "$go" test -vet=off -timeout 0 ./lua -run ProgramsAgreeWithLua -seed $first -programs $((${total:-20000} * 5))

# Without a limit all safeguards are removed in turn, and with one those of a drawn topic.
topics=()
[[ -z $total ]] || topics=("$(basename "$(shuf -e -n 1 tools/mutants/safeguards/*.txt)" .txt)")
run $plain "$go" run ./tools/mutants "${topics[@]}"

# tests FOLDER: a pattern for each test of a package. Each script of the tests that only run scripts has its own.
tests() {
  local name script
  local -A scripts=([TestScripts]=testdata/script [TestScenarios]=testdata/scenario [TestKinds]=testdata)
  for name in $(env $plain "$go" test -vet=off -list . "$1" | grep -E '^(Test|Fuzz|Example)'); do
    if [[ -v scripts[$name] ]]; then
      for script in "$1/${scripts[$name]}"/*.txtar; do echo "^$name\$/^$(basename "$script" .txtar)\$"; done
    elif [[ ! $name =~ ^TestScenario(Mixes|BadUpdates|CutAnywhere.*|Year.*|RoundTrip|GeneratedPrograms)$ ]]; then # they have had their time
      echo "^$name\$"
    fi
  done
}

# parts lists a package and a pattern of tests on each line. A large package would take more than all the time, so its
# tests come eight at a time.
parts() {
  local package
  for package in $("$go" list -f '{{if or .TestGoFiles .XTestGoFiles}}{{.ImportPath}}{{end}}' ./...); do
    package=.${package#"$module"}
    case $package in
      ./cli | ./test/kinds | ./test/rolling | ./test/night | ./test/programs)
        tests "$package" | shuf | xargs -n 8 | tr ' ' '|' | sed "s#^#$package #" | grep -v ' $' || return
        ;;
      *) echo "$package ." ;;
    esac
  done
}

module=$("$go" list -m) begun=0
all=$(parts | shuf) || failures+=("$go test -list . ./...")
while read -r -u 3 package pattern; do
  ((begun < 3)) || left 83 || break # the drawn stories may have used their time
  begun=$((begun + 1))
  # Upgrades in bubbles of time are too much for the race detector. tuning.mk says why it gets one processor.
  if [[ $package != ./test/rolling && $package != ./test/night ]]; then
    run "$go" test -race -cpu 1 -vet=off -timeout 0 -parallel 4 "$package" -run "$pattern"
  fi
  if [[ $package == ./test/rolling || $package == ./test/night || $pattern =~ TwoRoundTrips|AtADistance ]]; then
    run $plain "$go" test -vet=off -timeout 0 "$package" -run "$pattern"
  fi
done 3<<<"$all"
echo "== $begun of $(wc -l <<<"$all") groups of tests had their turn"

fuzzed=0
while read -r folder target; do
  ((fuzzed < 3)) || left 100 || break # a long test may have used their time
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
