package upgrade

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/asfound"
	"github.com/pxrun/pxrun/internal/plan/depends"
	"github.com/pxrun/pxrun/internal/plan/sitegate"
	"github.com/pxrun/pxrun/internal/pve/rolling"
	"github.com/pxrun/pxrun/internal/pve/verdict"
)

// CloseGuests implements module.CloseGuests.
func CloseGuests(ctx context.Context, t module.Target, when module.Closing) ([]module.GuestDown, error) {
	c := newClosing(t)
	c.hurried, c.failed, c.readOnly, c.allTraces = when.Hurried, when.Failed, when.ReadOnly, when.Final
	for _, args := range depends.Declared[*releaseArgs](t) {
		c.mayStop = append(c.mayStop, args.MayStop...)
	}
	for _, args := range depends.Declared[*guestsRunningArgs](t) {
		c.mayStop = append(c.mayStop, args.MayStop...)
	}
	switch {
	case when.Reverting != "":
		c.returning, c.reverts = when.Reverting, true
		c.selects = func(_ int, g asfound.Guest) bool { return g.Home == when.Reverting }
		if when.Hurried { // The undos start the guests that the drain has shut down, but cannot know which servers these need.
			l, _ := readLedger(ctx, t, when.Reverting) // A node that does not answer starts no guest.
			removeUIDsForRevert(ctx, t, when.Reverting, l)
			c.mayStart = func(v verdict.Verdict) bool {
				entry, _ := l.Find(v.Guest.SID())
				return !v.Found.Stops || len(entry.Serves) > 0
			}
		}
	case when.Hurried:
		members := gateMembers(t)
		c.avoidsUpdate = func(v verdict.Verdict) bool { return members == nil || !members(v) }
		c.mayStart = func(v verdict.Verdict) bool { return !c.avoidsUpdate(v) || v.Cause == asfound.Crash && !v.Guest.ByHA() }
	case !when.Failed && retiresNode(t):
		editFound(ctx, t, time.Time{}, func(r *asfound.Record) { clear(r.Guests) })
		return nil, nil
	}
	f, err := c.run(ctx)
	if err == nil && when.Final {
		c.recordOutages(f)
		c.closeRecord(ctx, f)
	}
	return lists.Map(f.down(), func(v verdict.Verdict) module.GuestDown { return v.Result(t.Cluster().Name) }), err
}

// gateMembers selects the guests that the site's gates need; nil if no gate has any. Before a rollback, no other guest
// starts on an upgraded node, because a VM that starts on the newer QEMU may be unable to leave its node.
func gateMembers(t module.Target) func(verdict.Verdict) bool {
	tags := rolling.Apart(sitegate.Tags(t))
	if len(tags) == 0 {
		return nil
	}
	return func(v verdict.Verdict) bool { return tags.Selects(&v.Guest) }
}

func retiresNode(t module.Target) bool {
	for _, args := range depends.Declared[*drainArgs](t) {
		if args.Permanent {
			return true
		}
	}
	return false
}

// recordOutages reports each outage that nobody had planned, and that no earlier attempt has reported.
func (c closing) recordOutages(f guestStates) {
	listed := time.Unix(f.cluster.Record.Listed, 0)
	for _, v := range f.verdicts {
		for _, o := range v.Outages {
			if !v.Counted || v.Forgotten || o.Until.IsZero() || !o.Until.After(listed) {
				continue
			}
			d := module.Downtime{Guest: v.Guest.String(), How: "crashed", Took: o.Until.Sub(o.From), Ago: max(v.Now.Sub(o.Until), 0)}
			if o.Cause != asfound.Crash {
				d.How = "stopped"
			}
			if o.Cause == asfound.NodeDown {
				d.Took = o.Until.Sub(cmp.Or(lastSeenOn(c.t, o.Node, v.Guest.ID, o.Until), time.Unix(v.Found.Found, 0)))
				c.t.Warn(o.Node, fmt.Sprintf("%s went down with %s, for at most %s", v.Guest, o.Node, humanize.Span(d.Took.Round(time.Second))))
			}
			c.t.Record(o.Node, d)
		}
	}
}

// closeRecord keeps what a resume, a rollback, a release or status still needs. After a complete update, that is nothing.
func (c closing) closeRecord(ctx context.Context, f guestStates) {
	if c.readOnly {
		return
	}
	isWhole := !c.failed && f.cluster.Update.Baseline.IsZero() && !slices.ContainsFunc(f.verdicts, func(v verdict.Verdict) bool { return v.Difference })
	editFound(ctx, c.t, f.Now, func(r *asfound.Record) {
		r.Listed = f.Now.Unix()
		f.addRunning(c.t, r)
		for id, entry := range maps.Clone(r.Guests) {
			v := f.of(id)
			unexplained := v.Cause == asfound.Unknown && v.Counted && v.Excuse == ""
			entry.Reported = entry.Reported || unexplained
			if r.Guests[id] = entry; isWhole && !unexplained || v.Cause == asfound.Removed || v.IsMeant() && !c.failed {
				delete(r.Guests, id)
			}
		}
	})
}
