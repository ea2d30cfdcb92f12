package replay

import "strings"

// This file decides which reads have seen a state that the run itself has changed since. Asking again would give the
// script its own temporary value.

// Subject is what a call reads or changes: "host/NAME", "host/NAME/FILE", "guest/ID", or one of the constants.
type Subject string

// The subjects without a name. A read without a Subject may always be made again.
const (
	Anything Subject = "*"
	// Server is changed by a request. People are told by a message or a report, which alters no answer.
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
	case read.isIn("guest") && s.isIn("host"):
		return true
	}
	return s.isIn(read) || read.isIn(s)
}

func (s Subject) isIn(outer Subject) bool {
	rest, found := strings.CutPrefix(string(s), string(outer))
	return found && (rest == "" || rest[0] == '/')
}

// Role is all that a script does with an answer. It is "" if the script may do anything with it.
type Role string

// The roles.
const (
	// Check decides whether the script raises an error.
	Check Role = "check"
	// Guard decides whether the next calls are made.
	Guard Role = "guard"
	// Input is an argument of the next call.
	Input Role = "input"
)

// Use is a Role, with the number of calls that a Guard decides on.
type Use struct {
	Role  Role `json:"role,omitempty"`
	Calls int  `json:"calls,omitempty"`
}

// outlivesNextCall reports whether the script may act on the answer after its next call.
func (u Use) outlivesNextCall() bool { return u.Role == "" || u.Calls > 1 }

// isAltered reports whether the run has begun a change, after a read, that may alter its answer.
func (p *past) isAltered(read *pastCall) bool {
	for subject, last := range p.lastChange {
		if last > read.position && subject.alters(read.On) {
			return true
		}
	}
	return false
}

// keepsAnswer reports whether a read is replayed although its code starts again.
func (p *past) keepsAnswer(read *pastCall) bool {
	if read.Kind != Read || !p.isAltered(read) || p.isPoll(read) {
		return false
	}
	switch read.Role {
	case Guard:
		return read.Calls > 1 && !p.hasFinishedGuarded(read)
	case Check:
		return !p.followsChange(read) && p.hasPassed(read)
	case Input:
		return !p.followsChange(read)
	}
	return true
}

// isPoll reports whether a read repeats an earlier one after a pause, with no change between them.
func (p *past) isPoll(read *pastCall) bool {
	digest, _, _ := strings.Cut(read.Key, "#")
	paused := false
	for i := read.position - 1; i >= 0 && p.entries[i].Kind != Change; i-- {
		e := p.entries[i]
		if paused && e.Scope == read.Scope && strings.HasPrefix(e.Key, digest+"#") {
			return true
		}
		paused = paused || (e.Kind == Read && e.On == "")
	}
	return false
}

// followsChange reports whether a read has seen the effect of a change that its scope now makes again.
func (p *past) followsChange(read *pastCall) bool {
	for _, e := range p.entries[:read.position] {
		if e.Kind == Change && e.Scope == read.Scope && e.On.alters(read.On) {
			return true
		}
	}
	return false
}

// hasPassed reports whether something later than a check has ended the script.
func (p *past) hasPassed(check *pastCall) bool {
	changed := false
	for _, e := range p.entries[check.position+1:] {
		changed = changed || e.Kind == Change
		if changed && (e.Role == Check || e.Kind == Failure) {
			return true
		}
	}
	return !check.restarted
}

// hasFinishedGuarded reports whether the calls that a guard decides on have all succeeded.
func (p *past) hasFinishedGuarded(guard *pastCall) bool {
	left := guard.Calls
	for _, e := range p.entries[guard.position+1:] {
		switch {
		case left == 0 || e.Scope != guard.Scope:
		case e.Kind == Failure:
			return false
		case e.Kind == Change || (e.Kind == Read && e.On == ""):
			left--
		}
	}
	return left == 0
}
