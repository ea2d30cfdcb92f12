package labsite

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/runbooks"
	"github.com/zclconf/go-cty/cty"
)

// declared is a task or one of its items, on one host unless it works on a whole cluster.
type declared struct {
	module, label, host, cluster string
	output                       string // see outputOf
	// values are its texts and numbers by the path of their argument, such as disk.storage. All elements of a list, and all
	// blocks of a type, have one path. What is known only in a run is left out.
	values map[string][]string
}

func (d declared) get(path string) string { return cmp.Or(d.values[path]...) }

// declarations evaluates the tasks of some modules, as far as that is possible without a run.
func declarations(doc *runbooks.Document, modules ...string) (all []declared) {
	for _, rb := range doc.Builds() {
		for _, kind := range modules {
			for _, task := range tasksOf(kind, rb.Steps) {
				hosts := hostsOf(task, rb)
				if task.Module.Spec().Scope == module.PerCluster {
					hosts = hosts[:min(1, len(hosts))]
				}
				for _, host := range hosts {
					for _, scope := range scopesOn(task, &rb.Site.Hosts[host]) {
						scope.Host = &rb.Site.Hosts[host]
						if args, _ := knownArguments(doc, task, scope); args != nil {
							d := declared{module: kind, label: cmp.Or(task.Label, task.Name), host: scope.Host.Name, cluster: scope.Host.Cluster}
							d.output = outputOf(task)
							all = append(all, d.with(task.Module.Args().Encode(args))...)
						}
					}
				}
			}
		}
	}
	return all
}

// with gives a task its arguments. A mapping counts as a task for each node of each of its map blocks.
// A device block counts as the option that it stands for.
func (d declared) with(args cty.Value) (all []declared) {
	d.values = flatten(args)
	if slots, names := d.values["device.slot"], d.values["device.mapping"]; len(slots) == len(names) {
		for i, slot := range slots {
			d.values["options."+slot] = []string{"mapping=" + names[i]}
		}
	}
	if len(d.values["map.node"]) == 0 {
		return []declared{d}
	}
	for _, block := range args.GetAttr("map").AsValueSlice() {
		for _, node := range flatten(block)["node"] {
			one := d
			one.values = flatten(block)
			one.values["node"] = []string{node}
			for _, key := range []string{"name", "ensure", "mdev"} {
				one.values[key] = d.values[key]
			}
			all = append(all, one)
		}
	}
	return all
}

func flatten(args cty.Value) map[string][]string {
	values := map[string][]string{}
	var walk func(at string, v cty.Value)
	walk = func(at string, v cty.Value) {
		switch v, _ = v.Unmark(); {
		case v.IsNull() || !v.IsKnown():
			values[at] = slices.Clip(values[at]) // only its name is known
		case v.Type() == cty.String:
			values[at] = append(values[at], v.AsString())
		case v.Type() == cty.Number:
			values[at] = append(values[at], v.AsBigFloat().Text('f', -1))
		case v.Type() == cty.Bool:
			values[at] = append(values[at], strconv.FormatBool(v.True()))
		case v.CanIterateElements():
			for key, element := range v.Elements() {
				if key.Type() == cty.String {
					walk(strings.TrimPrefix(at+"."+key.AsString(), "."), element)
				} else {
					walk(at, element)
				}
			}
		}
	}
	walk("", args)
	return values
}
