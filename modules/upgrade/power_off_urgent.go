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
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/pve/power"
	"github.com/pxrun/pxrun/modules/internal/gates"
	"github.com/sourcegraph/conc"
)

// An emergency stop shuts a whole cluster down within a deadline, for example on UPS power. The controller or the
// network may lose power first, so each node gets a schedule that it follows alone: it shuts its guests down in stages,
// one for each startup order, and then powers off. The controller does this:
//
//  1. It reads the cluster and computes the stages. Failed checks only cause warnings.
//  2. It sends each node its schedule, and keeps trying in the background.
//  3. It prepares the next boot, also in the background.
//  4. It watches each stage, and lets the nodes continue early when all have finished it.
//  5. It confirms for each node that it is going to power off.
//
// A node that has lost its schedule gets it again if it has rebooted. Otherwise somebody has cancelled the power-off, and the
// whole stop ends. The power-off follows the last stage, so that stage also waits until:
//
//   - HA has stopped;
//   - every node has a schedule, or half of the time has passed (a rebooting node may still return);
//   - the next boot is prepared.

// urgentTimeout is how long a node may take to answer under a deadline.
const urgentTimeout = 5 * time.Second

// planUrgent returns one change for steps 1 to 4, which covers any state of the cluster and so cannot become stale.
// Step 5 is a separate change for each node, so that the summary shows which nodes power off and which may not.
func (s *clusterStop) planUrgent(ctx context.Context, t module.Target) ([]module.Change, error) {
	h := &emergencyStop{clusterStop: s, scheduledBootIDs: map[string]string{}}
	summary := fmt.Sprintf("shut down all guests and power off %s within %s, even if gates are closed or other runs are active",
		strings.Join(s.declaredNodes, ", "), humanize.Duration(s.args.Deadline))
	c := powerStep(s.declaredNodes[0], "deadline", summary, h.stopCluster)
	c.Risk, c.Impact = module.RiskDisruptive, module.Impact{Takes: s.args.Deadline, Outages: []string{"all guests", allNodes}}
	// The timetable costs a read of the cluster, so only a plan that somebody has time to review gets one.
	skipsReview := t.Situation().Urgent // false for "pxrun plan"
	if !t.Performing() && !skipsReview {
		s.readAndDecideOrder(ctx, t, urgentTimeout)
		s.Within = s.args.Deadline
		c.After = s.timetable()
		c.Varies = true // the stages may differ when the plan is applied
	}
	changes := []module.Change{c}
	for _, node := range s.declaredNodes {
		confirm := powerStep(node, "confirm/"+node, "confirm that "+node+" is going to power off", func(ctx context.Context, _ module.Target) error {
			return module.Untouched(h.confirmPowerOff(ctx, node)) // a failed confirmation has changed nothing
		})
		confirm.Group = "confirm"
		confirm.Asks = true                     // the engine's term for a change that only checks something
		confirm.Impact.Takes = time.Millisecond // zero would mean an unknown duration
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
	t              module.Target
	scheduleOffset time.Duration // from the start of the pxrun command to the start of the schedule

	mu               sync.Mutex
	scheduled        []string          // the nodes that have accepted their schedule
	poweringOff      []string          // the nodes that were seen powering off
	scheduledBootIDs map[string]string // by node, the boot ID with which its scheduled power-off was seen
}

// elapsed returns the time since the start of the schedule.
func (h *emergencyStop) elapsed() time.Duration {
	return h.t.Situation().Elapsed - h.scheduleOffset
}

func (h *emergencyStop) warnAndContinue(host, what string) {
	h.t.Warn(host, "continuing although "+what)
}

var errSlowGate = errors.New("no response within " + urgentTimeout.String())

// begin reads the cluster, and warns about the problems that would have prevented a planned stop.
func (h *emergencyStop) begin(ctx context.Context, t module.Target) {
	h.t = t
	h.readAndDecideOrder(ctx, t, urgentTimeout)
	gateCtx, cancel := context.WithTimeoutCause(ctx, urgentTimeout, errSlowGate)
	defer cancel()
	for _, v := range h.findProblems(nil, nil, checks.Policy{}) { // without Ceph, which prepareNextBoot reads later
		h.warnAndContinue("", v.Saw)
	}
	for _, r := range checkSiteGates(gateCtx, h.siteGates(t)) {
		h.warnAndContinue(r.Host, r.Saw)
	}
	h.scheduleOffset = t.Situation().Elapsed
	h.Within = max(h.args.Deadline-h.scheduleOffset, 2*urgentTimeout) // the time that is left for the schedule
}

// stopCluster performs steps 1 to 4.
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
	bootPrepared := make(chan struct{}) // the nodes are not told to power off early before this is closed
	preparation.Go(func() {
		defer close(bootPrepared)
		h.prepareNextBoot(background)
	})
	preparation.Go(func() { h.warnOfOtherClusters(background) })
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

// schedulePowerOff writes the shutdown record to a node, and schedules the node's power-off.
func (h *emergencyStop) schedulePowerOff(ctx context.Context, node string) error {
	if _, err := h.t.Conn(ctx, node); err != nil {
		return err
	}
	recordCtx, cancel := context.WithTimeout(ctx, urgentTimeout)
	recordErr := runOn(recordCtx, h.t, node, "write the shutdown record", power.Append(h.shutdownRecord()))
	cancel()
	// The node must power off even without a record. Nodes that were not up at the start have a warning already.
	if recordErr != nil && ctx.Err() == nil && slices.Contains(h.up, node) {
		h.warnAndContinue(node, recordErr.Error())
	}
	if err := runOn(ctx, h.t, node, "schedule the power-off", h.ScheduleCommand(node, h.elapsed())); err != nil {
		return err
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.scheduled = append(h.scheduled, node)
	return nil
}

// keepScheduled gives a node its schedule whenever it has none, until ctx ends. confirmPowerOff reports a lasting failure.
func (h *emergencyStop) keepScheduled(ctx context.Context, node string) {
	for h.t.Sleep(ctx, time.Second) == nil {
		if !slices.Contains(h.scheduledNodes(), node) {
			attemptCtx, cancel := context.WithTimeout(ctx, 3*urgentTimeout)
			_ = h.schedulePowerOff(attemptCtx, node)
			cancel()
		}
	}
}

func (h *emergencyStop) scheduledNodes() []string {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.Clone(h.scheduled)
}

var errPowerOffCancelled = errors.New("the power-off was cancelled: the nodes stay on")

// updateScheduledNodes compares the scheduled nodes with their fresh state v. Its only error is errPowerOffCancelled.
func (h *emergencyStop) updateScheduledNodes(scheduled []string, v *powerView) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, node := range scheduled {
		lastBootID := cmp.Or(h.scheduledBootIDs[node], h.nodes[node].bootID) // h.nodes is the state when the stop began
		switch n, reachable := v.nodes[node]; {
		case !reachable: // nothing new is known
		case n.poweringOff:
			h.poweringOff = lists.SortedSet(h.poweringOff, []string{node})
		case n.offScheduled:
			h.scheduledBootIDs[node] = n.bootID
		case n.bootID == lastBootID: // the schedule is gone without a reboot
			return errPowerOffCancelled
		default:
			h.warnAndContinue(node, node+" rebooted during the stop: its guests may not have shut down cleanly")
			h.scheduled, h.poweringOff = lists.Without(h.scheduled, node), lists.Without(h.poweringOff, node)
		}
	}
	return nil
}

// uncertainNodes returns the nodes that may lose their scheduled power-off, because they are unreachable or rebooting.
func (h *emergencyStop) uncertainNodes(v *powerView) []string {
	h.mu.Lock()
	defer h.mu.Unlock()
	return lists.SortedSet(lists.Without(v.unreachableNodes, h.poweringOff...), v.nodesWhere(powerNode.isRebooting))
}

// confirmPowerOff checks for the last time that a node is going to power off.
func (h *emergencyStop) confirmPowerOff(ctx context.Context, node string) error {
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
	// Only this node was read, so each list is either empty or names this node.
	uncertain := len(h.uncertainNodes(v)) > 0
	reachable := len(v.up) > 0
	switch {
	case uncertain && reachable:
		return errors.New(node + " is rebooting, which cancels its scheduled power-off" + byHand)
	case uncertain:
		return errors.New(node + " accepted the power-off command and is now unreachable. " +
			"It powers off automatically unless it has rebooted" + byHand)
	case !slices.Contains(h.scheduledNodes(), node): // the update has just found it rebooted
		return onEach(ctx, v.up, urgentTimeout, h.schedulePowerOff)
	}
	return nil
}

// stageWait is the wait for one stage of an emergency stop.
type stageWait struct {
	stop         *emergencyStop
	stage        int
	isLast       bool
	bootPrepared <-chan struct{} // closed when prepareNextBoot has ended

	records   power.Record // the nodes' shutdown records, to which they add the guests that they had to force off
	cancelled error        // set if somebody has cancelled the power-off
}

// awaitStage waits until a stage is finished or its time is up. It fails only if the stop or the run is cancelled.
func (h *emergencyStop) awaitStage(ctx context.Context, stage int, bootPrepared <-chan struct{}) error {
	wait := &stageWait{stop: h, stage: stage, isLast: stage == len(h.Stages)-1, bootPrepared: bootPrepared, records: power.Record{}}
	timeLeft := h.End(stage) - h.elapsed()
	if wait.isLast {
		timeLeft += 3 * time.Second // for the nodes to force the remaining guests off
	}
	err := h.t.WaitFor(ctx, module.Condition{
		Name: fmt.Sprintf("guests are down (stage %d of %d)", stage+1, len(h.Stages)), Check: wait.poll, Every: time.Second,
		Timeout: max(timeLeft, time.Second).Round(time.Second),
	})
	if wait.isLast {
		h.warnOfForcedStops(h.t, wait.records, slices.Concat(h.Stages...))
	}
	if wait.cancelled != nil {
		return wait.cancelled
	}
	if err != nil {
		if runMustEnd := h.t.Rules().GoOn(ctx, h.declaredNodes[0]); runMustEnd != nil {
			return runMustEnd
		}
		h.warnAndContinue("", err.Error())
		return nil // the nodes continue on their own schedule
	}
	// A node that misses the signal follows its schedule.
	_ = onEach(ctx, h.scheduledNodes(), urgentTimeout, func(ctx context.Context, node string) error {
		return runOn(ctx, h.t, node, "signal the next stage", h.Signal(stage))
	})
	return nil
}

// poll reads the nodes once. It returns the reason to keep waiting, or nil to end the wait.
func (w *stageWait) poll(ctx context.Context) error {
	h := w.stop
	scheduled := h.scheduledNodes()
	if len(scheduled) == 0 {
		return errors.New("no node has a scheduled power-off")
	}
	v := readPowerNodes(ctx, h.t, lists.SortedSet(h.up, scheduled), urgentTimeout)
	w.records.Add(v.record.String())
	if w.cancelled = h.updateScheduledNodes(scheduled, v); w.cancelled != nil {
		return nil //nolint:nilerr // it ends the wait, and is returned after it
	}
	if busy := h.busyNodes(v, w.stage); len(busy) > 0 {
		return errors.New("waiting for " + strings.Join(busy, ", "))
	}
	if !w.isLast {
		return nil
	}
	select {
	case <-w.bootPrepared:
		return nil
	default:
		return errors.New("waiting for Ceph's noout flag to be set or onboot to be turned off")
	}
}

// busyNodes returns the nodes that keep a stage from being finished, according to their fresh state v.
func (h *emergencyStop) busyNodes(v *powerView, stage int) []string {
	isLastStage := stage == len(h.Stages)-1
	laterGuests := h.Kept(stage)
	busy := v.nodesWhere(func(n powerNode) bool {
		awaitsHA := isLastStage && h.HA && n.haRunning
		return awaitsHA || len(lists.Without(n.running, laterGuests...)) > 0
	})
	if isLastStage && h.elapsed() < h.End(stage)/2 {
		busy = lists.SortedSet(busy, lists.Without(h.declaredNodes, h.scheduledNodes()...))
	}
	return lists.SortedSet(busy, h.uncertainNodes(v))
}
