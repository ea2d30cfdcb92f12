package scripts

import (
	"context"
	"fmt"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/lua"
)

// guarded chooses the guests that a gate is about.
type guarded struct {
	Tag string `hcl:"tag" doc:"The tag that selects the guests." min:"1"`
}

// unconcerned is the answer of a gate that is about guests, where the script is not to be asked: none of them is on the host, or they
// cannot be read. nil asks it; it finds the guests then.
func (g *question) unconcerned(ctx context.Context, t module.Target) *lua.Verdict {
	if g.args.Guests == nil {
		return nil
	}
	tag := g.args.Guests.Tag
	if t.Cluster() == nil {
		return &lua.Verdict{Outcome: lua.Fail, Reading: "the gate selects guests, but the run has no cluster"}
	}
	c := environment(t, access{}).Cluster.(*cluster)
	all, err := c.guests(ctx)
	if err != nil {
		return &lua.Verdict{Outcome: lua.Retry, Reading: "cannot read the gate's guests: " + err.Error()}
	}
	all = slices.DeleteFunc(all, func(one guest.Guest) bool { return !slices.Contains(one.Tags, tag) })
	here := slices.ContainsFunc(all, func(one guest.Guest) bool { return one.Node == g.host })
	switch {
	case len(all) == 0:
		if !g.args.Anywhere { // whoever asks again after a host has said it before
			t.Warn("", fmt.Sprintf("%s has no effect: no guest of cluster %s has the tag %q", g.name(), t.Cluster().Name, tag))
		}
		return &lua.Verdict{Outcome: lua.Pass, Reading: fmt.Sprintf("no guest has the tag %q", tag)}
	case !here && !g.args.Anywhere:
		return &lua.Verdict{Outcome: lua.Pass, Reading: fmt.Sprintf("no guest with the tag %q is on this node", tag)}
	}
	guests := make([]lua.Value, len(all))
	for i, one := range all {
		guests[i] = lua.GuestValue(c.Guest(told(one)))
	}
	g.call.Globals["guests"] = guests
	return nil
}
