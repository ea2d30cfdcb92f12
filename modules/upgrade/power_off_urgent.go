package upgrade

import (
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
// one for each startup order, and then powers off. The controller does this:
//
//  1. It reads the cluster and computes the stages. Failed checks only cause warnings.
//  2. It sends each node its schedule, and keeps trying in the background (power_off_schedules.go).
//  3. It prepares the next boot, also in the background.
//  4. It watches each stage, and lets the nodes continue early when all have finished it (power_off_stages.go).
//  5. It confirms for each node that it is going to power off.

// urgentTimeout is how long a node may take to answer under a deadline.
const urgentTimeout = 5 * time.Second

// planUrgent returns one change for steps 1 to 4, which covers any state of the cluster and so cannot become stale.
// Step 5 is a separate change for each node, so that the summary shows which nodes power off and which may not.
func (s *clusterStop) planUrgent(ctx context.Context, t module.Target) ([]module.Change, error) {
	h := &emergencyStop{clusterStop: s, scheduledBootIDs: map[string]string{}}
	summary := fmt.Sprintf("shut down all guests and power off %s within %s, even if gates are closed or other runs are active",
		strings.Join(s.declaredNodes, ", "), humanize.Duration(s.args.Deadline))
	c := powerStep(s.declaredNodes[0], "deadline", summary, h.stopCluster, s.declaredNodes, s.args.Deadline)
	c.Risk, c.Impact = module.RiskDisruptive, module.Impact{Takes: s.args.Deadline, Outages: []string{"all guests", allNodes}}
	// The timetable costs a read of the cluster, so only a plan that somebody has time to review gets one.
	skipsReview := module.SituationOf(t).Urgent // false for "pxrun plan"
	if !module.Performing(t) && !skipsReview {
		s.readAndDecideOrder(ctx, t, urgentTimeout)
		s.Within = s.args.Deadline
		c.After = s.timetable()
		c.Varies = true                              // the stages may differ when the plan is applied
		c.Prose = []string{"then", "without quorum"} // timetable keys whose text may differ from a saved plan
		c.Facts = append(c.Facts, s.powerOffFacts())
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
	return module.SituationOf(h.t).Elapsed - h.scheduleOffset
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
	h.scheduleOffset = module.SituationOf(t).Elapsed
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
