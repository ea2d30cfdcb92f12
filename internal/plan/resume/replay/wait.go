package replay

import (
	"encoding/json"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"
)

// Lua's wait() calls a function until a condition holds. The last attempt's reads are recorded as calls. But the function may also
// set variables, for example to count three good checks in a row. Such a wait also records its history: the results of its failed
// attempts, which a resume replays first. The history is stored like one read, so it is dropped if the work starts over.
//
// A call's address includes how many equal calls came before it. Failed attempts are "uncounted", so all attempts share addresses.
//
// A wait() may poll only the hosts that are not ready yet. Its last attempt then lacks the reads of the other hosts, although the
// script relies on them. The last occurrence of such a read is an "early read". It is also recorded as an ordinary call, so that a
// resume checks it again. Its key is "READ@WAIT", because the read's own key is free for the next equal call after the wait.

// maxHistorySize limits the history of one wait, in bytes. Beyond it, the oldest attempts are dropped.
const maxHistorySize = 4 << 20

// waitLabel is the Description.Label of the calls that record a wait's timeout and history.
const waitLabel = "wait"

// waitHistory is the stored form of a wait's failed attempts.
type waitHistory struct {
	Attempts   []failedAttempt `json:"attempts,omitempty"`
	TimedOut   bool            `json:"timed_out,omitempty"`
	Incomplete bool            `json:"incomplete,omitempty"` // the oldest attempts were dropped
	Private    bool            `json:"private,omitempty"`    // a result may be confidential, so the history stays on the controller
}

// failedAttempt stands for Count consecutive attempts with the same results.
type failedAttempt struct {
	Results []Entry `json:"results,omitempty"`
	Count   int     `json:"count"`
	// EarlyReads has the indexes of the Results that are also recorded as calls. It applies to the last of these attempts.
	EarlyReads []int `json:"early_reads,omitempty"`
	size       int
}

// Wait is one call of wait(). The methods of a nil *Wait record and replay nothing.
type Wait struct {
	// KeepsHistory says that the wait's function has set outer variables, so End must record the failed attempts.
	KeepsHistory bool

	call        *Call           // under which the history is recorded
	stored      string          // the history that an earlier process has recorded
	toReplay    []failedAttempt // what is left of that history
	history     waitHistory     // of this pass
	historySize int
	replayed    []Entry // the results that the current attempt has taken from toReplay

	// These fields are for the review of edits.
	place       string
	callsBefore int  // in the dry run
	hasHistory  bool // the wait has begun to replay a history
	leftRecord  bool // an attempt has failed that is not in the history, or has made other calls

	earlyReadSuffix  string             // turns the key of a read into that of an early read
	reusedEarlyReads map[address]string // the results of the early reads that are already recorded
}

// BeginWait loads the history of the wait that id identifies. place is its FILE:LINE. timedOut says that its timeout is replayed.
func (s *Scope) BeginWait(id, place string, timedOut bool) *Wait {
	w := &Wait{call: s.NewCall([]string{"wait history", id}), place: place, reusedEarlyReads: map[address]string{}}
	w.earlyReadSuffix = earlyReadSeparator + w.call.key
	if s.IsDryRun() {
		s.mu.Lock()
		w.callsBefore = len(s.dryRun.calls)
		s.mu.Unlock()
	}
	w.stored = w.call.ReplayWait(place + ": wait")
	var past waitHistory
	// A wait starts afresh if its timeout or one of its last reads is retried.
	if json.Unmarshal([]byte(w.stored), &past) != nil || past.TimedOut != timedOut || s.repeatsReadOf(past) {
		return w
	}
	if past.Incomplete {
		s.Warn(place + ": the first attempts of this wait are not replayed, because their results were secret or too large. " +
			"Variables that those attempts have set may now have other values")
	}
	w.toReplay, w.hasHistory = past.Attempts, len(past.Attempts) > 0
	w.history = waitHistory{Incomplete: past.Incomplete, Private: past.Private}
	return w
}

// repeatsReadOf reports whether the resume repeats a read of the wait's last attempt. history only supplies the addresses.
func (s *Scope) repeatsReadOf(history waitHistory) bool {
	if s.IsDryRun() && s.dryRun.replaysAll {
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	isRepeated := func(e Entry) bool {
		last := s.past.calls[e.address()]
		isReadInWait := last != nil && last.Kind == Read && last.On == ""
		return isReadInWait && s.isInWorkThatStartsOver(last)
	}
	return slices.ContainsFunc(history.Attempts, func(a failedAttempt) bool { return slices.ContainsFunc(a.Results, isRepeated) })
}

// ReplayWait returns the timeout or the history that a wait has recorded under this call, or "".
func (c *Call) ReplayWait(place string) string {
	if stored := c.ReplayFailedAttempt(); stored != "" { // this wait is inside a failed attempt of another wait
		return stored
	}
	if c.scope.IsDryRun() && c.IsRecorded() {
		c.Visit(func() Description { return Description{Label: waitLabel} })
	}
	stored, _ := c.Replay(func() string { return place }) // Replay cannot fail for a read whose Entry.On is empty
	return stored
}

// IsReplaying reports whether the next attempt is one that has failed in an earlier process.
func (w *Wait) IsReplaying() bool { return w != nil && len(w.toReplay) > 0 }

// Attempt calls condition once. If it does not hold, its reads move from the scope's pending entries to the history.
func (w *Wait) Attempt(condition func() bool) bool {
	if w == nil {
		return condition()
	}
	s := w.call.scope
	s.mu.Lock()
	pendingBefore := len(s.pending)
	w.replayed = nil
	s.waits = append(s.waits, w)
	s.mu.Unlock()
	defer func() { // a Lua error is a panic
		s.mu.Lock()
		defer s.mu.Unlock()
		s.waits = s.waits[:len(s.waits)-1]
	}()
	if condition() {
		return true
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	w.advanceReplay()
	w.addToHistory(s.discardPending(pendingBefore))
	return false
}

// advanceReplay ends a replayed attempt. Call it with mu held.
func (w *Wait) advanceReplay() {
	if !w.IsReplaying() {
		w.leftRecord = true
		return
	}
	for _, e := range w.replayed {
		w.call.scope.uncount(e)
	}
	attempt := &w.toReplay[0]
	attempt.Count--
	if madeOtherCalls := len(w.replayed) != len(attempt.Results); madeOtherCalls {
		w.toReplay, w.leftRecord = nil, true
	} else if attempt.Count <= 0 {
		w.toReplay = w.toReplay[1:]
	}
}

func (w *Wait) addToHistory(discarded []pendingEntry) {
	h := &w.history
	results := w.replayed
	for _, e := range discarded {
		if e.Kind == Read || e.Kind == Clock || e.Kind == TaskFailed {
			results = w.addResult(results, e.Entry)
			h.Private = h.Private || e.private
		}
	}
	if last := len(h.Attempts) - 1; last >= 0 && reflect.DeepEqual(h.Attempts[last].Results, results) {
		h.Attempts[last].Count++
		return
	}
	encoded, _ := json.Marshal(results) //nolint:errchkjson // plain data
	h.Attempts = append(h.Attempts, failedAttempt{Results: results, Count: 1, size: len(encoded)})
	w.historySize += len(encoded)
	hasSecret := slices.ContainsFunc(results, func(e Entry) bool { return e.Value == "" })
	for len(h.Attempts) > 0 && (hasSecret || w.historySize > maxHistorySize) {
		w.historySize -= h.Attempts[0].size
		h.Attempts = h.Attempts[1:]
		h.Incomplete = true
	}
}

// End records the history of a wait whose condition holds, or whose time is over.
func (w *Wait) End(timedOut bool) {
	if w == nil || !w.call.scope.IsRecording() || w.call.scope.InCompletedStep() {
		return
	}
	s := w.call.scope
	s.mu.Lock()
	defer s.mu.Unlock()
	if !w.KeepsHistory {
		w.history = waitHistory{}
	}
	// An empty history needs an entry only to replace an older one, or so that an enclosing wait can uncount w.call.
	needsEntry := len(w.history.Attempts) > 0 || w.history.Incomplete || w.call.IsRecorded() || len(s.waits) > 0
	w.history.TimedOut = timedOut
	w.recordEarlyReads()
	encoded, _ := json.Marshal(w.history) //nolint:errchkjson // plain data
	if needsEntry && string(encoded) != w.stored {
		s.addPending(pendingEntry{Entry: w.call.entry(Read, string(encoded)), private: w.history.Private})
	}
}

// ReplayFailedAttempt returns the call's results if it belongs to a failed attempt that a wait is replaying, or else "".
// An early read gets "" and the key of its own record, so that it continues as an ordinary call.
func (c *Call) ReplayFailedAttempt() (result string) {
	result, c.key = c.scope.resultInFailedAttempt(c.key)
	return result
}

func (s *Scope) resultInFailedAttempt(key string) (result, recordKey string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	isCall := func(e Entry) bool { return e.address() == address{s.name, key} }
	for scope := s; scope != nil; scope = scope.outer {
		for _, w := range slices.Backward(scope.waits) {
			if !w.IsReplaying() {
				continue
			}
			attempt := w.toReplay[0]
			switch i := slices.IndexFunc(attempt.Results, isCall); {
			case attempt.Count == 1 && slices.Contains(attempt.EarlyReads, i):
				key = w.reuseEarlyRead(attempt.Results[i]) // that record may be in the history of an enclosing wait
			case i >= 0:
				w.replayed = append(w.replayed, attempt.Results[i])
				s.skipTasks(&pastCall{Entry: attempt.Results[i]})
				return attempt.Results[i].Value, key
			}
		}
	}
	return "", key
}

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
