package ceph

import (
	"cmp"
	"context"
	_ "embed"
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/pve/ceph"
	"github.com/pxrun/pxrun/internal/pve/object"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/members"
	"github.com/pxrun/pxrun/modules/internal/reconcile"
)

//go:embed ceph_mgr_module.md
var mgrModuleDoc string

type mgrModuleArgs struct {
	Name   string `hcl:"name,optional" pve:"name,key" doc:"The module's name (default: the task's name)."`
	Ensure string `hcl:"ensure,optional" default:"present" oneof:"present absent" doc:"Whether the module is enabled."`
}

// Traits implements traits.Declarer.
func (mgrModuleArgs) Traits() traits.Traits {
	return traits.Traits{
		Topic:     traits.Ceph,
		Rank:      12,
		Effects:   forecast.Ceph,
		DependsOn: append(setup(), "package"),
		Part:      traits.BeforeRestore,
	}
}

// ValidateTask checks the name.
func (a mgrModuleArgs) ValidateTask(task string) error {
	if name := cmp.Or(a.Name, task); !mgrModuleName.MatchString(name) {
		return fmt.Errorf("%q is not a valid module name. The command ceph mgr module ls lists the modules", name)
	}
	return nil
}

// moduleList is the answer of ceph mgr module ls.
type moduleList struct {
	Always   []string `json:"always_on_modules"`
	Forced   []string `json:"force_disabled_modules"`
	Enabled  []string `json:"enabled_modules"`
	Disabled []struct {
		Name  string
		Error string `json:"error_string"`
	} `json:"disabled_modules"`
}

func readModules(ctx context.Context, s *reconcile.Session) (moduleList, error) {
	return module.Remember(s.Target, "ceph modules", module.UntilWrite, func() (list moduleList, err error) {
		err = askJSON(ctx, s, &list, ceph.Ask("", "mgr module ls"))
		return list, err
	})
}

// mgrModules are the modules that are on.
var mgrModules = &reconcile.Collection{
	Name: "ceph_mgr_module", Noun: "manager module", Path: "/ceph/mgr/modules", Key: "name",
	List: func(ctx context.Context, s *reconcile.Session) (object.Objects, error) {
		list, err := readModules(ctx, s)
		all := object.Objects{}
		for _, name := range slices.Concat(list.Always, list.Enabled) {
			if !slices.Contains(list.Forced, name) {
				all[name] = object.Values{}
			}
		}
		return all, err
	},
}

var onByDefault = []string{"iostat", "nfs", "restful"}

func cephMgrModule() module.Module {
	spec := module.Spec{Summary: "Enable or disable a module of Ceph's managers", Doc: mgrModuleDoc}
	return defineKind(spec, func(w *world) reconcile.Kind[mgrModuleArgs] {
		return reconcile.Kind[mgrModuleArgs]{
			Collection: mgrModules, Check: w.checkModule,
			Write: func(ctx context.Context, s *reconcile.Session, step reconcile.Step) error {
				if step.Want.Absent {
					return tell(ctx, s.Target, s.Node, "mgr", "module", "disable", step.Want.Key)
				}
				return w.enableModule(ctx, s.Target, step.Want.Key)
			},
			Describe: func(_ mgrModuleArgs, step reconcile.Step, c *module.Change) {
				verb := map[bool]string{false: "enable", true: "disable"}[step.Want.Absent]
				c.Summary = verb + " manager module " + step.Want.Key + "; the managers restart"
			},
			Review: func(_ context.Context, s *reconcile.Session, a mgrModuleArgs, changes []module.Change) ([]module.Change, error) {
				switch name := cmp.Or(a.Name, s.Target.Task()); {
				case w.Answers:
				case slices.Contains(alwaysOn, name):
					return nil, nil
				case a.Ensure == "absent" && len(changes) == 0: // a new Ceph may have it
					changes = append(changes, module.Change{
						ID: mgrModules.ID("", name), Host: s.Node, Action: module.Delete, Summary: "disable manager module " + name,
						Apply: func(context.Context, module.Target) error { return nil }, // a forecast is planned again
					})
				}
				return changes, nil
			},
			Import: func(_ *reconcile.Session, _ object.Objects, usual []object.Declared) []object.Declared {
				return slices.DeleteFunc(usual, func(d object.Declared) bool { return slices.Contains(slices.Concat(alwaysOn, onByDefault), d.Name) })
			},
		}
	})
}

func (w *world) managerHosts() []string {
	return slices.DeleteFunc(slices.Clone(w.nodes), func(host string) bool { _, there := w.daemonOn(host, "mgr"); return !there })
}

func (w *world) checkModule(ctx context.Context, s *reconcile.Session, _ mgrModuleArgs, step reconcile.Step) error {
	name := step.Want.Key
	list, err := readModules(ctx, s)
	switch always := slices.Contains(list.Always, name) || !w.Answers && slices.Contains(alwaysOn, name); {
	case err != nil:
		return err
	case always && step.Want.Absent && !slices.Contains(list.Forced, name):
		return s.Refuse("the module is always on", "a module that can be disabled", "if a setting can turn the module off, change that setting with a ceph_config task")
	case always || step.Action != module.Create:
		return nil
	}
	var known, lacking []string
	saw, fix := "", "install the module's dependencies with an earlier package task, and restart the managers"
	for _, m := range list.Disabled {
		if known = append(known, m.Name); m.Name == name && m.Error != "" {
			saw = "the module cannot run: " + m.Error
		}
	}
	for _, host := range w.managerHosts() {
		r, err := members.Exec(ctx, s.Target, host, transport.Command{Script: `[ -d "$1" ] || echo no`, Argv: []string{"/usr/share/ceph/mgr/" + name}})
		if err != nil {
			return err
		} else if len(r.Stdout) > 0 {
			lacking = append(lacking, host)
		}
	}
	if lacking != nil {
		saw = "the module is not installed on " + strings.Join(lacking, ", ") + "." + diag.DidYouMean(name, lists.Without(known, name))
		fix = "correct the name, or install ceph-mgr-" + strings.ReplaceAll(name, "_", "-") + " on each node with a manager (use an earlier package task)"
	}
	if s.Forecast = forecast.Of(s.Target).MayBring(forecast.Installs, "the module "+name); saw == "" || s.Forecast != "" {
		return nil
	}
	return s.Refuse(saw, "a module that all managers can run", fix)
}

// enableModule restarts the managers if they do not know the module: they look for modules only when they start.
func (w *world) enableModule(ctx context.Context, t module.Target, name string) error {
	enable := func(ctx context.Context) error { return tell(ctx, t, w.actor(), "mgr", "module", "enable", name) }
	if err := enable(ctx); err == nil || !strings.Contains(err.Error(), "do not support module") {
		return err
	}
	for _, host := range w.managerHosts() {
		id, _ := w.daemonOn(host, "mgr")
		if err := run(ctx, t, host, "systemctl", "try-restart", "ceph-mgr@"+id+".service"); err != nil {
			return err
		}
	}
	return t.WaitFor(ctx, module.Condition{Name: "the managers accept the module " + name, Timeout: 2 * quickTimeout, Check: enable})
}
