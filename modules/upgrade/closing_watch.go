package upgrade

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/asfound"
	"github.com/pxrun/pxrun/internal/pve/incident"
	"github.com/pxrun/pxrun/internal/pve/verdict"
)

// betweenNodes implements incidents.Tend: it is the closing step after a soak and before an installation. A container that has
// ended soon after its start on an upgraded node is started again, and the next node waits to see whether it ends again.
func betweenNodes(ctx context.Context, t module.Target, now incident.Reading, newEnds bool) (endedAgain map[string]time.Time, acted bool, _ error) {
	record := t.Upgrade().Guests().Record()
	members := gateMembers(t)
	opensGates := t.Upgrade().RollsBack() && members != nil // A gate stays closed while the update keeps its guest down.
	if record == nil && (newEnds || opensGates) {           // A resume may have nothing left to drain.
		record = readFound(ctx, t)
	}
	if record == nil {
		return nil, false, nil
	}
	c := newClosing(t)
	// A drain may have brought a suspect container back to an upgraded node.
	wasSuspect := func(g asfound.Guest) bool { return g.Retried > 0 && !t.Upgrade().RollsBack() }
	c.mayBeCancelled = true
	c.selects = func(id int, g asfound.Guest) bool {
		awaitsNode := g.Stops && now.Report.OutOfService[g.Home]
		isMissing := (g.Cause == "" || opensGates) && !now.Runs(g.Kind+strconv.Itoa(id)) && !awaitsNode
		return isMissing || newEnds && g.Kind == "ct" || g.Cause == asfound.EarlyEnd || wasSuspect(g)
	}
	ids := c.selected(record)
	if len(ids) == 0 {
		return nil, false, nil
	}
	c.allTraces = newEnds || slices.ContainsFunc(ids, func(id int) bool { return wasSuspect(record.Guests[id]) })
	c.selects = func(id int, _ asfound.Guest) bool { return lists.Overlap(ids, []int{id}) }
	c.mayStart = func(v verdict.Verdict) bool {
		if t.Upgrade().RollsBack() {
			return opensGates && members(v)
		}
		// A drain deals with its own guests, and no guest may start on a node that is about to be upgraded.
		l, err := readLedger(ctx, t, v.Guest.Node)
		return v.Cause != asfound.Migration && v.Cause != asfound.Pxrun && !v.WouldEndAgain() && err == nil && (l == nil || l.InPlace)
	}
	answered := map[int]time.Time{}
	// Each round answers a new early end, and a container has at most two.
	for range 2*len(ids) + 1 {
		f, err := c.run(ctx)
		if err != nil {
			return nil, acted, err
		}
		c.allTraces = true
		if len(f.attempts) > 0 {
			f, acted = c.read(ctx), true
		}
		f, waited, err := c.watchRestarted(ctx, f, answered)
		if acted = acted || waited; err != nil {
			return nil, acted, err
		}
		news := c.newEarlyEnds(f, answered)
		if endedAgain = f.endedAgain(); len(endedAgain) > 0 || len(news) == 0 {
			break
		}
		for _, v := range news {
			answered[v.Guest.ID] = v.Since
		}
	}
	return endedAgain, acted || len(endedAgain) > 0, nil
}

// watchRestarted waits until the restarted containers have outlived their earlier lives, or until a container ends.
func (c closing) watchRestarted(ctx context.Context, f guestStates, answered map[int]time.Time) (_ guestStates, waited bool, _ error) {
	watched := func() (verdict.Verdict, bool) {
		v, found := lists.Find(f.verdicts, func(v verdict.Verdict) bool { return v.WatchUntil.After(v.Now) })
		return v, found && len(f.endedAgain()) == 0 && len(c.newEarlyEnds(f, answered)) == 0
	}
	first, found := watched()
	if !found {
		return f, false, nil
	}
	// The limit allows for two lives, since HA may restart its container between two reads.
	watch := module.Condition{Name: first.Guest.String() + " keeps running", Timeout: 25 * time.Minute, Every: 15 * time.Second, Check: func(ctx context.Context) error {
		f = c.read(ctx)
		if v, found := watched(); found {
			return errors.New(v.Guest.String() + " had stopped soon after its start")
		}
		return nil
	}}
	err := c.t.WaitFor(ctx, watch)
	return f, true, err
}

// newEarlyEnds are the containers that wait for a start after an end that no round has answered. A container is gone some
// seconds before the journal has its end, and the next round waits for that line.
func (c closing) newEarlyEnds(f guestStates, answered map[int]time.Time) []verdict.Verdict {
	return lists.Filter(f.verdicts, func(v verdict.Verdict) bool {
		if v.Cause == asfound.Unknown {
			return v.Settling
		}
		return v.Cause == asfound.EarlyEnd && v.Starts && v.Failure == "" && answered[v.Guest.ID].Unix() != v.Since.Unix() && c.mayStart(v)
	})
}

// endedAgain is by names such as "ct200".
func (f guestStates) endedAgain() map[string]time.Time {
	ends := map[string]time.Time{}
	for _, v := range f.verdicts {
		if !v.EndedAgain.IsZero() {
			ends[problemSubject(v.Guest)] = v.EndedAgain
		}
	}
	return ends
}
