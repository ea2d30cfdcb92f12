package controller

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/inventory"
)

// This file has the step of `pxrun release` that changes the nodes. Its input is the scope: the pending undos, and the
// drained nodes that they return to service. No guest may return to an unfit node, such as a half upgraded one, so the
// undos are split into permitted ones, which run, and withheld ones, which stay pending.
//
// Afterwards, verifyRelease reads the nodes again. It finds the temporary changes that are left, and the orphans: nodes
// that are still drained although no journal has an undo for them. The caller deals with the orphans.

// revertScope runs the undos that are safe, and then checks the nodes.
func (s *session) revertScope(ctx context.Context, store *journal.Store, selection Selection, scope releaseScope) ([]orphanedDrain, error) {
	if selection.Forget { // --forget only discards the undos, so no node has to be fit
		return s.runUndos(ctx, selection, scope, nil)
	}
	unfit, err := s.findUnfit(ctx, store, scope, selection.Unfinished)
	if err != nil {
		return nil, err
	}
	scope.undos = s.addMissingGuestStarts(ctx, scope, unfit)
	permitted, withheld := unfit.split(scope)
	// A node must not return to service if its next boot would use a kernel that is known to be bad.
	ofFitNodes := lists.Filter(permitted, func(p event.Pending) bool { return !unfit.has(p.Subject()) })
	if err := s.secureNextBoots(ctx, ofFitNodes); err != nil {
		return nil, err
	}
	if len(permitted) > 0 {
		return s.runUndos(ctx, selection, scope, unfit)
	}
	// No undo can run, so no run is recorded. Only report what remains on the nodes.
	found, err := s.verifyRelease(ctx, scope, withheld, unfit)
	if len(unfit) == 0 {
		return found.orphans, err
	}
	lines := lists.Map(found.left, func(u module.Undo) string { return u.Describe() })
	s.c.View.Warn("Left in place: " + strings.Join(lines, "; ") + ".")
	return found.orphans, Fail(engine.ExitRefused, errors.Join(unfit.err(), err))
}

// runUndos runs or forgets the permitted undos in a recorded run, and then verifies the nodes.
func (s *session) runUndos(ctx context.Context, selection Selection, scope releaseScope, unfit unfitNodes) ([]orphanedDrain, error) {
	c, site := s.c, s.doc.Site
	meta := journal.Meta{
		Command: "release", Runbook: "release", Cluster: clusterOfPending(site, scope.undos),
		Version: c.Version, Controller: c.Owner, Lab: s.req.Lab,
	}
	if _, err := s.begin(meta, &Interrupts{}); err != nil {
		return nil, err
	}
	undoOrForget := s.engine.Undo
	if selection.Forget {
		undoOrForget = s.engine.Forget
	}
	began := c.Now()
	permitted, withheld := unfit.split(scope)
	failedUndos, err := undoOrForget(ctx, site, permitted)
	// Only the undos of hooks and scripts can be forgotten, so only they get this advice.
	if len(failedUndos) > 0 && !selection.Forget && !slices.ContainsFunc(failedUndos, isModuleUndo) {
		err = fmt.Errorf("%w\nFix the cause and repeat this command. Or revert the change manually, and then run: pxrun release --forget %s%s",
			err, strings.Join(subjectsOf(failedUndos), " "), c.Hint(s.req))
	}
	found, verifyErr := s.verifyRelease(ctx, scope, slices.Concat(withheld, failedUndos), unfit)
	err = errors.Join(unfit.err(), err, verifyErr)

	// The engine has run no runbook, so the controller ends the run itself.
	summary := event.Summary{Left: found.left, Refused: unfit.refusals()}
	done := event.RunDone{Status: event.Changed, Duration: c.Now().Sub(began), Summary: summary}
	if err != nil {
		done.Status, done.Reason = event.Failed, err.Error()
	}
	err = errors.Join(err, s.bus.Emit(ctx, "", "", done))
	revertedSome := len(failedUndos) < len(permitted)
	if err != nil && revertedSome && ctx.Err() == nil {
		err = Fail(engine.ExitPartly, err)
	}
	return found.orphans, err
}

// clusterOfPending is the cluster that temporary changes are in; "" unless there is exactly one.
func clusterOfPending(site *inventory.Site, pending []event.Pending) string {
	cluster := ""
	for i, p := range pending {
		h, _ := site.Host(p.Subject())
		if i > 0 && h.Cluster != cluster {
			return ""
		}
		cluster = h.Cluster
	}
	return cluster
}
