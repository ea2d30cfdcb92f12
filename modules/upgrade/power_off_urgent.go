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

// urgentPatience is how long a node may take to answer under a deadline.
const urgentPatience = 5 * time.Second

// planUrgent covers whatever is found when the changes are made: no plan may be stale under a deadline. The stop itself fails for
// no single node, so that the summary tells those that go off from those that may not.
func (s *stopping) planUrgent(ctx context.Context, t module.Target) ([]module.Change, error) {
	h := &hurrying{stopping: s, boots: map[string]string{}}
	summary := fmt.Sprintf("shut down all guests and power off %s within %s, even if gates are closed or other runs are active",
		strings.Join(s.all, ", "), humanize.Duration(s.args.Deadline))
	c := powerStep(s.all[0], "deadline", summary, h.hurry, s.all, s.args.Deadline)
	c.Risk, c.Impact = module.RiskDisruptive, module.Impact{Takes: s.args.Deadline, Outages: []string{"all guests", allNodes}}
	if situation := module.SituationOf(t); !module.Performing(t) && !situation.Urgent { // somebody reads this plan
		s.look(ctx, t, urgentPatience)
		s.Within = s.args.Deadline
		c.Varies, c.After = true, s.timetable()
		c.Prose = []string{"then", "without quorum"}
		c.Facts = append(c.Facts, s.endingFacts())
	}
	changes := []module.Change{c}
	for _, node := range s.all {
		confirm := powerStep(node, "confirm/"+node, "confirm that "+node+" is going to power off", func(ctx context.Context, _ module.Target) error {
			return module.Untouched(h.confirm(ctx, node))
		})
		confirm.Group, confirm.Asks, confirm.Impact.Takes = "confirm", true, time.Millisecond
		changes = append(changes, confirm)
	}
	return changes, nil
}

func (s *stopping) timetable() map[string]any {
	table := map[string]any{"then": s.ending()}
	for i, stage := range s.Stages {
		table[fmt.Sprintf("stage %*d", len(fmt.Sprint(len(s.Stages))), i+1)] = fmt.Sprintf("by %s: %s", humanize.Duration(s.End(i)), guestList(stage))
	}
	if s.HA {
		table["without quorum"] = fmt.Sprintf("until HA has stopped, a node gives all its guests %s and powers off, or its watchdog would reset it",
			humanize.Duration(power.WithoutQuorum))
	}
	return table
}

// hurrying is a stop under a deadline. The nodes have their orders, and the controller only spares them needless waits.
type hurrying struct {
	*stopping
	t     module.Target
	began time.Duration // since the command began

	mu      sync.Mutex
	ordered []string
	going   []string          // those that were seen to power off
	boots   map[string]string // in which nodes were seen with their order
}

func (h *hurrying) spent() time.Duration { return module.SituationOf(h.t).Elapsed - h.began }

func (h *hurrying) withOrders() []string {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.Clone(h.ordered)
}

func (h *hurrying) despite(host, what string) { h.t.Warn(host, "continuing although "+what) }

var errSlowGate = errors.New("no response within " + urgentPatience.String())

// begin reads the cluster, and tells what would have refused a planned stop.
func (h *hurrying) begin(ctx context.Context, t module.Target) {
	h.t = t
	h.look(ctx, t, urgentPatience)
	brief, cancel := context.WithTimeoutCause(ctx, urgentPatience, errSlowGate)
	defer cancel()
	for _, v := range h.closed(nil, nil, checks.Policy{}) {
		h.despite("", v.Saw)
	}
	for _, r := range askGates(brief, h.siteGates(t)) {
		h.despite(r.Host, r.Saw)
	}
	h.began = module.SituationOf(t).Elapsed
	h.Within = max(h.args.Deadline-h.began, 2*urgentPatience)
}

func (h *hurrying) hurry(ctx context.Context, t module.Target) error {
	h.begin(ctx, t)
	beside, cancel := context.WithCancel(ctx)
	var retries, chores conc.WaitGroup
	defer retries.Wait()
	defer chores.Wait()
	defer cancel()
	_ = onEach(ctx, h.up, 3*urgentPatience, h.order) // it is tried again
	for _, node := range h.all {
		retries.Go(func() {
			for t.Sleep(beside, time.Second) == nil {
				if !slices.Contains(h.withOrders(), node) {
					_ = onEach(beside, []string{node}, 3*urgentPatience, h.order) // told below
				}
			}
		})
	}
	done := make(chan struct{})
	chores.Go(func() { defer close(done); h.chores(beside) })
	for i := range h.Stages {
		if err := h.follow(ctx, i, done); errors.Is(err, errWithdrawn) {
			return err
		} else if err != nil {
			return fmt.Errorf("%w\nThe nodes continue to shut down. To keep them on: pxrun apply cluster_start", err)
		}
	}
	if len(h.withOrders()) == 0 {
		return errors.Join(errors.New("no node has accepted the power-off command"), h.why)
	}
	h.farewell(t)
	return nil
}

// confirm is the run's last look at a node.
func (h *hurrying) confirm(ctx context.Context, node string) error {
	const byHand = "\nIf the node is still on, power it off manually"
	ordered := h.withOrders()
	if !slices.Contains(ordered, node) {
		return errors.New("the power-off command did not reach " + node + byHand)
	}
	if others := h.undeclared(); len(others) > 0 && node == ordered[0] {
		return fmt.Errorf("the power-off command did not reach %s, which the site does not declare%s", strings.Join(others, ", "), byHand)
	}
	v := lookAtNodes(ctx, h.t, []string{node}, urgentPatience)
	if err := h.recount(ordered, v); err != nil {
		return err
	}
	switch {
	case len(h.unsure(v)) > 0 && len(v.up) > 0:
		return errors.New(node + " is rebooting, which cancels its scheduled power-off" + byHand)
	case len(h.unsure(v)) > 0:
		return errors.New(node + " accepted the power-off command and is now unreachable. " +
			"It powers off automatically unless it has rebooted" + byHand)
	case !slices.Contains(h.withOrders(), node):
		return onEach(ctx, v.up, urgentPatience, h.order)
	}
	return nil
}

var errWithdrawn = errors.New("the power-off was cancelled: the nodes stay on")

// recount finds the nodes that have lost their order. One that has restarted gets it again.
func (h *hurrying) recount(ordered []string, v *powerView) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, node := range ordered {
		switch n, answers := v.nodes[node]; {
		case !answers:
		case n.going:
			h.going = union(h.going, []string{node})
		case n.ordered:
			h.boots[node] = n.boot
		case n.boot == cmp.Or(h.boots[node], h.nodes[node].boot):
			return errWithdrawn
		default:
			h.despite(node, node+" rebooted during the stop: its guests may not have shut down cleanly")
			h.ordered, h.going = without(h.ordered, []string{node}), without(h.going, []string{node})
		}
	}
	return nil
}

// unsure are the nodes that may be losing their order.
func (h *hurrying) unsure(v *powerView) []string {
	h.mu.Lock()
	defer h.mu.Unlock()
	return union(without(v.away, h.going), v.where(powerNode.restarts))
}

// order gives a node the record and its order.
func (h *hurrying) order(ctx context.Context, node string) error {
	if _, err := h.t.Conn(ctx, node); err != nil {
		return err
	}
	if err := onEach(ctx, []string{node}, urgentPatience, func(ctx context.Context, node string) error {
		return runOn(ctx, h.t, node, "write the shutdown record", power.Append(h.entries()))
	}); err != nil && ctx.Err() == nil && slices.Contains(h.up, node) {
		h.despite(node, err.Error())
	}
	if err := runOn(ctx, h.t, node, "schedule the power-off", h.Order(node, h.spent())); err != nil {
		return err
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.ordered = append(h.ordered, node)
	return nil
}

// chores are what the next boot profits from, and no node waits for.
func (h *hurrying) chores(ctx context.Context) {
	var holding conc.WaitGroup
	defer holding.Wait()
	holding.Go(func() {
		if err := h.hold(ctx, h.t); err != nil {
			h.despite("", err.Error())
		}
	})
	c, silence := h.askCeph(ctx, h.t)
	if c != nil && silence == nil && !slices.Contains(c.Map.Flags, "noout") {
		silence = h.setNoout(ctx, h.t, c.From)
	}
	for _, v := range h.closed(c, silence, checks.Policy{}) {
		if v.Gate == gates.Ceph {
			h.despite("", v.Saw)
		}
	}
}

// follow waits until a stage is down or has had its time, and tells the nodes. The last one also waits for HA and the chores,
// and for half of the guests' time for nodes without an order: they may be restarting.
func (h *hurrying) follow(ctx context.Context, stage int, chores <-chan struct{}) error {
	last, kept, seen := stage == len(h.Stages)-1, h.Kept(stage), power.Record{}
	var withdrawn error
	check := func(ctx context.Context) error {
		ordered := h.withOrders()
		if len(ordered) == 0 {
			return errors.New("no node has a scheduled power-off")
		}
		v := lookAtNodes(ctx, h.t, union(h.up, ordered), urgentPatience)
		seen.Add(v.record.String())
		if withdrawn = h.recount(ordered, v); withdrawn != nil {
			return nil //nolint:nilerr // it ends the wait, and is returned after it
		}
		busy := v.where(func(n powerNode) bool {
			return last && h.HA && n.ha || slices.ContainsFunc(n.running, func(sid string) bool { return !slices.Contains(kept, sid) })
		})
		if last && h.spent() < h.End(stage)/2 {
			busy = union(busy, without(h.all, h.withOrders()))
		}
		if busy = union(busy, h.unsure(v)); len(busy) > 0 {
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
		h.tellHard(h.t, seen, slices.Concat(h.Stages...))
	}
	if withdrawn != nil {
		return withdrawn
	}
	if err != nil {
		if stop := module.GoOn(ctx, h.t, h.all[0]); stop != nil {
			return stop
		}
		h.despite("", err.Error())
		return nil // the nodes know the time
	}
	_ = onEach(ctx, h.withOrders(), urgentPatience, func(ctx context.Context, node string) error { // or the node waits for its time
		return runOn(ctx, h.t, node, "signal the next stage", h.Signal(stage))
	})
	return nil
}
