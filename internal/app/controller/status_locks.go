package controller

import (
	"context"
	"fmt"
	"slices"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/health"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// dropEndedLocks removes outdated guest locks from a status report. A task such as a backup locks its guest, and may
// have ended during the slow readiness check that follows the report. The first node with quorum is asked again.
func (r *sharedReads) dropEndedLocks(ctx context.Context, report *health.Report, nodes []string) {
	for _, node := range nodes {
		if report.Guests.Locked == 0 {
			return
		}
		conn, err := r.dial(ctx, node)
		if err != nil {
			continue
		}
		site, err := guest.Read(transport.Afresh(ctx), node, conn)
		if err == nil && site.Quorate && site.Missing("configs") == "" {
			*report = withoutEndedLocks(*report, site.Guest)
			return
		}
	}
}

func withoutEndedLocks(r health.Report, current func(id int) (guest.Guest, bool)) health.Report {
	r.GuestList = slices.Clone(r.GuestList)
	for i, g := range r.GuestList {
		now, found := current(g.ID)
		lockEnded := g.Lock != "" && found && now.Lock == ""
		if !lockEnded {
			continue
		}
		r.GuestList[i].Lock = ""
		r.Guests.Locked--
		r.Findings = lists.Filter(r.Findings, func(f pve.Finding) bool {
			return f.Fault.Check != "locked" || f.Fault.Subject != fmt.Sprint(g.Type, g.ID)
		})
	}
	return r
}
