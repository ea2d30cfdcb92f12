package replay

import (
	"slices"
	"strings"
)

// A resume executes a Lua script again from its first line. This file decides which recorded reads must then return
// their recorded result ("answer"), because the run itself has changed the data since. For example, a script reads a
// setting, overwrites it, and restores it at the end. Repeating the read would give the script its own temporary value
// instead of the original one.
//
// A poll is the exception. A script that reads, sleeps and reads again waits for a new value, and has none to preserve.
//
// The type past holds the journal entries of the run's earlier processes, and a pastCall is the call at one position among them.
// An entry's subject (On) is what it reads or changes, and its Scope is the part of the script that made the call.

// runMayHaveOverwritten reports whether the run has begun a change, after a read, that may alter its answer.
func (p *past) runMayHaveOverwritten(read *pastCall) bool {
	for subject, last := range p.lastChange {
		if last > read.position && subject.mayAlter(read.On) {
			return true
		}
	}
	return false
}

// mustPreserveAnswer reports whether a read must return its recorded result, even if the resume repeats the calls around it.
func (p *past) mustPreserveAnswer(read *pastCall) bool {
	if read.Kind != Read || read.mustReadAgain {
		return false
	}
	return p.runMayHaveOverwritten(read) && !p.repeatsEarlierPoll(read)
}

// isSameCallAs reports whether the entry has the scope, the function and the arguments of c. A key is "DIGEST#COUNT".
func (e Entry) isSameCallAs(c *pastCall) bool {
	return e.Scope == c.Scope && strings.HasPrefix(e.Key, c.address().digest()+"#")
}

// isPolledAgain reports whether a read is an early round of a polling loop. The same call must follow in its scope,
// either as the very next read or after a sleep. A resume expects only the last round's result to be still true.
func (p *past) isPolledAgain(read *pastCall) bool {
	isNextRead, paused := true, false
	for _, e := range p.entries[read.position+1:] {
		if e.Scope != read.Scope || e.Kind != Read {
			continue
		}
		if e.isSameCallAs(read) {
			return isNextRead || paused
		}
		isNextRead = false
		paused = paused || e.isSleep()
	}
	return false
}

// repeatsEarlierPoll reports whether a read is a later round of a polling loop. It is stricter than isPolledAgain,
// because a mistake would lose an original value: there must be a sleep since the same call, and no change.
func (p *past) repeatsEarlierPoll(read *pastCall) bool {
	paused := false
	for i := read.position - 1; i >= 0 && p.entries[i].Kind != ChangeDone; i-- {
		e := p.entries[i]
		if paused && e.isSameCallAs(read) {
			return true
		}
		paused = paused || e.isSleep()
	}
	return false
}

// isSleep reports whether the entry is a read without a subject, which is how a sleep is recorded.
func (e Entry) isSleep() bool { return e.Kind == Read && e.On == "" }

// followsChange reports whether a read may have seen the effect of an earlier change.
func (p *past) followsChange(read *pastCall) bool {
	hasSubject := read.On != "" // otherwise no change can affect it
	isChange := func(e Entry) bool { return e.Kind == ChangeDone && !e.isNotification() }
	return hasSubject && slices.ContainsFunc(p.entries[:read.position], isChange)
}
