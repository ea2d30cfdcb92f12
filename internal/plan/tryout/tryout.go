// Package tryout describes how gates and hooks are tried outside a run: once, without changes, and without waiting.
package tryout

import (
	"context"

	"github.com/pxrun/pxrun/internal/base/diag"
)

// Outcome is how one try ended.
type Outcome string

// The outcomes.
const (
	Pass    Outcome = "pass"
	Retry   Outcome = "retry" // the condition does not hold yet, so a run would wait
	Fail    Outcome = "fail"  // the condition does not hold, and a run would stop
	Error   Outcome = "error" // the check itself is broken
	Skipped Outcome = "skipped"
)

// Answer is what one try found.
type Answer struct {
	Outcome Outcome `json:"verdict"`
	// Reading is what the gate or hook has observed, the error, or the reason why it was skipped.
	Reading string   `json:"reading"`
	Printed []string `json:"printed,omitempty"` // the output of its Lua script
	// Err is the cause of the outcome Error.
	Err error `json:"-"`
}

// Subject is a gate or hook of a runbook.
type Subject struct {
	// Name is its label in the site, and Path its place in the runbook.
	Name, Path string
	Module     string
	// Declared is the position of its block, or that of its task if InTask is set.
	Declared diag.Range
	// InTask says that it is a `check`, `before` or `after` block of a task.
	InTask bool
}

// Result is the answer of a subject on one host. Host is "" if the hosts are not known.
type Result struct {
	Subject
	Host string
	Answer
}

type key struct{}

// With returns a context in which a script module runs its script once, and writes the answer to a.
func With(ctx context.Context, a *Answer) context.Context { return context.WithValue(ctx, key{}, a) }

// Of returns the Answer that a script module must fill in, or nil in an ordinary plan or run.
func Of(ctx context.Context) *Answer {
	a, _ := ctx.Value(key{}).(*Answer)
	return a
}
