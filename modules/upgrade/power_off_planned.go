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

// `pxrun apply cluster_stop` shuts a whole cluster down, for example before work on the power supply. If there is no
// deadline, it takes these steps:
//
//  1. Save the list of running guests (the shutdown record), so that cluster_start can start them again.
//  2. Stop HA.
//  3. Shut the guests down in stages, one for each startup order.
//  4. Prepare the next boot: disable autostarts, and set Ceph's noout flag.
//  5. Schedule each node's power-off. Only now do the guests that the run itself needs (s.Last) stop.
//
// Any failure before the last step leaves all nodes on.

// plan reads the cluster and runs the safety checks, first the site's own gates and then the built-in ones. It returns
// either their refusals or the steps of the stop.
func (s *clusterStop) plan(ctx context.Context, t module.Target) ([]module.Change, error) {
	const readTimeout = 30 * time.Second
	s.readAndDecideOrder(ctx, t, readTimeout)
	if len(s.up) == 0 { // s.up lists the reachable nodes
		return nil, s.unreachableErr
	}
	siteGates := s.siteGates(t)
	refusals := checkSiteGates(ctx, siteGates)
	dependents, awaited, waited := s.askAboutNodes(ctx, t)
	refusals = append(refusals, dependents...)
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	if gatesMayHaveWaited := len(siteGates) > 0 && t.Performing(); gatesMayHaveWaited || waited {
		s.readAndDecideOrder(ctx, t, readTimeout)
		if len(s.up) == 0 {
			return nil, s.unreachableErr
		}
	}
	cephState, cephErr := s.askCeph(ctx, t)
	refusals = append(refusals, s.checkBuiltInGates(ctx, t, cephState, cephErr)...)
	if len(refusals) > 0 {
		return nil, refusals
	}
	steps := s.steps(cephState)
	steps[0].Impact.Warnings = s.servers.Notes() // about guests that the cluster itself needs, such as a storage VM
	steps[0].Awaits, steps[len(steps)-1].Milestone = awaited, stopOfCluster(t.Cluster().Name)
	return steps, nil
}

func (s *clusterStop) checkBuiltInGates(ctx context.Context, t module.Target, cephState *ceph.Cluster, cephErr error) module.Refusals {
	var refusals module.Refusals
	for _, problem := range s.findProblems(cephState, cephErr, s.policy(t)) {
		if problem.Stops() {
			refusals = append(refusals, problem.Refusal("", stopGate))
		} else {
			t.Record(s.up[0], problem.Reading) // the journal notes an accepted problem
		}
	}
	return append(refusals, refuseUnstartable(t, s.policy(t), stopGate, s.startRefusals(ctx, t))...)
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

// steps returns the changes for the five steps. cephState is nil without Ceph.
func (s *clusterStop) steps(cephState *ceph.Cluster) []module.Change {
	changes := []module.Change{s.saveRecordStep()}
	if s.HA {
		changes = append(changes, s.stopHAStep())
	}
	for stage, guests := range s.Stages {
		if len(guests) > 0 {
			changes = append(changes, s.shutDownStep(stage))
		}
	}
	changes = append(changes, s.nextBootSteps(cephState)...)
	return append(changes, s.powerOffStep())
}

func (s *clusterStop) saveRecordStep() module.Change {
	apply := func(ctx context.Context, t module.Target) error {
		return runOnEach(ctx, t, s.up, "write the shutdown record", power.Append(s.shutdownRecord()))
	}
	return powerStep(s.up[0], "record", "save the list of running guests on all nodes", apply)
}

func (s *clusterStop) stopHAStep() module.Change {
	apply := func(ctx context.Context, t module.Target) error {
		return runOnEach(ctx, t, s.up, "stop the HA services", s.StopHA())
	}
	return powerStep(s.up[0], "ha", "stop the HA services, so that no guest migrates and no node is fenced", apply)
}

func (s *clusterStop) shutDownStep(stage int) module.Change {
	guests := s.Stages[stage]
	names := guestList(guests)
	apply := func(ctx context.Context, t module.Target) error { return s.shutDown(ctx, t, stage) }
	step := powerStep(s.up[0], stageName(guests), "shut down "+names, apply)
	step.Impact = stopsOf(guests)
	return step
}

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

func (s *clusterStop) nextBootSteps(cephState *ceph.Cluster) (steps []module.Change) {
	onbootGuests, haGuests := s.autostartsToDisable()
	if guests := slices.Concat(onbootGuests, haGuests); len(guests) > 0 && s.quorate() {
		names := guestList(guests)
		summary := "keep onboot and HA from starting " + names + " before cluster_start"
		steps = append(steps, powerStep(s.up[0], "hold", summary, s.disableAutostarts))
	}
	if cephState != nil && !slices.Contains(cephState.Map.Flags, "noout") {
		apply := func(ctx context.Context, t module.Target) error { return s.setNoout(ctx, t, cephState.From) }
		steps = append(steps, powerStep(s.up[0], "noout", "set Ceph's noout flag", apply))
	}
	return steps
}

const allNodes = "all nodes, until they are powered on"

func (s *clusterStop) powerOffStep() module.Change {
	step := powerStep(s.up[0], "off", s.powerOffSummary(), s.powerOff)
	step.Risk = module.RiskDisruptive
	step.Impact = stopsOf(s.Last)
	step.Impact.Outages = []string{allNodes}
	return step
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
