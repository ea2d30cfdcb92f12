package gates

import (
	"cmp"
	"context"
	"errors"
	"net/netip"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/wait"
	"github.com/pxrun/pxrun/internal/plan/accept"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/plan/offline"
	"github.com/pxrun/pxrun/internal/plan/rollbacks"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/forms"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/infra"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/members"
)

// Locate asks nodes where their servers are. It fails if none gives a whole answer, or if an answer is not understood.
// The other results are valid even then.
func Locate(ctx context.Context, t module.Target, nodes []string) ([]infra.Location, infra.Coverage, error) {
	found := make([][]infra.Location, len(nodes))
	answers := slices.Repeat([]infra.Answer{infra.Silent}, len(nodes))
	errs := wait.All(nodes, 64, func(node string) error {
		r, err := members.Try(ctx, t, node, infra.Probe)
		if err == nil {
			i := slices.Index(nodes, node)
			found[i], err = infra.Parse(node, r)
			answers[i] = infra.AnswerOf(err)
		}
		return err
	})
	if slices.Contains(errs, nil) {
		errs = lists.Filter(errs, func(err error) bool { return forms.EssentialUnreadIn(err) != nil })
	}
	coverage := infra.Coverage{}
	for i, node := range nodes {
		coverage[node] = answers[i]
	}
	return slices.Concat(found...), coverage, errors.Join(errs...)
}

// ServerRoles are the roles of the guests at some locations, and those that the target's cluster declares.
func ServerRoles(t module.Target, site *guest.Site, locations []infra.Location) infra.Roles {
	byName := slices.ContainsFunc(t.Cluster().Nodes, func(node string) bool {
		h, _ := t.Site().Host(node)
		_, err := netip.ParseAddr(h.Address)
		return err != nil
	})
	roles := infra.Find(site, locations, byName)
	roles.AddDeclared(t.Cluster().Infrastructure)
	return roles
}

// HarmVerdict is the closed gate of a harm.
func HarmVerdict(h infra.Harm) Verdict {
	v := lasting(closed(infra.Check, h.Saw, h.Want, h.Look, h.Fix).about(h.Problem))
	v.Lasting = !h.MayPass
	return v
}

// LocatorAnswer classifies a node's answer for a drain or a reboot. Outside a rollback these refuse unread output by its
// own name, so such an answer must not cause a second problem.
func LocatorAnswer(t module.Target, parseErr error) infra.Answer {
	if forms.EssentialUnreadIn(parseErr) != nil && !rollbacks.Tolerates(t).BrokenTools {
		return infra.NotAsked
	}
	return infra.AnswerOf(parseErr)
}

// MarkMissingNodes is for work that does not refuse offline nodes. A node that has lost only some of its networks still runs
// its guests, so a silent node counts as powered off only if the user has accepted that it is offline.
func MarkMissingNodes(t module.Target, coverage infra.Coverage) {
	for node, answer := range coverage {
		if answer != infra.Silent || offline.Skips(t, node) {
			continue
		}
		if !accept.PolicyOf(t).Allows(pve.OfflineProblem(node)) {
			coverage[node] = infra.Missing
		}
	}
}

// addLocations records a node's answer, even an incomplete one.
func (r *reader) addLocations(host string, located transport.Result) {
	found, err := infra.Parse(host, located)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.locations = append(r.locations, found...)
	r.coverage[host] = LocatorAnswer(r.t, err)
	for _, u := range forms.EssentialUnreadIn(err) {
		diagnosis := module.Diagnosis{Saw: host + ": " + u.Saw(), Want: forms.Want, Look: u.Look(), Fix: u.Remedy()}
		r.unlocated = append(r.unlocated, infra.Harm{Problem: u.Problem(host), Diagnosis: diagnosis})
	}
}

// readClients finds the running guests that need, or may need, a storage of the node. It reads nothing if the answers of
// all nodes show that the node serves none.
func (r *reader) readClients(ctx context.Context) {
	slices.SortFunc(r.unlocated, func(a, b infra.Harm) int { return cmp.Compare(a.Problem.Node, b.Problem.Node) })
	r.unlocated = append(r.unlocated, r.unseenExports()...)
	r.f.served.Harms = r.unlocated
	if r.o.noOthersGate {
		MarkMissingNodes(r.t, r.coverage)
	}
	unknown := lists.Without(r.coverage.UnknownNodes(r.isSeenOnline), r.node)
	serves := len(r.f.States) > 1 && infra.MayExport(r.node, r.locations)
	if !serves && len(unknown) == 0 {
		return
	}
	site, err := r.readGuests(ctx)
	switch {
	case err == nil:
		r.f.served = r.outageOfNode(site).WithHarms(r.unlocated...)
		r.o.AllBackups = r.o.AllBackups || r.f.served.Backups
	case serves:
		problem := checks.Problem{Check: "unverified", Node: r.node, Subject: infra.Check}
		r.f.served.Harms = []infra.Harm{{Problem: problem, Diagnosis: module.Diagnosis{
			Saw:  "the node serves a storage, and its clients cannot be read: " + err.Error(),
			Want: "the list of guests that use the storage", Look: "pxrun status", Fix: "plan again when /etc/pve is readable",
		}}}
	default:
		for _, node := range unknown {
			r.f.served = r.f.served.WithHarms(infra.Unlocated(node, "its guests"))
		}
	}
}

// isSeenOnline reports whether any node that has answered sees a node in the cluster.
func (r *reader) isSeenOnline(node string) bool {
	return pve.SeenBy(r.f.States)(node)
}

// outageOfNode is what the guests of other nodes lose with the node's own exports.
func (r *reader) outageOfNode(site *guest.Site) infra.Outage {
	own := infra.Cluster{Name: r.node, Site: site, Locations: r.locations, Coverage: r.coverage}
	return infra.Dependents(infra.Machine{Name: r.node, Cluster: own.Name}, []infra.Cluster{own})
}

// unseenExports returns a harm if the node's answer lacks its addresses, although other nodes may depend on a storage of
// the node. Even a rollback then continues only if the user accepts the problem.
func (r *reader) unseenExports() []infra.Harm {
	if r.coverage[r.node] != infra.Partial || !infra.MayExportUnseen(r.node, r.locations) {
		return nil
	}
	problem := forms.Problem(r.node, "ip")
	problem.Repairable = false
	return []infra.Harm{{Problem: problem, Diagnosis: module.Diagnosis{
		Saw:  "the node's addresses cannot be read, so it may be the server of a storage that other nodes use",
		Want: "the addresses of the node", Look: "ip -o addr; cat /etc/pve/storage.cfg",
		Fix: "repair the ip command, or verify that the node serves no storage and accept the problem",
	}}}
}

// readGuests reads the guests' configurations, from a quorate node if there is one, and asks the nodes which guests run.
func (r *reader) readGuests(ctx context.Context) (*guest.Site, error) {
	from := r.node
	var answering []string
	for _, s := range r.f.States {
		if s.Err == nil {
			answering = lists.AppendNew(answering, s.Host)
		}
		if s.Writable {
			from = s.Host
		}
	}
	return ReadPossiblyStaleGuests(ctx, r.t, from, answering)
}

// ReadPossiblyStaleGuests reads the guests' configurations on one node, which needs no quorum, and asks nodes which guests run.
func ReadPossiblyStaleGuests(ctx context.Context, t module.Target, from string, nodes []string) (*guest.Site, error) {
	site, err := readGuestConfigs(ctx, t.Conn, from)
	if err != nil {
		return nil, err
	}
	site.ReadNodes(ctx, nodes, t.Conn)
	return site, nil
}
