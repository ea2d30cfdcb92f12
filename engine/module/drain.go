package module

import (
	"context"
	"slices"

	"github.com/pxrun/pxrun/internal/base/lists"
)

// A plan promises whether a node reboots, and whether its guests stay on it (ADR 114).

// Likelihood is how sure a plan is that a node reboots.
type Likelihood int

// The likelihoods. A RebootNotExpected reboot happens only if it turns out to be necessary on a drained node.
const (
	RebootPossible Likelihood = iota
	RebootCertain
	RebootNotExpected
)

// PlannedReboot is the Change.Intent of a change that reboots. It tells later tasks and reports how likely the reboot
// is.
type PlannedReboot struct {
	Likelihood Likelihood
	// Why is short enough for a table.
	Why string
}

// InPlace records the decision to upgrade a node without a drain. The run must keep to this decision, even after a
// resume.
type InPlace struct {
	// Task is the path of the block's drain.
	Task string `json:"task"`
	Node string `json:"node"`
}

// Kind names the record.
func (InPlace) Kind() string { return "in_place" }

type onlyWorkKey struct{}

// WithOnlyWork marks the plans by which a run finds out whether a host has anything to do. Their refusals have no effect.
func WithOnlyWork(ctx context.Context) context.Context {
	return context.WithValue(ctx, onlyWorkKey{}, true)
}

// AsksOnlyForWork reports whether a module may omit its safety checks, which it makes again when it is performed.
func AsksOnlyForWork(ctx context.Context) bool { return ctx.Value(onlyWorkKey{}) != nil }

// Stays records which containers with the policy auto stay on their node during a rolling block, and which migrate. The run keeps
// to it, even after a resume. A later record of the same task replaces an earlier one.
type Stays struct {
	// Task is the path of the block's drain.
	Task    string `json:"task"`
	Stay    []int  `json:"stay,omitempty"`
	Migrate []int  `json:"migrate,omitempty"`
}

// Kind names the record.
func (Stays) Kind() string { return "container_stays" }

// Equal reports whether both records say the same.
func (s Stays) Equal(other Stays) bool {
	return s.Task == other.Task && slices.Equal(s.Stay, other.Stay) && slices.Equal(s.Migrate, other.Migrate)
}

// Replace returns a list in which s is the only record of its task.
func (s Stays) Replace(all []Stays) []Stays {
	return append(lists.Filter(all, func(other Stays) bool { return other.Task != s.Task }), s)
}

// NeedsDrainError is the refusal of a task that needs a drained host, for example because a guest has arrived there since
// the drain. The engine then checks whether the host must be drained again.
type NeedsDrainError struct {
	Cause error
	// EmptyAgain means that the host has since become empty without a new drain. The task then starts again, because
	// everything that it has read is outdated.
	EmptyAgain bool
	// Why is the reason for the second drain, unless guests have arrived.
	Why string
}

func (e *NeedsDrainError) Error() string { return e.Cause.Error() }

// Unwrap gives the cause.
func (e *NeedsDrainError) Unwrap() error { return e.Cause }

// NeedsHostsError is the refusal of a drain whose guests can only go to hosts on which the block is working too. The engine waits
// until these are finished, and then tries again.
type NeedsHostsError struct {
	Cause error
	Hosts []string
}

func (e *NeedsHostsError) Error() string { return e.Cause.Error() }

// Unwrap gives the cause.
func (e *NeedsHostsError) Unwrap() error { return e.Cause }

// HeldBack explains why a task that continues an upgrade after its rolling block, such as the restart of Ceph's daemons, must not
// begin more work. It returns "" if the task may continue.
func HeldBack(t Target) string {
	if t.Rules().Unapproved() {
		return "it was not in the approved plan"
	}
	return t.Rules().OutOfTime()
}
