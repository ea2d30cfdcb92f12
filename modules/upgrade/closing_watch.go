package upgrade

import (
	"context"
	"errors"
	"strconv"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/asfound"
	"github.com/pxrun/pxrun/internal/pve/incident"
	"github.com/pxrun/pxrun/internal/pve/verdict"
)

// betweenNodes implements incidents.Tend: it is the closing step after a soak and before an installation. A container that has
// ended soon after its start on an upgraded node is started once more, and the next node waits to see whether it ends again.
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
	c.allTraces, c.mayBeCancelled = newEnds, true
	c.selects = func(id int, g asfound.Guest) bool {
		isMissing := (g.Cause == "" || opensGates) && !now.Runs(g.Kind+strconv.Itoa(id)) && !g.Stops
		return isMissing || newEnds && g.Kind == "ct" || g.Cause == asfound.EarlyEnd
	}
	ids := c.selected(record)
	if len(ids) == 0 {
		return nil, false, nil
	}
	c.selects = func(id int, _ asfound.Guest) bool { return lists.Overlap(ids, []int{id}) }
	c.mayStart = func(v verdict.Verdict) bool {
		if t.Upgrade().RollsBack() {
			return opensGates && members(v)
		}
		// A drain deals with its own guests, and no guest may start on a node that is about to be upgraded.
		l, err := readLedger(ctx, t, v.Guest.Node)
		return v.Cause != asfound.Migration && v.Cause != asfound.Pxrun && !v.WouldEndAgain() && err == nil && (l == nil || l.InPlace)
	}
	f, err := c.run(ctx)
	if err != nil {
		return nil, false, err
	}
	acted = len(f.attempts) > 0
	c.allTraces = true
	isWatched := func(v verdict.Verdict) bool { return v.WatchUntil.After(v.Now) }
	if acted {
		f = c.read(ctx)
	}
	if v, found := lists.Find(f.verdicts, isWatched); found {
		acted = true
		watch := module.Condition{Name: v.Guest.String() + " keeps running", Timeout: 15 * time.Minute, Every: 15 * time.Second, Check: func(ctx context.Context) error {
			f = c.read(ctx)
			if v, watched := lists.Find(f.verdicts, isWatched); watched && len(f.endedAgain()) == 0 {
				return errors.New(v.Guest.String() + " had stopped soon after its start")
			}
			return nil
		}}
		if err := t.WaitFor(ctx, watch); err != nil {
			return nil, true, err
		}
	}
	endedAgain = f.endedAgain()
	return endedAgain, acted || len(endedAgain) > 0, nil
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
