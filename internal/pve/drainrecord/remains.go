package drainrecord

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/ceph"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// Remainder is a change of a drain that is still in effect.
type Remainder struct {
	State string
	// Command reverts the change; "" if only pxrun should do that.
	Command string
}

// ReadRemainders asks the node, the HA manager and Ceph which changes of the drain are still in effect.
func (r Record) ReadRemainders(
	ctx context.Context, cluster []string, connect func(context.Context, string) (transport.Conn, error),
) ([]Remainder, error) {
	now := ReadFacts(ctx, r.Node, connect)
	if now.Silent {
		return nil, errors.New("the node is not responding")
	}
	conn, err := connect(ctx, r.Node)
	if err != nil {
		return nil, err
	}
	site, err := guest.Read(ctx, r.Node, conn)
	if err != nil {
		return nil, err
	}
	if why := site.Missing("configs", "ha manager", "ha resources", "ha rules"); why != "" {
		return nil, errors.New(why)
	}
	noout := r.Noouts()
	if len(noout) > 0 {
		state, err := ceph.ReadAny(ctx, cluster, connect)
		if err != nil {
			return nil, err
		}
		if !state.Answers {
			return nil, errors.New("cannot read the flags of Ceph: " + state.Silence)
		}
		noout = lists.Filter(noout, func(bucket string) bool { return state.Map.HasOn(bucket, "noout") })
	}
	return r.remainders(now, site, noout), nil
}

// remainders lists stopped guests only while the node has its record. The record is deleted when each guest runs, or
// was stopped on purpose.
func (r Record) remainders(now Facts, site *guest.Site, noout []string) (all []Remainder) {
	managed := site.HA != nil && site.HA.Manager != nil
	if r.Maintenance && managed && slices.Contains(site.HA.Manager.Maintenance, r.Node) {
		all = append(all, Remainder{r.Node + " is in maintenance", "ha-manager crm-command node-maintenance disable " + r.Node})
	}
	for _, rule := range r.RulesToEnable(site.HA) {
		all = append(all, Remainder{"HA rule " + rule.ID + " is disabled", EnableRuleByHand(rule.ID)})
	}
	for _, bucket := range noout {
		all = append(all, Remainder{"noout is set for " + bucket, "ceph osd unset-group noout " + bucket})
	}
	for _, g := range site.Guests {
		sid := g.SID()
		if r.Suspended(g) {
			all = append(all, Remainder{"HA ignores " + g.String(), "ha-manager set " + sid + " --state " + r.Ignored[sid]})
		}
		if !g.OnBoot && slices.Contains(r.OnbootOff, sid) {
			all = append(all, Remainder{"onboot is off for " + g.String(), fmt.Sprintf("%s set %d --onboot 1", g.Kind.Tool(), g.ID)})
		}
		_, ran := r.Find(sid)
		stopped := g.Node == r.Node && !slices.Contains(now.Running, sid)
		if now.Record != nil && ran && stopped {
			all = append(all, Remainder{State: g.String() + " is shut down"})
		}
	}
	if now.Record != nil {
		all = append(all, Remainder{State: r.Node + " has a record of an unfinished drain"})
	}
	return all
}

// DrainedBy reports whether a run has drained the node since the node was last in service.
func (r *Record) DrainedBy(run string) bool {
	return r != nil && (run == r.Run || slices.Contains(r.Runs, run))
}
