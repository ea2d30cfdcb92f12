package replay

import "strings"

// The journal notes what each call of a Lua script reads or changes. A resume compares these subjects to tell whether
// the run's own changes may have altered the result of an earlier read.

// Subject is what a call reads or changes: "host/NAME", "host/NAME/FILE", "guest/ID", or one of the constants.
type Subject string

// The subjects without a name. A read without a Subject may always be made again.
const (
	Anything Subject = "*"
	// Server is the subject of an HTTP request. Notification is the subject of a message or a report, which affects no read.
	Server       Subject = "server"
	Notification Subject = "people"
)

// mayAlter reports whether a change of s may alter the answer to a read.
func (s Subject) mayAlter(read Subject) bool {
	switch {
	case s == Notification || read == "":
		return false
	case s == Anything || read == Anything:
		return true
	case read.isIn("guest") && s.isIn("host"): // a command on a host can change any guest
		return true
	}
	return s.isIn(read) || read.isIn(s)
}

func (s Subject) isIn(outer Subject) bool {
	rest, found := strings.CutPrefix(string(s), string(outer))
	return found && (rest == "" || rest[0] == '/')
}

// machine is the host or guest of a subject.
func (s Subject) machine() Subject {
	parts := strings.SplitN(string(s), "/", 3)
	return Subject(strings.Join(parts[:min(len(parts), 2)], "/"))
}
