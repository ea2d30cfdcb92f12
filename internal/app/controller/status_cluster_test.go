package controller

import (
	"fmt"
	"testing"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/plan/nodestate"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/health"
	"github.com/stretchr/testify/require"
)

func TestOnlyALockThatHasEndedLeavesTheReport(t *testing.T) {
	before := health.Report{Guests: health.Guests{Locked: 3}}
	for _, id := range []int{100, 101, 102} {
		before.GuestList = append(before.GuestList, health.Guest{ID: id, Type: "vm", Lock: "backup"})
		before.Findings = append(before.Findings, pve.Finding{Fault: checks.Problem{Check: "locked", Subject: fmt.Sprint("vm", id)}})
	}
	after := withoutEndedLocks(before, func(id int) (g guest.Guest, found bool) {
		g.Lock, found = map[int]string{100: "", 101: "backup"}[id]
		return g, found
	})
	require.Equal(t, before.Findings[1:], after.Findings)
	require.Equal(t, 2, after.Guests.Locked)
}

func TestStatusKeepsTheLimitOfAFailedResume(t *testing.T) {
	store := &journal.Store{Dir: t.TempDir()}
	run, err := store.Create(journal.Meta{Resumed: []journal.Resumption{{Limit: []string{"!pve3"}}}})
	require.NoError(t, err)
	nodes := nodestate.Nodes{{Name: "pve1", Run: run.ID()}, {Name: "pve2", Run: "OTHER"}}
	step, otherStep := nodes[0].NextStep(), nodes[1].NextStep()
	r := health.Report{States: nodes}
	r.Findings = []pve.Finding{{Node: "pve1", Remedy: step}, {Remedy: step}, {Node: "pve2", Remedy: otherStep}}
	m := Monitor{c: &Controller{StateDir: func() (string, error) { return store.Dir, nil }}}
	m.keepResumeLimits(r)
	step += " --limit '!pve3'"
	require.Equal(t, step, nodes[0].NextStep())
	require.Equal(t, []pve.Finding{{Node: "pve1", Remedy: step}, {Remedy: step}, {Node: "pve2", Remedy: otherStep}}, r.Findings)

	require.NoError(t, run.Update(func(m *journal.Meta) { m.Ended = &journal.Ended{Status: event.Refused} }))
	require.NoError(t, run.Close())
	m.keepResumeLimits(r)
	require.Empty(t, nodes[0].ResumeFlags)
}
