package apiobject

import (
	"cmp"
	"context"
	_ "embed"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/finding"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/api"
	"github.com/pxrun/pxrun/internal/pve/config"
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
	sdnGate = "apply SDN"
)

type sdnArgs struct {
	Include []string `hcl:"include_pending,optional" doc:"The paths of objects whose pending changes may be applied although no earlier task declares them." example:"[\"/cluster/sdn/zones/old\"]"`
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
		Name: "sdn_apply", Summary: "Put pending SDN changes into effect on all nodes", Doc: sdnApplyDoc,
		Scope: module.PerCluster, Risk: module.RiskDisruptive, ExplicitFacts: true,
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
	pending, err := pendingSDN(ctx, s.Get)
	if err != nil {
		return nil, err
	}
	// While the plan is carried out, the engine refuses what has become pending since: these paths are the change's fields.
	foreign := slices.DeleteFunc(slices.Sorted(maps.Keys(pending)), func(path string) bool {
		return module.Performing(t) || slices.Contains(a.Include, path) || module.Noted(t, declared+path)
	})
	if len(foreign) > 0 {
		refusal := s.Refuse("changes are pending that no earlier task declares: "+strings.Join(foreign, ", "),
			"only the site's own changes", "apply or revert them under Datacenter > SDN")
		permit.Offer(refusal, permit.List("include_pending", slices.Concat(a.Include, foreign)...))
		return nil, refusal
	}
	for earlier := range forecast.Of(t).All() {
		if path := earlier.Path().API; path != "" && isPendingKind(path) {
			pending[path], s.Forecast = "pending", "an earlier task changes SDN"
		}
	}
	view, err := members.Recent(ctx, t, sdnGate)
	if err != nil {
		return nil, err
	}
	gate := flows.Gate{Name: sdnGate, Host: s.Node, Allowed: a.AllowClosed}.Read(ctx, t)
	summary := "apply the pending SDN changes"
	if len(pending) == 0 {
		behind, err := nodesBehind(ctx, s, view)
		if err != nil || len(behind) == 0 {
			return nil, err
		}
		for _, node := range behind {
			pending[api.Join("/nodes", node, "sdn")] = "pending"
		}
		summary = "bring SDN to " + strings.Join(behind, ", ")
		s.Forecast = view.Coming
	}
	if err := readyForReload(ctx, s, view.Nodes); err != nil {
		return nil, err
	}
	applied := map[string]string{}
	for path := range pending {
		applied[path] = "applied"
	}
	c := module.Change{
		ID: "sdn/apply", Host: s.Node, Action: module.Update, Risk: module.RiskDisruptive, Predicted: s.Forecast,
		Before: pending, After: applied,
		Summary: summary + ", which reloads the network of all nodes",
		Apply:   func(ctx context.Context, t module.Target) error { return applySDN(ctx, t, s.Node, view.Nodes) },
	}
	if err := gate.Check(ctx, t, view.States, forecast.AppliesSDN, c); err != nil {
		return nil, err
	}
	return []module.Change{c}, nil
}

// nodesBehind are the nodes that lack the running configuration: a join does not bring it. Other trouble is a finding.
func nodesBehind(ctx context.Context, s *reconcile.Session, view *members.View) (behind []string, _ error) {
	for _, node := range view.Nodes {
		outside := func(n pve.NodeState) bool { return n.Host == node && n.Err == nil && n.Conf == nil }
		if node != s.Node && slices.ContainsFunc(view.States, outside) {
			var zones []object.Values
			if err := s.Get(ctx, sdn+"/zones", nil, &zones); err != nil {
				return nil, err
			}
			if slices.ContainsFunc(zones, func(z object.Values) bool { return covers(z, node) }) {
				behind = append(behind, node)
			}
			continue
		}
		err := zonesWork(ctx, s.Target, s.Conn, node)
		zone, known := errors.AsType[*zoneError](err)
		switch {
		case known && zone.status == "pending" && s.Target.Selected(node):
			behind = append(behind, node)
		case err != nil && view.Coming == "":
			finding.Report(s.Target, finding.Finding{Subject: "SDN", Host: node, State: finding.Failing, Text: err.Error()})
		}
	}
	return behind, nil
}

func covers(zone object.Values, node string) bool {
	return zone["nodes"] == "" || slices.Contains(strings.Split(zone["nodes"], ","), node)
}

// pendingKinds are the collections whose changes wait for an apply, with their keys. Subnets lie below each VNet.
var pendingKinds = map[string]string{"zones": "zone", "vnets": "vnet", "controllers": "controller"}

func isPendingKind(path string) bool {
	rest, ok := strings.CutPrefix(path, sdn+"/")
	kind, _, _ := strings.Cut(rest, "/")
	return ok && (pendingKinds[kind] != "" || slices.Contains([]string{"fabrics", "prefix-lists", "route-maps"}, kind)) &&
		!strings.Contains(rest, "/firewall/")
}

// findPending reports a zone, VNet, subnet or controller that is not in the running configuration as it is declared.
func findPending(ctx context.Context, s *reconcile.Session, path string) error {
	if kind, _, _ := strings.Cut(strings.TrimPrefix(path, sdn+"/"), "/"); !isPendingKind(path) || pendingKinds[kind] == "" {
		return nil
	}
	pending, err := pendingSDN(ctx, s.Get)
	if pending[path] != "" {
		finding.Report(s.Target, finding.Finding{
			Subject: path, State: finding.Pending, Text: path + " is pending", Fix: "an sdn_apply task puts it into effect",
		})
	}
	return err
}

// pendingSDN finds the paths of the objects that differ from the running configuration.
func pendingSDN(ctx context.Context, get func(context.Context, string, url.Values, any) error) (map[string]string, error) {
	pending, query := map[string]string{}, url.Values{"pending": {"1"}}
	note := func(list []object.Values, path func(object.Values) string) {
		for _, o := range list {
			if o["state"] != "" {
				pending[path(o)] = "pending"
			}
		}
	}
	for _, kind := range slices.Sorted(maps.Keys(pendingKinds)) {
		var list []object.Values
		if err := get(ctx, sdn+"/"+kind, query, &list); err != nil {
			return nil, err
		}
		note(list, func(o object.Values) string { return sdn + "/" + kind + "/" + o[pendingKinds[kind]] })
		for _, vnet := range list {
			if kind != "vnets" || vnet["state"] == "deleted" {
				continue
			}
			var subnets []object.Values
			below := sdn + "/vnets/" + vnet["vnet"] + "/subnets"
			if err := get(ctx, below, query, &subnets); err != nil {
				return nil, err
			}
			note(subnets, func(o object.Values) string { return below + "/" + o["subnet"] })
		}
	}
	var fabrics struct{ Fabrics, Nodes []object.Values }
	var lists, entries []object.Values
	for path, into := range map[string]any{"/fabrics/all": &fabrics, "/prefix-lists": &lists, "/route-maps/entries": &entries} {
		if err := get(ctx, sdn+path, query, into); err != nil && !api.Says(err, "not implemented", "handler defined") {
			return nil, err // fabrics came with Proxmox VE 9, the others with 9.2
		}
	}
	field := func(o object.Values, name string) string { // a new object may have it among its pending values only
		return cmp.Or(o[name], config.ParseProperties(o["pending"], "")[name])
	}
	note(lists, func(o object.Values) string { return sdn + "/prefix-lists/" + field(o, "id") })
	note(entries, func(o object.Values) string {
		return sdn + "/route-maps/entries/" + field(o, "route-map-id") + "/entry/" + field(o, "order")
	})
	note(fabrics.Fabrics, func(o object.Values) string { return sdn + "/fabrics/fabric/" + o["id"] })
	note(fabrics.Nodes, func(o object.Values) string { return sdn + "/fabrics/node/" + o["fabric_id"] + "/" + o["node_id"] })
	return pending, nil
}

// readyForReload refuses a node that would miss the reload, or on which it would activate a staged network file.
func readyForReload(ctx context.Context, s *reconcile.Session, nodes []string) error {
	for _, node := range nodes {
		if !s.Target.Selected(node) {
			return s.Refuse(node+" is left out by --limit, and its network would be reloaded too", "all nodes", "run without --limit")
		}
		r, err := members.Try(ctx, s.Target, node, transport.Command{Argv: []string{"test", "-e", "/etc/network/interfaces.new"}})
		if err != nil {
			return err
		}
		if r.Exit == 0 {
			return s.Refuse(node+" has a staged /etc/network/interfaces.new, which the reload would activate",
				"no staged network changes", "apply or revert them under the node's System > Network")
		}
	}
	return nil
}

// applySDN asks each node afterwards: the task ends well even if their reloads fail.
func applySDN(ctx context.Context, t module.Target, actor string, nodes []string) error {
	if err := members.Call(ctx, t, actor, api.Call{Method: http.MethodPut, Path: sdn}, nil); err != nil {
		return err
	}
	conn, err := t.Conn(ctx, actor)
	if err != nil {
		return err
	}
	return t.WaitFor(ctx, module.Condition{
		Name: "the SDN zones work on all nodes", Timeout: time.Minute,
		Check: func(ctx context.Context) error {
			var problems []error
			for _, node := range nodes {
				problems = append(problems, zonesWork(ctx, t, conn, node))
			}
			return errors.Join(problems...)
		},
	})
}

func zonesWork(ctx context.Context, t module.Target, conn transport.Conn, node string) error {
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
	return vnetsExist(ctx, t, conn, node, zones)
}

// zoneError is a zone that is not available on a node.
type zoneError struct{ zone, status, node string }

func (e *zoneError) Error() string {
	return fmt.Sprintf("SDN zone %s has the status %q on %s (look: pvesh get %s)", e.zone, e.status, e.node,
		api.Join("/nodes", e.node, "sdn", "zones", e.zone, "content"))
}
