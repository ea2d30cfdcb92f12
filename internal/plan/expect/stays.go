package expect

import (
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
)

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

// StayKeeper is the module.Target of a drain that stores Stays records.
type StayKeeper interface {
	DecideStays(stay, migrate []int)
	DecidedStays() (decided Stays, open bool)
}

// DecideStays records the decisions of the task. During planning, they take effect when the plan is approved.
func DecideStays(t module.Target, stay, migrate []int) {
	if k, ok := t.(StayKeeper); ok {
		k.DecideStays(stay, migrate)
	}
}

// DecidedStays returns the binding decisions of the task. open is false if no container may stay at all.
func DecidedStays(t module.Target) (decided Stays, open bool) {
	if k, ok := t.(StayKeeper); ok {
		return k.DecidedStays()
	}
	return Stays{}, false
}
