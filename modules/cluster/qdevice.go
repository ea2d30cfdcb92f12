package cluster

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/schema"
	"github.com/pxrun/pxrun/internal/base/shares"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/inventory"
	"github.com/pxrun/pxrun/modules/internal/apt"
	"github.com/pxrun/pxrun/modules/internal/flows"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/members"
	"github.com/pxrun/pxrun/modules/internal/resilience"
)

//go:embed qdevice.md
var qdeviceDoc string

type qdeviceArgs struct {
	Arbiter       inventory.Refs `hcl:"arbiter,optional" doc:"The QDevice host: an inventory host outside the cluster." example:"host.arbiter"`
	Ensure        string         `hcl:"ensure,optional" default:"present" oneof:"present absent" doc:"Whether the cluster has a QDevice."`
	Address       string         `hcl:"address,optional" doc:"The IP address that the nodes use (default: the inventory's)." example:"\"192.0.2.50\""`
	Cluster       string         `hcl:"cluster,optional" doc:"The cluster's name, if it differs from the inventory." example:"\"lab\""`
	Replace       bool           `hcl:"replace,optional" doc:"Replace a QDevice that differs or does not vote." default:"false"`
	QuorumTimeout time.Duration  `hcl:"quorum_timeout,optional" default:"2m" min:"10s" doc:"How long to wait until all nodes see the change."`
	flows.Override
}

// Traits implements traits.Declarer.
func (*qdeviceArgs) Traits() traits.Traits {
	return traits.Traits{
		Topic:     traits.Cluster,
		Rank:      5,
		DependsOn: []string{"node_join"},
		Import:    traits.Import{Runbook: "site"},
	}
}

// Validate checks what belongs together.
func (a *qdeviceArgs) Validate() error {
	switch {
	case a.Ensure == "present" && len(a.Arbiter) != 1:
		return schema.At("arbiter", fmt.Errorf("a QDevice has one host, but %d are specified", len(a.Arbiter)))
	case a.Ensure == "absent" && (a.Replace || a.Address != ""):
		return errors.New(`the arguments "address" and "replace" require ensure = "present"`)
	case a.Cluster != "" && pve.CheckClusterName(a.Cluster) != nil:
		return schema.At("cluster", pve.CheckClusterName(a.Cluster))
	}
	if a.Address != "" {
		if _, err := netip.ParseAddr(a.Address); err != nil {
			return schema.At("address", fmt.Errorf("%q is not a valid IP address. The command pvecm qdevice setup needs an IP address", a.Address))
		}
	}
	return nil
}

type qdeviceOut struct {
	Device    string `hcl:"device" doc:"The QDevice's address, if any."`
	Algorithm string `hcl:"algorithm" doc:"The algorithm that breaks the tie."`
	Votes     int    `hcl:"votes" doc:"The current number of votes, including the QDevice's vote."`
	Expected  int    `hcl:"expected" doc:"The number of expected votes."`
	Quorum    int    `hcl:"quorum" doc:"The number of votes required for quorum."`
}

func qdevice() module.Module {
	return module.Define(module.Spec{
		Name: "qdevice", Summary: "Add a QDevice, the tie-breaking vote for an even number of nodes", Doc: qdeviceDoc, Scope: module.PerCluster,
	}, module.Funcs[qdeviceArgs, qdeviceOut]{
		Probes: func(t module.Target, _ qdeviceArgs) []module.Probe {
			return append(members.Probes(t), flows.Probes(t)...)
		},
		Plan: resilience.Reviewed(planDevice),
		Read: readDevice,
	})
}

func readDevice(ctx context.Context, t module.Target, args qdeviceArgs) (qdeviceOut, error) {
	var out qdeviceOut
	if t.Cluster() == nil {
		return out, errNoCluster
	}
	states, err := readPresent(ctx, t, clusterName(t, args.Cluster))
	if err != nil {
		return out, err
	}
	members := pve.MembersOf(states, clusterName(t, args.Cluster))
	if conf := pve.NewestConf(members); conf != nil && conf.Device != nil {
		out.Device, out.Algorithm = conf.Device.Host, conf.Device.Algorithm
	}
	for _, m := range members {
		if m.Quorum != nil && m.Quorum.Quorate {
			out.Votes, out.Expected, out.Quorum = m.Quorum.Total, m.Quorum.Expected, m.Quorum.Quorum
		}
	}
	return out, nil
}

func planDevice(ctx context.Context, t module.Target, args qdeviceArgs) ([]module.Change, error) {
	if t.Cluster() == nil {
		return nil, errNoCluster
	}
	a := attend(readNodes(ctx, t, t.Cluster().Nodes))
	return a.plan(t, clusterName(t, args.Cluster), func() ([]module.Change, error) { return deviceChanges(ctx, t, args, a.present) })
}

func deviceChanges(ctx context.Context, t module.Target, args qdeviceArgs, states []pve.NodeState) (_ []module.Change, err error) {
	v := &deviceView{args: args, cluster: clusterName(t, args.Cluster), states: states}
	v.members = pve.MembersOf(states, v.cluster)
	v.conf = pve.NewestConf(v.members)
	v.count, v.growing = growth(t, v.conf)
	if v.refusals = append(refusedReads(states), members.RefuseOtherName(t, "set up the QDevice", v.cluster)...); len(v.refusals) > 0 {
		return nil, v.refusals
	}
	if v.conf == nil && v.growing == "" && (args.Ensure == "present" || pve.NewestConf(states) != nil) {
		return nil, module.Refusals{{Gate: "set up the QDevice", Saw: fmt.Sprintf("no node is a member of a cluster named %q", v.cluster),
			Want: "a cluster", Look: "pvecm status", Fix: noSuchClusterFix}}
	}
	var steps []deviceStep
	if args.Ensure == "absent" {
		steps = v.absent()
	} else if steps, err = v.present(ctx, t); err != nil {
		return nil, err
	}
	for _, w := range v.warnings {
		t.Warn("", w)
	}
	if len(v.refusals) > 0 {
		return nil, v.refusals
	}
	if r := leftOut(t, "change the QDevice", slices.Concat(t.Cluster().Nodes, args.Arbiter)); r != nil && len(steps) > 0 {
		return nil, module.Refusals{r}
	}
	changes, err := v.changes(ctx, t, steps)
	if err != nil {
		return nil, err
	}
	setups := slices.DeleteFunc(slices.Clone(changes), func(c module.Change) bool {
		_, setsUp := forecast.Carried[flows.Arbiter](c)
		return !setsUp
	})
	gate := flows.Gate{Name: "set up the QDevice", Host: firstMember(states, v.cluster), Allowed: args.AllowClosed}
	if err := gate.Read(ctx, t).Check(ctx, t, states, 0, setups...); err != nil {
		return nil, err
	}
	return changes, nil
}

// present reads what deciding about a wanted device needs beside the nodes' states: nothing while it is there and votes.
func (v *deviceView) present(ctx context.Context, t module.Target) ([]deviceStep, error) {
	if slices.Contains(t.Cluster().Nodes, v.args.Arbiter[0]) {
		return nil, fmt.Errorf("%s is a node of the cluster: the QDevice host must be outside the cluster", v.args.Arbiter[0])
	}
	address, err := deviceAddress(t, v.args)
	if err != nil {
		return nil, err
	}
	v.address = address
	if v.conf != nil && v.conf.Device != nil {
		v.renew = !votingAll(v.members) && v.lostCertificate(ctx, t)
		steps := v.wanted()
		if len(v.refusals) > 0 || v.growing != "" || !v.replaces(steps) && (len(steps) > 0 && !onlyForgets(steps) || votingAll(v.members)) {
			return steps, nil
		}
		// Of a cluster that is not whole nothing can be said.
		if v.refusals = deviceGates("verify that the QDevice votes", v.members, v.conf); len(v.refusals) > 0 {
			return nil, nil
		}
	}
	arbiter, err := readArbiter(ctx, t, v.args.Arbiter[0], v.owner())
	if err != nil {
		return nil, v.arbiterAway(err)
	}
	v.arbiter = &arbiter
	if r := arbiter.loginRefusal(); r != nil {
		v.refusals = append(v.refusals, r)
		return nil, nil
	}
	if err := v.refuseNamesake(ctx, t); err != nil || len(v.refusals) > 0 {
		return nil, err
	}
	if v.conf != nil && v.conf.Device != nil && v.conf.Device.Host == address && !v.renew {
		if steps := v.silent(); len(steps) > 0 {
			return append(steps, v.forget()...), nil
		}
	}
	if v.count%2 == 0 {
		if err := v.readTrust(ctx, t); err != nil {
			return nil, err
		}
	}
	return v.wanted(), nil
}

// lostCertificate reports whether the QDevice host lacks the certificate that it signed for the cluster during the setup.
// A new installation has another certificate authority, so the nodes cannot connect. Only root may list that folder.
func (v *deviceView) lostCertificate(ctx context.Context, t module.Target) bool {
	r, err := members.Try(ctx, t, v.args.Arbiter[0], transport.Command{
		Script: `[ "$(id -u)" != 0 ] || [ -e "/etc/corosync/qnetd/nssdb/cluster-$1.crt" ]`, Argv: []string{v.cluster},
	})
	return err == nil && r.Exit == 1
}

func refusedReads(states []pve.NodeState) module.Refusals {
	var found findings
	for _, m := range states {
		found = append(found, unreadFindings(m, "id", "pmxcfs", "conf", "localconf", "here", "quorum", "units", "packages")...)
	}
	return found.refusals("check the QDevice")
}

func onlyForgets(steps []deviceStep) bool {
	return !slices.ContainsFunc(steps, func(s deviceStep) bool { return s.kind != stepForget })
}

func (v *deviceView) replaces(steps []deviceStep) bool {
	return slices.ContainsFunc(steps, func(s deviceStep) bool { return s.kind == stepDeviceOff })
}

func votingAll(members []pve.NodeState) bool {
	return !slices.ContainsFunc(members, func(m pve.NodeState) bool { return voteOf(m) != nil })
}

// arbiterAway says what an arbiter that cannot be asked means.
func (v *deviceView) arbiterAway(err error) error {
	if v.conf == nil || v.conf.Device == nil {
		return fmt.Errorf("cannot set up the QDevice host, because it does not respond: %w", err)
	}
	return fmt.Errorf("the QDevice casts no vote and its host does not respond; %s: %w", v.bears(), err)
}

// bears says what the cluster bears as it is.
func (v *deviceView) bears() string {
	b := pve.BallotOf(v.conf, pve.SeenBy(pve.Witnesses(v.members)), false)
	if n := b.Bearable(); n >= 0 {
		return fmt.Sprintf("without the QDevice, the cluster tolerates the loss of %d nodes", n)
	}
	return "the cluster has no quorum"
}

// silent decides about a device that is configured as wanted, whose daemons run on all nodes, and that does not vote.
func (v *deviceView) silent() []deviceStep {
	a := v.arbiter
	owner := v.owner()
	prove := deviceStep{kind: stepProve, host: owner, device: v.address}
	switch {
	case !a.Package:
		return []deviceStep{{kind: stepArbiterPackage, host: a.Host}, prove}
	case !a.Unit.Running() || a.Unit.Enabled != "enabled":
		return []deviceStep{{kind: stepArbiterStart, host: a.Host}, prove}
	case v.conf.Device.Algorithm != "ffsplit" || v.conf.Device.Votes != 1 || votingAll(v.members):
	case v.args.Replace:
		v.renew = true
	default:
		// Daemons that have just started need some seconds. If it takes longer, something is wrong.
		v.warnings = append(v.warnings, fmt.Sprintf("the QDevice %s casts no vote although all its daemons run; "+
			"if this persists, replace = true sets the QDevice up again; %s", v.address, v.bears()))
		return []deviceStep{prove}
	}
	return nil
}

// changes makes the steps the engine's.
func (v *deviceView) changes(ctx context.Context, t module.Target, steps []deviceStep) ([]module.Change, error) {
	run := &deviceRun{cluster: v.cluster, timeout: v.args.QuorumTimeout}
	var changes []module.Change
	for _, s := range steps {
		if s.kind == stepNodePackage || s.kind == stepArbiterPackage {
			name := map[stepKind]string{stepNodePackage: "corosync-qdevice", stepArbiterPackage: "corosync-qnetd"}[s.kind]
			more, err := apt.Plan(ctx, t, s.host, apt.Request{Names: []string{name}, State: apt.Present, UpdateCache: true})
			if err != nil {
				return nil, err
			}
			for i := range more {
				more[i].Group = "packages" // of several hosts at once
			}
			changes = append(changes, more...)
			continue
		}
		if v.arbiter != nil {
			s.macs = v.arbiter.MACs
		}
		c := s.change(run, v.args)
		if v.growing != "" {
			c.Predicted = v.growing
		}
		changes = append(changes, c)
	}
	return changes, nil
}

// change makes one step a change.
func (s deviceStep) change(run *deviceRun, args qdeviceArgs) module.Change {
	c := module.Change{ID: s.host + "/" + string(s.kind), Host: s.host, Action: module.Update}
	switch s.kind {
	case stepArbiterStart:
		c.AboutHost = true
		c.Summary = "start corosync-qnetd on " + s.host + ", now and at each boot"
		c.Apply = func(ctx context.Context, t module.Target) error { return startUnit(ctx, t, s.host, "corosync-qnetd") }
	case stepDaemon:
		c.AboutHost = true
		c.Summary = "start corosync-qdevice on " + s.host + ", now and at each boot"
		c.Apply = func(ctx context.Context, t module.Target) error { return startUnit(ctx, t, s.host, "corosync-qdevice") }
	case stepTrust:
		c.AboutHost = true
		c.Action, c.Summary = module.Create, fmt.Sprintf("authorize the SSH key of root at %s on %s", s.host, args.Arbiter[0])
		c.After = map[string]any{"authorized_keys": "root's id_rsa.pub of " + s.host + " on " + args.Arbiter[0], "known_hosts": s.device + " on " + s.host}
		c.Apply = func(ctx context.Context, t module.Target) error {
			return trustArbiter(ctx, t, s.host, args.Arbiter[0], s.device)
		}
	case stepClean:
		c.AboutHost = true
		c.Action, c.Summary = module.Delete, "remove the certificates of an earlier QDevice from "+s.host
		c.Before = map[string]any{"directory": "/etc/corosync/qdevice"}
		c.Implied = true // a node that joins meanwhile may bring them, and the setup replaces them
		c.Apply = func(ctx context.Context, t module.Target) error { return cleanStore(ctx, t, s.host) }
	case stepDaemonOff:
		c.AboutHost = true
		c.Summary = "stop and disable corosync-qdevice on " + s.host
		c.Apply = func(ctx context.Context, t module.Target) error { return stopUnit(ctx, t, s.host, "corosync-qdevice") }
	case stepDaemonReset:
		c.AboutHost = true
		c.Summary = "reset the failed state of corosync-qdevice on " + s.host
		c.Apply = func(ctx context.Context, t module.Target) error { return resetDaemon(ctx, t, s.host) }
	case stepProve:
		c.Summary = "verify that the QDevice votes on every node"
		c.Apply = func(ctx context.Context, t module.Target) error { return run.votes(ctx, t) }
	case stepDeviceOff:
		c.Action, c.Summary = module.Delete, "remove the QDevice "+s.device
		c.Before = map[string]any{"qdevice": s.device}
		resilience.Attach(&c, (*resilience.Layout).RemoveQDevice)
		c.Apply = func(ctx context.Context, t module.Target) error { return run.off(ctx, t, s.host) }
	case stepDeviceOn:
		c.Action, c.Summary = module.Create, "set up the QDevice "+s.device
		c.After = map[string]any{"qdevice": s.device, "algorithm": "ffsplit", "votes": 1}
		c.Intent = flows.Arbiter(s.device)
		resilience.Attach(&c, func(l *resilience.Layout) {
			l.AddQDevice(s.device)
			l.QDeviceMACs = strings.Fields(s.macs)
		})
		c.Undoes = []string{s.host + "/" + string(stepDeviceOff)} // of a run that was cut off while it was off
		c.Apply = func(ctx context.Context, t module.Target) error { return run.on(ctx, t, s.host, s.device) }
	case stepForget:
		c.Action, c.Summary = module.Delete, "delete the record of a removed QDevice"
		c.Implied = true
		c.Undoes = []string{s.host + "/" + string(stepDeviceOff)}
		c.Apply = func(ctx context.Context, t module.Target) error { return forgetDevice(ctx, t, s.host) }
	}
	return c
}

// startUnit starts a service and has it started at each boot.
func startUnit(ctx context.Context, t module.Target, host, unit string) error {
	c := transport.Command{Script: shares.Systemctl("enable", "--now", unit), Mutates: true, Timeout: time.Minute}
	if _, err := act(ctx, t, host, c); err != nil {
		return fmt.Errorf("%s: cannot start %s (check: systemctl status %s): %w", host, unit, unit, err)
	}
	return nil
}

func stopUnit(ctx context.Context, t module.Target, host, unit string) error {
	c := transport.Command{Script: shares.Systemctl("disable", "--now", unit), Mutates: true, Timeout: time.Minute}
	if _, err := act(ctx, t, host, c); err != nil {
		return fmt.Errorf("%s: cannot stop %s (check: systemctl status %s): %w", host, unit, unit, err)
	}
	return nil
}
