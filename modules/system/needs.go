package system

import (
	"context"
	"path"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/apt"
	"github.com/pxrun/pxrun/modules/internal/forecast"
)

// mayBring is the reason for a forecast if an earlier task may create what is missing on the host, and else "".
func mayBring(t module.Target, missing string) string {
	earlier := forecast.BesidesFiles(t).On(t.Host().Name)
	if earlier.Awaits(forecast.Opaque|forecast.Installs|forecast.Files|forecast.Devices) ||
		earlier.Some(func(c forecast.Change) bool { return mayCreate(c, missing) }) {
		return "an earlier task may create " + missing
	}
	return ""
}

// mayBringFolder reports whether an earlier task may create a folder. The folder may be on a file system that hosts
// share, so the tasks of all hosts count.
func mayBringFolder(t module.Target, folder string) bool {
	return mayBring(t, folder) != "" || forecast.Of(t).Some(func(c forecast.Change) bool {
		if c.Action == module.Update && c.Path().Exact { // its path exists already
			return false
		}
		return mayCreate(c, folder) || (c.Action != module.Delete && strings.Contains(c.Path().File, folder+"/"))
	})
}

// awaitsFolder is the reason for a forecast if the directory of the file is missing, so that an earlier task must create it.
func (a fileArgs) awaitsFolder(t module.Target, have state) string {
	if !have.noFolder || a.Parents || have.unmounted != "" || t.Situation().Comparing {
		return ""
	}
	return "an earlier task may create " + path.Dir(path.Clean(a.Path))
}

// mayCreate reports whether a change may create something unseen. What an edit leaves is known.
func mayCreate(c forecast.Change, missing string) bool {
	if _, known := forecast.Value[edit](c); known {
		return false
	}
	ofPath := c.Does(forecast.Files | forecast.CallsAPI)
	// The API keeps its objects in /etc/pve, and storages and the settings of a node elsewhere too.
	byAPI := c.Does(forecast.CallsAPI) && (onPmxcfs(missing) || c.Brings(forecast.Need{Thing: forecast.Setup}))
	return !ofPath || byAPI || c.Brings(forecast.Need{Thing: traits.Path, Name: missing})
}

// mayBringName is mayBring for a user or a group. A service may bring one from a directory server.
func mayBringName(t module.Target, more forecast.Effect, noun, name string) string {
	host, what := t.Host().Name, "the "+noun+" "+name
	earlier := forecast.BesidesFiles(t).On(host)
	for c := range forecast.Touching(t, "/etc/passwd", "/etc/group") {
		if c.Brings(forecast.Need{Thing: forecast.Account}) {
			return "an earlier task may create " + what
		}
	}
	if earlier.AwaitsKind("account") || earlier.Some(func(c forecast.Change) bool {
		made, _ := forecast.Value[account](c)
		group, _ := forecast.Value[newGroup](c)
		named := string(made) == name || string(group) == name
		return named && c.Action != module.Delete
	}) {
		return "an earlier task may create " + what
	}
	return earlier.MayBring(more|forecast.Installs, what)
}

// mayAppear is the reason for a forecast if an earlier task may put something at a path where nothing is.
func (a fileArgs) mayAppear(t module.Target, have state) string {
	if have.kind != "absent" || t.Situation().Comparing {
		return ""
	}
	earlier := forecast.BesidesFiles(t).On(t.Host().Name)
	for _, name := range forecast.Each[account](earlier) {
		if strings.HasPrefix(a.Path+"/", accountArgs{Name: string(name)}.usualHome()+"/") {
			return "an earlier task may create " + a.Path
		}
	}
	for _, home := range forecast.Each[forecast.Home](earlier) {
		if isBelow(a.Path+"/", string(home)) {
			return "an earlier task may create " + a.Path
		}
	}
	return earlier.MayBring(forecast.Installs, a.Path)
}

// checkNeeds refuses a folder, an owner or a group that is missing and that no earlier task can bring.
func (a fileArgs) checkNeeds(ctx context.Context, t module.Target, have state, todo fileWork) error {
	if t.Situation().Comparing || todo.nothing() || todo.action == module.Delete {
		return nil
	}
	r := &module.Refusal{Host: t.Host().Name, Gate: todo.summary(a), Fix: "correct the name, or create it with an earlier task"}
	folder := path.Dir(path.Clean(a.Path))
	if have.noFolder && !a.Parents && have.unmounted == "" && !mayBringFolder(t, folder) {
		r.Saw = "the directory " + folder + " does not exist"
		module.Offer(r, permit.Set("parents", true))
		return r
	}
	if have.ownersChecked {
		return nil
	}
	for _, n := range []struct{ noun, database, name string }{{"user", "passwd", a.Owner}, {"group", "group", a.Group}} {
		if n.name == "root" || numeric(n.name) || !todo.replace && !todo.owner ||
			mayBringName(t, forecast.Services, n.noun, n.name) != "" {
			continue
		}
		found, err := lookAll(ctx, t, []transport.Command{{Argv: []string{"getent", n.database, n.name}}})
		if err != nil {
			return err
		}
		if found[0].Exit == 2 { // getent's status for an unknown name
			r.Saw, r.Look = "the "+n.noun+" "+n.name+" does not exist", "getent "+n.database
			return r
		}
	}
	return nil
}

// planTool installs the package of a program that a task needs, unless it is there or an earlier task installs it.
func planTool(ctx context.Context, t module.Target, name string, there bool) ([]module.Change, error) {
	if there || forecast.Of(t).On(t.Host().Name).Some(func(c forecast.Change) bool {
		packages, _ := forecast.Value[forecast.Packages](c)
		_, coming := packages[name]
		return coming
	}) {
		return nil, nil
	}
	return apt.Plan(ctx, t, t.Host().Name, apt.Request{Names: []string{name}, State: apt.Present, UpdateCache: true})
}
