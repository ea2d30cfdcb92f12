package gates

import (
	"context"
	"sync"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/wait"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/ha"
	"github.com/pxrun/pxrun/internal/pve/infra"
	"github.com/pxrun/pxrun/internal/remote/installing"
)

// This file is the part of an inquiry that looks for pxrun's own package managers, right before the act.

// guestsAtOnce limits the commands in guests, each of which starts Perl on the node.
const guestsAtOnce = 8

// sightings has the installations that the last answers have shown, by guest ID. A host has the ID 0.
type sightings struct{ sync.Map }

// installationIn names the installation in an answer. A machine that does not answer counts as idle, because a VM need not have an
// agent. Its installation may have restarted that agent or sshd, though, so one that was seen counts for as long as the machine runs.
func (q Inquiry) installationIn(ctx context.Context, g *guest.Guest, answer string) string {
	id := 0
	if g != nil {
		id = g.ID
	}
	name, answered := installing.ParseOwn(answer)
	if answered || name != "" {
		q.seen.Store(id, name)
		return name
	}
	last, _ := q.seen.Load(id)
	if name, _ = last.(string); name != "" && g != nil && q.hasStopped(ctx, *g) {
		return ""
	}
	return name
}

func (q Inquiry) hasStopped(ctx context.Context, g guest.Guest) bool {
	conn, err := q.connect(ctx, g.Node)
	if err != nil {
		return false
	}
	runs, err := guest.Runs(ctx, conn, g)
	return err == nil && !runs
}

// withInstallations adds those of the machine, which has given an answer to infra.StopProbe, and of the guests that go down with it.
func (q Inquiry) withInstallations(ctx context.Context, m infra.Machine, answer string) infra.Machine {
	switch {
	case q.inside != nil:
		return m.WithInstallation(q.installationIn(ctx, &q.inside.Guest, answer))
	case !m.StaysUp:
		if m = m.WithInstallation(q.installationIn(ctx, nil, answer)); answer == "" { // The node cannot ask its guests either.
			return m
		}
	}
	guests := append(lists.Map(q.Stay, func(sid string) guest.Guest { return guest.Named(ha.Guest{SID: sid, Node: q.Name}) }), q.Arriving...)
	names := wait.All(guests, guestsAtOnce, func(g guest.Guest) string {
		return q.installationIn(ctx, &g, q.askInside(ctx, g, infra.InstallationProbe()))
	})
	for i, g := range guests {
		m = m.WithGuestInstallation(g, names[i])
	}
	return m
}
