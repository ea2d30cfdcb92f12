package frame

import (
	"fmt"
	"slices"
	"strings"

	"al.essio.dev/pkg/shellescape"
)

// A worker that stops early reports the number of its next read as its exit status.
const (
	firstReadStatus = 150
	workerReads     = 100
	// finishedStatus is the exit status of a worker that has made all its reads.
	finishedStatus = firstReadStatus + workerReads
)

// packedHead defines c NAME SECONDS COMMAND…, which makes one read, and w SECONDS SCRIPT ARGUMENT…, which runs a worker
// until it has made all its reads. With LAUNCH=exec, the worker replaces the script's own shell.
//
// The script ends with the status of a read or worker that was killed. The connection then discards its shell, so that
// a surviving process cannot print into a later answer.
const packedHead = `N=; read -r N 2>/dev/null </proc/sys/kernel/random/uuid
[ -n "$N" ] || N=$(date +%s%N)
LC_ALL=C LAUNCH=; export LC_ALL
c() {
	printf '@@%s %s\n' "$N" "$1"; shift
	timeout -s KILL "$@" 2>&1 </dev/null; e=$?
	printf '\n@@%s rc %s\n' "$N" $e
	[ $e != 137 ] || exit $e
}
w() {
	t=$1 s=$2 e=150; shift 2
	while [ $e -ge 150 ] && [ $e -lt 250 ]; do
		$LAUNCH timeout -s KILL "$t" sh -c "$s" sh "$N" "$t" $e "$@" </dev/null; e=$?
	done
	[ $e = 250 ] || exit $e
}
{
printf '@@%s begin\n' "$N"
`

// workerHead starts a shell that makes many reads under one time limit. R NUMBER NAME TRIES COMMAND… makes one of them.
// A worker that has used a tenth of its time leaves the next read to a new worker, so that slow reads do not add up.
// A missing program is left to timeout, whose message callers know.
const workerHead = `N=$1 LIMIT=$2 FIRST=$3 FOLDER=$PWD LATE= SEEN=; shift 3
` + repeatable + listPresent + `R() {
	[ "$1" -ge "$FIRST" ] || return
	read -r UP _ </proc/uptime || exit 1
	[ "$UP" = "$SEEN" ] || yield_if_late "$1"
	READ=$2 TRIES=$3; shift 3
	printf '@@%s %s\n' "$N" "$READ"
	if "$@" 2>&1; then printf '\n@@%s rc 0\n' "$N"; else end_failed_read $? "$@"; fi
}
yield_if_late() {
	SEEN=$UP UP=$((${UP%.*} * 100 + 1${UP#*.}))
	[ $UP -le ${LATE:=$((UP + LIMIT * 10))} ] || exit $1
}
end_failed_read() {
	RC=$1; shift
	while :; do
		case $RC in
		127) case $1 in inline | sh | timeout) break ;; esac; set -- timeout --foreground $LIMIT "$@" ;;
		*) [ $TRIES -gt 1 ] && repeatable $RC "$@" || break; TRIES=$((TRIES - 1)) ;;
		esac
		printf '\n@@%s rc ` + repeated + `\n@@%s %s\n' "$N" "$N" "$READ"
		"$@" 2>&1; RC=$?
	done
	printf '\n@@%s rc %s\n' "$N" $RC
}
`

// pack returns a script with the same answers, in which reads with the same time limit share a worker.
func (l listing) pack() string {
	var b strings.Builder
	b.WriteString(l.prelude + packedHead)
	for reads := l.sortedByLimit(); len(reads) > 0; {
		n := 1
		for n < min(len(reads), workerReads) && reads[n].Seconds == reads[0].Seconds {
			n++
		}
		b.WriteString(l.packGroup(reads[:n], reads[n:]))
		reads = reads[n:]
	}
	b.WriteString(strings.Replace(l.tail, buffer, "", 1))
	return b.String()
}

// packGroup returns the statements that make some reads with the same time limit. later are the reads of the next groups.
func (l listing) packGroup(reads, later []Read) string {
	launch := l.execIfLast(later)
	first := reads[0]
	if len(reads) == 1 && !first.Pmxcfs && launch == "" {
		return first.line()
	}
	var bundled []Read
	if !l.unbundled {
		reads, bundled = bundleFiles(reads)
	}
	worker := fmt.Sprintf("w %d %s \"$@\"\n", first.Seconds, shellescape.Quote(workerScript(reads, bundled)))
	if skipped, ok := allSkipped(reads); ok {
		worker = skipped + " || " + worker
	}
	return launch + worker
}

// execIfLast returns the statement that lets the next worker replace the script's shell if no later read needs that shell.
// Such a worker leaves its late reads to another round trip. That would repeat any commands around the reads, so a script
// with such commands keeps its shell.
func (l listing) execIfLast(later []Read) string {
	skipped, ok := allSkipped(later)
	if !ok || !l.hasOnlyReads() {
		return ""
	}
	return "if " + skipped + "; then LAUNCH=exec; else LAUNCH=; fi\n"
}

// allSkipped returns a shell test that holds if none of the reads has to be made. ok is false if one is always made.
func allSkipped(reads []Read) (test string, ok bool) {
	tests := []string{"true"}
	for _, r := range reads {
		if r.condition() == "" {
			return "", false
		}
		tests = append(tests, "{ "+r.condition()+"false; }")
	}
	return strings.Join(tests, " && "), true
}

// sortedByLimit moves each read up to those with the same limit. The first read stays first.
//
// Reads of pmxcfs stay last, because the later ones are given up after one has hung. Only their first group moves up, if it
// can share the first worker.
func (l listing) sortedByLimit() []Read {
	firstPmxcfs := slices.IndexFunc(l.reads, func(r Read) bool { return r.Pmxcfs })
	rank := func(r Read) int {
		first := slices.IndexFunc(l.reads, func(o Read) bool { return o.Seconds == r.Seconds && o.Pmxcfs == r.Pmxcfs })
		if first == firstPmxcfs && r.Seconds == l.reads[0].Seconds {
			return 0
		}
		return first
	}
	return slices.SortedStableFunc(slices.Values(l.reads), func(a, b Read) int { return rank(a) - rank(b) })
}

func workerScript(reads, bundled []Read) string {
	var b strings.Builder
	b.WriteString(workerHead)
	for i, r := range reads {
		tries := 1
		if r.Pmxcfs {
			tries = 3
		}
		inlined := inlinedCommands.get(r.Command, inline)
		if strings.HasPrefix(r.Name, bundlePrefix) {
			inlined = inlineBundle(bundled)
		}
		fmt.Fprintf(&b, "%s%sR %d %s %d %s\n", inlined.definition, r.condition(), firstReadStatus+i, r.Name, tries, inlined.call)
	}
	fmt.Fprintln(&b, "exit", finishedStatus)
	return b.String()
}
