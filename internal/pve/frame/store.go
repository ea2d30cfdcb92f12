package frame

import (
	"fmt"

	"al.essio.dev/pkg/shellescape"
)

// workerKilledStatus tells a killed worker from a script that has used all its time.
const workerKilledStatus = 75

// Store returns shell text that writes the answers of some reads to a file on the node, for Stored. The text
// always succeeds, and takes at most twice the given time.
//
// The reads share workers. No controller completes them if one hangs, so the script then runs again unpacked. It gets a
// new file, because the hung process may survive and still write.
func Store(reads []Read, file string, seconds int) string {
	l := listing{reads: pmxcfsLast(reads), prelude: frameTitle, tail: frameTail + "\nexit 0\n", unbundled: true}
	packed := fmt.Sprintf("(\n%s) || exit %d", l.pack(), workerKilledStatus)
	file = shellescape.Quote(file)
	run := func(text string) string {
		return fmt.Sprintf("timeout -s KILL %d sh -c %s >%s 2>/dev/null", seconds, shellescape.Quote(text), file)
	}
	return fmt.Sprintf("%s || [ $? != %d ] || { rm -f %s; %s; } || :", run(packed), workerKilledStatus, file, run(Unbuffered(reads...)))
}
