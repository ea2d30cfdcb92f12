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
		c.Varies, c.After = true, s.timetable()
		c.Prose = []string{"then", "without quorum"}
		c.Facts = append(c.Facts, s.powerOffFacts())
	}
	changes := []module.Change{c}
	for _, node := range s.declaredNodes {
		confirm := powerStep(node, "confirm/"+node, "confirm that "+node+" is going to power off", func(ctx context.Context, _ module.Target) error {
			return module.Untouched(h.confirm(ctx, node))
		})
		confirm.Group, confirm.Asks, confirm.Impact.Takes = "confirm", true, time.Millisecond
		changes = append(changes, confirm)
	}
	return changes, nil
}

func (s *clusterStop) timetable() map[string]any {
	table := map[string]any{"then": s.powerOffSummary()}
	for i, stage := range s.Stages {
		table[fmt.Sprintf("stage %*d", len(fmt.Sprint(len(s.Stages))), i+1)] = fmt.Sprintf("by %s: %s", humanize.Duration(s.End(i)), guestList(stage))
	}
	if s.HA {
		table["without quorum"] = fmt.Sprintf("until HA has stopped, a node gives all its guests %s and powers off, or its watchdog would reset it",
			humanize.Duration(power.WithoutQuorum))
	}
	return table
}

// emergencyStop is a cluster stop with a deadline. Each node gets a schedule that it follows without the controller.
// The controller only signals when a stage has finished early, so that the nodes need not wait.
type emergencyStop struct {
	*clusterStop
	t     module.Target
	began time.Duration // since the command began

	mu          sync.Mutex
	scheduled   []string
	poweringOff []string          // the nodes that were seen powering off
	boots       map[string]string // by node, the boot ID with which its scheduled power-off was seen
}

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

func (h *emergencyStop) stopCluster(ctx context.Context, t module.Target) error {
	h.begin(ctx, t)
	beside, cancel := context.WithCancel(ctx)
	var retries, chores conc.WaitGroup
	defer retries.Wait()
	defer chores.Wait()
	defer cancel()
	_ = onEach(ctx, h.up, 3*urgentTimeout, h.schedulePowerOff) // failures are retried below
	for _, node := range h.declaredNodes {
		retries.Go(func() {
			for t.Sleep(beside, time.Second) == nil {
				if !slices.Contains(h.scheduledNodes(), node) {
					_ = onEach(beside, []string{node}, 3*urgentTimeout, h.schedulePowerOff) // confirm reports a lasting failure
				}
			}
		})
	}
	done := make(chan struct{})
	chores.Go(func() { defer close(done); h.prepareNextBoot(beside) })
	for i := range h.Stages {
		if err := h.awaitStage(ctx, i, done); errors.Is(err, errPowerOffCancelled) {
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

// confirm checks for the last time that a node is going to power off.
func (h *emergencyStop) confirm(ctx context.Context, node string) error {
	const byHand = "\nIf the node is still on, power it off manually"
	ordered := h.scheduledNodes()
	if !slices.Contains(ordered, node) {
		return errors.New("the power-off command did not reach " + node + byHand)
	}
	if others := h.undeclaredNodes(); len(others) > 0 && node == ordered[0] {
		return fmt.Errorf("the power-off command did not reach %s, which the site does not declare%s", strings.Join(others, ", "), byHand)
	}
	v := readPowerNodes(ctx, h.t, []string{node}, urgentTimeout)
	if err := h.updateScheduledNodes(ordered, v); err != nil {
		return err
	}
	switch {
	case len(h.uncertainNodes(v)) > 0 && len(v.up) > 0:
		return errors.New(node + " is rebooting, which cancels its scheduled power-off" + byHand)
	case len(h.uncertainNodes(v)) > 0:
		return errors.New(node + " accepted the power-off command and is now unreachable. " +
			"It powers off automatically unless it has rebooted" + byHand)
	case !slices.Contains(h.scheduledNodes(), node):
		return onEach(ctx, v.up, urgentTimeout, h.schedulePowerOff)
	}
	return nil
}

var errPowerOffCancelled = errors.New("the power-off was cancelled: the nodes stay on")

// updateScheduledNodes finds the nodes that have lost their scheduled power-off. A node that has rebooted is scheduled
// again. Without a reboot, somebody has cancelled the power-off.
func (h *emergencyStop) updateScheduledNodes(ordered []string, v *powerView) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, node := range ordered {
		switch n, answers := v.nodes[node]; {
		case !answers:
		case n.poweringOff:
			h.poweringOff = union(h.poweringOff, []string{node})
		case n.offScheduled:
			h.boots[node] = n.bootID
		case n.bootID == cmp.Or(h.boots[node], h.nodes[node].bootID):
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
	if err := onEach(ctx, []string{node}, urgentTimeout, func(ctx context.Context, node string) error {
		return runOn(ctx, h.t, node, "write the shutdown record", power.Append(h.shutdownRecord()))
	}); err != nil && ctx.Err() == nil && slices.Contains(h.up, node) {
		h.warnAndContinue(node, err.Error())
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
	var holding conc.WaitGroup
	defer holding.Wait()
	holding.Go(func() {
		if err := h.disableAutostarts(ctx, h.t); err != nil {
			h.warnAndContinue("", err.Error())
		}
	})
	c, silence := h.askCeph(ctx, h.t)
	if c != nil && silence == nil && !slices.Contains(c.Map.Flags, "noout") {
		silence = h.setNoout(ctx, h.t, c.From)
	}
	for _, v := range h.findProblems(c, silence, checks.Policy{}) {
		if v.Gate == gates.Ceph {
			h.warnAndContinue("", v.Saw)
		}
	}
}

// awaitStage waits until a stage's guests are down or its time is up, and signals the nodes to continue. The last
// stage also waits for HA to stop and for prepareNextBoot, whose end closes chores. For half of the guests' time, it
// also waits for nodes without a scheduled power-off, which may be rebooting.
func (h *emergencyStop) awaitStage(ctx context.Context, stage int, chores <-chan struct{}) error {
	last, kept, seen := stage == len(h.Stages)-1, h.Kept(stage), power.Record{}
	var withdrawn error
	check := func(ctx context.Context) error {
		ordered := h.scheduledNodes()
		if len(ordered) == 0 {
			return errors.New("no node has a scheduled power-off")
		}
		v := readPowerNodes(ctx, h.t, union(h.up, ordered), urgentTimeout)
		seen.Add(v.record.String())
		if withdrawn = h.updateScheduledNodes(ordered, v); withdrawn != nil {
			return nil //nolint:nilerr // it ends the wait, and is returned after it
		}
		busy := v.nodesWhere(func(n powerNode) bool {
			return last && h.HA && n.haRunning || slices.ContainsFunc(n.running, func(sid string) bool { return !slices.Contains(kept, sid) })
		})
		if last && h.spent() < h.End(stage)/2 {
			busy = union(busy, without(h.declaredNodes, h.scheduledNodes()))
		}
		if busy = union(busy, h.uncertainNodes(v)); len(busy) > 0 {
			return errors.New("waiting for " + strings.Join(busy, ", "))
		}
		select {
		case <-chores:
		default:
			if last {
				return errors.New("waiting for Ceph's noout flag to be set or onboot to be turned off")
			}
		}
		return nil
	}
	var hardStop time.Duration
	if last {
		hardStop = 3 * time.Second
	}
	err := h.t.WaitFor(ctx, module.Condition{
		Name: fmt.Sprintf("guests are down (stage %d of %d)", stage+1, len(h.Stages)), Check: check, Every: time.Second,
		Timeout: max(h.End(stage)+hardStop-h.spent(), time.Second).Round(time.Second),
	})
	if last {
		h.warnOfForcedStops(h.t, seen, slices.Concat(h.Stages...))
	}
	if withdrawn != nil {
		return withdrawn
	}
	if err != nil {
		if stop := module.GoOn(ctx, h.t, h.declaredNodes[0]); stop != nil {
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
