package upgrade

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/ceph"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/power"
	"github.com/pxrun/pxrun/modules/provision"
)

// This file has the steps of a planned shutdown of a whole cluster, one without a deadline:
//
//  1. Save the list of running guests (the shutdown record), for cluster_start.
//  2. Stop HA.
//  3. Shut the guests down in stages, one for each startup order.
//  4. Prepare the next boot: disable autostarts, and set Ceph's noout flag.
//  5. Schedule each node's power-off. Only now do the guests in s.Last stop, such as the one that runs pxrun.
//
// Any failure before the last step leaves all nodes on. readAndSchedule changes nothing: it fills s with the reachable
// nodes (up) and the Stages. s.StopHA, s.Down and s.Order only build the commands for steps 2, 3 and 5.

// plan reads the cluster and runs the safety checks, both the site's own gates and the built-in ones. It returns either
// their refusals or the steps of the stop.
func (s *clusterStop) plan(ctx context.Context, t module.Target) ([]module.Change, error) {
	if s.readAndDecideOrder(ctx, t, 30*time.Second); len(s.up) == 0 {
		return nil, s.unreachableErr
	}
	siteGates := s.siteGates(t)
	refusals := checkSiteGates(ctx, siteGates)
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	if len(siteGates) > 0 && module.Performing(t) { // the gates may have waited, so the state may be outdated
		if s.readAndDecideOrder(ctx, t, 30*time.Second); len(s.up) == 0 {
			return nil, s.unreachableErr
		}
	}
	cephState, cephErr := s.askCeph(ctx, t)
	for _, v := range s.findProblems(cephState, cephErr, s.policy(t)) {
		if v.Stops() {
			refusals = append(refusals, v.Refusal("", stopGate))
		} else {
			t.Record(s.up[0], v.Reading) // the journal notes an accepted problem
		}
	}
	refusals = append(refusals, refuseUnstartable(t, s.policy(t), stopGate, s.startRefusals(ctx, t))...)
	if len(refusals) > 0 {
		return nil, refusals
	}
	steps := s.steps(cephState)
	steps[0].Impact.Warnings = s.servers.Notes() // about guests that the cluster itself needs, such as a storage VM
	return steps, nil
}

// startRefusals refuses the guests that cluster_start would not bring back. Without quorum their configs may be stale.
func (s *clusterStop) startRefusals(ctx context.Context, t module.Target) module.Refusals {
	var ids []int
	for _, g := range s.site.Guests {
		if s.quorate() && s.wasRunning(g) && slices.Contains(s.up, g.Node) {
			ids = append(ids, g.ID)
		}
	}
	return provision.StartRefusals(ctx, t, ids...)
}

// steps returns the changes of the stop in their order. cephState is nil without Ceph.
func (s *clusterStop) steps(cephState *ceph.Cluster) (changes []module.Change) {
	add := func(id, summary string, apply func(context.Context, module.Target) error, facts ...any) {
		changes = append(changes, powerStep(s.up[0], id, summary, apply, facts...))
	}
	add("record", "save the list of running guests on all nodes", func(ctx context.Context, t module.Target) error {
		return runOnEach(ctx, t, s.up, "write the shutdown record", power.Append(s.shutdownRecord()))
	})
	if s.HA {
		add("ha", "stop the HA services, so that no guest migrates and no node is fenced", func(ctx context.Context, t module.Target) error {
			return runOnEach(ctx, t, s.up, "stop the HA services", s.StopHA())
		})
	}
	for i, stage := range s.Stages {
		if len(stage) > 0 {
			add(stageName(stage), "shut down "+guestList(stage), func(ctx context.Context, t module.Target) error {
				return s.shutDown(ctx, t, i)
			}, guestList(stage))
			changes[len(changes)-1].Impact = stopsOf(stage)
		}
	}
	if onbootGuests, haGuests := s.autostartsToDisable(); len(onbootGuests)+len(haGuests) > 0 && s.quorate() {
		guests := guestList(slices.Concat(onbootGuests, haGuests))
		add("hold", "keep onboot and HA from starting "+guests+" before cluster_start", s.disableAutostarts, guests)
	}
	if cephState != nil && !slices.Contains(cephState.Map.Flags, "noout") {
		add("noout", "set Ceph's noout flag", func(ctx context.Context, t module.Target) error { return s.setNoout(ctx, t, cephState.From) })
	}
	off := powerStep(s.up[0], "off", s.powerOffSummary(), s.powerOff, s.powerOffFacts())
	off.Risk = module.RiskDisruptive
	off.Impact = stopsOf(s.Last)
	off.Impact.Outages = []string{allNodes}
	changes = append(changes, off)
	return changes
}

// powerOff schedules the power-off of each node in a planned stop. It fails if a node has rebooted meanwhile, because
// that node runs HA and guests again.
func (s *clusterStop) powerOff(ctx context.Context, t module.Target) error {
	if err := s.checkNoReboots(ctx, t); err != nil {
		return fmt.Errorf("%w\nNo node was powered off. When all nodes are up, run: pxrun apply cluster_stop", err)
	}
	err := onEach(ctx, s.up, time.Minute, func(ctx context.Context, node string) error {
		return runOn(ctx, t, node, "schedule the power-off", s.ScheduleCommand(node, 0))
	})
	if err = errors.Join(err, s.checkNoReboots(ctx, t)); err != nil {
		return fmt.Errorf("%w\nThe other nodes will power off. Manually power off any node that stays on", err)
	}
	s.announcePowerOff(t)
	return nil
}

// checkNoReboots fails if a node is unreachable, is rebooting, or has rebooted since the stop began.
func (s *clusterStop) checkNoReboots(ctx context.Context, t module.Target) error {
	v := readPowerNodes(ctx, t, s.up, powerReadTimeout)
	err := v.unreachableErr
	for _, node := range v.up {
		if n := v.nodes[node]; n.isRebooting() || n.bootID != s.nodes[node].bootID {
			err = errors.Join(err, errors.New(node+" is rebooting or has rebooted"))
		}
	}
	return err
}

const allNodes = "all nodes, until they are powered on"

func stopsOf(guests []guest.Guest) (impact module.Impact) {
	for _, g := range guests {
		impact.Stops = append(impact.Stops, module.Stop{Guest: g.String()})
	}
	return impact
}

// shutDown shuts down the guests of one stage on all reachable nodes.
func (s *clusterStop) shutDown(ctx context.Context, t module.Target, stage int) error {
	within := s.args.Within
	for _, g := range s.Stages[stage] {
		within = max(within, g.Startup.Down)
	}
	if err := runOnEach(ctx, t, s.up, "shut down guests", s.Down(stage, within, s.args.Force)); err != nil {
		return fmt.Errorf("%w\nNo node was powered off. To force these guests to stop: pxrun apply cluster_stop --arg force=true\n"+
			"To start the other guests again: pxrun apply cluster_start", err)
	}
	if s.args.Force {
		s.warnOfForcedStops(t, readPowerNodes(ctx, t, s.up, time.Minute).record, s.Stages[stage])
	}
	return nil
}

func (s *clusterStop) warnOfForcedStops(t module.Target, r power.Record, guests []guest.Guest) {
	for _, g := range guests {
		if _, forced := r[power.Entry{Stop: s.ID, Kind: power.Hard, Name: g.SID()}]; forced {
			t.Warn(g.Node, g.String()+" did not shut down in time and was forced to stop")
		}
	}
}
