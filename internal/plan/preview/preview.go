// Package preview tracks a Lua script while its changes are only planned, and finds the lines that use a value that a
// plan cannot know. The interpreter reports the script's calls, and the code that plans a change reports that change.
// Both find the Tracker in the context.
package preview

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
)

// Gap is a line of the script after which the run may deviate from its plan.
type Gap struct {
	File string `json:"file"`
	Line int    `json:"line"`
	// Why completes the sentence "the script …".
	Why string `json:"why"`
}

// Place is FILE:LINE.
func (g Gap) Place() string { return fmt.Sprintf("%s:%d", g.File, g.Line) }

// ErrEndless ends the preview of a loop that waits for the effect of a change that was not made.
var ErrEndless = errors.New("the preview ends here, in a loop that waits for something to change")

const (
	// maxRepeats is how often Note may get the same gap and call before the script counts as an endless loop.
	maxRepeats = 100
	// maxDifferentCalls ends a loop whose calls differ each time.
	maxDifferentCalls = 20_000
	// maxSkippedSleeps is how many sleeps are skipped without a change between them.
	maxSkippedSleeps = 20
)

// Tracker is the state of one preview. It is safe for concurrent use.
type Tracker struct {
	// RealSleeps makes the script's sleeps real until the first change is planned. Up to then, everything that the script
	// reads is accurate.
	RealSleeps bool

	mu               sync.Mutex
	skipped          skippedEffects // what the planned calls would have changed
	tasksWithChanges []namedTask
	skippedCalls     int // the number of calls that were planned but not executed
	skippedSleeps    int // since the last such call
	gaps             []Gap
	repeats          map[gapAfterCall]int

	// These two make the plan of later calls less certain.
	hasRead     bool // the script has got a value that may differ in the run
	hasBranched bool // the script has entered pcall or parallel
}

type gapAfterCall struct {
	Gap
	call string
}

type trackerKey struct{}

// In gives the context for a script that is previewed.
func (t *Tracker) In(ctx context.Context) context.Context {
	return context.WithValue(ctx, trackerKey{}, t)
}

// Of returns the context's Tracker, or nil outside a preview.
func Of(ctx context.Context) *Tracker {
	t, _ := ctx.Value(trackerKey{}).(*Tracker)
	return t
}

// Gaps returns one gap for each affected line, in the order in which the script reached them.
func (t *Tracker) Gaps() []Gap {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Clone(t.gaps)
}

// Note adds a gap, unless its line already has one. call identifies the script's call that has caused the gap, such as a read.
// Note counts how often each gap and call recur, and returns ErrEndless if the script seems to be in an endless loop.
func (t *Tracker) Note(g Gap, call string) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	sameLine := func(known Gap) bool { return known.File == g.File && known.Line == g.Line }
	if !slices.ContainsFunc(t.gaps, sameLine) {
		t.gaps = append(t.gaps, g)
	}
	if t.repeats == nil {
		t.repeats = map[gapAfterCall]int{}
	}
	key := gapAfterCall{g, call}
	t.repeats[key]++
	if t.repeats[key] > maxRepeats || len(t.repeats) > maxDifferentCalls {
		return ErrEndless
	}
	return nil
}

// Skipped counts the calls that were planned and not made.
func (t *Tracker) Skipped() int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.skippedCalls
}

// Waits reports whether the script's sleeps take place.
func (t *Tracker) Waits() bool { return t.RealSleeps && t.Skipped() == 0 }

// SkipSleep records a skipped sleep. It returns ErrEndless after more than maxSkippedSleeps sleeps without a change.
func (t *Tracker) SkipSleep() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.skipped.paused = true
	t.skippedSleeps++
	if t.skippedSleeps > maxSkippedSleeps {
		return ErrEndless
	}
	return nil
}

// Doubt records a read, as NoteRead does, and explains why the read may return a different value in the run than in the
// preview. It returns "" if the script's earlier calls cannot cause a difference.
func (t *Tracker) Doubt(r Read) string {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.hasRead = true
	return t.skipped.doubt(r)
}
