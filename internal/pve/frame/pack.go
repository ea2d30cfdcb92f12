package frame

import (
	_ "embed"
	"fmt"
	"slices"
	"strings"

	"al.essio.dev/pkg/shellescape"
	"github.com/pxrun/pxrun/internal/base/memo"
	"github.com/pxrun/pxrun/internal/base/shellfile"
)

// A worker that stops early reports the number of its next read as its exit status.
const (
	firstReadStatus = 150
	workerReads     = 100
	// finishedStatus is the exit status of a worker that has made all its reads.
	finishedStatus = firstReadStatus + workerReads
)

// A run sends the same few scripts hundreds of times.
var (
	inlinedCommands = memo.Of[inlined]{Limit: 256}
	packedScripts   = memo.Of[string]{Limit: 256}
)

// packedHead defines c NAME SECONDS COMMAND…, which makes one read, and w SECONDS SCRIPT ARGUMENT…, which runs a worker
// until it has made all its reads. With LAUNCH=exec, the worker replaces the script's own shell.
//
// The script ends with the status of a read or worker that was killed. The connection then discards its shell, so that
// a surviving process cannot print into a later answer.
var packedHead = packedHeadFile + `{
printf '@@%s begin\n' "$N"
`

//go:embed packed_head.sh
var packedHeadFile string

// workerHead starts a shell that makes many reads under one time limit. R NUMBER NAME TRIES COMMAND… makes one of them.
// A worker that has used a tenth of its time leaves the next read to a new worker, so that slow reads do not add up.
// A missing program is left to timeout, whose message callers know.
var workerHead = `N=$1 LIMIT=$2 FIRST=$3 FOLDER=$PWD LATE= SEEN=; shift 3
` + repeatable + listPresent + shellfile.Fill(workerFile, "repeated", repeated) + "\n"

//go:embed worker.sh
var workerFile string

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
		inlined := inlinedCommands.Get(r.Command, inline)
		if strings.HasPrefix(r.Name, bundlePrefix) {
			inlined = inlineBundle(bundled)
		}
		fmt.Fprintf(&b, "%s%sR %d %s %d %s\n", inlined.definition, r.condition(), firstReadStatus+i, r.Name, tries, inlined.call)
	}
	fmt.Fprintln(&b, "exit", finishedStatus)
	return b.String()
}
