package preview

import "context"

// Subject is what a call is about. The zero value is nothing in particular.
type Subject struct {
	Host  string
	Guest int
}

// Call is one call of a function of pxrun by the script.
type Call struct {
	Subject
	// Literal says that the arguments are the command or the content.
	Literal bool
	// Skipped says that the call was planned and not made, so that its results are placeholders.
	Skipped bool
	// Unsure says that it is not even known whether it will change anything.
	Unsure bool
	// Doubt is why the run may plan it differently, as Gap.Why; "" if there is no reason.
	Doubt string
}

type callKey struct{}

// In gives the context for the function.
func (c *Call) In(ctx context.Context) context.Context { return context.WithValue(ctx, callKey{}, c) }

// Effect is what a call would have changed.
type Effect struct {
	// Hosts are empty for a change outside the site.
	Hosts []string
	// Unsure is that of Call.
	Unsure bool
}

// Skip notes that the call at hand has only been planned. It does nothing outside a preview.
func Skip(ctx context.Context, e Effect) {
	t := Of(ctx)
	call, ok := ctx.Value(callKey{}).(*Call)
	if t == nil || !ok {
		return
	}
	call.Skipped = true
	call.Unsure = e.Unsure

	t.mu.Lock()
	defer t.mu.Unlock()
	t.calls++
	t.pauses = 0
	t.pending.add(call.Subject, e)
}
