package frame

import (
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/remote/transport"
)

// listing has the reads of a command, in the order of its script.
type listing struct {
	reads []Read
	// script is the text that was rendered from the reads.
	script string
	// prelude ends with the title, and tail begins after the last read. They include the text that a caller has put around script.
	prelude, tail string
	// unbundled makes pack read each file on its own.
	unbundled bool
}

// withReads returns a command that makes some reads instead of running its script.
func withReads(c transport.Command, reads []Read) transport.Command {
	c.Script = script(reads, buffer)
	c.Reads = listing{reads: pmxcfsLast(reads), script: c.Script}
	return c
}

// listingOf returns the reads of a command. ok is false if it has none, or if their script has been edited or replaced.
func listingOf(c transport.Command) (l listing, ok bool) {
	l, ok = c.Reads.(listing)
	before, after, intact := strings.Cut(c.Script, l.script)
	if !ok || !intact {
		return listing{}, false
	}
	l.prelude = before + frameTitle
	l.tail = bufferedTail + after
	return l, true
}

func pmxcfsLast(reads []Read) []Read {
	sorted := make([]Read, 0, len(reads))
	for _, pmxcfs := range []bool{false, true} {
		for _, r := range reads {
			if r.Pmxcfs == pmxcfs {
				sorted = append(sorted, r)
			}
		}
	}
	return sorted
}

// without leaves out the reads that have an answer.
func (l listing) without(answers map[string]Answer) listing {
	l.reads = slices.DeleteFunc(slices.Clone(l.reads), func(r Read) bool {
		_, answered := answers[r.Name]
		return answered
	})
	return l
}

// hasOnlyReads reports whether the script runs no command before or after its reads.
func (l listing) hasOnlyReads() bool { return l.prelude == frameTitle && l.tail == bufferedTail }
