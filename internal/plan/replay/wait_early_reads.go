package replay

import (
	"maps"
	"slices"
	"strconv"
	"strings"
)

// A wait() may poll only the hosts that are not ready yet. Its last attempt then lacks the reads of the other hosts, although the
// script relies on them. The last occurrence of such a read is an "early read". It is also recorded as an ordinary call, so that a
// resume checks it again. Its key is "READ@WAIT", because the read's own key is free for the next equal call after the wait.

const earlyReadSeparator = "@"

func (e Entry) isEarlyRead() bool { return strings.Contains(e.Key, earlyReadSeparator) }

// recordEarlyReads marks the early reads in the history, and buffers those that are new. Call it with mu held.
func (w *Wait) recordEarlyReads() {
	s, attempts := w.call.scope, w.history.Attempts
	madeLater := map[address]bool{}
	for i, attempt := range slices.Backward(attempts) {
		isLastAttempt := w.history.TimedOut && i == len(attempts)-1
		madeHere := map[address]bool{}
		for index, e := range attempt.Results {
			call := address{e.Scope, e.address().digest()}
			madeHere[call] = true
			madeLater[call] = madeLater[call] || s.isKeyTaken(e)
			if e.Kind != Read || isLastAttempt || madeLater[call] {
				continue
			}
			attempts[i].EarlyReads = append(attempts[i].EarlyReads, index)
			e.Key += w.earlyReadSuffix
			if w.reusedEarlyReads[e.address()] != e.Value {
				s.addPending(pendingEntry{Entry: e, private: w.history.Private})
			}
		}
		maps.Copy(madeLater, madeHere)
	}
}

// isKeyTaken reports whether this pass has made a call with the entry's key, other than in a failed attempt. Call it with mu held.
func (s *Scope) isKeyTaken(e Entry) bool {
	digest, count, _ := strings.Cut(e.Key, "#")
	n, err := strconv.Atoi(count)
	return err == nil && n <= s.callCounts[address{e.Scope, digest}]
}

// reuseEarlyRead notes that the current attempt makes an early read, and returns the key of its record. Call it with mu held.
func (w *Wait) reuseEarlyRead(e Entry) string {
	s, at := w.call.scope, address{e.Scope, e.Key + w.earlyReadSuffix}
	if recorded := s.past.calls[at]; recorded != nil && recorded.answerReplaced {
		e.Value = s.valueOf(recorded.Entry)
	}
	w.reusedEarlyReads[at] = e.Value
	w.replayed = append(w.replayed, e)
	return at.key
}

// addResult adds an executed call to the results of an attempt. An early read that was executed again replaces its old result.
func (w *Wait) addResult(results []Entry, e Entry) []Entry {
	if _, isRepeated := w.reusedEarlyReads[e.address()]; isRepeated {
		delete(w.reusedEarlyReads, e.address())
		e.Key = strings.TrimSuffix(e.Key, w.earlyReadSuffix)
		results = slices.DeleteFunc(results, func(old Entry) bool { return old.address() == e.address() })
	}
	return append(results, e)
}
