package cluster

import (
	"cmp"
	"context"
	_ "embed"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/schema"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/plan/finding"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/inventory"
	"github.com/pxrun/pxrun/modules/internal/flows"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/keycopy"
	"github.com/pxrun/pxrun/modules/internal/members"
	"github.com/pxrun/pxrun/modules/internal/resilience"
)

//go:embed node_join.md
var nodeJoinDoc string

type nodeJoinArgs struct {
	Nodes         inventory.NodeRefs `hcl:"nodes,optional" doc:"The members, in joining order (default: the task's hosts)." example:"cluster.lab.nodes"`
	Cluster       string             `hcl:"cluster,optional" doc:"The cluster's name, if it differs from the inventory." example:"\"lab\""`
	Via           inventory.NodeRefs `hcl:"via,optional" doc:"The member to join through (default: the first online)." example:"cluster.lab.pve1"`
	Method        string             `hcl:"method,optional" default:"ssh" oneof:"ssh api" doc:"How pvecm connects. Use \"api\" if members refuse root's SSH logins."`
	Password      secret.String      `hcl:"password,optional" doc:"The member's root@pam password, for \"api\"." example:"secret.root_password"`
	Resume        *bool              `hcl:"resume,optional" doc:"Finish interrupted joins where safe (default: true)."`
	QDevice       string             `hcl:"qdevice,optional" default:"restore" oneof:"restore leave_off" doc:"Whether to restore the QDevice afterwards."`
	QuorumTimeout time.Duration      `hcl:"quorum_timeout,optional" default:"2m" min:"10s" doc:"How long to wait until all nodes see the change."`
	AllowKeyLoss  bool               `hcl:"allow_key_loss,optional" doc:"Allow deleting storage keys that the cluster lacks. Copies stay in /var/lib/pxrun-keys."`
	flows.Override
}

// Traits implements traits.Declarer.
func (*nodeJoinArgs) Traits() traits.Traits {
	return traits.Traits{
		Topic:        traits.Cluster,
		Rank:         2,
		Effects:      forecast.Joins,
		Makes:        traits.Ref{Thing: traits.Members},
		Part:         traits.BeforeRestore,
		NeedsNetwork: true,
		Import:       traits.Import{Runbook: "site"},
	}
}

// Validate checks what belongs together.
func (a *nodeJoinArgs) Validate() error {
	switch {
	case a.Method == "api" && a.Password.Empty():
		return schema.At("password", errors.New("the API method needs the password of root@pam on the member"))
	case a.Method != "api" && !a.Password.Empty():
		return schema.At("password", errors.New(`a password is only used with method = "api"`))
	case len(a.Via) > 1:
		return schema.At("via", fmt.Errorf("nodes join through only one member, but %d are specified", len(a.Via)))
	case a.Cluster != "" && pve.CheckClusterName(a.Cluster) != nil:
		return schema.At("cluster", pve.CheckClusterName(a.Cluster))
	}
	return nil
}

func (a *nodeJoinArgs) resumes() bool { return a.Resume == nil || *a.Resume }

func nodeJoin() module.Module {
	return module.Define(module.Spec{
		Name: "node_join", Summary: "Join nodes to the cluster, one at a time", Doc: nodeJoinDoc, Scope: module.PerCluster,
	}, module.Funcs[nodeJoinArgs, clusterOut]{
		Probes: func(t module.Target, _ nodeJoinArgs) []module.Probe {
			return slices.Concat(members.Probes(t), flows.Probes(t, members.Peers(t)...), inheritanceProbes(t))
		},
		Plan: resilience.Reviewed(planJoin),
		Read: func(ctx context.Context, t module.Target, args nodeJoinArgs) (clusterOut, error) {
			if t.Cluster() == nil {
				return clusterOut{}, errNoCluster
			}
			return readCluster(ctx, t, clusterName(t, args.Cluster))
		},
	})
}

// toJoin begins the note that a task wants a node in the cluster, whether or not its plan is refused.
const toJoin = "to join "

func planJoin(ctx context.Context, t module.Target, args nodeJoinArgs) ([]module.Change, error) {
	if t.Cluster() == nil {
		return nil, errNoCluster
	}
	j := joining{args: args, cluster: clusterName(t, args.Cluster), wanted: pve.WantedCluster(t.Cluster(), t.Site())}
	for _, name := range args.Nodes {
		if !slices.Contains(t.Cluster().Nodes, name) {
			return nil, fmt.Errorf("%s is not a node of cluster %q in the inventory", name, t.Cluster().Name)
		}
	}
	j.joiners = joinersOf(t, args)
	for _, name := range j.joiners {
		module.Note(t, toJoin+name)
	}
	// A node that neither joins nor is a member may be down; which nodes are members is known only after reading.
	j.states = readNodes(ctx, t, t.Cluster().Nodes)
	if j.unreachable() == nil {
		return j.changes(ctx, t)
	}
	a := attend(j.states)
	j.states = a.present
	if a.spared(t) {
		return j.changes(ctx, t)
	}
	return a.plan(t, j.cluster, func() ([]module.Change, error) { return j.changes(ctx, t) })
}

func (j *joining) changes(ctx context.Context, t module.Target) ([]module.Change, error) {
	if refusals := members.RefuseOtherName(t, "join cluster "+j.cluster, j.cluster); refusals != nil {
		return nil, refusals
	}
	j.earlier = forecast.Of(t)
	for p := range j.earlier.All() {
		if p.Does(forecast.Founds) {
			j.created = p.Host
		}
	}
	for _, name := range pve.NewestConf(pve.MembersOf(j.states, j.cluster)).Names() {
		if !slices.Contains(t.Cluster().Nodes, name) {
			t.Output().Found(finding.Finding{
				Subject: "node " + name, State: finding.Overruled, Text: name + " is a member of the cluster, but is not in the inventory",
				Fix: "add the node to the inventory. To remove the node from the cluster, then run: pxrun apply retire_node --arg node=" + name,
			})
		}
	}
	j.wanted.Cluster = j.cluster
	j.wanted = j.wanted.WithMemberLinks(j.states)
	steps, refusals := j.decide()
	refusals = append(refusals, j.checkInheritance(ctx, t, steps)...)
	for _, step := range steps {
		s, _ := stateOf(j.states, step.host)
		if step.fromScratch() {
			refusals = append(refusals, checkOwnName(t, s, "join "+s.Host)...)
		}
		if step.phase == pve.PhaseFresh {
			if err := checkReturning(ctx, t, s.Host, hostsOf(pve.MembersOf(j.states, j.cluster))); err != nil && len(refusals) == 0 {
				return nil, err
			}
		}
	}
	for _, w := range j.warnings {
		t.Warn("", w)
	}
	if len(refusals) > 0 {
		return nil, refusals
	}
	changes := make([]module.Change, len(steps))
	var fresh []module.Change // a join that has begun is better finished
	for i, s := range steps {
		if changes[i] = j.change(s); s.kind == stepJoin && s.phase == pve.PhaseFresh {
			fresh = append(fresh, changes[i])
		}
	}
	gate := flows.Gate{Name: "join nodes to " + j.cluster, Host: cmp.Or(j.created, firstMember(j.states, j.cluster)), Allowed: j.args.AllowClosed}
	if err := gate.Read(ctx, t).Check(ctx, t, j.states, forecast.Joins, fresh...); err != nil {
		return nil, err
	}
	return changes, nil
}

// joinersOf lists the nodes that shall be members, in order: those of the argument that are in this run.
func joinersOf(t module.Target, args nodeJoinArgs) []string {
	var present []string
	for _, h := range t.Hosts() {
		present = append(present, h.Name)
	}
	if len(args.Nodes) == 0 {
		return slices.DeleteFunc(present, func(name string) bool { return !slices.Contains(t.Cluster().Nodes, name) })
	}
	var names []string
	for _, name := range args.Nodes {
		if slices.Contains(present, name) {
			names = lists.AppendNew(names, name)
		}
	}
	return names
}

// stepKind is what a step of the plan does.
type stepKind string

const (
	stepJoin      stepKind = "join"
	stepDeviceOff stepKind = "qdevice-off"
	stepDeviceOn  stepKind = "qdevice-on"
	stepForget    stepKind = "qdevice-forget"
)

// joinStep is one step of a plan.
type joinStep struct {
	kind      stepKind
	host      string
	phase     pve.JoinPhase // of a join: where it begins
	saw       string
	keys      []string // keys that are let in on all nodes
	device    string   // the QDevice's host
	predicted string
}

// fromScratch reports whether the step is a whole join, and not the rest of one.
func (s joinStep) fromScratch() bool {
	return s.phase == pve.PhaseFresh || s.phase == pve.PhaseReinstalled
}

// change makes a step one of the engine's changes.
func (j *joining) change(s joinStep) module.Change {
	c := module.Change{ID: s.host + "/" + string(s.kind), Host: s.host, Action: module.Create, Predicted: s.predicted}
	c.Intent = s.kind
	run := j.plain()
	device := &deviceRun{cluster: j.cluster, timeout: j.args.QuorumTimeout}
	switch s.kind {
	case stepJoin:
		c.AboutHost = true
		c.Summary = fmt.Sprintf("join %s to cluster %q", s.host, j.cluster)
		if s.phase != pve.PhaseFresh {
			c.Summary = fmt.Sprintf("finish the join of %s to cluster %q", s.host, j.cluster)
			c.Before = map[string]any{"state": string(s.phase)}
		}
		if s.phase == pve.PhaseReinstalled {
			c.Summary = fmt.Sprintf("join the reinstalled %s to cluster %q again", s.host, j.cluster)
		}
		if s.fromScratch() {
			c.Impact.Permanent = "a node that joins loses its own /etc/pve"
		}
		c.After = j.describe(s)
		wanted, _ := j.wanted.Node(s.host)
		resilience.Attach(&c, func(l *resilience.Layout) { l.AddNode(s.host, wanted.Votes) })
		c.Apply = func(ctx context.Context, t module.Target) error { return run.join(ctx, t, s.host) }
		keycopy.Guard(&c, keycopy.HostFolder, j.lostKeys[s.host]...)
	case stepDeviceOff:
		c.Summary, c.Action = fmt.Sprintf("remove the QDevice %s while nodes join", s.device), module.Delete
		c.Before = map[string]any{"qdevice": s.device}
		resilience.Attach(&c, (*resilience.Layout).RemoveQDevice)
		c.Undo = undoDeviceOff(s.host, s.device)
		c.Apply = func(ctx context.Context, t module.Target) error {
			if err := device.note(ctx, t, s.host, s.device); err != nil {
				return err
			}
			return device.off(ctx, t, s.host)
		}
	case stepDeviceOn:
		c.Summary = fmt.Sprintf("set up the QDevice %s again", s.device)
		c.After = map[string]any{"qdevice": s.device}
		resilience.Attach(&c, func(l *resilience.Layout) { l.AddQDevice(s.device) })
		c.Undoes = []string{s.host + "/" + string(stepDeviceOff)}
		c.Apply = func(ctx context.Context, t module.Target) error { return device.on(ctx, t, s.host, s.device) }
	case stepForget:
		c.Summary, c.Action = "delete the record of a removed QDevice", module.Delete
		c.Implied = true
		c.Undoes = []string{s.host + "/" + string(stepDeviceOff)}
		c.Apply = func(ctx context.Context, t module.Target) error { return forgetDevice(ctx, t, s.host) }
	}
	return c
}

func (j *joining) describe(s joinStep) map[string]any {
	shown := map[string]any{"cluster": j.cluster}
	if w, ok := j.wanted.Node(s.host); ok {
		links := make([]string, len(w.Links))
		for i, a := range w.Links {
			if a.IsValid() {
				links[i] = a.String()
			}
		}
		shown["links"], shown["votes"] = links, w.Votes
	}
	if s.fromScratch() {
		shown["replaces"] = "the node's own /etc/pve: its storages, users, firewall and jobs"
	}
	if s.phase != pve.PhaseFresh {
		shown["state"] = string(pve.PhaseMember)
		shown["reason"] = s.saw
	}
	if len(s.keys) > 0 {
		shown["login_keys_let_in"] = keyNames(s.keys)
	}
	return shown
}
