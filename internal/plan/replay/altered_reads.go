package replay

import "strings"

// A resume executes a Lua script again from its first line. This file decides which recorded reads must then return
// their recorded result ("answer"), because the run itself has changed the data since. For example, a script reads a
// setting, overwrites it, and restores it at the end. Repeating the read would give the script its own temporary value
// instead of the original one.
//
// The type past holds the journal entries of the run's earlier processes, and a pastCall is one call among them.

// Subject is what a call reads or changes: "host/NAME", "host/NAME/FILE", "guest/ID", or one of the constants.
type Subject string

// The subjects without a name. A read without a Subject may always be made again.
const (
	Anything Subject = "*"
	// Server is the subject of an HTTP request. People is the subject of a message or a report, which affects no read.
	Server Subject = "server"
	People Subject = "people"
)

// alters reports whether a change of s may alter the answer to a read.
func (s Subject) alters(read Subject) bool {
	switch {
	case s == People || read == "":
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

// isAltered reports whether the run has begun a change, after a read, that may alter its answer.
func (p *past) isAltered(read *pastCall) bool {
	for subject, last := range p.lastChange {
		if last > read.position && subject.alters(read.On) {
			return true
		}
	}
	return false
}

// keepsAnswer reports whether a read returns its recorded result even though the code around it starts over.
func (p *past) keepsAnswer(read *pastCall) bool {
	if read.Kind != Read || read.afresh { // afresh: a resume has decided to read the data again in any case
		return false
	}
	// A poll waits for a new value, so it has no original value to preserve.
	return p.isAltered(read) && !p.repeatsEarlierPoll(read)
}

// isSameCallAs reports whether the entry has the scope, the function and the arguments of c. A key is "DIGEST#COUNT".
func (e Entry) isSameCallAs(c *pastCall) bool {
	return e.Scope == c.Scope && strings.HasPrefix(e.Key, c.address().digest()+"#")
}

// isRepeatedLater reports whether a read is repeated in a loop: directly, or after a pause.
func (p *past) isRepeatedLater(read *pastCall) bool {
	direct, paused := true, false
	for _, e := range p.entries[read.position+1:] {
		if e.Scope != read.Scope || e.Kind != Read {
			continue
		}
		if e.isSameCallAs(read) {
			return direct || paused
		}
		direct = false
		paused = paused || e.isPause()
	}
	return false
}

// repeatsEarlierPoll reports whether a read repeats an earlier one after a pause, with no change between them.
func (p *past) repeatsEarlierPoll(read *pastCall) bool {
	paused := false
	for i := read.position - 1; i >= 0 && p.entries[i].Kind != Change; i-- {
		e := p.entries[i]
		if paused && e.isSameCallAs(read) {
			return true
		}
		paused = paused || e.isPause()
	}
	return false
}

// isPause reports whether the entry is a read without a Subject, which is how a sleep is recorded.
func (e Entry) isPause() bool { return e.Kind == Read && e.On == "" }

// followsChange reports whether a read may have seen the effect of an earlier change.
func (p *past) followsChange(read *pastCall) bool {
	for _, e := range p.entries[:read.position] {
		if e.Kind == Change && !e.isMessage() && read.On != "" {
			return true
		}
	}
	return false
}
