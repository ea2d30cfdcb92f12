package preview

import "context"

// A preview plans a Lua script by running it without its changes. The real run may make other calls, for example if an
// argument comes from a read. This file tracks how exactly each planned call predicts the run. A Gap is a line at which
// the script has used a value that the preview cannot know.

// Certainty says how far a plan can promise the arguments of a call.
type Certainty struct {
	// AfterRead says that the arguments may come from a host or from the clock.
	AfterRead bool
	// Fixed means that the run is sure to make this exact call, even if the plan is incomplete: no Gap or branch precedes
	// it.
	Fixed bool
}

// CertaintyOf describes the current call. It returns the zero value outside a preview.
func CertaintyOf(ctx context.Context) Certainty {
	t := Of(ctx)
	call, ok := ctx.Value(callKey{}).(*Call)
	if t == nil || !ok {
		return Certainty{}
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	return Certainty{AfterRead: t.hasRead, Fixed: call.Literal && len(t.gaps) == 0 && !t.hasBranched}
}

// NoteRead records that the script has got a value that may differ in the run.
func (t *Tracker) NoteRead() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.hasRead = true
}

// NoteBranch records that the run may omit or reorder the next calls, because they are inside pcall or parallel.
func (t *Tracker) NoteBranch() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.hasBranched = true
}
