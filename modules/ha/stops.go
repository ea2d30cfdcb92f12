package ha

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/sitegate"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/ha"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/gates"
	"github.com/pxrun/pxrun/modules/internal/moves"
)

// This file makes the shutdowns of an ha_resource task ask who depends on their guests. Clients stop before their servers.

type orderedStop struct {
	guest guest.Guest
	stage int
}

// orderStops sets w.stops.
func (w *world) orderStops(ctx context.Context, t module.Target, args haResourceArgs) error {
	mayStop := func(sid string) bool {
		g, exists := w.Guest(sid)
		have, _ := w.Resource(sid)
		return exists && g.Running != "stopped" && !have.Stops() && slices.Contains(args.Resources, sid)
	}
	stops := args.Ensure != "absent" && ha.Resource{State: args.State}.Stops() && !t.Situation().Comparing
	if !stops || w.before.From == "" || !slices.ContainsFunc(args.Resources, mayStop) {
		return nil
	}
	site, err := moves.Read(ctx, t, w.actor)
	if err != nil {
		return err
	}
	stages := [][]guest.Guest{lists.Filter(site.Guests, func(g guest.Guest) bool { return mayStop(g.SID()) })}
	if len(stages[0]) > 1 {
		stages = gates.InStopOrder(ctx, t, stages[0])
	}
	w.stops = map[string]orderedStop{}
	for stage, guests := range stages {
		for _, g := range guests {
			w.stops[g.SID()] = orderedStop{g, stage}
		}
	}
	return nil
}

func (w *world) inStopOrder(sids []string) []string {
	slices.SortStableFunc(sids, func(a, b string) int { return cmp.Compare(w.stops[a].stage, w.stops[b].stage) })
	return sids
}

// shutdownGroup lets the guests of one stage shut down at once.
func (w *world) shutdownGroup(sid string) string {
	if stage := w.stops[sid].stage; stage > 0 {
		return fmt.Sprint("shutdown ", stage+1)
	}
	return "shutdown"
}

// guardStops guards the changes of the steps that shut a guest down. A guest that an earlier task creates is not known yet.
func (w *world) guardStops(ctx context.Context, t module.Target, steps []step, changes []module.Change) (refused error) {
	for i, s := range steps {
		if stop, known := w.stops[s.goal.sid]; known && s.shutsDown {
			forecast.Add(&changes[i], forecast.Power{Guest: stop.guest.ID, Status: "stopped"})
			refused = sitegate.Join(refused, gates.Stop{Guest: stop.guest, Verb: "stop", StaysOff: true}.Guard(ctx, t, &changes[i]))
		}
	}
	return refused
}
