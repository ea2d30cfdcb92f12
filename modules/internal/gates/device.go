package gates

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/wait"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/drainrecord"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/infra"
	"github.com/pxrun/pxrun/internal/pve/packages"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/members"
)

// This file keeps two runs from taking a cluster's votes away together. A change that may interrupt a QDevice holds the lease
// of each cluster that uses it. It also leaves a note there, which a node's gates follow if the work outlasts the lease.

// leaseWait is how long an installation waits for another run, unless the window closes earlier.
const leaseWait = 30 * time.Minute

// AskInstallation asks about an installation in the machine: like Await within a change, and otherwise like Look.
func (q Inquiry) AskInstallation(ctx context.Context, t module.Target) Objections {
	q.Installs = true
	if module.ScopeOf(ctx) == nil {
		return q.Look(ctx)
	}
	limit := leaseWait
	if spare := t.Rules().SpareTime(); spare > 0 {
		limit = min(limit, spare)
	}
	left, _, _ := q.Await(ctx, t, 0, limit) // It returns an error only if ctx has ended, and then nothing can be installed.
	return left
}

// GuardVote makes a change that interrupts corosync-qnetd call RefuseInstallation first.
func GuardVote(c *module.Change) {
	apply, host, gate := c.Apply, c.Host, c.Summary
	c.Apply = func(ctx context.Context, t module.Target) error {
		if refusals := RefuseInstallation(ctx, t, host, gate); len(refusals) > 0 {
			return module.Untouched(refusals)
		}
		return apply(ctx, t)
	}
}

// judgeUnderLeases is judge for the moment before the act. If nothing stops the act, the change then holds the leases of the
// clusters that use the machine's QDevice. Otherwise it holds none, so a run that waits blocks nobody.
func (q Inquiry) judgeUnderLeases(ctx context.Context) Objections {
	m, clusters := q.read(ctx, true)
	harms := infra.Dependents(m, clusters).Harms
	found := q.decide(harms)
	users := map[string][]string{}
	for _, c := range clusters {
		if nodes := c.QuorateUsers(m); len(nodes) > 0 {
			users[c.Name] = nodes
		}
	}
	scope := module.ScopeOf(ctx)
	// A needed vote is no reason to return yet: if a run has the lease, its node will be back, which is worth waiting for.
	if scope == nil || len(users) == 0 || slices.ContainsFunc(found.Stopping(), func(v Verdict) bool { return v.Lasting || isBusy(v) }) {
		return found
	}
	t := scope.Target()
	held := &deviceLeases{t: t, note: infra.NewWorkNote(m, t.Run(), t.WallTime())}
	var missing []infra.Harm
	for _, name := range slices.Sorted(maps.Keys(users)) { // All runs take them in one order, so one of them gets all.
		if err := held.take(ctx, scope, name, users[name]); err != nil {
			missing = append(missing, m.LeaseHarm(name, err))
			if len(q.decide(missing).Stopping()) > 0 {
				held.release()
				return q.decide(append(missing, harms...))
			}
		}
	}
	if len(found.Stopping()) == 0 {
		found = q.decide(append(missing, q.harmsUnderLeases(ctx)...))
	}
	if len(found.Stopping()) == 0 {
		found = append(found, q.decide(held.writeNotes(ctx, m))...)
	}
	if len(found.Stopping()) > 0 {
		held.release() // A note that is left harms nobody, because the gates ask the machine.
	} else {
		scope.Defer(held.end)
	}
	return found
}

// harmsUnderLeases reads again, because a lease's last holder may have taken a node down, or have been killed while it did.
func (q Inquiry) harmsUnderLeases(ctx context.Context) []infra.Harm {
	m, clusters := q.read(ctx, true)
	harms := infra.Dependents(m, clusters).Harms
	for _, c := range clusters {
		nodes, threats := c.QuorateUsers(m), map[string]string{}
		for i, w := range wait.All(nodes, 64, func(node string) infra.Work { return readWork(ctx, q.connect, node) }) {
			threats[nodes[i]] = w.Threat(packages.UpgradeJob, drainrecord.ConfigureJob)
		}
		harms = append(harms, c.HarmsOfThreats(m, threats)...)
	}
	return harms
}

// deviceLeases are the leases that one change holds for a QDevice's host.
type deviceLeases struct {
	t        module.Target
	note     infra.WorkNote
	clusters []leasedCluster
}

type leasedCluster struct {
	name    string
	nodes   []string
	release func()
}

func (d *deviceLeases) take(ctx context.Context, scope module.ChangeScope, cluster string, nodes []string) error {
	release, err := scope.Lease(ctx, cluster, nodes)
	if err == nil {
		d.clusters = append(d.clusters, leasedCluster{cluster, nodes, release})
	}
	return err
}

func (d *deviceLeases) release() {
	for _, c := range slices.Backward(d.clusters) {
		c.release()
	}
}

func (d *deviceLeases) writeNotes(ctx context.Context, m infra.Machine) (failed []infra.Harm) {
	for _, c := range d.clusters {
		if err := d.onAnyNode(ctx, c, d.note.Write()); err != nil {
			failed = append(failed, m.LeaseHarm(c.name, err))
		}
	}
	return failed
}

func (d *deviceLeases) onAnyNode(ctx context.Context, c leasedCluster, command transport.Command) (err error) {
	for _, node := range c.nodes {
		if err = members.Do(ctx, d.t, node, command); err == nil {
			break
		}
	}
	return err
}

// end releases the leases. The notes stay if the work goes on, or if it has failed and is not seen to have ended.
func (d *deviceLeases) end(ctx context.Context, failure error) {
	defer d.release()
	asking, cancel := context.WithTimeout(ctx, 15*time.Second) // The change may have switched the machine off.
	defer cancel()
	w := readNotedWork(asking, d.t, d.note)
	if w.Running() != "" || failure != nil && len(d.note.Harms(w, d.t.WallTime())) > 0 {
		return
	}
	for _, c := range d.clusters {
		_ = d.onAnyNode(ctx, c, d.note.Remove()) // The gates ask the machine, so a note that is left costs them only a read.
	}
}

func readWork(ctx context.Context, connect Connector, host string) infra.Work {
	conn, err := connect(ctx, host)
	if err != nil {
		return infra.Work{}
	}
	answers, err := frame.Ask(transport.Afresh(ctx), conn, probe([]frame.Read{pve.IdentityRead}), infra.WorkProbe())
	if err != nil || !answers.Ahead.Complete() {
		return infra.Work{}
	}
	w := infra.ParseWork(string(answers.Ahead.Results[0].Stdout))
	if _, _, isOrdered := pve.NodeOf(host, answers).GoingDown(); isOrdered {
		w.GoesDown = true
	}
	return w
}

// readNotedWork asks the machine of a note. A guest may have migrated since.
func readNotedWork(ctx context.Context, t module.Target, n infra.WorkNote) infra.Work {
	if n.Guest == 0 {
		return readWork(ctx, t.Conn, n.Machine)
	}
	cluster, isDeclared := t.Site().Cluster(n.Cluster)
	if !isDeclared {
		return infra.Work{}
	}
	r, _ := members.Ask(transport.Afresh(ctx), cluster.Nodes, func(ctx context.Context, from string) (none transport.Result, _ error) {
		site, err := readGuestConfigs(ctx, t.Conn, from)
		if err != nil {
			return none, err
		}
		g, exists := site.Guest(n.Guest)
		if !exists {
			return none, guest.ErrNoGuest
		}
		conn, err := t.Conn(ctx, g.Node)
		if err != nil {
			return none, err
		}
		return guest.Exec(ctx, conn, guest.Detail{Guest: g}, infra.WorkProbe())
	})
	return infra.ParseWork(string(r.Stdout))
}

// readDeviceWork follows the cluster's notes to their machines. A plan leaves that to the run, which can wait.
func (r *reader) readDeviceWork(ctx context.Context) {
	quorate := lists.Map(pve.WithQuorum(r.f.States), func(s pve.NodeState) string { return s.Host })
	if conf := r.f.conf(); !r.o.deviceWork || conf == nil || conf.Device == nil || len(quorate) == 0 || !r.t.Performing() {
		return
	}
	notes, err := members.Ask(transport.Afresh(ctx), quorate, func(ctx context.Context, from string) ([]infra.WorkNote, error) {
		listed, err := members.Try(ctx, r.t, from, infra.ListWorkNotes)
		return infra.ParseWorkNotes(listed.Stdout), errors.Join(err, listed.Err(infra.ListWorkNotes))
	})
	if err != nil {
		r.f.deviceWork = []infra.Harm{{MayPass: true, Problem: checks.Problem{Check: infra.Busy, Node: r.node, Subject: "qdevice"}, Diagnosis: module.Diagnosis{
			Saw: "cannot read whether a run works on the QDevice's host: " + err.Error(), Want: "no work on the QDevice's host",
			Look: "cat " + infra.WorkNotes + "*", Fix: "make /etc/pve readable",
		}}}
	}
	for _, n := range notes {
		r.f.deviceWork = append(r.f.deviceWork, n.Harms(readNotedWork(ctx, r.t, n), r.t.WallTime())...)
	}
}

// deviceAtWork has closed gates if the cluster needs its QDevice without the node, while that QDevice's host is worked on.
func (f Facts) deviceAtWork(o Options) []Verdict {
	if len(f.deviceWork) == 0 {
		return nil
	}
	o.Outage.Arbiter = "its host"
	if withoutDevice, _ := f.quorum(o); !withoutDevice.Stops() {
		return nil
	}
	return lists.Map(f.deviceWork, HarmVerdict)
}
