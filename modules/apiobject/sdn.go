package apiobject

import (
	"cmp"
	"context"
	_ "embed"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/finding"
	"github.com/pxrun/pxrun/internal/plan/offline"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/api"
	"github.com/pxrun/pxrun/internal/pve/object"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/flows"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/members"
	"github.com/pxrun/pxrun/modules/internal/reconcile"
)

//go:embed sdn_apply.md
var sdnApplyDoc string

const (
	sdn     = "/cluster/sdn"
	sdnGate = "apply the SDN configuration"
)

type sdnArgs struct {
	Include    []string `hcl:"include_pending,optional" doc:"API paths of undeclared pending changes to apply." example:"[\"/cluster/sdn/zones/old\"]"`
	AllowInUse []string `hcl:"allow_in_use,optional" doc:"Guests that may lose their VNet." example:"[\"guest 100\"]"`
	flows.Override
}

// Traits implements traits.Declarer.
func (sdnArgs) Traits() traits.Traits {
	return traits.Traits{
		Topic:         traits.Network,
		Rank:          3,
		Effects:       forecast.AppliesSDN,
		Part:          traits.BeforeRestore,
		NotInSnapshot: true,
	}
}

func sdnApply() module.Module {
	return module.Define(module.Spec{
		Name: "sdn_apply", Summary: "Apply pending SDN changes on all nodes", Doc: sdnApplyDoc,
		Scope: module.PerCluster, Risk: module.RiskDisruptive,
	}, module.Funcs[sdnArgs, struct{}]{
		Probes: func(t module.Target, _ sdnArgs) []module.Probe { return flows.Probes(t) },
		Plan:   planSDN,
	})
}

func planSDN(ctx context.Context, t module.Target, a sdnArgs) ([]module.Change, error) {
	s, err := reconcile.Open(ctx, t, sdnGate)
	if err != nil {
		return nil, err
	}
	conf, err := readSDN(ctx, s.Get)
	if err != nil {
		return nil, err
	}
	pending := conf.pending
	// While the plan is carried out, the engine refuses what has become pending since: these paths are the change's fields.
	foreign := slices.DeleteFunc(slices.Sorted(maps.Keys(pending)), func(path string) bool {
		return t.Performing() || slices.Contains(a.Include, path) || module.Noted(t, declared+path)
	})
	if len(foreign) > 0 {
		refusal := s.Refuse("changes are pending that no earlier task declares: "+strings.Join(foreign, ", "),
			"only the site's own changes", "apply or revert the pending changes under Datacenter > SDN")
		module.Offer(refusal, permit.List("include_pending", slices.Concat(a.Include, foreign)...))
		return nil, refusal
	}
	for earlier := range forecast.Of(t).All() {
		if path := earlier.Path().API; path != "" && isPendingKind(path) {
			pending[path], s.Forecast = "pending", "an earlier task changes SDN"
			conf.foresee(earlier)
		}
	}
	view, err := members.Recent(ctx, t, sdnGate)
	if err != nil {
		return nil, err
	}
	gate := flows.Gate{Name: sdnGate, Host: s.Node, Allowed: a.AllowClosed}.Read(ctx, t)
	summary := "apply the pending SDN changes"
	if len(pending) == 0 {
		behind := nodesBehind(ctx, s, view, conf)
		if len(behind) == 0 {
			return nil, nil
		}
		for _, node := range behind {
			pending[api.Join("/nodes", node, "sdn")] = "pending"
		}
		summary = "apply the SDN configuration on " + strings.Join(behind, ", ")
		s.Forecast = view.Coming
	}
	if err := readyForReload(ctx, s, view.Nodes, conf); err != nil {
		return nil, err
	}
	if err := s.CheckUsers(ctx, "its VNet", a.AllowInUse, conf.strands); err != nil {
		return nil, err
	}
	applied := map[string]string{}
	risk := module.RiskNone
	for path := range pending {
		applied[path] = "applied"
		if conf.objects[path]["state"] != "new" { // no traffic depends on a new object
			risk = module.RiskDisruptive
		}
	}
	c := module.Change{
		ID: "sdn/apply", Host: s.Node, Action: module.Update, Risk: risk, Predicted: s.Forecast,
		Before: pending, After: applied,
		Summary: summary + ", which reloads the network of all nodes",
		Apply:   func(ctx context.Context, t module.Target) error { return applySDN(ctx, t, s.Node, view.Nodes, conf) },
	}
	if err := gate.Check(ctx, t, view.States, forecast.AppliesSDN, c); err != nil {
		return nil, err
	}
	return []module.Change{c}, nil
}

// nodesBehind are the nodes that lack the running configuration, after a join or a failed reload. Other trouble is a finding.
func nodesBehind(ctx context.Context, s *reconcile.Session, view *members.View, conf sdnConfig) (behind []string) {
	if len(conf.objects) == 0 {
		return nil
	}
	for _, node := range view.Nodes {
		if offline.Skips(s.Target, node) {
			continue
		}
		outside := func(n pve.NodeState) bool { return n.Host == node && n.Err == nil && n.Conf == nil }
		if node != s.Node && slices.ContainsFunc(view.States, outside) {
			if conf.hasZoneOn(node) || conf.routesOn(node) {
				behind = append(behind, node)
			}
			continue
		}
		err := inspectNode(ctx, s, node, conf)
		zone, ofZone := errors.AsType[*zoneError](err)
		switch {
		case errors.Is(err, errReload):
			s.Target.Warn(node, err.Error())
			behind = append(behind, node)
		case errors.Is(err, errUnconfigured), ofZone && zone.status == "pending" && s.Target.Selected(node):
			behind = append(behind, node)
		case err != nil && view.Coming == "":
			s.Target.Output().Found(finding.Finding{Subject: "SDN", Host: node, State: finding.Failing, Text: err.Error()})
		}
	}
	return behind
}

// inspectNode returns why the running configuration is not in effect on a node.
func inspectNode(ctx context.Context, s *reconcile.Session, node string, conf sdnConfig) error {
	if !s.Target.Selected(node) {
		return zonesWork(ctx, s.Conn, node, conf)
	}
	n, err := readSDNNode(ctx, s.Target, node)
	if err != nil {
		return err
	}
	if n.unconfigured && conf.routesOn(node) {
		return errUnconfigured
	}
	if !n.frr && conf.routesOn(node) {
		n.frr = mayInstall(s.Target, node, frrPackages...) // then a reload that skipped FRR must be repeated
		if !n.frr {
			s.Target.Output().Found(finding.Finding{
				Subject: "SDN routing", Host: node, State: finding.Pending, Text: node + lacksFRR, Fix: installFRR,
			})
		}
	}
	if err := verifyNode(ctx, s.Conn, n, conf); err != nil {
		return err
	}
	if zone := conf.dhcpZone(); zone != "" && !n.dnsmasq {
		return fmt.Errorf("zone %s uses DHCP, and %s does not have the package dnsmasq", zone, node)
	}
	return nil
}

// prefetchPending lets the read of findPending travel with that of the first object of each list.
func prefetchPending(ctx context.Context, s *reconcile.Session, path string) {
	if !isPendingKind(path) || s.Target.Performing() {
		return
	}
	list := sdn + "/" + listOf(path)
	if module.Noted(s.Target, "fetched "+list) {
		return
	}
	pending := api.Get(list, pendingQuery())
	s.Prefetch(ctx, api.Get(path, nil), pending, pending) // sent once; after a refusal, findPending asks again
	var answer any
	if s.Get(ctx, list, pendingQuery(), &answer) == nil { // Get keeps it for the other tasks
		module.Note(s.Target, "fetched "+list)
	}
}

// findPending reports an SDN object that is not in the running configuration as it is declared.
func findPending(ctx context.Context, s *reconcile.Session, path string) error {
	if !isPendingKind(path) {
		return nil
	}
	conf := newSDNConfig()
	err := conf.readList(ctx, s.Get, listOf(path))
	if api.Says(err, "not implemented", "handler defined", "does not exist") { // the release lacks the list, or its VNet is gone
		return nil
	}
	if conf.pending[path] != "" {
		s.Target.Output().Found(finding.Finding{
			Subject: path, State: finding.Pending, Text: path + " is pending", Fix: "apply it with an sdn_apply task",
		})
	}
	return err
}

const (
	lacksFRR   = " does not have FRR, so the routing of its SDN controllers and fabrics stays pending"
	installFRR = "install frr-pythontools in a package task before sdn_apply"
)

var frrPackages = []string{"frr", "frr-pythontools"}

// readyForReload refuses a node that would miss the reload, or on which the reload would fail or activate a staged file.
func readyForReload(ctx context.Context, s *reconcile.Session, nodes []string, conf sdnConfig) error {
	for _, node := range nodes {
		if offline.Skips(s.Target, node) {
			return s.Refuse(node+" is offline, but its network must be reloaded too", "all nodes", offline.HowToInclude(s.Target, node))
		}
		if !s.Target.Selected(node) {
			return s.Refuse(node+" is excluded by --limit, but its network would be reloaded too", "all nodes", "run without --limit")
		}
		n, err := readSDNNode(ctx, s.Target, node)
		if err != nil {
			return err
		}
		if n.staged {
			return s.Refuse(node+" has a staged /etc/network/interfaces.new, which the reload would activate",
				"no staged network changes", "apply or revert the staged changes under the node's System > Network")
		}
		if zone := conf.dhcpZone(); zone != "" && !n.dnsmasq && !mayInstall(s.Target, node, "dnsmasq") {
			return s.Refuse(fmt.Sprintf("zone %s uses DHCP, and %s does not have the package dnsmasq: its network reload would fail", zone, node),
				"dnsmasq on all nodes, including those outside the zone",
				"install dnsmasq in an earlier package task; then stop and disable the default dnsmasq service")
		}
		mayEdit := forecast.Of(s.Target).On(node).May(forecast.Files | forecast.Rewires | forecast.Opaque)
		if !n.includes && len(conf.vnetsOn(node)) > 0 && !mayEdit {
			return s.Refuse("/etc/network/interfaces of "+node+" does not include the file with the VNets",
				"a network configuration that reads /etc/network/interfaces.d/sdn", "add the line: source /etc/network/interfaces.d/*")
		}
		if !n.frr && conf.routesOn(node) && !mayInstall(s.Target, node, frrPackages...) {
			s.Target.Warn(node, node+lacksFRR+"; "+installFRR)
		}
	}
	return nil
}

// mayInstall reports whether an earlier task may install one of some packages on a node.
func mayInstall(t module.Target, node string, names ...string) bool {
	earlier := forecast.Of(t).On(node)
	for _, packages := range forecast.Each[forecast.Packages](earlier) {
		for name := range packages {
			if slices.Contains(names, name) {
				return true
			}
		}
	}
	return earlier.May(forecast.Opaque) || earlier.Awaits(forecast.Installs)
}

// applySDN asks each node afterwards: the cluster's task succeeds even if their reloads fail or never start.
func applySDN(ctx context.Context, t module.Target, actor string, nodes []string, conf sdnConfig) error {
	before, err := readSDNNodes(ctx, t, nodes)
	if err != nil {
		return module.Untouched(err)
	}
	if err := members.Call(ctx, t, actor, api.Call{Method: http.MethodPut, Path: sdn}, nil); err != nil {
		return err
	}
	conn, err := t.Conn(ctx, actor)
	if err != nil {
		return err
	}
	return t.WaitFor(ctx, module.Condition{
		Name: "SDN is in effect on all nodes", Timeout: time.Minute,
		Check: func(ctx context.Context) error {
			after, err := readSDNNodes(ctx, t, nodes)
			if err != nil {
				return err
			}
			var problems []error
			for i, n := range after {
				if n.reload == before[i].reload {
					problems = append(problems, fmt.Errorf("%s has not reloaded its network (check: pvenode task list)", n.name))
					continue
				}
				problems = append(problems, verifyNode(ctx, conn, n, conf))
			}
			return errors.Join(problems...)
		},
	})
}

// verifyNode does not rely on the status of zones alone. Proxmox VE calls a simple zone available once its file is
// written, even if the reload has failed (pve-network, Zones/Plugin.pm, generate_status_message).
func verifyNode(ctx context.Context, conn transport.Conn, n sdnNode, conf sdnConfig) error {
	problem := cmp.Or(zonesWork(ctx, conn, n.name, conf), n.missingBridge(conf))
	return errors.Join(problem, n.failedReload(conf))
}

func zonesWork(ctx context.Context, conn transport.Conn, node string, conf sdnConfig) error {
	if !conf.hasZoneOn(node) {
		return nil
	}
	var zones []object.Values
	path := api.Join("/nodes", node, "sdn", "zones")
	if err := api.Do(ctx, conn, api.Get(path, nil), &zones); err != nil {
		return fmt.Errorf("the SDN zones of %s cannot be read: %w", node, err)
	}
	for _, z := range zones {
		if z["status"] != "available" {
			return &zoneError{zone: z["zone"], status: z["status"], node: node}
		}
	}
	return nil
}

// zoneError is a zone that is not available on a node.
type zoneError struct{ zone, status, node string }

func (e *zoneError) Error() string {
	return fmt.Sprintf("SDN zone %s has the status %q on %s (check: pvesh get %s)", e.zone, e.status, e.node,
		api.Join("/nodes", e.node, "sdn", "zones", e.zone, "content"))
}
