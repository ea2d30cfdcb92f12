package ceph

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/schema"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/pve/object"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/inventory"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/reconcile"
)

//go:embed ceph_mgr.md
var mgrDoc string

type mgrArgs struct {
	Nodes   inventory.Refs `hcl:"nodes,optional" doc:"The nodes (default: the task's hosts)." example:"cluster.lab.nodes"`
	Modules []string       `hcl:"modules,optional" doc:"Modules to enable, which restarts the managers." example:"[\"prometheus\"]"`
	Ensure  string         `hcl:"ensure,optional" default:"present" oneof:"present absent" doc:"Whether the managers should exist."`
}

// Traits implements traits.Declarer.
func (mgrArgs) Traits() traits.Traits {
	return traits.Traits{
		Topic:     traits.Ceph,
		Rank:      4,
		Effects:   forecast.Ceph,
		DependsOn: setup(),
		Part:      traits.BeforeRestore,
	}
}

var (
	mgrModuleName = lazy.Compile(`^[a-z][a-z0-9_]*$`)
	alwaysOn      = strings.Fields("balancer crash devicehealth orchestrator pg_autoscaler progress rbd_support status telemetry volumes")
)

// Validate checks the modules.
func (a mgrArgs) Validate() error {
	for _, name := range a.Modules {
		switch {
		case a.Ensure == "absent":
			return schema.At("modules", errors.New(`the argument "modules" cannot be used with ensure = "absent"`))
		case !mgrModuleName.MatchString(name):
			return schema.At("modules", fmt.Errorf("%q is not a valid module name. The command ceph mgr module ls lists the modules", name))
		case slices.Contains(alwaysOn, name):
			return schema.At("modules", fmt.Errorf("%s is always on. Remove it from the argument \"modules\"", name))
		}
	}
	return nil
}

func cephMgr() module.Module {
	m := module.Define(module.Spec{
		Name: "ceph_mgr", Summary: "Create Ceph managers", Doc: mgrDoc, Scope: module.PerCluster,
	}, onWorld(func(ctx context.Context, t module.Target, w *world, args mgrArgs) ([]module.Change, error) {
		for _, name := range args.Modules {
			module.Claim(t, mgrModules.Path+"/"+name, mgrModules.Noun+" "+name).Ensure("present")
		}
		hosts := inRun(t, args.Nodes)
		claimDaemons(t, "mgr", args.Ensure, hosts...)
		if args.Ensure == "absent" {
			return w.done(t, w.withoutManagers(args.Nodes, hosts))
		}
		return w.done(t, append(w.managers(hosts), w.managerModules(args.Modules)...))
	}))
	declares := func(a mgrArgs, _ string) (ids []string) {
		for _, name := range a.Modules {
			ids = append(ids, mgrModules.ID("", name))
		}
		return ids
	}
	return reconcile.Listed(m, declares, func(context.Context, string, transport.Conn) (object.Declared, error) {
		return object.Declared{}, nil
	})
}

func (w *world) managers(hosts []string) []module.Change {
	first := w.will.firstMon
	if len(w.Conf.Daemons("mon")) > 0 {
		first = "" // the first monitor brought its manager along long ago
	}
	return w.daemons("mgr", hosts, func(host string) bool { return w.will.mgrs[host] || host == first })
}

// managerModules plans to enable modules.
func (w *world) managerModules(names []string) (changes []module.Change) {
	if len(names) == 0 || !w.answers("enable manager modules") {
		return nil
	}
	actor := w.actor()
	for _, name := range lists.SortedSet(names) {
		if w.Answers && slices.Contains(w.Status.Mgr.Modules, name) {
			continue
		}
		changes = append(changes, module.Change{
			ID: actor + "/ceph-mgr-module/" + name, Host: actor, Action: module.Update, Summary: "enable the manager's module " + name,
			Apply: func(ctx context.Context, t module.Target) error { return w.enableModule(ctx, t, name) },
		})
	}
	return changes
}

// withoutManagers plans to take managers away, but never the last.
func (w *world) withoutManagers(named inventory.Refs, hosts []string) []module.Change {
	const gate = "remove managers"
	if len(named) == 0 {
		w.refuse("", gate, "no nodes are specified", "the nodes whose managers should be removed", "", "set nodes = [...]")
		return nil
	}
	if !w.answers(gate) {
		return nil
	}
	left := 0
	for _, host := range w.nodes {
		if id, there := w.daemonOn(host, "mgr"); there {
			if d, _ := w.local[host].Daemon("mgr", id); d.Unit.Running() {
				left++
			}
		}
	}
	var changes []module.Change
	for _, host := range hosts {
		id, there := w.daemonOn(host, "mgr")
		if !there || !w.need(host, gate) {
			continue
		}
		if d, _ := w.local[host].Daemon("mgr", id); d.Unit.Running() {
			left--
		}
		if left < 1 {
			w.refuse(host, gate, "no running manager would remain", "at least one running manager", "ceph -s", "create a manager on another node first")
			continue
		}
		changes = append(changes, module.Change{
			ID: host + "/" + kindMgr, Host: host, Action: module.Delete, Risk: module.RiskDestructive, Summary: "remove manager " + id,
			AboutHost: true,
			Before:    map[string]any{"manager": id}, Apply: func(ctx context.Context, t module.Target) error { return removeDaemon(ctx, t, host, "mgr", id) },
		})
	}
	return changes
}
