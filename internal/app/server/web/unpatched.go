package web

import (
	"time"

	"github.com/pxrun/pxrun/internal/app/server/fleet"
	"github.com/pxrun/pxrun/internal/app/summary"
	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/lists"
)

// unpatchedFor outlasts a monthly schedule. It ends because no later run has a result for a deleted guest.
const unpatchedFor = 40 * 24 * time.Hour

// unpatchedRun is a run with the machines that it has left behind, and for which no later run has a result.
type unpatchedRun struct {
	fleet.Run
	Machines []string
}

// Names is a short list of the machines.
func (r unpatchedRun) Names() string { return humanize.Few(r.Machines, 3) }

// stillUnpatched takes the runs with the newest first. A later run of other guests, as with other tags, hides nothing.
func stillUnpatched(runs []fleet.Run, now time.Time) (open []unpatchedRun) {
	type machine struct {
		site, cluster, key string
		lab                bool
	}
	hasLaterResult := map[machine]bool{}
	for _, r := range runs {
		if r.Site == "" || r.OldLab || r.Command == "rehearse" || now.Sub(r.Created.Add(r.Elapsed)) > unpatchedFor {
			continue
		}
		of := func(name string) machine { return machine{r.Site, r.Cluster, summary.GuestKey(name), r.Lab} }
		if left := lists.Filter(r.Unpatched, func(name string) bool { return !hasLaterResult[of(name)] }); len(left) > 0 {
			open = append(open, unpatchedRun{r, left})
		}
		for _, names := range [][]string{r.Patched, r.Unpatched} {
			for _, name := range names {
				hasLaterResult[of(name)] = true
			}
		}
	}
	return open
}
