// Package gates decides whether a node may be taken down now: whether quorum, the other nodes, Ceph and the node's own guests and
// tasks bear it. Everything is read anew at each call; what cannot be read counts as no. Judgements are made of values (Facts),
// so that they can be tested without a cluster.
package gates

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/pve/health"
	"github.com/pxrun/pxrun/internal/pve/infra"
	"github.com/pxrun/pxrun/internal/pve/rolling"
)

// The gates, as they are named in readings.
const (
	Quorum    = "quorum"     // votes left without the node
	Others    = "others"     // no other node is down or in maintenance
	Links     = "links"      // corosync's links between the others
	Clocks    = "clocks"     // the nodes' clocks agree
	HA        = "ha"         // the HA manager is at rest
	Tasks     = "tasks"      // backups, migrations, replication on the node
	Guests    = "guests"     // the node is empty
	Ceph      = "ceph"       // Ceph is healthy and whole
	CephFlags = "ceph_flags" // nobody else works on Ceph
	CephStop  = "ceph_stop"  // Ceph bears that the node's daemons stop

	Inhibitors = "inhibitors" // no program forbids a shutdown
)

// Options say what is asked, and what is allowed.
type Options struct {
	// Gate is what is being guarded: "reboot pve2".
	Gate string
	// Away are the other nodes that are under way in the same run. Their votes, monitors and OSDs are counted as gone.
	Away []string
	// InBlock says that the node is part of a rolling block: others may begin while its gates are read.
	InBlock bool
	// Policy says which problems do not count.
	Policy checks.Policy
	// Ours are nodes that an earlier process of the same run has left in maintenance: nobody else works on them.
	Ours []string
	// Empty asks for a node without running guests, but for those in Stay ("vm:100").
	Empty bool
	Stay  []string
	// StayOverride, if the module has one, gives the override that adds a guest to Stay.
	StayOverride func(sid string) permit.Permission
	// Coming counts guests that the HA manager brings, or may bring, as running on the node, with Empty: for what takes it down.
	Coming bool
	// Noout are the hosts of the CRUSH map for which this run has set noout.
	Noout []string
	// QuorumLoss lets one of two nodes without a QDevice go down, unless HA could fence the other.
	QuorumLoss bool
	// Outage is what the cluster loses with the node's guests.
	Outage infra.Outage
	// GoesDown says that the node is about to reboot or power off, which stops the storages that it serves.
	GoesDown bool
	// Reboots says that systemd will be asked for a reboot, now or after the drain.
	Reboots bool
	// StopsQDevice says that the node's QDevice daemon stops during the work. It is judged regardless of Only.
	StopsQDevice bool
	// StaysUp says that the node keeps its vote and its Ceph daemons, so nobody has to spare them.
	StaysUp bool
	// NoCeph says that Ceph is not asked, and not judged: what is done lets its daemons be.
	NoCeph bool
	// Settle is for how long gates that are closed are read again, as long as all of them may open by themselves.
	Settle time.Duration
	// BackupWait extends Settle if only a backup job is left to wait for. Between its guests, such a job holds no lock.
	BackupWait time.Duration
	// Only names the gates that count; nil means all.
	Only []string
}

// Verdict is what one gate saw.
type Verdict struct {
	module.Reading
	// Fix is a remedy. Override is the argument that would let the gate pass; Reading.Override is the one that did.
	Look, Fix string
	Override  permit.Permission
	// Lasting says that waiting will not open it.
	Lasting bool
	// recheck says that Lasting counts only from the second reading on: what was seen may be about to end.
	recheck bool
	// Fault is the problem of a closed gate. A gate with several has faults instead, until Decide takes them apart.
	Fault  checks.Problem
	faults faults
	// standing is that of the fault.
	standing bool
}

// Judgement is what all gates of a node saw at one time.
type Judgement struct {
	Node     string
	Verdicts []Verdict
	// Votes is the reading of the quorum; nil outside of a cluster, or when nobody could tell.
	Votes *module.Votes
}

// Check reads the gates of a node right before it is taken down, again and again for o.Settle while those that are closed may still
// open, and records the last reading. No refusal means that the node may go down now. waited says that it was not so at first: what was
// seen of the node before may be old.
func Check(ctx context.Context, t module.Target, node string, o Options) (refused module.Refusals, waited bool, err error) {
	var j Judgement
	looks, began := 0, t.WallTime()
	poll := gatePoll{Poller: NewPoller(t, node, o.readOptions()), gates: o}
	look := func(ctx context.Context) error {
		now := poll.refresh(ctx)
		if ctx.Err() != nil {
			return context.Cause(ctx) // what was cut off explains nothing
		}
		j = now
		looks++
		switch refusals := j.Refusals(o.Gate); {
		case len(refusals) == 0:
			return nil
		case j.lasting() && (looks > 1 || !slices.ContainsFunc(j.Verdicts, func(v Verdict) bool { return v.recheck })),
			j.isOnlyInhibited() && t.WallTime().Sub(began) > inhibitorWait:
			return module.Fatal(refusals)
		default:
			return StillClosed(j.Verdicts, refusals)
		}
	}
	settled := module.Condition{Name: "the safety checks pass for " + node, Check: look, Timeout: o.Settle, Every: 5 * time.Second}
	if o.Settle <= 0 {
		err = look(ctx)
	} else if err = t.WaitFor(ctx, settled); err != nil && o.BackupWait > o.Settle && poll.awaitsBackup(node) {
		settled.Timeout = o.BackupWait - o.Settle
		err = t.WaitFor(ctx, settled)
	}
	switch {
	case ctx.Err() != nil:
		return nil, false, context.Cause(ctx)
	case looks == 0:
		return nil, false, fmt.Errorf("%s: cannot run the safety checks: %w", node, err)
	}
	j.record(t)
	if refusals := j.Refusals(o.Gate); len(refusals) > 0 {
		return refusals, looks > 1, nil // that it timed out is told by what is still closed
	}
	return nil, looks > 1, err
}

// StillClosed adds the names of the closed gates to the error of a wait's check.
func StillClosed(verdicts []Verdict, cause error) error {
	err := &module.ClosedGatesError{Cause: cause}
	for _, v := range verdicts {
		if v.Stops() {
			err.Gates = lists.AppendNew(err.Gates, v.Gate)
		}
	}
	return err
}

// Look reads and judges once, and records nothing.
func Look(ctx context.Context, t module.Target, node string, o Options) Judgement {
	return Judge(Read(ctx, t, node, o.readOptions()), o)
}

func (o Options) readOptions() ReadOptions {
	losesVote := o.selects(Quorum) && !o.StaysUp
	extra := []frame.Read{health.DRBDRead}
	if o.Reboots {
		extra = append(extra, inhibitorsRead)
	}
	return ReadOptions{
		Away: o.Away, NoCeph: o.NoCeph, AllBackups: o.Outage.Backups, Clients: o.GoesDown, Extra: extra,
		noVotes: !losesVote && !o.StopsQDevice, noLinks: !o.selects(Links), noOthersGate: !o.selects(Others),
		deviceWork: losesVote,
	}
}

func (o Options) selects(gate string) bool { return o.Only == nil || slices.Contains(o.Only, gate) }

// Judge decides on what was read.
func Judge(f Facts, o Options) Judgement {
	j := Judgement{Node: f.Node}
	add := func(v Verdict) {
		unasked := !o.selects(v.Gate)
		if unasked || (o.StaysUp && v.Gate == CephStop) {
			return
		}
		if v.Gate == Quorum {
			v.Fault = rolling.VotesProblem(f.Node)
		}
		j.Verdicts = append(j.Verdicts, Decide(f.Node, o.Policy, v)...)
	}
	lost := rolling.VotesProblem(f.Node)
	lost.Repairable = true
	if f.clustered() && f.conf() == nil {
		add(closed(Quorum, "no node of the cluster could report its configuration", "quorum without the node", quorumLook, "bring the nodes back first"))
	} else if f.clustered() && o.Policy.Allows(lost) && f.lostToItsPeer() {
		add(open(Quorum, "the only other node has already lost quorum without this node", "no loss of votes"))
	} else if f.clustered() {
		if !o.StaysUp {
			v, votes := f.quorum(o)
			j.Votes = votes
			add(v)
			j.Verdicts = append(j.Verdicts, Decide(f.Node, o.Policy, f.deviceAtWork(o)...)...)
		}
		add(f.others(o))
		for _, v := range f.scheduledReboots(o) {
			add(v)
		}
		add(f.links(o))
		add(f.clocks(o))
		add(f.ha(o))
	}
	if o.StopsQDevice {
		j.Verdicts = append(j.Verdicts, Decide(f.Node, o.Policy, f.fencingWithoutDevice()...)...)
	}
	for _, h := range o.Outage.WithHarms(f.served.Harms...).Harms {
		add(HarmVerdict(h))
	}
	for _, v := range slices.Concat(f.ceph(o), f.inhibitors()) {
		add(v)
	}
	if !o.StaysUp {
		for _, found := range health.LocalOf(f.Node, f.Own).DRBDObstacles(f.namesIn(o.Away)) {
			add(closedBy(found, "an up-to-date copy with quorum on another node"))
		}
	}
	if f.Proxmox || f.clustered() || o.Empty {
		add(f.tasks())
		if o.Empty {
			add(f.guests(o))
		}
	}
	for _, s := range f.States {
		if o.Only == nil && !slices.Contains(o.Away, s.Host) {
			j.Verdicts = withUnread(j.Verdicts, s, o.Policy)
		}
	}
	return j
}

// Preview is for a plan: the problems of the cluster that would close a node's gates, and that do not pass by themselves.
// It needs only States and HA. Votes and Ceph are left to the simulation.
func Preview(f Facts, o Options) []Verdict {
	if !f.clustered() || f.conf() == nil {
		return nil
	}
	manager := f.ha(o)
	for i, found := range manager.faults {
		// A rollback starts stopped HA agents before it reads the gates.
		manager.faults[i].problem.Repairable = found.problem.Repairable || found.problem.Subject == ""
	}
	all := Decide(f.Node, o.Policy, f.others(o), f.links(o), f.clocks(o), manager)
	all = append(all, Decide(f.Node, o.Policy, f.scheduledReboots(o)...)...)
	return lists.Filter(all, func(v Verdict) bool { return v.standing })
}

// PreviewUndrained is Preview with votes and Ceph, for a node that no simulation covers. It needs the facts of Read.
func PreviewUndrained(f Facts, o Options) []Verdict {
	o.Only = []string{Quorum, Ceph, CephFlags, CephStop, infra.Check}
	stays := func(v Verdict) bool { return !v.OK && (v.Lasting || v.Gate == Quorum) }
	return append(Preview(f, o), lists.Filter(Judge(f, o).Verdicts, stays)...)
}

// Refusals are the gates that are closed and not overridden.
func (j Judgement) Refusals(gate string) module.Refusals {
	var out module.Refusals
	for _, v := range j.Verdicts {
		if v.Stops() {
			out = append(out, v.Refusal(j.Node, gate))
		}
	}
	return out
}

func (j Judgement) lasting() bool {
	return slices.ContainsFunc(j.Verdicts, func(v Verdict) bool { return v.Stops() && v.Lasting })
}

func (j Judgement) record(t module.Target) {
	for _, v := range j.Verdicts {
		t.Record(j.Node, v.Reading)
	}
	if j.Votes != nil {
		t.Record(j.Node, *j.Votes)
	}
}

// open is the verdict of a gate that lets pass.
func open(gate, saw, want string) Verdict {
	return Verdict{Reading: module.Reading{Gate: gate, Saw: saw, Want: want, OK: true}}
}

func closed(gate, saw, want, look, fix string) Verdict {
	return Verdict{Reading: module.Reading{Gate: gate, Saw: saw, Want: want}, Look: look, Fix: fix}
}

// overridden is a closed gate that an argument lets pass.
func overridden(v Verdict, argument string) Verdict { v.Reading.Override = argument; return v }

// lasting is a closed gate that does not open by itself.
func lasting(v Verdict) Verdict { v.Lasting = true; return v }
