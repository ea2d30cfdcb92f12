package replay

import (
	"errors"
	"slices"
	"strings"
)

// This file implements dry runs, which exported names also call trials. A dry run executes a script with recorded or
// substituted results and changes nothing. It shows which calls a resume would make.

// RunTrial runs the script in the scope of a dry run, and returns the error that ended the script.
type RunTrial func(*Scope) error

// Answer is the result of a read.
type Answer struct {
	// Value is the stored form, and Text the form for people.
	Value, Text    string
	Failed, Secret bool
	// Unavailable says that the answer is not kept at a stop, for example because the host could not be reached.
	Unavailable bool
	// Blank is Value with each string replaced, and Extended is Value with each string made longer.
	Blank, Extended string
	// Whole is the answer if it is a single string, and otherwise "".
	Whole string
	// Comparable has the form of Outcome.Comparable. Only a present answer has it.
	Comparable string
}

// The answers for a call that declares a state, such as the content of a file.
const (
	InEffect    = "in effect"
	NotInEffect = "not in effect"
)

// Description has the facts about a call that the journal lacks.
type Description struct {
	Function, Work, Host string
	// Machine is the host or guest that the call works on. Reads is "" for a call that is made for its effect.
	Machine, Reads Subject
	// Arguments are the texts from which the digest of the call is made.
	Arguments []string
	// fileWrite is set by Visit; see Call.SetFile.
	fileWrite address
	// First is the recorded result.
	First Answer
	// Command is true for a command, and Unchecked if its exit status raises no error.
	Command, Unchecked, HasOutput bool
	// Cached says that the answer comes from a cache, which shows a change only after cacheAge.
	Cached bool
	// Volatile says that the answer contains the time or random numbers.
	Volatile bool
	// AsSuccess is the recorded result with the exit status 0; "" unless the command had another status. For a missing
	// file, it is the result for an empty file.
	AsSuccess string
}

// findings is shared by all dry runs of one review. Only one dry run is active at a time, and the mutex of its log
// guards the fields.
type findings struct {
	described  map[address]Description
	outputUsed map[address]bool
	// present has the answers of the hosts, by the digest of the call. Each host is asked once.
	present map[string]Answer
	// sources has the present values for entries of the kind Sources, by the same digests.
	sources map[string]string
	// derived has the answers that hold for one call only.
	derived map[address]Answer
	// needsAnswer has the recorded calls whose present answers are needed.
	needsAnswer map[address]bool
}

// visit is one call in a dry run.
type visit struct {
	address
	replayed, changes, inFinishedStep bool
}

// dryRun holds the settings and the results of one dry run.
type dryRun struct {
	*findings
	// replaysAll replays every recorded call, including failures. atStop also ends the script after the last recorded call.
	replaysAll, atStop bool

	visits  []*visit
	reached map[address]*visit
	// diverged has the completed steps that now make other calls.
	diverged []string
	repeats  map[string]int
	err      error
	// crashed says that the script has ended with a Lua runtime error.
	crashed bool
}

// ErrTrialEnded ends a dry run that cannot show anything more.
var ErrTrialEnded = errors.New("the trial has ended")

// maxDryRunRepeats limits how often a dry run makes the same unrecorded call. More repetitions indicate a waiting
// loop.
const maxDryRunRepeats = 500

// IsTrial reports whether the pass is a dry run.
func (l *Log) IsTrial() bool { return l.dryRun != nil }

// Recorded gives the call's recorded result, or "", and reports whether the call made a change.
func (c *Call) Recorded() (value string, changed bool) {
	was := c.recordedCall()
	if was == nil {
		return "", false
	}
	c.scope.mu.Lock()
	defer c.scope.mu.Unlock()
	return c.scope.valueOf(was.Entry), was.Kind == Change
}

// Visit adds the call to its dry run, and reports whether the review needs the call's present answer.
func (c *Call) Visit(describe func() Description) (needsAnswer bool) {
	t, at := c.scope.dryRun, address{c.scope.name, c.key}
	if _, known := t.described[at]; !known { // only the thread that holds the interpreter uses this map
		d := describe()
		d.fileWrite = c.fileWrite
		t.described[at] = d
	}
	c.scope.mu.Lock()
	defer c.scope.mu.Unlock()
	c.visit = &visit{address: at, inFinishedStep: c.scope.rerun != nil}
	t.visits = append(t.visits, c.visit)
	t.reached[at] = c.visit
	_, answered := t.present[c.Digest]
	_, hasOwn := t.derived[at]
	return t.needsAnswer[at] && !answered && !hasOwn
}

// Probe returns a call that fetches the present answer. Unlike other calls in a dry run, its tasks are really planned.
func (c *Call) Probe() *Call {
	return &Call{scope: c.scope.inner(c.scope.name), Digest: c.Digest, probe: true}
}

// IsProbe reports whether Probe has made the call.
func (c *Call) IsProbe() bool { return c != nil && c.probe }

// HasBegun reports whether the call has made or planned a change.
func (c *Call) HasBegun() bool {
	c.scope.mu.Lock()
	defer c.scope.mu.Unlock()
	return c.begun
}

// SetAnswer stores the call's present answer for all dry runs.
func (c *Call) SetAnswer(a Answer) {
	c.scope.mu.Lock()
	defer c.scope.mu.Unlock()
	c.scope.dryRun.present[c.Digest] = a
}

// SetSources gives the review the identity of the task that a probe is for.
func (c *Call) SetSources(identity string) {
	c.scope.mu.Lock()
	defer c.scope.mu.Unlock()
	c.scope.dryRun.sources[c.Digest] = identity
}

// SetOwnAnswer keeps an answer that was derived from the call's recorded result.
func (c *Call) SetOwnAnswer(a Answer) {
	c.scope.mu.Lock()
	defer c.scope.mu.Unlock()
	c.scope.dryRun.derived[c.visit.address] = a
}

// KnownAnswer returns the present answer to a read that a dry run does not replay, or "". The only possible error is
// ErrTrialEnded.
func (c *Call) KnownAnswer(inParallel bool) (string, error) {
	c.scope.mu.Lock()
	defer c.scope.mu.Unlock()
	t := c.scope.dryRun
	t.repeats[c.Digest]++
	beyondRecord := t.atStop && c.recordedCall() == nil && !inParallel
	if beyondRecord || t.repeats[c.Digest] > maxDryRunRepeats || len(t.repeats) > maxPending {
		return "", ErrTrialEnded
	}
	if value := t.present[c.Digest].Value; !isEffect(value) {
		return value, nil
	}
	return "", nil
}

// NoteOutputUsed records that the script has read the output of a replayed command.
func (c *Call) NoteOutputUsed() {
	c.scope.mu.Lock()
	defer c.scope.mu.Unlock()
	c.scope.dryRun.outputUsed[c.visit.address] = true
}

func isEffect(value string) bool { return value == InEffect || value == NotInEffect }

func (a address) digest() string {
	digest, _, _ := strings.Cut(a.key, "#")
	return digest
}

// remainingWork lists the changes that the dry run would make, in an order that does not depend on the timing of
// parallel items.
func (t *dryRun) remainingWork() (changes []address) {
	for _, v := range t.visits {
		if v.changes && t.described[v.address].Machine != People {
			changes = append(changes, v.address)
		}
	}
	slices.SortStableFunc(changes, func(a, b address) int { return strings.Compare(a.scope, b.scope) })
	return changes
}

func (t *dryRun) visitsByScope() []*visit {
	return slices.SortedStableFunc(slices.Values(t.visits), func(a, b *visit) int { return strings.Compare(a.scope, b.scope) })
}

func (t *dryRun) replays(c *pastCall) bool {
	v := t.reached[c.address()]
	return v != nil && v.replayed
}

func (t *dryRun) failed() bool { return t.err != nil }

// getsFurther reports whether this dry run passes the point at which the other one failed.
func (t *dryRun) getsFurther(other *dryRun) bool {
	if !other.failed() || !t.failed() {
		return other.failed()
	}
	if len(t.visits) <= len(other.visits) || len(t.remainingWork()) <= len(other.remainingWork()) {
		return false
	}
	last := t.visits[len(t.visits)-1] // a detour that ends at the same check is no progress
	return other.reached[last.address] == nil
}
