package cluster

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/members"
	"github.com/pxrun/pxrun/modules/internal/resilience"
)

// deviceView is what planning a QDevice sees, and decides on without any I/O.
type deviceView struct {
	args    qdeviceArgs
	cluster string
	members []pve.NodeState
	conf    *pve.CorosyncConf // the newest
	count   int               // nodes that the cluster will have when the earlier tasks are done
	growing string            // why this is a forecast; "" when the cluster is as it will be

	states  []pve.NodeState // of all nodes of the inventory's cluster
	address string          // the arbiter's
	arbiter *arbiterState   // nil when it need not be asked
	trusted bool            // the owner's root gets in to the arbiter
	renew   bool            // it is configured as wanted, and only a new setup restores its vote

	warnings []string
	refuser
}

// deviceStep is one step of a plan about a QDevice.
type deviceStep struct {
	kind   stepKind
	host   string
	device string
	macs   string // of the QDevice host
}

// The kinds of steps beside those that node_join shares.
const (
	stepNodePackage    stepKind = "install"
	stepArbiterPackage stepKind = "qnetd-install"
	stepArbiterStart   stepKind = "qnetd"
	stepTrust          stepKind = "qdevice-trust"
	stepClean          stepKind = "qdevice-clean"
	stepDaemon         stepKind = "qdevice-daemon"
	stepDaemonOff      stepKind = "qdevice-daemon-off"
	stepDaemonReset    stepKind = "qdevice-daemon-reset"
	stepProve          stepKind = "qdevice-votes"
)

// oddNodes refuses a QDevice for an odd number of nodes. There is no way around it: Proxmox VE would choose the algorithm
// lms, with which the cluster bears less than without a device (reference §4.1).
func oddNodes(n int, configured bool) *module.Refusal {
	r := &module.Refusal{
		Gate: "set up the QDevice", Saw: fmt.Sprintf("%d nodes, an odd number", n), Want: "an even number of nodes", Look: "pvecm nodes",
		Fix: fmt.Sprintf("do not use a QDevice with an odd number of nodes. The QDevice host would get %d votes (algorithm lms), "+
			"so the cluster would lose quorum if the QDevice host and one node failed", n-1),
	}
	if configured {
		r.Fix += `; ensure = "absent" removes the existing QDevice. Alternatively, ` +
			`ensure = length(cluster.nodes) % 2 == 0 ? "present" : "absent" keeps a QDevice only while the number of nodes is even`
	}
	r.Fix += ". For a cluster in two locations, see " + resilience.Guide
	return r
}

// deviceGates refuses unless every member was read, and is online and quorate with the same configuration.
func deviceGates(gate string, members []pve.NodeState, conf *pve.CorosyncConf) module.Refusals {
	var found findings
	for _, name := range lists.Without(conf.Names(), lists.Map(members, pve.NodeState.Name)...) {
		found.refuse(checkCluster, "", name+" is a cluster member, but its state was not read", "every member of the cluster in the inventory",
			"pvecm nodes", "add "+name+" to the inventory, or remove it from the cluster")
	}
	for _, m := range members {
		found = append(found, memberFindings(m, conf, m.Peers(members, conf), "localconf", "here")...)
	}
	return found.refusals(gate)
}

// wanted decides the steps to a QDevice that is configured, runs and votes.
func (v *deviceView) wanted() []deviceStep {
	if v.count%2 != 0 {
		v.refusals = append(v.refusals, oddNodes(v.count, v.conf != nil && v.conf.Device != nil))
		return nil
	}
	if v.conf == nil || v.conf.Device == nil {
		return v.fresh()
	}
	if v.growing != "" {
		return nil // node_join takes it off and puts it back
	}
	owner := v.members[0].Host
	have, want := *v.conf.Device, v.address
	wrong := ""
	switch {
	case have.Host != want:
		wrong = fmt.Sprintf("the configured QDevice is on %s", have.Host)
	case have.Algorithm != "ffsplit" || have.Votes != 1 || have.Model != "net":
		wrong = fmt.Sprintf("the QDevice has the algorithm %s and %s", orNothing(have.Algorithm), votesText(have.Votes))
	case v.renew:
		wrong = "the QDevice does not vote, and its host has no certificate of this cluster, as after a reinstallation"
	}
	if wrong != "" {
		if !v.args.Replace {
			refusal := v.refuse("", "set up the QDevice", wrong,
				fmt.Sprintf("the QDevice host %s, the algorithm ffsplit and one vote", want),
				"cat /etc/pve/corosync.conf", "")
			module.Offer(refusal, permit.Set("replace", true).Then(" removes the QDevice and sets it up again"))
			return nil
		}
		v.refusals = append(v.refusals, deviceGates("replace the QDevice", v.members, v.conf)...)
		// Without the device no node may be missing while it is off.
		return append([]deviceStep{{kind: stepDeviceOff, host: owner, device: have.Host}}, v.fresh()...)
	}
	var steps []deviceStep
	for _, m := range v.members {
		if m.Packages["corosync-qdevice"] == "" {
			steps = append(steps, deviceStep{kind: stepNodePackage, host: m.Host})
		}
		if u := m.Units["corosync-qdevice"]; !u.Running() || u.Enabled != "enabled" {
			steps = append(steps, deviceStep{kind: stepDaemon, host: m.Host})
		}
	}
	if len(steps) > 0 {
		steps = append(steps, deviceStep{kind: stepProve, host: owner, device: want})
	}
	return append(steps, v.forget()...)
}

// forget removes the note of a device that was taken off for a while, once that is over.
func (v *deviceView) forget() []deviceStep {
	if noteOf(v.members) == "" {
		return nil
	}
	return []deviceStep{{kind: stepForget, host: v.members[0].Host}}
}

func orNothing(s string) string { return cmp.Or(s, "(not set)") }

func votesText(n int) string {
	switch n {
	case 0:
		return "one vote fewer than the number of nodes"
	case 1:
		return "one vote"
	}
	return fmt.Sprintf("%d votes", n)
}

// fresh decides the steps of setting it up where none is configured: half-done set-ups are cleaned away first.
func (v *deviceView) fresh() []deviceStep {
	var steps []deviceStep
	for _, s := range v.nodes() {
		if s.Packages["corosync-qdevice"] == "" {
			steps = append(steps, deviceStep{kind: stepNodePackage, host: s.Host})
		}
	}
	switch a := v.arbiter; {
	case a == nil:
	case !a.Package:
		steps = append(steps, deviceStep{kind: stepArbiterPackage, host: a.Host})
	case !a.Unit.Running() || a.Unit.Enabled != "enabled":
		steps = append(steps, deviceStep{kind: stepArbiterStart, host: a.Host})
	}
	if v.growing == "" {
		v.refusals = append(v.refusals, deviceGates("set up the QDevice", v.members, v.conf)...)
	}
	owner := v.owner()
	if !v.trusted {
		steps = append(steps, deviceStep{kind: stepTrust, host: owner, device: v.address})
	}
	if v.conf == nil || v.conf.Device == nil { // those of a device that is taken off go with it
		for _, s := range v.nodes() {
			if s.DeviceStore {
				steps = append(steps, deviceStep{kind: stepClean, host: s.Host})
			}
		}
	}
	return append(steps, deviceStep{kind: stepDeviceOn, host: owner, device: v.address})
}

// nodes are those that will be members.
func (v *deviceView) nodes() []pve.NodeState {
	if v.growing != "" {
		return v.states
	}
	return v.members
}

// owner is the node from which the QDevice is set up.
func (v *deviceView) owner() string {
	if len(v.members) > 0 {
		return v.members[0].Host
	}
	return v.states[0].Host
}

// absent decides the steps to no QDevice.
func (v *deviceView) absent() []deviceStep {
	if v.conf == nil {
		return nil
	}
	var steps []deviceStep
	owner := v.members[0].Host
	if v.conf.Device != nil {
		if v.growing != "" && v.count%2 != 0 {
			return nil // node_join takes it off and leaves it off
		}
		if v.growing == "" {
			v.refusals = append(v.refusals, deviceGates("remove the QDevice", v.members, v.conf)...)
		}
		steps = append(steps, deviceStep{kind: stepDeviceOff, host: owner, device: v.conf.Device.Host})
	} else {
		for _, m := range v.members {
			if u := m.Units["corosync-qdevice"]; u.Running() || u.Enabled == "enabled" {
				steps = append(steps, deviceStep{kind: stepDaemonOff, host: m.Host})
			}
			if daemonFailed(m) {
				steps = append(steps, deviceStep{kind: stepDaemonReset, host: m.Host})
			}
			if m.DeviceStore {
				steps = append(steps, deviceStep{kind: stepClean, host: m.Host})
			}
		}
	}
	return append(steps, v.forget()...)
}

// growth looks at what earlier tasks of the plan will make of the cluster.
func growth(t module.Target, conf *pve.CorosyncConf) (count int, why string) {
	names := conf.Names()
	creates := false
	for p := range forecast.Of(t).All() {
		step, _ := forecast.Value[stepKind](p)
		joins := step == stepJoin
		create := p.Does(forecast.Founds)
		if joins || create {
			names = lists.AppendNew(names, p.Host)
		}
		if _, removes := forecast.Value[members.Removal](p); removes {
			why = "a node is removed by an earlier task"
		}
		if joins || create {
			creates, why = creates || create, "nodes join in an earlier task"
		}
	}
	if creates {
		why = "the cluster is created by an earlier task"
	}
	return len(names), why
}

// deviceAddress is the address that pvecm is given: it takes no name.
func deviceAddress(t module.Target, args qdeviceArgs) (string, error) {
	text := args.Address
	if text == "" {
		h, ok := t.Site().Host(args.Arbiter[0])
		if !ok {
			return "", fmt.Errorf("%s is not a host of this site", args.Arbiter[0])
		}
		text = h.Address
	}
	a, err := netip.ParseAddr(text)
	if err != nil {
		return "", fmt.Errorf("%s: the address in the inventory is %q, but pvecm qdevice setup needs an IP address: set the argument \"address\" in the task",
			args.Arbiter[0], text)
	}
	return a.Unmap().String(), nil
}

// readTrust finds out whether the node that sets the device up gets in to the arbiter and to every member.
func (v *deviceView) readTrust(ctx context.Context, t module.Target) error {
	owner := v.owner()
	r, err := members.Try(ctx, t, owner, loginTo(v.address))
	if err != nil {
		return fmt.Errorf("%s: cannot log in to the QDevice host: %w", owner, err)
	}
	v.trusted = r.Exit == 0
	if !v.trusted {
		v.checkPort(t, owner, string(r.Stderr))
	}
	if v.growing != "" || len(deviceGates("", v.members, v.conf)) > 0 {
		return nil // there is nobody to log in to yet, or there are other reasons to refuse
	}
	broken, err := trustAmong(ctx, t, owner, v.members)
	if err != nil {
		return err
	}
	for _, m := range v.members {
		if why, is := broken[m.Hostname]; is {
			v.refuse(owner, "set up the QDevice", fmt.Sprintf("root cannot log in to %s: %s", m.Hostname, why),
				"key-based root SSH login between the nodes, which pvecm uses for every step",
				fmt.Sprintf("ssh -o BatchMode=yes -o HostKeyAlias=%s -o UserKnownHostsFile=/etc/pve/nodes/%s/ssh_known_hosts root@%s true", m.Hostname, m.Hostname, m.Hostname), "pvecm updatecerts on "+m.Hostname+" and on "+owner)
		}
	}
	return nil
}
