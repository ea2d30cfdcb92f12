package controller

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/app/journal"
)

// When a plan is approved, the run records its sources: a fingerprint for each part of the site that it uses, under a
// name such as "var.version". A resume compares the fingerprints, so that the old approval does not cover later edits.

// checkSources refuses to resume a run with other files than it was approved with, unless a person approves the new plan. asked is
// the request without the recorded values. Runs of older versions have no fingerprints.
func (s *session) checkSources(run journal.Info, asked Request) error {
	if run.Sources == nil {
		s.edited = true // an edit cannot be ruled out
		return nil
	}
	// An automatic resume only supplies the arguments that the record withholds.
	newArguments := !asked.unattended() && addsArguments(run.Arguments, asked.Arguments)
	var given []string // variables that a person has typed: they count as edits, but cause no refusal
	if !asked.unattended() && !asked.KeepSources {
		given = asked.Vars
	}
	sources := s.doc.Sources(s.book, run.ID)
	s.edited = newArguments || len(changedSources(run.Sources, sources, nil)) > 0
	changed := changedSources(run.Sources, sources, given)
	if len(changed) == 0 {
		return nil
	}
	text := fmt.Sprintf("changed since run %s was approved: %s", run.ID, strings.Join(changed, ", "))
	if mayAcceptChanges(asked, run) {
		s.c.View.Warn(text + ". The plan below uses the current files.")
		return nil
	}
	return Fail(engine.ExitRefused, fmt.Errorf("%s\nFix: undo your edits, or review and approve a new plan: pxrun resume %s%s\n"+
		"Override: pxrun resume --auto-approve --accept-changes", text, run.ID, s.c.Hint(s.req)))
}

// changedSources names the parts of the site that differ from those that were approved. Variables in given are set on purpose.
func changedSources(approved, now map[string]string, given []string) []string {
	names := slices.Concat(slices.Collect(maps.Keys(approved)), slices.Collect(maps.Keys(now)))
	return slices.DeleteFunc(slices.Compact(slices.Sorted(slices.Values(names))), func(name string) bool {
		return approved[name] == now[name] || slices.ContainsFunc(given, func(v string) bool { return name == "var."+assignedName(v) })
	})
}

// addsArguments reports whether a resume gives an argument that its run did not have.
func addsArguments(had, given []string) bool {
	return slices.ContainsFunc(given, func(argument string) bool { return !slices.Contains(had, argument) })
}

// mayAcceptChanges reports whether a resume may use edited files. After a failure or a cancellation, an edit is the
// expected fix, so --auto-approve is enough. After a crash or the end of a window, a person must approve the edit
// explicitly.
func mayAcceptChanges(r Request, run journal.Info) bool {
	if r.unattended() || r.KeepSources {
		return false
	}
	personSeesPlan := !r.AutoApprove
	fixExpected := run.Ended != nil && run.Ended.Status != event.Deferred
	return personSeesPlan || r.AcceptChanges || fixExpected
}
