package frame

import (
	"bytes"
	"fmt"
	"iter"
	"maps"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/forms"
)

// Answer is what one read printed, standard error included, and its exit status.
type Answer struct {
	Text []byte
	RC   int
}

// absent is the status of a read that is not in the answer. No program exits with it.
const absent = -1

const longestReason = 2 << 10

// Hung reports whether the read was ended by its time limit: a process that waits for a wedged pmxcfs, mostly.
func (a Answer) Hung() bool { return forms.TimedOut(a.RC) }

// Found is the text of a read of something that may be missing: nil without a reason if it is. why says that it is there, or
// may be, and could not be read: what rests on it is not known.
func (a Answer) Found() (text []byte, why string) {
	said := bytes.TrimSpace(a.Text)
	switch {
	case a.RC == 0:
		return a.Text, ""
	case a.RC == absent:
		return nil, "missing from the node's response"
	case a.RC == notUnderstood && len(said) > 0:
		return nil, string(said)
	case a.Hung():
		return nil, "no response within the time limit"
	case len(said) == 0 && a.RC == 1: // grep without a match, or a test that fails
		return nil, ""
	case len(said) == 0:
		return nil, fmt.Sprint("exit ", a.RC)
	case len(said) > longestReason: // what it had read before it failed
		return nil, fmt.Sprintf("exit %d after %d bytes of output", a.RC, len(a.Text))
	case bytes.Count(said, []byte("No such file or directory")) <= bytes.Count(said, []byte("\n")):
		return nil, string(said) // also if only one of several files is gone
	}
	return nil, ""
}

// Answers are the answers to the reads of a script, by name. It is no map, so that a read that is absent cannot pass for
// one that has succeeded and printed nothing.
type Answers struct {
	// Ahead is set even if Ask fails.
	Ahead Ahead

	byName map[string]Answer
	// corrected has the answers that parsers must not get as they were printed.
	corrected map[string]Answer
	unknown   forms.List
}

// Of puts single answers together.
func Of(byName map[string]Answer) Answers { return Answers{byName: byName} }

// With adds the answers of a later script. They replace those of the same name.
func (a Answers) With(later Answers) Answers {
	merged := Answers{Ahead: a.Ahead, byName: maps.Clone(a.byName), corrected: maps.Clone(a.corrected)}
	for name, answer := range later.byName {
		merged.byName[name] = answer
		merged.corrected[name] = later.Get(name)
	}
	stillUnknown := lists.Filter(a.unknown, func(u forms.Unread) bool { return !later.Has(u.Read) })
	merged.unknown = append(stillUnknown, later.unknown...)
	return merged
}

// Get returns the answer to a read. One that is absent or not understood has failed.
func (a Answers) Get(name string) Answer {
	if answer, ok := a.corrected[name]; ok {
		return answer
	}
	if answer, ok := a.byName[name]; ok {
		return answer
	}
	return Answer{RC: absent}
}

// Has reports whether the script has made a read.
func (a Answers) Has(name string) bool { return a.Get(name).RC != absent }

// All yields the answers as they were printed, in no order.
func (a Answers) All() iter.Seq2[string, Answer] { return maps.All(a.byName) }

// Text returns what a read has found. It is nil for a file that does not exist and for a read that failed: Missing and
// Unread tell these apart.
func (a Answers) Text(name string) []byte {
	text, _ := a.Get(name).Found()
	return text
}

// Missing says why one of some reads failed, or "".
func (a Answers) Missing(names ...string) string { return a.Unread(names...).Missing(names...) }

// Unread returns those of some reads that failed.
func (a Answers) Unread(names ...string) Unread {
	u := Unread{}
	for _, name := range names {
		if _, why := a.Get(name).Found(); why != "" {
			u[name] = why
		}
	}
	return u
}

// Unread says, by the name of a read, why it failed or made no sense: what rests on it is not known.
type Unread map[string]string

// Missing says why one of some reads failed, or "".
func (u Unread) Missing(names ...string) string {
	for _, name := range names {
		if why, bad := u[name]; bad {
			return fmt.Sprintf("reading %s failed: %s", name, why)
		}
	}
	return ""
}
