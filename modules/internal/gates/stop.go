package gates

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/accept"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/infra"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/forecast"
)

// A server may stop together with its clients. The plan then finds the clients running, so it asks which of them the run stops
// first. Their stops become the milestones that the server's change awaits. Right before the stop, only the true state counts.

// Stop is a change's interruption of one running guest.
type Stop struct {
	Guest guest.Guest
	// Verb names the act in a refusal, such as "restart".
	Verb string
	// StaysOff says that the change does not start the guest again.
	StaysOff bool
	// Discards says that the guest's disks are destroyed or rolled back, so that an installation in it does not matter.
	Discards bool
	// Destroys says that the guest never has to start again.
	Destroys bool
}

// clientsWithin is how long a server waits for clients that the same command is stopping.
const clientsWithin = 10 * time.Minute

// Guard refuses the plan of a stop that would do harm, and makes the change ask again right before it acts.
func (s Stop) Guard(ctx context.Context, t module.Target, c *module.Change) error {
	apply := c.Apply
	c.Apply = func(ctx context.Context, t module.Target) error {
		if err := s.Await(ctx, t); err != nil {
			return module.Untouched(err)
		}
		return apply(ctx, t)
	}
	if t.Performing() {
		return nil
	}
	return s.Refuse(ctx, t, c)
}

// Refuse is Guard for a change that calls Await itself. A drift check stops nothing.
func (s Stop) Refuse(ctx context.Context, t module.Target, c *module.Change) error {
	if t.Situation().Comparing {
		return nil
	}
	if s.StaysOff {
		c.Milestone = milestoneOf(t, s.Guest)
		stoppedByTask(t, s.Guest).Store(1)
	}
	q := s.inquiry(t)
	q.WillBeOff = func(client guest.Guest) bool {
		return isStoppedBy(t, forecast.Of(t), client) || isStoppedBy(t, forecast.Beside(t), client) || stoppedByTask(t, client).Load() != 0
	}
	harms := lists.Filter(q.harms(ctx), func(h infra.Harm) bool { return h.Problem.Check != infra.Busy })
	clients := clientsOf(harms)
	if slices.ContainsFunc(clients, func(client guest.Guest) bool { return isStoppedBy(t, forecast.Beside(t), client) }) {
		stopsBeside(t, s.Guest).Store(1)
	}
	refuse := func(context.Context) error { return s.refusePlan(t, q, harms) }
	isItem := strings.HasSuffix(t.Situation().Step, "]")
	if isItem && len(clients) > 0 && !t.Performing() && t.Memory().AfterPlan(refuse) { // A later item may stop a client.
		c.Awaits = append(c.Awaits, milestonesOf(t, clients)...)
		return nil
	}
	c.Awaits = append(c.Awaits, milestonesOf(t, lists.Filter(clients, q.WillBeOff))...)
	return refuse(ctx)
}

// refusePlan leaves running clients to the run if an earlier task may stop them, such as a command.
func (s Stop) refusePlan(t module.Target, q Inquiry, harms []infra.Harm) error {
	if earlier := forecast.Of(t); earlier.May(forecast.Opaque|forecast.Drains) || earlier.Awaits(forecast.Guests) {
		hasClients := func(h infra.Harm) bool { return len(h.Clients) > 0 }
		for _, v := range q.decide(lists.Filter(harms, hasClients)).Stopping() {
			t.Warn(s.Guest.Node, v.Saw+". The run refuses that unless an earlier task stops them ("+v.Fault.Name()+")")
		}
		harms = slices.DeleteFunc(slices.Clone(harms), hasClients)
	}
	return s.refusalOf(t, q.decide(harms))
}

// Await is for the moment before the stop. It waits for what ends by itself, and refuses any other harm.
func (s Stop) Await(ctx context.Context, t module.Target) error {
	q := s.inquiry(t)
	if stopsBeside(t, s.Guest).Load() != 0 {
		q.AwaitClients(ctx, t, func(guest.Guest) bool { return true })
	}
	left, _, err := q.Await(ctx, t, 0, BackupWait(t))
	if err != nil {
		return err
	}
	return s.refusalOf(t, left)
}

// RefuseClients is for a return, which refuses only a certain harm: a running client in the guest's own cluster.
func (s Stop) RefuseClients(ctx context.Context, t module.Target, gate string) module.Refusals {
	q := s.inquiry(t)
	q.Readings = nil
	isAtHome := func(h infra.Harm) bool { return len(h.Clients) > 0 && clusterNameOf(t, h.Clients[0].Node) == q.Cluster }
	return q.decide(lists.Filter(q.harms(transport.Afresh(ctx)), isAtHome)).Refusals(t, s.Guest.Node, gate)
}

func (s Stop) inquiry(t module.Target) Inquiry {
	q := AboutGuest(t.Site(), t.Conn, clusterNameOf(t, s.Guest.Node), s.Guest)
	q.Policy, q.Readings = accept.PolicyOf(t), SharedReadings(t)
	q.IgnoresInstallations, q.NeverStarts = s.Discards || s.Destroys, s.Destroys
	return q
}

func (s Stop) refusalOf(t module.Target, objections Objections) error {
	if refusals := objections.Refusals(t, s.Guest.Node, s.Verb+" "+s.Guest.String()); len(refusals) > 0 {
		return refusals
	}
	return nil
}

// InStopOrder divides guests into stages, so that each stops after its clients.
func InStopOrder(ctx context.Context, t module.Target, guests []guest.Guest) (stages [][]guest.Guest) {
	stops := lists.Map(guests, func(g guest.Guest) []module.Change {
		return []module.Change{{Milestone: milestoneOf(t, g), Awaits: milestonesOf(t, Stop{Guest: g}.inquiry(t).Clients(ctx))}}
	})
	return lists.Map(module.Stages(stops), func(stage []int) []guest.Guest {
		return lists.Map(stage, func(i int) guest.Guest { return guests[i] })
	})
}

// Clients are the running guests that need the machine.
func (q Inquiry) Clients(ctx context.Context) []guest.Guest { return clientsOf(q.harms(ctx)) }

// AwaitClients gives the clients that somebody is stopping the time to do so. Await refuses those that still run afterwards.
func (q Inquiry) AwaitClients(ctx context.Context, w Waiter, isStopping func(guest.Guest) bool) {
	q.Readings = nil
	_ = w.WaitFor(ctx, module.Condition{
		Name: "the clients of " + q.Label + " have stopped", Timeout: clientsWithin, Every: 10 * time.Second,
		Check: func(ctx context.Context) error {
			if client, runs := lists.Find(q.Clients(transport.Afresh(ctx)), isStopping); runs {
				return errors.New(client.String() + " is still running")
			}
			return nil
		},
	})
}

func (q Inquiry) harms(ctx context.Context) []infra.Harm {
	return infra.Dependents(q.read(ctx, false)).Harms
}

func clientsOf(harms []infra.Harm) (clients []guest.Guest) {
	for _, h := range harms {
		clients = append(clients, h.Clients...)
	}
	return clients
}

func clusterNameOf(t module.Target, node string) string {
	h, _ := t.Site().Host(node)
	if h.Cluster == "" && t.Cluster() != nil { // The site need not declare every member.
		return t.Cluster().Name
	}
	return h.Cluster
}

// milestoneOf names the stop of a guest. Two clusters may use the same ID.
func milestoneOf(t module.Target, g guest.Guest) string {
	return "stop of " + g.SID() + " in " + clusterNameOf(t, g.Node)
}

func milestonesOf(t module.Target, guests []guest.Guest) []string {
	return lists.Map(guests, func(g guest.Guest) string { return milestoneOf(t, g) })
}

// stoppedByTask is not 0 if the plan of the target's task, for any item, stops a guest.
func stoppedByTask(t module.Target, g guest.Guest) *atomic.Int64 {
	task, _, _ := strings.Cut(t.Situation().Step, "[")
	return t.Memory().Counter(milestoneOf(t, g) + " by " + task)
}

// stopsBeside is not 0 if a task of the same parallel block stops a client of a server.
func stopsBeside(t module.Target, server guest.Guest) *atomic.Int64 {
	return t.Memory().Counter(milestoneOf(t, server) + " beside its clients")
}

// isStoppedBy reports whether some tasks of a plan leave a guest stopped.
func isStoppedBy(t module.Target, tasks forecast.Earlier, g guest.Guest) (off bool) {
	for c, power := range forecast.Each[forecast.Power](tasks) {
		if power.Guest == g.ID && clusterNameOf(t, c.Host) == clusterNameOf(t, g.Node) {
			off = power.Status == "stopped"
		}
	}
	return off
}
