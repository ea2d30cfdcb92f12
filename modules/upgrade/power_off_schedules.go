package upgrade

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/pve/power"
)

// In an emergency stop, each node gets a schedule by which it shuts its guests down and powers off without further help.
// It is unrelated to the schedules that start runbooks.
//
// This file delivers the schedules, and keeps the list of the nodes that have one. A node can lose its schedule:
//
//   - If its boot ID has changed, it has rebooted. It leaves the list, and so gets the schedule again.
//   - Otherwise somebody has cancelled the power-off, and the whole stop ends.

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
			h.poweringOff = union(h.poweringOff, []string{node})
		case n.offScheduled:
			h.scheduledBootIDs[node] = n.bootID
		case n.bootID == lastBootID: // the schedule is gone without a reboot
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
