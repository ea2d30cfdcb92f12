package upgrade

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/power"
)

// In an emergency stop, each node follows its own schedule: it shuts its guests down in stages, each with a fixed end,
// and then powers off. The controller only speeds this up, by signalling when all nodes have finished a stage.
//
// A stage is finished when only guests of later stages run, and no node is rebooting or unexpectedly unreachable.
// The power-off follows the last stage, so that stage also waits until:
//
//   - HA has stopped;
//   - every node has a schedule, or half of the time has passed (a rebooting node may still return);
//   - the next boot is prepared.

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
		if runMustEnd := module.GoOn(ctx, h.t, h.declaredNodes[0]); runMustEnd != nil {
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
	v := readPowerNodes(ctx, h.t, union(h.up, scheduled), urgentTimeout)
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
		return awaitsHA || len(without(n.running, laterGuests)) > 0
	})
	if isLastStage && h.elapsed() < h.End(stage)/2 {
		busy = union(busy, without(h.declaredNodes, h.scheduledNodes()))
	}
	return union(busy, h.uncertainNodes(v))
}
