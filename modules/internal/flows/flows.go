// Package flows proves that the firewall admits what the nodes and pxrun need, for tasks that change the rules and for
// those that change the needs. See docs/adr/guards.md#adr-65.
package flows

import (
	"context"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/pve"
	fw "github.com/pxrun/pxrun/internal/pve/firewall"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/members"
)

// unproved is the name that allows a change whose flows cannot be followed at all.
const unproved = "unproved"

// Override is the argument of a task that calls Check.
type Override struct {
	AllowClosed []string `hcl:"allow_closed,optional" doc:"Required traffic that the firewall may block. Copy the names from the error message." example:"[\"migration\"]"`
}

// Gate turns losses into refusals.
type Gate struct {
	// Host is where the files are read, and where warnings belong.
	Name, Host string
	// Allowed is the value of the task's argument allow_closed; or of allow, whose names begin with "closed:".
	Allowed []string
	InAllow bool

	answers frame.Answers
	lost    error
}

// Read takes the answer to the probe of the gate's host. A failure counts only if Check needs the answer.
func (g Gate) Read(ctx context.Context, t module.Target) Gate {
	if t.Cluster() != nil {
		g.answers, g.lost = members.Answers(ctx, t, g.Host, probe())
	}
	return g
}

func (g Gate) allows(flows ...string) (allowed bool, argument string, override permit.Permission) {
	argument = "allow_closed"
	names := slices.Clone(g.Allowed)
	for _, flow := range flows {
		if g.InAllow {
			argument, flow = "allow", "closed:"+flow
		}
		names = lists.AppendNew(names, flow)
	}
	return len(names) == len(g.Allowed), argument, permit.List(argument, names...)
}

// Judge has one refusal for each kind of flow. Each prints the override for all of them. What is allowed, spare or closed
// already gets a warning, and so does a storage whose verdict is not certain, as when its server has a name.
func (g Gate) Judge(losses []fw.Loss, fix string, warn func(host, text string)) (refusals module.Refusals) {
	closes, stays, spare := map[string][]fw.Loss{}, map[string][]string{}, map[string][]string{}
	names := append([]string{unproved}, fw.FlowNames...)
	for _, l := range losses {
		name := l.Flow.Name
		if l.Verdict.OnNftables() {
			name = unproved
		}
		names = lists.AppendNew(names, name)
		switch allowed, argument, _ := g.allows(name); {
		case l.Flow.Spare != "" && l.Old:
		case l.Flow.Spare != "":
			spare[name] = append(spare[name], fmt.Sprintf("%s; %s", l, l.Flow.Spare))
		case allowed:
			stays[name] = append(stays[name], fmt.Sprintf("allowed by %s: %s", argument, l))
		case !l.Verdict.Certain && strings.HasPrefix(name, fw.StoragePrefix):
			stays[name] = append(stays[name], l.String())
		case l.Old:
			stays[name] = append(stays[name], fmt.Sprint("not caused by this change: ", l))
		default:
			closes[name] = append(closes[name], l)
		}
	}
	for _, name := range names {
		if len(stays[name])+len(closes[name]) == 0 {
			stays[name] = spare[name]
		}
		if list := stays[name]; len(list) > 0 {
			warn(g.Host, list[0]+more(len(list)))
		}
		if list := closes[name]; len(list) > 0 {
			_, _, override := g.allows(slices.Sorted(maps.Keys(closes))...)
			refusals.Add(module.WithOverride(&module.Refusal{
				Gate: g.Name, Saw: list[0].String() + more(len(list)), Want: list[0].Flow.Name + " stays open",
				Fix: remedy(list[0], fix),
			}, override))
		}
	}
	return refusals
}

func more(all int) string {
	if all == 1 {
		return ""
	}
	return fmt.Sprintf(" (and %d more)", all-1)
}

func remedy(l fw.Loss, usual string) string {
	switch {
	case l.Verdict.OnNftables():
		return "pxrun cannot evaluate the rules of the nftables back end: check them yourself with nft list ruleset"
	case l.Verdict.Blacklisted():
		return fmt.Sprintf(`remove %s from the firewall task's ip_set "blacklist", or add the exception "!%[1]s"`, l.Flow.Source)
	case strings.HasPrefix(l.Flow.Name, fw.StoragePrefix): // allow_cluster does not open it
		return "accept this traffic in an earlier rule. Otherwise, the guests' disks or backups there fail at the next connection"
	case l.Flow.Name == fw.ControllerSSH || l.Flow.Name == fw.ControllerWeb:
		return `add the controller's address to the ip_set "management" of the cluster's firewall task, and make sure that no rule drops traffic from that address`
	}
	return usual
}

// Losses compares two states, without the nodes that do not answer.
func (r Reading) Losses(before, after fw.State) []fw.Loss {
	silent := func(h fw.Host) bool {
		return slices.ContainsFunc(r.States, func(s pve.NodeState) bool { return s.Host == h.Name && s.Err != nil })
	}
	before.Hosts = slices.DeleteFunc(slices.Clone(before.Hosts), silent)
	after.Hosts = slices.DeleteFunc(slices.Clone(after.Hosts), silent)
	return fw.Losses(before, after)
}

// ahead is a target whose plan already has the task's own changes.
// Check refuses the changes of a module if they create, move or close a flow that the firewall then does not admit. It
// follows Read. states are the nodes that the plan has read; the others are read only if the changes matter.
func (g Gate) Check(ctx context.Context, t module.Target, states []pve.NodeState, of forecast.Effect, changes ...module.Change) error {
	if t.Cluster() == nil || len(changes) == 0 || t.Situation().Comparing || forecast.Of(t).Awaits(forecast.Filters) {
		return nil // with a deferred firewall task, this is planned again after it
	}
	then := forecast.After(t, forecast.Own(of, changes...))
	if g.lost != nil {
		return g.lost
	}
	files, unread := FilesOf(g.answers)
	r := Reading{Host: g.Host, Files: files, States: states}
	before, _ := r.Foresee(t)
	after, err := r.Foresee(then)
	switch {
	case unread != nil:
		return g.unread(t, unread)
	case !after.Cluster.Enabled():
		return nil
	case err != nil:
		return g.unread(t, err)
	case reflect.DeepEqual(before, after):
		return nil
	}
	r.Logins = map[string]*fw.Login{g.Host: LoginOf(g.answers)}
	changed := func(node string) bool {
		return of == forecast.CallsAPI || slices.ContainsFunc(changes, func(c module.Change) bool { return c.Host == node })
	}
	if err := r.complete(ctx, t, t.Cluster().Nodes, changed); err != nil {
		return err
	}
	before, _ = r.Foresee(t) // neither has failed above
	after, _ = r.Foresee(then)
	before.Spreading, after.Spreading = of == forecast.Rewires, of == forecast.Rewires // the nodes are planned at once
	lost := r.Losses
	fix := "accept this traffic in an earlier firewall task (allow_cluster = true covers only the addresses that the nodes have when that task runs)"
	switch of { // the other effects need no advice of their own
	case forecast.CallsAPI:
		lost, fix = r.lostByEdit, "use a firewall task with allow_cluster = true, which accepts this traffic"
	case forecast.AppliesSDN:
		fix = "accept this traffic in an earlier firewall task (if the firewall task comes after the SDN tasks, allow_cluster = true is enough)"
	case forecast.Joins:
		lost = r.lostByJoin
	}
	losses := slices.DeleteFunc(lost(before, after), func(l fw.Loss) bool { return l.Old })
	if refusals := g.Judge(losses, fix, t.Warn); len(refusals) > 0 {
		return refusals
	}
	return nil
}

// lostByJoin spares the flows that the join itself does not need, if allow_cluster opens them when its task runs again.
// A new node has no guests and no daemons that could miss them until then.
func (r Reading) lostByJoin(before, after fw.State) []fw.Loss {
	losses := r.Losses(before, after)
	rest, addresses, allowed := after.Cluster.WithoutOwn()
	if !allowed {
		return losses
	}
	after.Cluster = rest.AllowCluster(after.Topology, addresses...)
	lasting := r.Losses(before, after)
	for i, l := range losses {
		joins := l.Flow.Name == fw.NodeSSH || l.Flow.Name == fw.NodeAPI ||
			l.Flow.Name == fw.Corosync && l.Flow.Ports.First == after.LinkPort(0)
		if !joins && !slices.ContainsFunc(lasting, func(m fw.Loss) bool { return m.Flow == l.Flow }) {
			losses[i].Flow.Spare = "the flow stays closed until the firewall task with allow_cluster runs again"
		}
	}
	return losses
}

// complete reads the nodes that are missing, and the logins of those that change.
func (r *Reading) complete(ctx context.Context, t module.Target, nodes []string, changed func(node string) bool) error {
	missing := slices.DeleteFunc(slices.Clone(nodes), func(node string) bool {
		return slices.ContainsFunc(r.States, func(s pve.NodeState) bool { return s.Host == node })
	})
	r.States = slices.Concat(r.States, pve.ReadCluster(ctx, missing, pve.Options{}, t.Conn))
	for _, s := range r.States {
		if changed(s.Host) && s.Err == nil && r.Logins[s.Host] == nil {
			answers, err := members.Answers(ctx, t, s.Host, probe())
			if err != nil {
				return err
			}
			r.Logins[s.Host] = LoginOf(answers)
		}
	}
	return nil
}

func (g Gate) unread(t module.Target, why error) error {
	saw := "the firewall's files cannot be read, so its rules cannot be checked: " + why.Error()
	allowed, _, override := g.allows(unproved)
	if allowed {
		t.Warn(g.Host, saw)
		return nil
	}
	return module.WithOverride(&module.Refusal{
		Host: g.Host, Gate: g.Name, Saw: saw, Want: "a firewall that is verified to allow the traffic between the nodes",
		Look: "timeout 5 cat " + ClusterFile, Fix: "repair /etc/pve",
	}, override)
}
