package gates

import (
	"context"
	"errors"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/accept"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/infra"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/inventory"
)

// Every stop of a guest or a host passes an Inquiry: Look in the plan, and Await right before the act. It asks infra.Dependents
// who depends on the machine, and whether a package manager of pxrun's is running in it. dependents_read.go has the reads.

// Connector connects to a host of the site.
type Connector = func(ctx context.Context, host string) (transport.Conn, error)

// Inquiry is the question who depends on one machine.
type Inquiry struct {
	infra.Machine
	Policy checks.Policy
	// Stay are the guests that go down with a node, such as "vm:100".
	Stay []string
	// Arriving are containers of other nodes that restart to migrate to the node.
	Arriving []guest.Guest
	// IgnoresInstallations is for a guest whose disks are discarded, and for a caller that has itself awaited the installation.
	IgnoresInstallations bool
	// WillBeOff, if set, reports whether an earlier step of the plan stops a client.
	WillBeOff func(guest.Guest) bool
	// Readings, if set, lets Look share the answers of the clusters with other inquiries.
	Readings *Readings

	site    *inventory.Site
	connect Connector
	// inside is the guest, if the machine is asked through its node.
	inside *guest.Detail
	seen   *sightings
}

// AboutHost asks about a node or another host of the site.
func AboutHost(t module.Target, host string) Inquiry {
	h, _ := t.Site().Host(host)
	return Inquiry{
		Machine: infra.HostMachine(h), Policy: accept.PolicyOf(t), Readings: SharedReadings(t), site: t.Site(), connect: t.Conn, seen: &sightings{},
	}
}

var controllerIDs = sync.OnceValue(func() []string { return infra.ControllerIDs(os.ReadFile) })

// AboutGuest asks about a guest that Proxmox VE stops. It needs no run, so the caller sets the policy.
func AboutGuest(site *inventory.Site, connect Connector, cluster string, g guest.Guest) Inquiry {
	return Inquiry{
		Machine: infra.GuestMachine(cluster, g, controllerIDs()), site: site, connect: connect, inside: &guest.Detail{Guest: g}, seen: &sightings{},
	}
}

// Objections are the verdicts of an inquiry: one for each problem, also for an accepted one.
type Objections []Verdict

// Stopping omits the accepted problems.
func (all Objections) Stopping() Objections { return lists.Filter(all, Verdict.Stops) }

func isBusy(v Verdict) bool { return v.Fault.Check == infra.Busy }

// Refusals records the accepted problems, unless t is nil, and refuses the others.
func (all Objections) Refusals(t module.Target, host, gate string) (refusals module.Refusals) {
	for _, v := range all {
		if v.Stops() {
			refusals = append(refusals, v.Refusal(host, gate))
		} else if t != nil {
			t.Record(host, v.Reading)
		}
	}
	return refusals
}

// Look is for a plan. It omits running tasks, because the run waits for them.
func (q Inquiry) Look(ctx context.Context) Objections {
	return slices.DeleteFunc(q.judge(ctx, false), isBusy)
}

// Waiter is the part of module.Target that Await needs.
type Waiter interface {
	WaitFor(ctx context.Context, c module.Condition) error
}

// LeastBackupWait applies to a run without a window, or close to the end of its window.
const LeastBackupWait = 30 * time.Minute

// BackupWait is how long to wait for a backup: while the window allows.
func BackupWait(t module.Target) time.Duration {
	return max(t.Rules().SpareTime().Round(time.Minute), LeastBackupWait)
}

// Await is for the moment before the act. It waits up to backupWait for running tasks, and up to settle for other problems that
// may pass. It returns what remains.
func (q Inquiry) Await(ctx context.Context, w Waiter, settle, backupWait time.Duration) (left Objections, waited bool, _ error) {
	check := func(ctx context.Context) error {
		q.Readings = nil
		now := q.judgeUnderLeases(transport.Afresh(ctx))
		if ctx.Err() != nil {
			return context.Cause(ctx) // what was cut off explains nothing
		}
		left = now
		stopping := left.Stopping()
		switch {
		case len(stopping) == 0:
			return nil
		case slices.ContainsFunc(stopping, func(v Verdict) bool { return v.Lasting }):
			return module.Fatal(errors.New(stopping[0].Saw))
		}
		return errors.New(stopping[0].Saw)
	}
	err := check(ctx)
	if slices.ContainsFunc(left.Stopping(), isBusy) {
		settle = max(settle, backupWait)
	}
	if _, lasts := errors.AsType[*module.FatalError](err); err != nil && !lasts && settle > 0 && ctx.Err() == nil {
		waited = true
		err = w.WaitFor(ctx, module.Condition{Name: "nothing depends on " + q.Label, Check: check, Timeout: settle, Every: 10 * time.Second})
	}
	if ctx.Err() == nil && len(left.Stopping()) > 0 {
		err = nil // the objections say more than the time-out
	}
	return left, waited, err
}

// RefuseInstallation refuses to change the packages of a host, or to stop its QDevice, while that QDevice's vote is needed.
// Within a change, it also keeps other runs from making that vote needed: see judgeUnderLeases.
func RefuseInstallation(ctx context.Context, t module.Target, host, gate string) module.Refusals {
	q := AboutHost(t, host)
	if t.Performing() {
		ctx, q.Readings = transport.Afresh(ctx), nil
	}
	return q.AskInstallation(ctx, t).Refusals(t, host, gate)
}

func (q Inquiry) judge(ctx context.Context, acting bool) Objections {
	machine, clusters := q.read(ctx, acting)
	return q.decide(infra.Dependents(machine, clusters).Harms)
}

func (q Inquiry) decide(harms []infra.Harm) Objections {
	var verdicts []Verdict
	for _, h := range harms {
		stillRuns := func(g guest.Guest) bool { return q.WillBeOff == nil || !q.WillBeOff(g) }
		if len(h.Clients) == 0 || slices.ContainsFunc(h.Clients, stillRuns) {
			verdicts = append(verdicts, HarmVerdict(h))
		}
	}
	return Decide(q.Name, q.Policy, verdicts...)
}
