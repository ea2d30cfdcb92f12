package cluster

import (
	"context"
	_ "embed"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/schema"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/plan/sitegate"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/sshkey"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/inventory"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/held"
)

//go:embed replacement.md
var replacementDoc string

type replacementArgs struct {
	Node        inventory.NodeRef `hcl:"node" doc:"The node whose machine is replaced." example:"cluster.lab.pve2"`
	Step        string            `hcl:"step" oneof:"check stop remove await restore finish" doc:"The step to run."`
	Permanent   bool              `hcl:"permanent,optional" doc:"The node will not come back."`
	Abandon     []int             `hcl:"abandon,optional" each_min:"100" doc:"IDs of stopped guests that lose their local disks." example:"[104]"`
	LocalDisks  bool              `hcl:"with_local_disks,optional" doc:"Allow copying the local disks of stopped guests."`
	Fingerprint string            `hcl:"fingerprint,optional" doc:"The new machine's host key fingerprint (default: pxrun asks)."`
	Again       string            `hcl:"again,optional" doc:"To replace a node again, give the host key fingerprint of the machine that the last replacement installed."`
	Reused      []netip.Addr      `hcl:"reused_addresses,optional" doc:"Former addresses that another machine now uses. pxrun does not probe them."`
	AllowOlder  []string          `hcl:"allow_older,optional" doc:"Packages, or \"kernel\", that may be older on the new machine." example:"[\"kernel\"]"`
	Within      time.Duration     `hcl:"within,optional" default:"0s" min:"0s" doc:"How long to await the new machine; 0s means forever."`
}

// GateRole implements sitegate.Guarded.
func (a *replacementArgs) GateRole() sitegate.Role {
	if a.Step == "finish" {
		return sitegate.Returns
	}
	return 0
}

// Traits implements traits.Declarer.
func (*replacementArgs) Traits() traits.Traits {
	return traits.Traits{Topic: traits.Steps, Rank: 20, Effects: forecast.Replaces, NeedsEveryNode: true}
}

var keyFingerprint = lazy.Compile(`^(SHA256:[A-Za-z0-9+/]{43})?$`)

// Validate checks the fingerprints.
func (a *replacementArgs) Validate() error {
	for _, f := range [][2]string{{"fingerprint", a.Fingerprint}, {"again", a.Again}} {
		if !keyFingerprint.MatchString(f[1]) {
			return schema.At(f[0], fmt.Errorf("%q is not a valid fingerprint: must be SHA256: followed by 43 characters, as printed by ssh-keygen -l", f[1]))
		}
	}
	return nil
}

type replacementOut struct {
	Leaving bool `hcl:"leaving" doc:"Whether the old machine still has to be removed."`
	Running bool `hcl:"running" doc:"Whether the old machine is an online member."`
}

func replacement(readOwn func(name string) ([]byte, error)) module.Module {
	return module.Define(module.Spec{
		Name: "replacement", Summary: "Run one step of replacing or retiring a node", Doc: replacementDoc,
		Scope: module.PerCluster, Risk: module.RiskDestructive, MayBeAway: true, Purpose: module.Procedure,
	}, module.Funcs[replacementArgs, replacementOut]{
		Plan: func(ctx context.Context, t module.Target, args replacementArgs) ([]module.Change, error) {
			held.Ends(t)
			r, err := survey(ctx, t, args)
			if err != nil {
				return nil, err
			}
			if args.Step == "check" {
				return nil, r.check(ctx, t, readOwn)
			}
			return r.plan(ctx, t)
		},
		Read: func(ctx context.Context, t module.Target, args replacementArgs) (replacementOut, error) {
			r, err := survey(ctx, t, args)
			if err != nil {
				return replacementOut{}, err
			}
			return replacementOut{Leaving: r.leaving, Running: r.leaving && r.online(r.node)}, nil
		},
	})
}

// replacing is how far the replacement of a node has come.
type replacing struct {
	*removal
	given replacementArgs
	node  string
	// from is the member that is read and acted on.
	from   string
	record replaceRecord
	// self is what the node says; it is only asked while the others see it.
	self pve.NodeState
	// leaving says that the machine which the cluster knows is the old one. Nothing is taken out without it.
	leaving bool
}

func survey(ctx context.Context, t module.Target, args replacementArgs) (*replacing, error) {
	if t.Cluster() == nil {
		return nil, errNoCluster
	}
	node := string(args.Node)
	states := remaining(ctx, t, node)
	remove := nodeRemoveArgs{Node: node, Clean: true, QuorumTimeout: 2 * time.Minute, Reused: args.Reused}
	r := &replacing{removal: viewRemoval(remove, t.Cluster().Name, states), given: args, node: node}
	r.byInventory(t)
	if err := r.unreachable(states); err != nil {
		return nil, err
	}
	if r.conf == nil {
		return nil, r.refuse(fmt.Sprintf("no other node is a member of a cluster named %q", r.cluster), "a cluster that keeps running without this node",
			"pvecm status", "reinstall the node, apply the site's runbook, and restore its guests from backups")
	}
	r.from = r.members[0].Host
	if actor, ok := r.actor(); ok {
		r.from = actor.Host
	}
	var err error
	if r.record, err = readReplaceRecord(ctx, t, r.from, node); err != nil {
		return nil, err
	}
	if r.record.NewKey != "" && (r.record.NewKey == args.Again || args.Permanent) {
		r.record = replaceRecord{}
	}
	if r.online(node) {
		r.self = pve.ReadCluster(ctx, []string{node}, pve.Options{}, t.Conn)[0]
	}
	// Somebody may have reinstalled and joined it by hand since the record was made.
	another := r.record.Format > 0 && r.self.Hostname != "" && !slices.ContainsFunc(sshkey.Fingerprints(r.self.HostKeys), r.record.isOld)
	r.leaving = args.Permanent || !r.record.Removed && r.record.NewKey == "" && !another
	return r, nil
}

// gateName names the work in refusals.
func (r *replacing) gateName() string {
	if r.given.Permanent {
		return "retire " + r.node
	}
	return "replace " + r.node
}

func (r *replacing) refuse(saw, want, look, fix string) module.Refusals {
	return module.Refusals{{Host: r.node, Gate: r.gateName(), Saw: saw, Want: want, Look: look, Fix: fix}}
}

// replacedAlready is the refusal that keeps a second apply from taking the new machine out.
func (r *replacing) replacedAlready(saw string) module.Refusals {
	refusals := r.refuse(saw, "a node that has not been replaced yet", "cat "+replaceRecordPath(r.node), "")
	module.Offer(refusals[0], permit.Set("again", r.record.NewKey).Then(", to replace that machine too"))
	return refusals
}

// check refuses what no later step could get past.
func (r *replacing) check(ctx context.Context, t module.Target, readOwn func(string) ([]byte, error)) error {
	if left := leftOut(t, r.gateName(), t.Cluster().Nodes); left != nil {
		return module.Refusals{left}
	}
	if by := r.record.FinishedBy; by != "" && by != t.Run() && !r.given.Permanent {
		return r.replacedAlready("run " + by + " has already replaced this node")
	}
	if !r.leaving {
		return nil
	}
	if _, ok := r.actor(); !ok {
		return r.gate()
	}
	if !r.online(r.node) {
		return r.checkOff(ctx, t)
	}
	own, _ := readOwn("/proc/sys/kernel/random/boot_id") // only Linux has it, and every node is Linux
	if r.self.BootID != "" && r.self.BootID == strings.TrimSpace(string(own)) {
		return r.refuse("pxrun runs on this node", "a controller that keeps running without this node", "hostname", "run pxrun on another node, or outside the cluster")
	}
	return r.checkRunning()
}

// checkRunning refuses a living node that must not be powered off.
func (r *replacing) checkRunning() error {
	switch rest := r.ballot(r.conf.Names()).Without(r.node); {
	case r.self.Err != nil:
		return r.refuse(fmt.Sprintf("the other nodes report this node as online, but pxrun cannot read its state: %v", r.self.Err),
			"a node that pxrun can drain, or a node that is powered off", "pvecm nodes", justOff+"; otherwise repair its SSH access, or power it off")
	case r.self.Hostname != r.node:
		return r.refuse(fmt.Sprintf("the node's address in the site belongs to the machine %q", r.self.Hostname), "the machine "+r.node,
			"hostname", "correct the address in the site")
	case !rest.Quorate():
		return r.refuse(fmt.Sprintf("while the node is powered off, only %d of %d votes remain, but quorum requires %d", rest.Total(), rest.Expected(), rest.Quorum()),
			"quorum without this node", "pvecm status", "bring the offline nodes back online; with two nodes, add a QDevice first")
	}
	return nil
}

// checkOff refuses a node that the cluster does not see, and that shows signs of life.
func (r *replacing) checkOff(ctx context.Context, t module.Target) error {
	// The step stop waits for one that is still going down. One that was removed by hand may still run its guests.
	outAndEmpty := !r.listed && len(r.guests()) == 0
	if r.record.PoweredOff || outAndEmpty {
		return nil
	}
	alive, err := r.signsOfLife(ctx, t)
	if err != nil {
		return err
	}
	if alive != nil {
		alive.Gate = r.gateName()
		if key, err := r.shownKey(ctx, t); err == nil && !key.Trusted {
			module.Offer(alive, permit.Set("fingerprint", key.Fingerprint).
				Then(", if the node is already reinstalled and its console shows that key"))
		}
		return module.Refusals{alive}
	}
	t.Warn(r.node, "the node does not respond, but may still be running without a network connection. Check that it is powered off before you approve the plan")
	return nil
}

// signsOfLife looks for the old machine. A new one that has its address already is none.
func (r *replacing) signsOfLife(ctx context.Context, t module.Target) (*module.Refusal, error) {
	if key, err := r.shownKey(ctx, t); err == nil && r.reinstalled(ctx, t, key) {
		for _, text := range r.addrs {
			if a, err := netip.ParseAddr(text); err == nil {
				r.args.Reused = append(slices.Clip(r.args.Reused), a)
			}
		}
		return nil, nil //nolint:nilnil // no sign
	}
	if err := r.lookForLife(ctx, t, r.from); err != nil {
		return nil, err
	}
	return r.alive(), nil
}

func (r *replacing) reinstalled(ctx context.Context, t module.Target, key transport.HostKey) bool {
	if !key.Trusted {
		newSincePowerOff := r.record.PoweredOff && !r.record.isOld(key.Fingerprint)
		return key.Fingerprint == r.given.Fingerprint || newSincePowerOff
	}
	s := pve.ReadCluster(ctx, []string{r.node}, pve.Options{}, t.Conn)[0]
	return s.Err == nil && s.Mounted && !inCluster(s)
}

func inCluster(s pve.NodeState) bool { return s.Conf != nil || s.LocalConf != nil || s.Authkey }

func (r *replacing) shownKey(ctx context.Context, t module.Target) (transport.HostKey, error) {
	ctx, cancel := context.WithTimeout(ctx, loginTime)
	defer cancel()
	return t.Outside().HostKey(ctx, r.node)
}

// plan gives the changes of the step. They are forecasts while earlier tasks have work to do.
func (r *replacing) plan(ctx context.Context, t module.Target) (changes []module.Change, err error) {
	switch step := r.given.Step; {
	case step == "stop" && r.leaving:
		changes, err = r.planStop(ctx, t)
	case step == "remove" && r.leaving:
		changes, err = r.planRemoval(ctx, t)
	case step == "await":
		changes, err = r.planAwait(ctx, t)
		if allowed := r.given.AllowOlder; !slices.Equal(allowed, r.record.AllowOlder) { // node_join reads it there
			changes = append(changes, r.noting("allow-older", fmt.Sprintf("record which packages may be older on %s: %q", r.node, allowed),
				func(rec *replaceRecord) { rec.AllowOlder = allowed }))
		}
	case step == "restore" && r.record.FinishedBy == "":
		changes, err = r.planRestore(ctx, t)
	case step == "finish" && r.record.FinishedBy == "":
		changes = append(changes, r.noting("finished", "record that "+r.node+" is replaced", func(rec *replaceRecord) { rec.FinishedBy = t.Run() }))
	}
	inPlannedBlock := t.Block() != nil && t.Block().Planning
	if forecast.Of(t).Any() || inPlannedBlock {
		for i := range changes {
			changes[i].Predicted = "earlier steps of this runbook come first"
		}
	}
	return changes, err
}
