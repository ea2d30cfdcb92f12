// Package preview follows a script whose changes are only planned, and finds the places where it uses a value that a plan
// cannot know. The interpreter reports the calls, and whoever plans a change reports that. Both find it in the context.
package preview

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
)

// Gap is a place from which the run may go another way than its plan.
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
	// maxRepeats is how often a line may meet the same gap after the same call. maxRounds bounds the different calls.
	maxRepeats = 100
	maxRounds  = 20_000
	// maxPauses is how many pauses are skipped without a change between them.
	maxPauses = 20
)

// Tracker is the state of one preview. It is safe for concurrent use.
type Tracker struct {
	// Patient lets a script really wait while nothing is planned, since all that it sees then is true.
	Patient bool
	// Binding says that a complete plan was approved, so that the run refuses any other change. Reads then count only for their
	// own machine, as they did in the saved plans of earlier releases.
	Binding bool

	mu      sync.Mutex
	pending skippedEffects
	tasks   []namedTask // those with changes
	calls   int         // that were planned and not made
	pauses  int         // skipped since the last of those
	gaps    []Gap
	repeats map[repeat]int

	hasRead, hasBranched bool
}

type repeat struct {
	Gap
	call string
}

type trackerKey struct{}

// In gives the context for a script that is previewed.
func (t *Tracker) In(ctx context.Context) context.Context {
	return context.WithValue(ctx, trackerKey{}, t)
}

// Of is nil outside a preview.
func Of(ctx context.Context) *Tracker {
	t, _ := ctx.Value(trackerKey{}).(*Tracker)
	return t
}

// Gaps has each line once, in the order in which the script came to them.
func (t *Tracker) Gaps() []Gap {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Clone(t.gaps)
}

// Note adds a gap that follows a call. It returns ErrEndless if the script keeps coming back to it.
func (t *Tracker) Note(g Gap, call string) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	sameLine := func(known Gap) bool { return known.File == g.File && known.Line == g.Line }
	if !slices.ContainsFunc(t.gaps, sameLine) {
		t.gaps = append(t.gaps, g)
	}
	if t.repeats == nil {
		t.repeats = map[repeat]int{}
	}
	key := repeat{g, call}
	t.repeats[key]++
	if t.repeats[key] > maxRepeats || len(t.repeats) > maxRounds {
		return ErrEndless
	}
	return nil
}

// Skipped counts the calls that were planned and not made.
func (t *Tracker) Skipped() int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.calls
}

// Waits reports whether the script's pauses take place.
func (t *Tracker) Waits() bool { return t.Patient && t.Skipped() == 0 }

// SkipPause notes a pause that does not take place. It returns ErrEndless if the script does little else.
func (t *Tracker) SkipPause() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.pending.paused = true
	t.pauses++
	if t.pauses > maxPauses {
		return ErrEndless
	}
	return nil
}

// Doubt says why the run may read something else than the preview; "" if the script gives no reason for that.
func (t *Tracker) Doubt(r Read) string {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.hasRead = true
	if t.Binding {
		r = Read{Source: r.Source, Subject: r.Subject}
	}
	return t.pending.doubt(r)
}
