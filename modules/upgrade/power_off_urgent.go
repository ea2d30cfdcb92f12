package upgrade

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/pve/power"
	"github.com/pxrun/pxrun/modules/internal/gates"
	"github.com/sourcegraph/conc"
)

// An emergency stop shuts a whole cluster down within a deadline, for example on UPS power. The controller or the
// network may lose power first, so each node gets a schedule that it follows alone: it shuts its guests down in stages,
// one for each startup order, and then powers off. Failed checks only cause warnings. power_off.go decides the stages,
// and stopCluster below is the main procedure.

// urgentTimeout is how long a node may take to answer under a deadline.
const urgentTimeout = 5 * time.Second

// planUrgent plans an emergency stop with a deadline. Its first change covers any state of the cluster, so that the
// plan cannot become stale. That change does not fail because of a single node. Each node has its own confirmation
// instead, so that the summary shows which nodes power off and which may not.
func (s *clusterStop) planUrgent(ctx context.Context, t module.Target) ([]module.Change, error) {
	h := &emergencyStop{clusterStop: s, boots: map[string]string{}}
	summary := fmt.Sprintf("shut down all guests and power off %s within %s, even if gates are closed or other runs are active",
		strings.Join(s.declaredNodes, ", "), humanize.Duration(s.args.Deadline))
	c := powerStep(s.declaredNodes[0], "deadline", summary, h.stopCluster, s.declaredNodes, s.args.Deadline)
	c.Risk, c.Impact = module.RiskDisruptive, module.Impact{Takes: s.args.Deadline, Outages: []string{"all guests", allNodes}}
	if situation := module.SituationOf(t); !module.Performing(t) && !situation.Urgent { // somebody reads this plan
		s.readAndSchedule(ctx, t, urgentTimeout)
		s.Within = s.args.Deadline
		c.After = s.timetable()
		c.Varies = true                              // the stages may differ when the plan is applied
		c.Prose = []string{"then", "without quorum"} // the wording of these rows is not compared
		c.Facts = append(c.Facts, s.powerOffFacts())
	}
	changes := []module.Change{c}
	for _, node := range s.declaredNodes {
		confirm := powerStep(node, "confirm/"+node, "confirm that "+node+" is going to power off", func(ctx context.Context, _ module.Target) error {
			return module.Untouched(h.confirm(ctx, node))
		})
		confirm.Group = "confirm"
		confirm.Asks = true // it is a check, on which later tasks do not build
		confirm.Impact.Takes = time.Millisecond
		changes = append(changes, confirm)
	}
	return changes, nil
}

// timetable describes the schedule for the plan: by when the guests of each stage are down.
func (s *clusterStop) timetable() map[string]any {
	table := map[string]any{"then": s.powerOffSummary()}
	for i, stage := range s.Stages {
		width := len(fmt.Sprint(len(s.Stages))) // padded numbers sort correctly
		table[fmt.Sprintf("stage %*d", width, i+1)] = fmt.Sprintf("by %s: %s", humanize.Duration(s.End(i)), guestList(stage))
	}
	if s.HA {
		table["without quorum"] = fmt.Sprintf("until HA has stopped, a node gives all its guests %s and powers off, or its watchdog would reset it",
			humanize.Duration(power.WithoutQuorum))
	}
	return table
}

// emergencyStop is the state of a running emergency stop.
type emergencyStop struct {
	*clusterStop
	t     module.Target
	began time.Duration // from the start of the pxrun command to the start of the schedule

	mu          sync.Mutex
	scheduled   []string          // the nodes that have accepted their schedule
	poweringOff []string          // the nodes that were seen powering off
	boots       map[string]string // by node, the boot ID with which its scheduled power-off was seen
}

// spent returns the time since the start of the schedule.
func (h *emergencyStop) spent() time.Duration { return module.SituationOf(h.t).Elapsed - h.began }

func (h *emergencyStop) scheduledNodes() []string {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.Clone(h.scheduled)
}

func (h *emergencyStop) warnAndContinue(host, what string) {
	h.t.Warn(host, "continuing although "+what)
}

var errSlowGate = errors.New("no response within " + urgentTimeout.String())

// begin reads the cluster, and warns about the problems that would have prevented a planned stop.
func (h *emergencyStop) begin(ctx context.Context, t module.Target) {
	h.t = t
	h.readAndSchedule(ctx, t, urgentTimeout)
	brief, cancel := context.WithTimeoutCause(ctx, urgentTimeout, errSlowGate)
	defer cancel()
	for _, v := range h.findProblems(nil, nil, checks.Policy{}) {
		h.warnAndContinue("", v.Saw)
	}
	for _, r := range checkSiteGates(brief, h.siteGates(t)) {
		h.warnAndContinue(r.Host, r.Saw)
	}
	h.began = module.SituationOf(t).Elapsed
	h.Within = max(h.args.Deadline-h.began, 2*urgentTimeout)
}

// stopCluster gives each node its schedule, and then follows the stages. It signals when a stage has finished early, so
// that the nodes need not wait.
func (h *emergencyStop) stopCluster(ctx context.Context, t module.Target) error {
	h.begin(ctx, t)
	background, cancel := context.WithCancel(ctx)
	var retries, preparation conc.WaitGroup
	defer retries.Wait()
	defer preparation.Wait()
	defer cancel()                                             // runs first, so that both waits end
	_ = onEach(ctx, h.up, 3*urgentTimeout, h.schedulePowerOff) // failures are retried below
	for _, node := range h.declaredNodes {
		retries.Go(func() { h.keepScheduled(background, node) })
	}
	bootPrepared := make(chan struct{})
	preparation.Go(func() {
		defer close(bootPrepared)
		h.prepareNextBoot(background)
	})
	for i := range h.Stages {
		if err := h.awaitStage(ctx, i, bootPrepared); errors.Is(err, errPowerOffCancelled) {
			return err
		} else if err != nil {
			return fmt.Errorf("%w\nThe nodes continue to shut down. To keep them on: pxrun apply cluster_start", err)
		}
	}
	if len(h.scheduledNodes()) == 0 {
		return errors.Join(errors.New("no node has accepted the power-off command"), h.unreachableErr)
	}
	h.announcePowerOff(t)
	return nil
}

// keepScheduled gives a node its schedule whenever it has none, until ctx ends. confirm reports a lasting failure.
func (h *emergencyStop) keepScheduled(ctx context.Context, node string) {
	for h.t.Sleep(ctx, time.Second) == nil {
		if !slices.Contains(h.scheduledNodes(), node) {
			_ = onEach(ctx, []string{node}, 3*urgentTimeout, h.schedulePowerOff)
		}
	}
}

// confirm checks for the last time that a node is going to power off.
func (h *emergencyStop) confirm(ctx context.Context, node string) error {
	const byHand = "\nIf the node is still on, power it off manually"
	scheduled := h.scheduledNodes()
	if !slices.Contains(scheduled, node) {
		return errors.New("the power-off command did not reach " + node + byHand)
	}
	// Undeclared nodes have no confirmation of their own, so the first scheduled node reports them.
	if others := h.undeclaredNodes(); len(others) > 0 && node == scheduled[0] {
		return fmt.Errorf("the power-off command did not reach %s, which the site does not declare%s", strings.Join(others, ", "), byHand)
	}
	v := readPowerNodes(ctx, h.t, []string{node}, urgentTimeout)
	if err := h.updateScheduledNodes(scheduled, v); err != nil {
		return err
	}
	switch {
	case len(h.uncertainNodes(v)) > 0 && len(v.up) > 0:
		return errors.New(node + " is rebooting, which cancels its scheduled power-off" + byHand)
	case len(h.uncertainNodes(v)) > 0:
		return errors.New(node + " accepted the power-off command and is now unreachable. " +
			"It powers off automatically unless it has rebooted" + byHand)
	case !slices.Contains(h.scheduledNodes(), node): // it has just rebooted, and so has lost its schedule
		return onEach(ctx, v.up, urgentTimeout, h.schedulePowerOff)
	}
	return nil
}

var errPowerOffCancelled = errors.New("the power-off was cancelled: the nodes stay on")

// updateScheduledNodes finds the nodes that have lost their scheduled power-off. A node that has rebooted is scheduled
// again. Without a reboot, somebody has cancelled the power-off.
func (h *emergencyStop) updateScheduledNodes(scheduled []string, v *powerView) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, node := range scheduled {
		switch n, reachable := v.nodes[node]; {
		case !reachable: // nothing new is known
		case n.poweringOff:
			h.poweringOff = union(h.poweringOff, []string{node})
		case n.offScheduled:
			h.boots[node] = n.bootID
		case n.bootID == cmp.Or(h.boots[node], h.nodes[node].bootID): // the schedule is gone without a reboot
			return errPowerOffCancelled
		default:
			h.warnAndContinue(node, node+" rebooted during the stop: its guests may not have shut down cleanly")
			h.scheduled, h.poweringOff = without(h.scheduled, []string{node}), without(h.poweringOff, []string{node})
		}
	}
	return nil
}

// uncertainNodes returns the nodes that may lose their scheduled power-off, because they are unreachable or rebooting.
func (h *emergencyStop) uncertainNodes(v *powerView) []string {
	h.mu.Lock()
	defer h.mu.Unlock()
	return union(without(v.unreachableNodes, h.poweringOff), v.nodesWhere(powerNode.isRebooting))
}

// schedulePowerOff writes the shutdown record to a node, and schedules the node's power-off.
func (h *emergencyStop) schedulePowerOff(ctx context.Context, node string) error {
	if _, err := h.t.Conn(ctx, node); err != nil {
		return err
	}
	recordErr := onEach(ctx, []string{node}, urgentTimeout, func(ctx context.Context, node string) error {
		return runOn(ctx, h.t, node, "write the shutdown record", power.Append(h.shutdownRecord()))
	})
	// The node must power off even without a record. begin has already warned about the nodes outside h.up.
	if recordErr != nil && ctx.Err() == nil && slices.Contains(h.up, node) {
		h.warnAndContinue(node, recordErr.Error())
	}
	if err := runOn(ctx, h.t, node, "schedule the power-off", h.Order(node, h.spent())); err != nil {
		return err
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.scheduled = append(h.scheduled, node)
	return nil
}

// prepareNextBoot disables autostarts and sets Ceph's noout flag. Both help at the next boot, but no node's schedule
// depends on them.
func (h *emergencyStop) prepareNextBoot(ctx context.Context) {
	var autostarts conc.WaitGroup
	defer autostarts.Wait()
	autostarts.Go(func() {
		if err := h.disableAutostarts(ctx, h.t); err != nil {
			h.warnAndContinue("", err.Error())
		}
	})
	c, cephErr := h.askCeph(ctx, h.t)
	if c != nil && cephErr == nil && !slices.Contains(c.Map.Flags, "noout") {
		cephErr = h.setNoout(ctx, h.t, c.From)
	}
	for _, v := range h.findProblems(c, cephErr, checks.Policy{}) {
		if v.Gate == gates.Ceph { // begin has reported the other problems
			h.warnAndContinue("", v.Saw)
		}
	}
}

// awaitStage waits until a stage's guests are down or its time is up, and signals the nodes to continue. The last stage
// also waits for prepareNextBoot, whose end closes bootPrepared.
func (h *emergencyStop) awaitStage(ctx context.Context, stage int, bootPrepared <-chan struct{}) error {
	isLastStage := stage == len(h.Stages)-1
	seen := power.Record{} // the nodes add forced stops to their shutdown records
	var cancelled error
	check := func(ctx context.Context) error {
		scheduled := h.scheduledNodes()
		if len(scheduled) == 0 {
			return errors.New("no node has a scheduled power-off")
		}
		v := readPowerNodes(ctx, h.t, union(h.up, scheduled), urgentTimeout)
		seen.Add(v.record.String())
		if cancelled = h.updateScheduledNodes(scheduled, v); cancelled != nil {
			return nil //nolint:nilerr // it ends the wait, and is returned after it
		}
		if busy := h.busyNodes(v, stage); len(busy) > 0 {
			return errors.New("waiting for " + strings.Join(busy, ", "))
		}
		select {
		case <-bootPrepared:
		default:
			if isLastStage {
				return errors.New("waiting for Ceph's noout flag to be set or onboot to be turned off")
			}
		}
		return nil
	}
	var forcedStopTime time.Duration
	if isLastStage {
		forcedStopTime = 3 * time.Second
	}
	err := h.t.WaitFor(ctx, module.Condition{
		Name: fmt.Sprintf("guests are down (stage %d of %d)", stage+1, len(h.Stages)), Check: check, Every: time.Second,
		Timeout: max(h.End(stage)+forcedStopTime-h.spent(), time.Second).Round(time.Second),
	})
	if isLastStage {
		h.warnOfForcedStops(h.t, seen, slices.Concat(h.Stages...))
	}
	if cancelled != nil {
		return cancelled
	}
	if err != nil {
		if stop := module.GoOn(ctx, h.t, h.declaredNodes[0]); stop != nil { // the run itself must end
			return stop
		}
		h.warnAndContinue("", err.Error())
		return nil // the nodes continue on their own schedule
	}
	// without the signal, a node follows its schedule
	_ = onEach(ctx, h.scheduledNodes(), urgentTimeout, func(ctx context.Context, node string) error {
		return runOn(ctx, h.t, node, "signal the next stage", h.Signal(stage))
	})
	return nil
}

// busyNodes returns the nodes that have not finished a stage. In the last stage, HA must have stopped too. For half of
// the guests' time, that stage also waits for nodes without a schedule, which may be rebooting.
func (h *emergencyStop) busyNodes(v *powerView, stage int) []string {
	isLastStage := stage == len(h.Stages)-1
	laterGuests := h.Kept(stage)
	busy := v.nodesWhere(func(n powerNode) bool {
		awaitsHA := isLastStage && h.HA && n.haRunning
		return awaitsHA || len(without(n.running, laterGuests)) > 0
	})
	if isLastStage && h.spent() < h.End(stage)/2 {
		busy = union(busy, without(h.declaredNodes, h.scheduledNodes()))
	}
	return union(busy, h.uncertainNodes(v))
}
