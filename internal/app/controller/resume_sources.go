package controller

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/base/lists"
)

// When a plan is approved, the run records its sources: a fingerprint for each part of the site that it uses, under a
// name such as "var.version". A resume compares the fingerprints, so that the old approval does not cover later edits.

// checkSources compares the site with the one that the run was approved with. asked has only the options that were given
// to the resume. The comparison has two separate results:
//
//  1. s.edited tells the engine whether anything differs, so that finished work may be out of date.
//  2. A difference that the user has not typed on this command line causes a warning or a refusal.
func (s *session) checkSources(run journal.Info, asked Request) error {
	if fromOlderVersion := run.Sources == nil; fromOlderVersion {
		s.edited = true // without fingerprints, an edit cannot be ruled out
		return nil
	}
	// The arguments of an automatic resume are never new: they only supply the secrets that were not recorded.
	newArguments := !asked.unattended() && !containsAll(run.Arguments, asked.Arguments)
	sources := s.doc.Sources(s.book, run.ID)
	s.edited = newArguments || len(changedSources(run.Sources, sources, nil)) > 0

	var typedVars []string
	if !asked.requiresApprovedSources() {
		typedVars = asked.Vars
	}
	changed := changedSources(run.Sources, sources, typedVars)
	if len(changed) == 0 {
		return nil
	}
	text := fmt.Sprintf("changed since run %s was approved: %s", run.ID, strings.Join(changed, ", "))
	if mayAcceptChanges(asked, run) {
		s.c.View.Warn(text + ". The plan below uses the current files.")
		return nil
	}
	return Fail(engine.ExitRefused, fmt.Errorf("%s\nFix: undo your edits, or review and approve a new plan: pxrun resume %s%s%s\n"+
		"Override: pxrun resume --auto-approve --accept-changes%[4]s", text, run.ID, s.c.Hint(s.req), asked.Place.Flags(false)))
}

// requiresApprovedSources reports whether a resume tolerates no edit at all: it is automatic, or its caller demands that.
func (r Request) requiresApprovedSources() bool { return r.unattended() || r.KeepSources }

// changedSources names the sources that were added, removed or edited, in sorted order. It omits the variables that
// ignoredVars assign (NAME=VALUE).
func changedSources(approved, now map[string]string, ignoredVars []string) []string {
	ignored := lists.Map(ignoredVars, func(assignment string) string { return "var." + assignedName(assignment) })
	names := slices.Concat(slices.Collect(maps.Keys(approved)), slices.Collect(maps.Keys(now)))
	slices.Sort(names)
	return slices.DeleteFunc(slices.Compact(names), func(name string) bool {
		return approved[name] == now[name] || slices.Contains(ignored, name)
	})
}

// mayAcceptChanges reports whether a resume may use edited files. After a failure or a cancellation, an edit is the
// expected fix, so --auto-approve is enough. After a crash or the end of a window, a person must approve the edit
// explicitly.
func mayAcceptChanges(r Request, run journal.Info) bool {
	if r.requiresApprovedSources() {
		return false
	}
	personSeesPlan := !r.AutoApprove
	crashed := run.Ended == nil
	windowEnded := !crashed && run.Ended.Status == event.Deferred
	fixExpected := !crashed && !windowEnded
	return personSeesPlan || r.AcceptChanges || fixExpected
}
