package cluster

import (
	"context"
	_ "embed"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/schema"
	"github.com/pxrun/pxrun/internal/plan/finding"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/inventory"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/members"
)

//go:embed cluster_create.md
var clusterCreateDoc string

var tokenCoefficient = pve.Feature{Package: "pve-cluster", Since: "9.1.0"}

type clusterCreateArgs struct {
	Name             string             `hcl:"name,optional" doc:"The cluster's name (default: as in the inventory)." example:"\"lab\""`
	Node             inventory.NodeRefs `hcl:"node,optional" doc:"The node that creates the cluster (default: the first node; in a two-node cluster, the node with guests)." example:"cluster.lab.pve1"`
	TokenCoefficient *int               `hcl:"token_coefficient,optional" min:"0" doc:"Milliseconds of token timeout per node after the second (default: 125). Needs pve-cluster 9.1.0."`
	QuorumTimeout    time.Duration      `hcl:"quorum_timeout,optional" default:"90s" min:"5s" doc:"How long to wait for quorum."`
}

// Traits implements traits.Declarer.
func (*clusterCreateArgs) Traits() traits.Traits {
	return traits.Traits{
		Topic:          traits.Cluster,
		Rank:           1,
		Effects:        forecast.Founds | forecast.Joins,
		CreatesCluster: true,
		Part:           traits.BeforeRestore,
		NeedsNetwork:   true,
		Import:         traits.Import{Runbook: "site"},
	}
}

// Validate checks the name, which cannot be changed later.
func (a *clusterCreateArgs) Validate() error {
	if a.Name != "" {
		if err := pve.CheckClusterName(a.Name); err != nil {
			return schema.At("name", err)
		}
	}
	if len(a.Node) > 1 {
		return schema.At("node", fmt.Errorf("only one node can create the cluster, but %d are specified", len(a.Node)))
	}
	return nil
}

type clusterOut struct {
	Cluster string   `hcl:"cluster" doc:"The name of the cluster."`
	Members []string `hcl:"members" doc:"The names of the cluster's nodes."`
	Votes   int      `hcl:"votes" doc:"The current number of votes."`
	Quorum  int      `hcl:"quorum" doc:"The number of votes required for quorum."`
}

func clusterCreate() module.Module {
	return module.Define(module.Spec{
		Name: "cluster_create", Summary: "Create a cluster on its first node", Doc: clusterCreateDoc, Scope: module.PerCluster,
	}, module.Funcs[clusterCreateArgs, clusterOut]{
		Probes: func(t module.Target, _ clusterCreateArgs) []module.Probe { return members.Probes(t) },
		Plan:   planCreate,
		Read: func(ctx context.Context, t module.Target, args clusterCreateArgs) (clusterOut, error) {
			if t.Cluster() == nil {
				return clusterOut{}, errNoCluster
			}
			return readCluster(ctx, t, clusterName(t, args.Name))
		},
	})
}

// clusterName is the task's own argument, or else the name in the runbook's cluster_create, or else that of the inventory.
func clusterName(t module.Target, given string) string {
	if given != "" {
		return given
	}
	for _, args := range t.Tasks().Declarations("", func(args any) bool { _, ok := args.(*clusterCreateArgs); return ok }) {
		if create, ok := args.(*clusterCreateArgs); ok && create.Name != "" {
			return create.Name
		}
	}
	return t.Cluster().Name
}

// readCluster gives the outputs of cluster_create and node_join.
func readCluster(ctx context.Context, t module.Target, name string) (clusterOut, error) {
	out := clusterOut{Cluster: name}
	states, err := readPresent(ctx, t, name)
	if err != nil {
		return out, err
	}
	for _, m := range pve.MembersOf(states, name) {
		if m.Quorum != nil && m.Quorum.Quorate {
			out.Votes, out.Quorum = m.Quorum.Total, m.Quorum.Quorum
		}
		out.Members = m.Conf.Names()
	}
	return out, nil
}

func planCreate(ctx context.Context, t module.Target, args clusterCreateArgs) ([]module.Change, error) {
	if t.Cluster() == nil {
		return nil, errNoCluster
	}
	name := clusterName(t, args.Name)
	if err := pve.CheckClusterName(name); err != nil {
		return nil, err
	}
	a := attend(readNodes(ctx, t, t.Cluster().Nodes))
	if a.spared(t) {
		return createChanges(t, args, name, a)
	}
	return a.plan(t, name, func() ([]module.Change, error) { return createChanges(t, args, name, a) })
}

func createChanges(t module.Target, args clusterCreateArgs, name string, a attendance) ([]module.Change, error) {
	states := a.present
	first := oneHost(args.Node, founder(t.Cluster().Nodes[0], states))
	if slices.Contains(a.absent, first) {
		first = states[0].Host // the cluster exists, and any member can tell of it
	}
	state, ok := stateOf(states, first)
	if !ok {
		return nil, fmt.Errorf("%s is not a node of cluster %q in the inventory", first, t.Cluster().Name)
	}
	host, _ := t.Site().Host(first)
	want := pve.WantedFrom(host)
	d := decideCreate(name, state, states, want)
	switch {
	case d.refused != nil:
		return nil, module.Refusals{d.refused}
	case d.exists:
		w := pve.WantedCluster(t.Cluster(), t.Site())
		conf := pve.NewestConf(pve.MembersOf(states, name))
		for _, diff := range pve.CompareMembership(w, conf.Resolved(pve.MembersOf(states, name)...)).Differences {
			if text := diff.String() + "; " + pve.DifferenceFix; diff.Want == "" { // it is not declared
				t.Warn(diff.Node, text)
			} else {
				t.Output().Found(finding.Finding{Subject: diff.What, Host: diff.Node, State: finding.Overruled, Text: text})
			}
		}
		findDownLinks(t, conf, pve.MembersOf(states, name))
		if c := args.TokenCoefficient; c != nil && *c != conf.TokenCoefficient {
			t.Output().Found(finding.Finding{
				Subject: "token_coefficient", State: finding.Overruled,
				Text: fmt.Sprintf("token_coefficient of the cluster is %d, wanted %d; pxrun does not change this setting in an existing cluster", conf.TokenCoefficient, *c),
				Fix:  "set it in the totem section of /etc/pve/corosync.conf, and raise config_version",
			})
		}
		return nil, nil
	case d.restart:
		return []module.Change{{
			ID: first + "/" + string(stepCreate), Host: first, Action: module.Create, Summary: fmt.Sprintf("finish creating cluster %q: start corosync on %s", name, first),
			AboutHost: true,
			Intent:    members.Founding(name),
			Apply:     func(ctx context.Context, t module.Target) error { return finishCreate(ctx, t, name, first, args) },
		}}, nil
	}
	if !slices.ContainsFunc(t.Hosts(), func(h inventory.Host) bool { return h.Name == first }) {
		return nil, module.Refusals{{
			Host: first, Gate: "create cluster " + name, Saw: "the first node is not among the hosts of this run", Want: "the node on which the cluster is created",
			Fix: "run without --limit, or specify another node in the task",
		}}
	}
	refusals := checkOwnName(t, state, "create cluster "+name)
	if args.TokenCoefficient != nil && state.Packages[tokenCoefficient.Package] != "" && !tokenCoefficient.In(state.Packages) {
		saw := tokenCoefficient.Saw(state.Packages) + ", whose pvecm create has no --token-coefficient"
		if forecast.Of(t).On(first).May(changesPackages) {
			t.Warn(first, saw+"; this task is refused unless an earlier task upgrades the node")
		} else {
			refusals = append(refusals, &module.Refusal{
				Host: first, Gate: "create cluster " + name, Saw: saw, Want: tokenCoefficient.Want(),
				Look: tokenCoefficient.Look(), Fix: "upgrade the node, or omit token_coefficient",
			})
		}
	}
	if len(refusals) > 0 {
		return nil, refusals
	}
	argv := createArgv(name, want, args)
	return []module.Change{{
		ID: first + "/" + string(stepCreate), Host: first, Action: module.Create, Summary: fmt.Sprintf("create cluster %q on %s", name, first),
		AboutHost: true,
		Intent:    members.Founding(name),
		Predicted: members.NetworkComing(t),
		After:     describeCreate(name, want, args),
		Apply:     func(ctx context.Context, t module.Target) error { return create(ctx, t, name, first, argv, args) },
	}}, nil
}

// founder is the node that creates the cluster unless the task names one: the first, or a single node in use that has got a
// second one, wherever that is listed.
func founder(first string, states []pve.NodeState) string {
	if len(states) == 2 && len(states[0].Guests) == 0 && len(states[1].Guests) > 0 {
		return states[1].Host
	}
	return first
}

// createDecision is what the states say about making a cluster.
type createDecision struct {
	exists  bool // it is there: nothing to do
	restart bool // it is written and was not started
	refused *module.Refusal
}

// decideCreate decides by what the nodes say (reference §3.3).
func decideCreate(name string, first pve.NodeState, states []pve.NodeState, want pve.WantedNode) createDecision {
	refuse := func(saw, must, look, fix string) createDecision {
		return createDecision{refused: &module.Refusal{Host: first.Host, Gate: fmt.Sprintf("create cluster %q", name), Saw: saw, Want: must, Look: look, Fix: fix}}
	}
	if why, unread := first.Unread["guests"]; unread {
		return refuse("/etc/pve/.vmlist could not be read: "+why, "a node that responds", "timeout 5 ls /etc/pve", "")
	}
	members := pve.MembersOf(states, name)
	j := pve.ClassifyJoin(name, first, members)
	if j.Phase == pve.PhaseCreated {
		return createDecision{restart: true}
	}
	if len(members) > 0 {
		return createDecision{exists: true}
	}
	switch {
	case j.Phase == pve.PhaseRunning:
		return refuse("pvecm is running on "+first.Host, "no other cluster operation running on the node", j.Look, "wait until pvecm finishes")
	case j.Phase != pve.PhaseFresh:
		return refuse(j.Saw, "a node that is not in a cluster", j.Look, j.Remedy)
	}
	if want.Votes < 1 {
		return refuse(fmt.Sprintf("%s is configured with %d votes", first.Host, want.Votes), "at least one vote on the first node",
			"", "set the node's \"votes\" in the inventory, or specify another first node")
	}
	found := append(identityFindings(first), freshNodeFindings(first, false)...)
	for i, a := range want.Links { // pvecm create does not check them, and a cluster with a wrong address cannot be joined
		found = append(found, linkAddressFindings(first, i, a, false)...)
	}
	if len(found) > 0 {
		return refuse(found[0].Saw, found[0].Want, found[0].Look, found[0].Remedy)
	}
	return createDecision{}
}

func createArgv(name string, want pve.WantedNode, args clusterCreateArgs) []string {
	argv := []string{"pvecm", "create", name}
	for i, a := range want.Links {
		link := a.String()
		if want.Priorities[i] != 0 {
			link += ",priority=" + strconv.Itoa(want.Priorities[i])
		}
		argv = append(argv, fmt.Sprintf("--link%d", i), link)
	}
	if want.ID != 0 {
		argv = append(argv, "--nodeid", strconv.Itoa(want.ID))
	}
	if want.Votes > 1 {
		argv = append(argv, "--votes", strconv.Itoa(want.Votes))
	}
	if args.TokenCoefficient != nil {
		argv = append(argv, "--token-coefficient", strconv.Itoa(*args.TokenCoefficient))
	}
	return argv
}

func describeCreate(name string, want pve.WantedNode, args clusterCreateArgs) map[string]any {
	links := make([]string, len(want.Links))
	for i, a := range want.Links {
		links[i] = a.String()
		if want.Priorities[i] != 0 {
			links[i] += " priority " + strconv.Itoa(want.Priorities[i])
		}
	}
	shown := map[string]any{"cluster": name, "links": links, "votes": want.Votes}
	if args.TokenCoefficient != nil {
		shown["token_coefficient"] = *args.TokenCoefficient
	}
	return shown
}

// create makes the cluster. pvecm create exits 0 when it failed, and returns seconds before /etc/pve can be written:
// only the state tells.
func create(ctx context.Context, t module.Target, name, first string, argv []string, args clusterCreateArgs) error {
	before := readOne(ctx, t, first)
	if before.Err != nil {
		return before.Err
	}
	job := detached("cluster-create-"+name, argv...)
	job.Timeout = args.QuorumTimeout
	r, err := t.Detach(ctx, first, job)
	if err != nil {
		return fmt.Errorf("%s: pvecm create: %w", first, err)
	}
	if text := strings.TrimSpace(string(r.Stderr)); !strings.Contains(string(r.Stdout), "Restart corosync and cluster filesystem") {
		if text == "" {
			text = strings.TrimSpace(string(r.Stdout))
		}
		return fmt.Errorf("%s: pvecm create failed (exit %d): %s", first, r.Exit, strings.Join(strings.Fields(text), " "))
	}
	if err := awaitCluster(ctx, t, name, first, args.QuorumTimeout); err != nil {
		return err
	}
	return keepKeys(ctx, t, first, before.AuthorizedKeys)
}

// settleTime is how long a cluster that was just made may take to become ready by itself.
const settleTime = 15 * time.Second

// finishCreate starts what pvecm create would have started next, unless that is only a moment away.
func finishCreate(ctx context.Context, t module.Target, name, first string, args clusterCreateArgs) error {
	if awaitCluster(ctx, t, name, first, settleTime) == nil {
		return nil
	}
	job := detached("cluster-start-"+name, "systemctl", "restart", "corosync", "pve-cluster")
	job.Timeout = args.QuorumTimeout
	r, err := t.Detach(ctx, first, job)
	if err == nil {
		err = r.Err(transport.Command{Argv: []string{"systemctl", "restart", "corosync", "pve-cluster"}})
	}
	if err != nil {
		return fmt.Errorf("%s: cannot start the cluster: %w", first, err)
	}
	return awaitCluster(ctx, t, name, first, args.QuorumTimeout)
}

func awaitCluster(ctx context.Context, t module.Target, name, first string, timeout time.Duration) error {
	return t.WaitFor(ctx, module.Condition{
		Name: fmt.Sprintf("cluster %q on %s is quorate and writable", name, first), Timeout: timeout, Every: time.Second,
		Check: func(ctx context.Context) error {
			s := readBrief(ctx, t, []string{first})[0]
			if s.Members != nil && s.Members.Cluster != nil && s.Members.Cluster.Name != name {
				return module.Fatal(fmt.Errorf("/etc/pve shows cluster %q", s.Members.Cluster.Name))
			}
			return unmet(pve.JoinedEverywhere(s.Hostname, []pve.NodeState{s}))
		},
	})
}
