package preview

import "context"

// A preview is the plan of a Lua script: the script runs, but its changes are only planned. The interpreter puts a Call
// into the context of each function that the script calls. The code that plans the change then marks that Call, so that
// the interpreter knows which results are not real.

// Subject is the host or guest that a call works on. The zero value means neither.
type Subject struct {
	Host  string
	Guest int
}

// Call is one call of a function of pxrun by the script.
type Call struct {
	Subject
	// Literal means that the call's arguments contain the exact command or file content, so that the plan can show it as certain.
	Literal bool
	// Skipped says that the call was planned and not made, so that its results are placeholders.
	Skipped bool
	// MayChangeNothing means that the plan cannot tell whether the call will change anything.
	MayChangeNothing bool
	// Doubt explains why the run may plan other changes for the call, or is "". It completes the sentence "the script …".
	Doubt string
}

type callKey struct{}

// In returns a context that carries the call, for the function being called.
func (c *Call) In(ctx context.Context) context.Context { return context.WithValue(ctx, callKey{}, c) }

// Effect is what a call would have changed.
type Effect struct {
	// Hosts are empty for a change outside the site.
	Hosts []string
	// MayChangeNothing has the same meaning as Call.MayChangeNothing.
	MayChangeNothing bool
}

// Skip records that the current call was only planned and not executed. It does nothing outside a preview.
func Skip(ctx context.Context, e Effect) {
	tracker := Of(ctx) // the state of the whole preview
	call, ok := ctx.Value(callKey{}).(*Call)
	if tracker == nil || !ok {
		return
	}
	call.Skipped = true
	call.MayChangeNothing = e.MayChangeNothing

	tracker.mu.Lock()
	defer tracker.mu.Unlock()
	tracker.skippedCalls++
	tracker.skippedSleeps = 0 // the script makes progress, so it is not in an endless wait
	tracker.skipped.add(call.Subject, e)
}
