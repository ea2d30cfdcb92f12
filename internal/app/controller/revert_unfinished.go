package controller

import (
	"context"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/pve/major"
	"github.com/pxrun/pxrun/modules/upgrade"
	"github.com/sourcegraph/conc/iter"
)

// refuseUnfinished keeps half upgraded nodes out of service, unless they are allowed. Of a node that does not answer
// the journals tell: guests would start on it as soon as it is back.
func (s *session) refuseUnfinished(ctx context.Context, store *journal.Store, chosen []event.Pending, allowed []string) error {
	var events []event.Event
	for _, id := range runsOf(chosen) {
		record, err := store.Load(id)
		if err != nil {
			return RecordError(err)
		}
		events = append(events, record.Events...)
	}
	slices.SortStableFunc(events, func(a, b event.Event) int { return a.Time.Compare(b.Time) })
	nodes := slices.DeleteFunc(nodesOf(s.doc.Site), func(node string) bool {
		return slices.Contains(allowed, node) || !slices.ContainsFunc(chosen, func(p event.Pending) bool { return p.Subject() == node })
	})
	refusals := module.Refusals(iter.Map(nodes, func(node *string) *module.Refusal {
		r := &module.Refusal{
			Host: *node, Gate: "return " + *node + " to service", Want: "no unfinished installation", Look: major.UnfinishedLook,
			Override: "--allow-unfinished " + strings.Join(append(slices.Clone(allowed), *node), ","),
		}
		conn, err := s.net.Conn(ctx, *node)
		if err != nil {
			run := unfinishedIn(events, *node)
			if run == "" {
				return nil
			}
			r.Saw = "the node is not responding, and its package installation in run " + run + " may not have finished"
			r.Look, r.Fix = "pxrun runs show "+run, "bring the node back online, then: pxrun resume "+run
			return r
		}
		u, err := upgrade.Unfinished(ctx, conn)
		if r.Saw, r.Fix = u.String(), u.Remedy(); err != nil {
			r.Saw = "cannot read the node's packages: " + err.Error()
		}
		if r.Saw == "" {
			return nil
		}
		return r
	}))
	if refusals = slices.DeleteFunc(refusals, func(r *module.Refusal) bool { return r == nil }); len(refusals) > 0 {
		return Fail(engine.ExitRefused, refusals)
	}
	return nil
}

// unfinishedIn is the run that has begun to install packages on a node, if no installation has succeeded since; else "".
// A release upgrade ends only with the restart, before which its boot is checked.
func unfinishedIn(events []event.Event, node string) (run string) {
	var before string
	var begun module.Change
	for _, e := range events {
		switch b := e.Body.(type) {
		case event.ChangeStarted:
			switch c := b.Change; {
			case c.ID == node+"/"+upgrade.Job, c.ID == node+"/configure":
				before, run, begun = run, e.Run, c
			case c.Host == node && c.Action == module.Reboot:
				before, run, begun = run, "", c
			}
		case event.ChangeDone:
			switch {
			case b.ID != begun.ID:
			case b.Untouched:
				run = before
			case b.Error == "" && begun.Final == "":
				run = ""
			}
		}
	}
	return run
}
