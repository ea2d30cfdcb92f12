package replay

import (
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/plan/resume"
)

// Before a Lua runbook is resumed, a review (see ReviewPast) must know what the script would do, for example if one
// read returned another value. It finds out with dry runs. A dry run executes
// the script with recorded or substituted results, changes nothing, and lists the calls that the script makes.
//
// This file has the data of dry runs, and compares their outcomes. An address identifies a call in all of them.
// An answer is the result of a read, and the present answer is the one that the host gives now.

// DryRunFunc runs the script in the scope of a dry run, and returns the error that ended the script.
type DryRunFunc func(*Scope) error

// dryRun holds the settings and the results of one dry run.
type dryRun struct {
	*findings
	replaysAll     bool // even failed calls and work that starts over return their recorded results
	stopsAtNewCall bool // the script ends at the first call that the journal lacks

	// calls has the calls in their order, and reached has the same calls by address.
	calls   []*dryRunCall
	reached map[address]*dryRunCall
	steps   []dryRunStep
	// divergedSteps has the completed steps that now make other calls.
	divergedSteps   []string
	unreplayedCalls map[string]int // their number, by digest
	err             error
	// hitScriptBug says that the script has ended with a Lua runtime error.
	hitScriptBug bool
}

// dryRunCall is one call in a dry run.
type dryRunCall struct {
	address
	replayed        bool // the call returned its recorded result
	wouldChange     bool
	inCompletedStep bool     // the call is inside a step that an earlier process has completed
	tasks           []string // see Entry.Tasks
	// record is the recorded call whose result was returned, if the call was replayed.
	record *pastCall
	// reviewTasks is nil, or the argument of Call.SetTaskReview.
	reviewTasks func() []resume.Item
}

// findings is shared by all dry runs of one review. Only one dry run is active at a time, and the mutex of its log
// guards the fields.
type findings struct {
	// descriptions has each call that any dry run has reached.
	descriptions map[address]Description
	// outputUsed has the replayed commands whose output the script has read.
	outputUsed map[address]bool
	// hostAnswers has the answers of the hosts, by the digest of the call. Each host is asked once.
	hostAnswers map[string]Answer
	// sourceDigests has, by the same keys, a digest of each task's arguments and source files, such as templates.
	sourceDigests map[string]string
	// adjustedAnswers has present answers from which the run's own changes were removed, such as its shutdown of a guest.
	adjustedAnswers map[address]Answer
	// needsPresentAnswer has the recorded calls whose present answers are needed.
	needsPresentAnswer map[address]bool
}

// plannedChanges lists the changes that the dry run would make, in an order that does not depend on the timing of
// parallel items. Sending a notification does not count as a change.
func (dry *dryRun) plannedChanges() (changes []address) {
	for _, v := range dry.calls {
		if v.wouldChange && dry.descriptions[v.address].Machine != Notification {
			changes = append(changes, v.address)
		}
	}
	slices.SortStableFunc(changes, func(a, b address) int { return strings.Compare(a.scope, b.scope) })
	return changes
}

func (dry *dryRun) callsByScope() []*dryRunCall {
	return slices.SortedStableFunc(slices.Values(dry.calls), func(a, b *dryRunCall) int { return strings.Compare(a.scope, b.scope) })
}

func (dry *dryRun) reusesResultOf(c *pastCall) bool {
	v := dry.reached[c.address()]
	return v != nil && v.replayed
}

func (dry *dryRun) executesAgain(c *pastCall) bool { return dry.reaches(c) && !dry.reusesResultOf(c) }

func (dry *dryRun) reaches(c *pastCall) bool { return dry.reached[c.address()] != nil }

func (dry *dryRun) failed() bool { return dry.err != nil }

// getsFurther reports whether this dry run passes the point at which the other one failed. If both fail, this one must make
// more calls and more changes, and end at a call that the other never made.
func (dry *dryRun) getsFurther(other *dryRun) bool {
	if !other.failed() {
		return false
	}
	if !dry.failed() {
		return true
	}
	doesMore := len(dry.calls) > len(other.calls) && len(dry.plannedChanges()) > len(other.plannedChanges())
	if !doesMore {
		return false
	}
	last := dry.calls[len(dry.calls)-1] // a detour that ends at the same check is no progress
	return other.reached[last.address] == nil
}
