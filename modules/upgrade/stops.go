package upgrade

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/ceph"
	"github.com/pxrun/pxrun/internal/pve/forms"
	"github.com/pxrun/pxrun/internal/pve/rolling"
	"github.com/pxrun/pxrun/modules/internal/gates"
	"github.com/pxrun/pxrun/modules/internal/members"
)

// cephFacts are what a proof wants to know of Ceph: whether it bears that each of the nodes stops, together with those that are
// away.
func (w *world) cephFacts(ctx context.Context, t module.Target, nodes, away []string) *rolling.Ceph {
	if w.ceph == nil && w.silence == "" {
		return nil
	}
	if w.ceph == nil {
		return &rolling.Ceph{Unknown: w.silence}
	}
	c := &rolling.Ceph{OSDs: w.ceph.Map.OSDsByNode(), Monitors: w.monitors(), Quorum: w.ceph.Status.QuorumNames}
	c.StopRemedy = w.ceph.Map.StopRemedy()
	var sets []stopSet
	for _, group := range w.stopGroups(nodes, away) {
		var osds, mons []string
		for _, name := range group {
			for _, id := range c.OSDs[name] {
				osds = append(osds, fmt.Sprint(id))
			}
			if slices.Contains(c.Monitors, name) {
				mons = append(mons, name)
			}
		}
		if why := w.ceph.Map.StretchForbidsStop(w.ceph.Status, osds, mons); why != "" {
			c.Stop = append(c.Stop, rolling.StopAnswer{Nodes: group, Said: why})
		} else if len(osds)+len(mons) > 0 {
			sets = append(sets, stopSet{group, ceph.StopQuestions(strconv.Itoa(len(sets)), osds, mons)})
		}
	}
	w.askStops(ctx, t, c, sets)
	return c
}

// stopGroups are the sets of nodes that may be down together. The simulation counts on no node that is offline or in
// maintenance, so Ceph must not either.
func (w *world) stopGroups(nodes, away []string) (groups [][]string) {
	offline := lists.Filter(w.Names(), func(name string) bool { return !w.Online(name) })
	maintained := lists.Filter(w.Names(), w.isInHAMaintenance)
	for _, node := range nodes {
		group := lists.AppendNew([]string{node}, slices.Concat(away, offline)...)
		if wider := lists.AppendNew(slices.Clone(group), maintained...); len(wider) > len(group) {
			groups = append(groups, wider)
		}
		groups = append(groups, group)
	}
	return groups
}

// cephBlocks are the problems of Ceph that would close the gates of any drain. Flags count only if a drain is to come.
func (w *world) cephBlocks(
	ctx context.Context, t module.Target, f gates.Facts, o gateOptions, unsettled []string, flags bool,
) (blocks []rolling.Block) {
	f.Ceph = gates.CephOf(w.ceph.Status, w.ceph.Map, w.ceph.Conf)
	f.ReadOSDStates(ctx, t, o.Away)
	verdicts := []gates.Verdict{f.CephHealth(gateOptions{Away: slices.Concat(o.Away, unsettled)})}
	if flags {
		o.Noout = w.recordedNoout(ctx, t, o.Away)
		verdicts = append(verdicts, f.CephFlags(o))
	}
	for _, v := range gates.Decide("", o.Policy, verdicts...) {
		if v.Stops() {
			override := module.OverrideOf(v.Refusal("", ""))
			blocks = append(blocks, rolling.Block{
				Gate: rolling.CephGate, Problem: v.Problem, Override: override,
				Saw: v.Saw, Want: v.Want, Look: v.Look, Fix: v.Fix,
			})
		} else if !v.OK && !t.Performing() { // in a run, each drain records it
			t.Record("", v.Reading)
		}
	}
	return blocks
}

// recordedNoout are the buckets whose noout a drain record accounts for. Only nodes that have the flag are asked.
func (w *world) recordedNoout(ctx context.Context, t module.Target, away []string) (own []string) {
	for _, node := range lists.Without(w.Names(), away...) {
		if slices.ContainsFunc(w.buckets(node), w.nooutSet) {
			own = append(own, fromLedger(ctx, t, node).Noout...)
		}
	}
	return own
}

// awaitCeph waits for a Ceph that was silent. Until it answers, it is not known whether the node needs noout: even an empty node does
// not count as drained.
func (w *world) awaitCeph(ctx context.Context, t module.Target, node string, wait time.Duration) error {
	why := w.silence
	answers := func(ctx context.Context) error {
		if w.askCeph(ctx, t, w.actors(node, nil)); w.silence != "" {
			return errors.New(w.silence)
		}
		return nil
	}
	if wait > 0 && t.WaitFor(ctx, module.Condition{Name: "Ceph responds", Check: answers, Timeout: wait, Every: 5 * time.Second}) == nil {
		return nil
	}
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	if len(w.cephUnread) > 0 {
		return w.cephUnread
	}
	return module.Refusals{{
		Host: node, Gate: "drain " + node, Saw: "cannot query Ceph: " + why, Want: "a response from Ceph, to verify that it is safe to continue",
		Look: "ceph -s; ceph health detail", Fix: "bring the Ceph monitors back online", Problem: ceph.UnavailableProblem().Name(),
	}}
}

// awaitRecovery gives the OSDs of a node that has just booted time to catch up. Ceph is judged afterwards in any case.
func (w *world) awaitRecovery(ctx context.Context, t module.Target) {
	busy := func() string { return w.ceph.Status.InState("peering", "activating", "recover", "backfill") }
	if w.ceph == nil || busy() == "" {
		return
	}
	recovered := func(ctx context.Context) error {
		w.askCeph(ctx, t, []string{w.ceph.From})
		if why := busy(); why != "" {
			return errors.New(why)
		}
		return nil
	}
	_ = t.WaitFor(ctx, module.Condition{Name: "Ceph has recovered", Check: recovered, Timeout: 10 * time.Minute, Every: 5 * time.Second})
}

// monitors are the nodes with a monitor.
func (w *world) monitors() []string {
	if w.ceph.Conf == nil {
		return w.ceph.Status.QuorumNames
	}
	return lists.SortedSet(w.ceph.Conf.Daemons("mon"), w.ceph.Status.QuorumNames) // a monitor needs no section
}

// stopSet has the questions whether some nodes may be down together.
type stopSet struct {
	nodes     []string
	questions []ceph.Question
}

func (w *world) askStops(ctx context.Context, t module.Target, c *rolling.Ceph, sets []stopSet) {
	if len(sets) == 0 {
		return
	}
	questions := []ceph.Question{ceph.Ask("mgr", "mgr stat")}
	for _, set := range sets {
		questions = append(questions, set.questions...)
	}
	r, err := members.Exec(ctx, t, w.ceph.From, ceph.QueryWithin(ceph.Limit(ctx, ceph.Seconds), questions...))
	if err == nil {
		err = forms.CephAnswers(r.Out())
		w.cephUnread = refuseOutput(w.ceph.From, forms.EssentialUnreadIn(err))
	}
	if err != nil {
		c.Unknown = err.Error()
		return
	}
	answers := ceph.ParseAnswers(r.Out())
	if c.Manager, err = ceph.ParseActiveManager(answers.Text("mgr")); err != nil && answers.Failure("mgr") == "" {
		t.Warn(w.ceph.From, err.Error()) // the manager only affects the order of the nodes
	}
	for _, set := range sets {
		answer := rolling.StopAnswer{Nodes: set.nodes, OK: true}
		for _, q := range set.questions {
			if why := answers.Failure(q.Name); why != "" && answer.OK {
				answer = rolling.StopAnswer{Nodes: set.nodes, Said: "ceph " + q.Prefix + ": " + why, Unanswered: !ceph.RefusesStop(why)}
			}
		}
		if answer.Unanswered {
			ceph.NoteSilence(ctx)
		}
		c.Stop = append(c.Stop, answer)
	}
}
