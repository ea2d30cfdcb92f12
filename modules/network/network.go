package network

import (
	"context"
	_ "embed"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/plan/finding"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/interfaces"
	"github.com/pxrun/pxrun/modules/internal/flows"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/guarded"
	"github.com/pxrun/pxrun/modules/internal/members"
)

//go:embed network.md
var networkDoc string

const networkGate = "change the network"

// networkModule can also list what a node has, for import and drift.
type networkModule struct{ module.Module }

func nodeNetworks() module.Module {
	return networkModule{module.Define(module.Spec{
		Name: "network", Summary: "Declare a node's bridges, bonds, VLANs and addresses, with an automatic revert", Doc: networkDoc,
		Scope: module.PerHost, Risk: module.RiskDisruptive, InTurn: true,
	}, module.Funcs[networkArgs, struct{}]{
		Probes: func(t module.Target, _ networkArgs) []module.Probe {
			own := []module.Probe{{Host: t.Host().Name, Command: guarded.Probe()}, {Host: t.Host().Name, Command: networkProbe()}}
			return append(own, flows.Probes(t, t.Host().Name)...)
		},
		Plan: planNetwork,
	})}
}

// rewiring is the plan for one node.
type rewiring struct {
	t    module.Target
	args networkArgs
	host string
	*nodeNetwork
	interfaces.Change
	declared []interfaces.Declared
	merged   *interfaces.File
	state    pve.NodeState
	states   []pve.NodeState // of all nodes that were read
	// newHosts and names are /etc/hosts and the addresses of the node's name, after the change.
	newHosts string
	names    []netip.Addr
	moves    bool // the address that pxrun logs in at
	forecast string
	refusals module.Refusals
}

func planNetwork(ctx context.Context, t module.Target, args networkArgs) ([]module.Change, error) {
	claimBlocks(t, args.NICs)
	claimBlocks(t, args.Bonds)
	claimBlocks(t, args.Bridges)
	claimBlocks(t, args.VLANs)
	w := &rewiring{t: t, args: args, host: t.Host().Name}
	if err := w.read(ctx); err != nil {
		return nil, err
	}
	gate := flows.Gate{Name: networkGate, Host: w.host, Allowed: args.Allow, InAllow: true}.Read(ctx, t)
	if w.merge(); len(w.refusals) > 0 {
		return nil, w.refusals
	}
	if w.merged.String() == w.file.String() {
		for _, d := range w.unapplied() {
			if slices.Contains(w.declaredNames(), d.Name) {
				t.Output().Found(finding.Finding{
					Subject: "interface " + d.Name, Host: w.host, State: finding.Overruled,
					Text: "the file matches the task, but " + d.Text + "; compare with ifquery -c -a",
				})
			}
		}
		return nil, nil
	}
	if err := w.judge(ctx); err != nil {
		return nil, err
	}
	c := w.change()
	if err := gate.Check(ctx, t, w.states, forecast.Rewires, c); err != nil {
		return nil, err
	}
	return []module.Change{c}, nil
}

func (w *rewiring) read(ctx context.Context) error {
	if err := guarded.Check(ctx, w.t, w.host); err != nil {
		return err
	}
	conn, err := w.t.Conn(ctx, w.host)
	if err != nil {
		return err
	}
	if w.nodeNetwork, err = readNetwork(ctx, conn); err != nil {
		return fmt.Errorf("%s: cannot read the network: %w", w.host, err)
	}
	for _, s := range w.sourced {
		if strings.HasSuffix(s.path, ".pxrun~") {
			w.t.Warn(w.host, s.path+" is a backup from an older pxrun, but ifupdown2 reads it: move the backup to another directory")
		}
	}
	if earlier, ok := members.PlannedNetwork(w.t, w.host); ok {
		w.links, w.hosts, w.forecast = earlier.Links, earlier.Hosts, members.NetworkComing(w.t)
		w.file, err = interfaces.Parse(earlier.Interfaces)
	}
	return err
}

func (w *rewiring) merge() {
	w.Old, w.Links = w.with(w.file), w.links
	w.declared = interfaces.Respell(w.args.Declared(), w.Old, w.links)
	for i, d := range w.declared {
		if path := w.definedIn(d.Name); path != "" {
			w.refuse(module.Diagnosis{
				Saw: d.Name + " is defined in " + path, Want: "an interface that is not defined outside " + interfaces.Path,
				Fix: "move the stanza to " + interfaces.Path + ", or remove " + d.Name + " from the task",
			}, "cat "+path)
		}
		if slices.Index(w.declaredNames(), d.Name) < i {
			w.refuse(module.Diagnosis{
				Saw: d.Name + " is declared under two of its names", Want: "one block for each NIC", Fix: "merge the blocks",
			}, "ip link show "+d.Name)
		}
	}
	var err error
	if w.merged, err = w.file.Merge(w.declared); err != nil {
		w.refuse(module.Diagnosis{
			Saw: err.Error(), Want: "a block that matches the interface type",
			Fix: "correct the block; Open vSwitch and VXLAN cannot be declared",
		}, "cat "+interfaces.Path)
		return
	}
	if w.merged.String() != w.file.String() {
		for _, d := range w.declared {
			if d.Ports != nil && !d.Absent {
				w.merged.AddPorts(*d.Ports, w.with(w.merged))
			}
		}
	}
	w.New = w.with(w.merged)
}

func (w *rewiring) declaredNames() []string {
	return lists.Map(w.declared, func(d interfaces.Declared) string { return d.Name })
}

// touched names the declared interfaces whose own lines change.
func (w *rewiring) touched() (names []string) {
	for _, d := range w.declared {
		if alone, err := w.file.Merge([]interfaces.Declared{d}); err == nil && alone.String() != w.file.String() {
			names = append(names, d.Name)
		}
	}
	return names
}

func (w *rewiring) change() module.Change {
	c := module.Change{
		ID: w.host + "/network", Host: w.host, Action: module.Update, Predicted: w.forecast,
		Summary: "change " + strings.Join(w.touched(), ", ") + " and reload the network",
		Before:  masked(w.file.String()), After: masked(w.merged.String()),
		Slots:  map[string]int{"network": 1},
		Intent: members.Network{Interfaces: w.merged.String(), Hosts: w.newHosts, Links: w.After(), Names: w.names},
		Apply:  w.apply,
	}
	if w.Interrupts() || len(w.unapplied()) > 0 {
		c.Risk = module.RiskDisruptive
	}
	_, c.Impact.Warnings = w.sizes()
	if w.newHosts != w.hosts {
		c.Summary += "; update the node's address in " + hostsPath
		c.Before = masked(w.file.String()) + "\n# " + hostsPath + "\n" + w.hosts
		c.After = masked(w.merged.String()) + "\n# " + hostsPath + "\n" + w.newHosts
	}
	if w.restartsPmxcfs() {
		c.Summary += " and restart pve-cluster"
	}
	return c
}

// restartsPmxcfs is true when the node's name moves: pmxcfs resolves it only at its start, and tells the other nodes.
func (w *rewiring) restartsPmxcfs() bool { return w.newHosts != w.hosts && w.state.LocalConf != nil }

// Declares implements module.Declarer.
func (networkModule) Declares(t module.Target, args any) (ids []string) {
	a, _ := args.(*networkArgs)
	ids = []string{t.Host().Name + "/network"}
	for _, d := range a.Declared() {
		ids = append(ids, interfaceID(t.Host().Name, d.Name))
	}
	return ids
}

func interfaceID(host, name string) string { return host + "/network/" + name }

// masked is an interfaces file as a plan and a journal have it: without the values of options such as wpa-psk.
func masked(file string) string {
	var shown strings.Builder
	for line := range strings.Lines(file) {
		if words := strings.Fields(line); len(words) > 1 && secret.ByName(words[0], words[1]) {
			indent, _, _ := strings.Cut(line, words[0])
			line = indent + words[0] + " " + secret.Masked + "\n"
		}
		shown.WriteString(line)
	}
	return shown.String()
}
