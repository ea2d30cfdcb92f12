package replay

import "strings"

// Suppose that a Lua script reads a file on pve1, and then runs a command there. A resume must know that the command may have
// altered the file, whereas a command on pve2 is assumed not to. So the journal notes the subject of each call.

// Subject is what a call reads or changes. Most subjects are paths: "host/NAME", "host/NAME/FILE" or "guest/ID". The subject is
// empty for a call that no change can affect, such as a sleep.
type Subject string

// These subjects are not paths. Their values are stored in journals.
const (
	Anything     Subject = "*"
	Server       Subject = "server" // The call is an HTTP request.
	Notification Subject = "people" // The call sends a message or a report to people, which affects no read.
)

// mayAlter reports whether a change of s may alter the result of a read with the given subject.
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

// isIn reports whether the path s equals outer or lies below it.
func (s Subject) isIn(outer Subject) bool {
	rest, found := strings.CutPrefix(string(s), string(outer))
	return found && (rest == "" || rest[0] == '/')
}

// machine shortens a subject to its host or guest: "host/pve1/FILE" becomes "host/pve1".
func (s Subject) machine() Subject {
	parts := strings.SplitN(string(s), "/", 3)
	return Subject(strings.Join(parts[:min(len(parts), 2)], "/"))
}
