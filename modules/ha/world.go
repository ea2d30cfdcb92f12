package ha

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/ha"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	family "github.com/pxrun/pxrun/modules/internal/members"
)

var errNoCluster = errors.New(`the runbook does not specify a cluster: add "cluster = cluster.<name>" to it`)

// world is what a module of this family decides on: the nodes and the HA side of their cluster.
type world struct {
	// held are the guests whose state a procedure in progress holds.
	held map[string]bool
	// stops are the guests that the task may shut down, by their HA ID.
	stops map[string]orderedStop

	cluster string
	nodes   []string // of the cluster, those that an earlier task is going to add included
	mode    ha.Mode
	actor   string // the host on which commands are run
	*ha.State
	// coming is why parts of the state are not there yet: earlier tasks of this plan are going to make them.
	coming string
	// noNewGuests says that they only change files and objects that bring no guest.
	noNewGuests bool
	// online are the nodes that the actor sees in the cluster.
	online []string
	// silent are nodes whose release is not known because they did not answer.
	silent []string
	// modeInUse says that the cluster has groups or rules already, whichever mode calls for.
	modeInUse bool
	// packages are the installed versions, by node.
	packages map[string]map[string]string
	// projected are the resources ("vm:100"), rules ("rule:db") and groups ("group:db") that State has as earlier tasks will leave them.
	projected map[string]bool
	// earlier is what earlier tasks do to guests.
	earlier family.Guests
	// before is State without what the decisions of this task project into it.
	before *ha.State
	// stopped are the units of HA that do not run, by node.
	stopped map[string][]string
	// disabled are the nodes on which HA runs only until the next boot.
	disabled []string
	// former are the rules before the run: see formerRules.
	former []ha.Rule
	// fetched is the actor's connection, with the answers that came with State. It is nil if there is no cluster yet.
	fetched transport.Conn
	runbook runbook
}

// probes lists the reads that look makes: the nodes, and the HA files of the first node.
func probes(t module.Target) []module.Probe {
	if t.Cluster() == nil {
		return nil
	}
	var list []module.Probe
	for i, name := range t.Cluster().Nodes {
		list = append(list, module.Probe{Host: name, Command: pve.ProbeNode(pve.Options{})})
		if i == 0 {
			list = append(list, module.Probe{Host: name, Command: ha.Probe()})
		}
	}
	return list
}

// standalone reports whether the site is a single node in no cluster, which has no HA groups to convert.
func standalone(ctx context.Context, t module.Target) bool {
	c := t.Cluster()
	return c != nil && len(c.Nodes) == 1 && pve.Standalone(pve.ReadCluster(ctx, c.Nodes, pve.Options{}, t.Conn))
}

// look reads the world. A cluster that does not exist is fine while an earlier task of the plan is going to make it.
// The reads in also travel with that of the HA files.
func look(ctx context.Context, t module.Target, also ...transport.Command) (*world, error) {
	if t.Cluster() == nil {
		return nil, errNoCluster
	}
	w := &world{cluster: t.Cluster().Name, State: &ha.State{}, packages: map[string]map[string]string{}, runbook: runbook{target: t}}
	states := pve.ReadCluster(ctx, t.Cluster().Nodes, pve.Options{}, t.Conn)
	w.stopped = stoppedUnits(states)
	w.disabled = disabledNodes(states)
	members := pve.MembersOf(states, w.cluster)
	planned := forecast.Of(t).Members()
	versions := map[string]string{}
	var unreachable []error
	for _, s := range states {
		if s.Err != nil {
			unreachable = append(unreachable, s.Err)
			w.silent = append(w.silent, s.Host)
			continue
		}
		versions[s.Host], w.packages[s.Host] = s.Version(), s.Packages
	}
	if len(versions) == 0 {
		return nil, errors.Join(unreachable...)
	}
	if len(members) == 0 && len(planned) == 0 {
		return nil, module.Refusals{{
			Gate: "high availability of cluster " + w.cluster, Saw: fmt.Sprintf("no node is a member of a cluster %q", w.cluster),
			Want: "a cluster", Look: "pvecm status", Fix: "create the cluster first, with the modules cluster_create and node_join",
		}}
	}
	if conf := pve.NewestConf(members); conf != nil {
		w.nodes = conf.Names()
	}
	for _, name := range planned {
		if !slices.Contains(w.nodes, name) {
			w.nodes = append(w.nodes, name)
			w.coming = name + " becomes a member in an earlier task"
		}
	}
	if forecast.Of(t).Any() && w.coming == "" {
		w.coming = "earlier tasks change the cluster first"
		w.noNewGuests = !forecast.Of(t).AnyFor(forecast.Need{Thing: traits.Guest})
	}
	if len(pve.WithQuorum(members)) == 0 && len(planned) > 0 {
		// There is no cluster yet, or its making was cut off and an earlier task finishes it.
		w.actor = planned[0]
	} else if err := w.read(ctx, t, members, also); err != nil {
		return nil, err
	}
	var err error
	w.mode, err = ha.ModeOf(versions, w.Groups)
	w.modeInUse = placesBy(w.mode, w.State)
	return w, err
}

// placesBy reports whether a cluster places its guests in the way of a mode already.
func placesBy(mode ha.Mode, s *ha.State) bool {
	if mode == ha.ByRules {
		return len(s.Rules) > 0
	}
	return mode == ha.ByGroups && len(s.Groups) > 0
}

// read reads the HA files from a quorate member, the first that answers.
func (w *world) read(ctx context.Context, t module.Target, members []pve.NodeState, also []transport.Command) error {
	var failed []error
	var out []string
	for _, m := range pve.WithQuorum(members) {
		if !t.Selected(m.Host) {
			out = append(out, m.Host)
			continue
		}
		conn, err := t.Conn(ctx, m.Host)
		if err == nil {
			w.fetched = family.Prefetched(ctx, conn, append([]transport.Command{ha.Probe()}, also...))
			w.State, err = ha.Read(ctx, m.Host, w.fetched)
		}
		if err != nil {
			failed = append(failed, err)
			continue
		}
		if why := w.Missing("resources", "groups", "rules", "manager", "guests"); why != "" {
			failed = append(failed, fmt.Errorf("%s: %s", m.Host, why))
			continue
		}
		w.actor = m.Host
		w.online = lists.Filter(w.nodes, m.Members.Online)
		return nil
	}
	if len(out) > 0 && len(failed) == 0 {
		return family.LeftOut("high availability of cluster "+w.cluster, out)
	}
	saw := "no reachable member is quorate"
	if err := errors.Join(failed...); err != nil {
		saw = err.Error()
	}
	return module.Refusals{{
		Gate: "high availability of cluster " + w.cluster, Saw: saw, Want: "a quorate member with a readable /etc/pve",
		Look: "pvecm status", Fix: "bring offline nodes back",
	}}
}

var (
	sidForm = lazy.Compile(`^(vm|ct):([1-9][0-9]{2,8})$`)
	idForm  = lazy.Compile(`^[A-Za-z][A-Za-z0-9_-]+$`)
)

func checkSIDs(sids []string) error {
	for _, sid := range sids {
		if !sidForm.MatchString(sid) {
			return fmt.Errorf("%q is not a valid HA resource: write vm:<id> or ct:<id>", sid)
		}
	}
	return nil
}

func checkID(id string) error {
	if !idForm.MatchString(id) {
		return fmt.Errorf("%q is not a valid name for a group or rule: use at least two characters (letters, digits, - and _), starting with a letter", id)
	}
	return nil
}

// releaseKnown refuses to choose between groups and rules while the release of a node is not known. A cluster
// that has the one or the other has made that choice.
func (w *world) releaseKnown(gate string) *module.Refusal {
	if len(w.silent) == 0 || w.modeInUse {
		return nil
	}
	return &module.Refusal{
		Gate: gate, Saw: "no response from " + strings.Join(w.silent, ", ") + ", so pxrun cannot determine whether all nodes run the same release",
		Want: "the Proxmox VE version of every node, to choose between HA groups and rules",
		Look: "pveversion", Fix: "bring the node back, or remove it from the cluster and the inventory",
	}
}

// checkNodes refuses names that are no nodes of the cluster.
func (w *world) checkNodes(gate string, nodes ha.Nodes) *module.Refusal {
	for _, name := range nodes.Names() {
		if !slices.Contains(w.nodes, name) {
			return &module.Refusal{
				Gate: gate, Saw: fmt.Sprintf("%q is not a node of the cluster, whose nodes are %s", name, strings.Join(w.nodes, ", ")), Want: "names of cluster nodes",
				Look: "pvecm nodes", Fix: "correct the names, or join the node first",
			}
		}
	}
	return nil
}

// unmanaged lists those of the resources that are not under HA and that no earlier task is going to put there.
func (w *world) unmanaged(sids []string) []string {
	var out []string
	for _, sid := range sids {
		if _, there := w.Resource(sid); !there {
			out = append(out, sid)
		}
	}
	return out
}
