package frame

import (
	"fmt"
	"slices"
	"strings"

	"al.essio.dev/pkg/shellescape"
)

// interrupted is the name of the last answer of a packed script whose worker was killed. The later reads were not made.
const interrupted = "-interrupted"

// workerReads limits a worker, which reports the number of its next read as an exit status from 150 to 249.
const workerReads = 100

// packedHead defines c as frameHead does, and w SECONDS SCRIPT ARGUMENT…, which runs a worker until it has made all its reads.
const packedHead = `N=; read -r N 2>/dev/null </proc/sys/kernel/random/uuid
[ -n "$N" ] || N=$(date +%s%N)
LC_ALL=C; export LC_ALL
` + singleRead + `w() {
	t=$1 s=$2 e=150; shift 2
	while [ $e -ge 150 ] && [ $e -lt 250 ]; do timeout -s KILL "$t" sh -c "$s" sh "$N" "$t" $e "$@" </dev/null; e=$?; done
	case $e in 250) return ;; 137) e=124 ;; esac
	printf '\n@@%s rc %s\n@@%s ` + interrupted + `\n\n@@%s rc 0\n@@%s end\n' "$N" $e "$N" "$N" "$N"
	exit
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
		b.WriteString(l.packGroup(reads[:n]))
		reads = reads[n:]
	}
	b.WriteString(l.tail)
	return b.String()
}

// packGroup returns the statement that makes some reads with the same time limit.
func (l listing) packGroup(reads []listedRead) string {
	first := reads[0]
	if len(reads) == 1 && !first.Pmxcfs {
		return first.condition + first.line()
	}
	if !l.unbundled {
		reads = bundleFiles(reads)
	}
	return fmt.Sprintf("%sw %d %s \"$@\"\n", commonCondition(reads), first.Seconds, shellescape.Quote(workerScript(reads)))
}

// commonCondition returns the condition under which all reads are skipped, so that they need no worker.
func commonCondition(reads []listedRead) string {
	var tests []string
	for _, r := range reads {
		if r.condition == "" {
			return ""
		}
		tests = append(tests, "{ "+r.condition+"false; }")
	}
	return strings.Join(tests, " && ") + " || "
}

// sortedByLimit moves each read up to those with the same limit. The first read stays first.
//
// Reads of pmxcfs stay last, because the later ones are given up after one has hung. Only their first group moves up, if it
// can share the first worker.
func (l listing) sortedByLimit() []listedRead {
	firstPmxcfs := slices.IndexFunc(l.reads, func(r listedRead) bool { return r.Pmxcfs })
	rank := func(r listedRead) int {
		first := slices.IndexFunc(l.reads, func(o listedRead) bool { return o.Seconds == r.Seconds && o.Pmxcfs == r.Pmxcfs })
		if first == firstPmxcfs && r.Seconds == l.reads[0].Seconds {
			return 0
		}
		return first
	}
	return slices.SortedStableFunc(slices.Values(l.reads), func(a, b listedRead) int { return rank(a) - rank(b) })
}

func workerScript(reads []listedRead) string {
	var b strings.Builder
	b.WriteString(workerHead)
	for i, r := range reads {
		tries := 1
		if r.Pmxcfs {
			tries = 3
		}
		inlined := inlinedCommands.get(r.Command, inline)
		if r.bundled != nil {
			inlined = inlineBundle(r.bundled)
		}
		fmt.Fprintf(&b, "%s%sR %d %s %d %s\n", inlined.definition, r.condition, 150+i, r.Name, tries, inlined.call)
	}
	b.WriteString("exit 250\n")
	return b.String()
}
