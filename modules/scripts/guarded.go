package scripts

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/drainrecord"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/lua"
)

// guarded chooses the guests that a gate is about.
type guarded struct {
	Tag string `hcl:"tag" doc:"The tag that selects the guests." min:"1"`
}

// GuestTag implements sitegate.Selector.
func (a gateArgs) GuestTag() string {
	if a.Guests == nil {
		return ""
	}
	return a.Guests.Tag
}

// GuestsToDrain implements sitegate.Selector.
func (a gateArgs) GuestsToDrain(ctx context.Context, t module.Target, areWithdrawn bool) (guests string, beginsDrain bool, err error) {
	node := t.Host().Name
	record := readDrain(ctx, t, node)
	if a.Guests == nil {
		return "", record == nil, nil
	}
	_, all, err := readTagged(ctx, t, a.Guests.Tag)
	running := lists.Filter(all, func(g guest.Guest) bool {
		_, isRecorded := record.Find(g.SID())
		return g.Node == node && !isStopped(g) && !isRecorded
	})
	runsElsewhere := slices.ContainsFunc(all, func(g guest.Guest) bool { return g.Node != node && !isStopped(g) })
	if areWithdrawn && len(running) > 0 && !runsElsewhere {
		t.Warn(node, fmt.Sprintf(`every running guest with the tag %q is on this node, so their gate's "before" script gets all of them at once. `+
			"To keep their service up, first migrate one to another node", a.Guests.Tag))
	}
	if record != nil { // A drained node must be able to roll back without quorum. Its drain then moves no guest.
		err = nil
	}
	return strings.Join(lists.Map(running, guest.Guest.SID), " "), record == nil && len(running) > 0, err
}

func isStopped(g guest.Guest) bool { return g.Status == "stopped" }

// readDrain returns the record of a drained node, or nil. A node that cannot be read counts as in service, so its gates are asked.
func readDrain(ctx context.Context, t module.Target, node string) *drainrecord.Record {
	record := drainrecord.ReadFacts(ctx, node, looking(t)).Record
	if record == nil || record.InPlace {
		return nil
	}
	return record
}

// readTagged reads the guests with a tag. It asks their nodes, because the cluster's list may not show a restart yet.
func readTagged(ctx context.Context, t module.Target, tag string) (*cluster, []guest.Guest, error) {
	c := environment(t, access{}).Cluster.(*cluster)
	c.live = true
	all, err := c.guests(ctx)
	return c, lists.Filter(all, func(g guest.Guest) bool { return slices.Contains(g.Tags, tag) }), err
}

// values makes the global "guests" of a script.
func (c *cluster) values(guests []guest.Guest) []lua.Value {
	return lists.Map(guests, func(g guest.Guest) lua.Value { return lua.GuestValue(c.Guest(told(g))) })
}

func passf(format string, args ...any) *lua.Verdict {
	return &lua.Verdict{Outcome: lua.Pass, Reading: fmt.Sprintf(format, args...)}
}

// unconcerned returns the gate's answer where its script is not to be asked. If it returns nil, the script has its guests.
func (g *question) unconcerned(ctx context.Context, t module.Target) *lua.Verdict {
	moment := g.asked.Moment
	if moment == module.Leaving || moment == module.Back {
		if g.args.Guests == nil && t.Host().Cluster == "" {
			return passf("the host is not a node")
		}
		if readDrain(ctx, t, g.host) != nil { // A gate must not keep a drained node from returning to service.
			return passf("the node is out of service, so the gate is not asked")
		}
	}
	if g.args.Guests == nil {
		return nil
	}
	tag := g.args.Guests.Tag
	if t.Cluster() == nil {
		return &lua.Verdict{Outcome: lua.Fail, Reading: "the gate selects guests, but the run has no cluster"}
	}
	c, all, err := readTagged(ctx, t, tag)
	if err != nil {
		return &lua.Verdict{Outcome: lua.Retry, Reading: "cannot read the gate's guests: " + err.Error()}
	}
	here := slices.ContainsFunc(all, func(one guest.Guest) bool { return one.Node == g.host })
	switch {
	case len(all) == 0:
		if !g.args.Anywhere { // whoever asks again after a host has said it before
			t.Warn("", fmt.Sprintf("%s has no effect: no guest of cluster %s has the tag %q", g.name(), t.Cluster().Name, tag))
		}
		return passf("no guest has the tag %q", tag)
	case !here && !g.args.Anywhere:
		return passf("no guest with the tag %q is on this node", tag)
	}
	if moment != module.Anytime {
		var held guest.Guest
		held, g.isHeldUp = findKeptStopped(ctx, t, all)
		// The gate is asked when that guest's node is back. Until then, it still decides whether another node may stop a guest.
		if g.isHeldUp && (moment == module.Back || held.Node == g.host) {
			return passf("%s stays stopped until %s is back, so the gate is not asked", held, held.Node)
		}
	}
	g.call.Globals["guests"] = c.values(all)
	return nil
}

// findKeptStopped finds a guest that a drain has stopped until its node returns to service. It reads each node at most once.
func findKeptStopped(ctx context.Context, t module.Target, guests []guest.Guest) (guest.Guest, bool) {
	records := map[string]*drainrecord.Record{}
	return lists.Find(lists.Filter(guests, isStopped), func(g guest.Guest) bool {
		if _, isRead := records[g.Node]; !isRead {
			records[g.Node] = readDrain(ctx, t, g.Node)
		}
		entry, _ := records[g.Node].Find(g.SID())
		return entry.DownWithNode()
	})
}
