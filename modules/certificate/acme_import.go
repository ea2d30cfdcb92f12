package certificate

import (
	"context"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/internal/pve/object"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/reconcile"
	"github.com/zclconf/go-cty/cty"
)

// Existing implements object.Source: a task for each DNS plugin, and then one for each account with its nodes.
func (acmeModule) Existing(ctx context.Context, node string, conn transport.Conn) (tasks []object.Declared, err error) {
	s := &reconcile.Session{Node: node, Conn: conn}
	allPlugins, err := listPlugins(ctx, s)
	if err != nil {
		return nil, err
	}
	allAccounts, err := listAccounts(ctx, s)
	if err != nil {
		return nil, err
	}
	nodes, err := readCluster(ctx, conn)
	if err != nil {
		return nil, err
	}
	for _, id := range slices.Sorted(maps.Keys(allPlugins)) {
		if allPlugins[id]["type"] == "dns" {
			tasks = append(tasks, declarePlugin(id, allPlugins[id]))
		}
	}
	for _, f := range nodes {
		if name := f.acme.account; name != "" && allAccounts[name] == nil {
			allAccounts[name] = nil
		}
	}
	for _, name := range slices.Sorted(maps.Keys(allAccounts)) {
		tasks = append(tasks, declareAccount(name, allAccounts[name], nodes))
	}
	return tasks, nil
}

func declarePlugin(id string, have object.Values) object.Declared {
	fields := map[string]cty.Value{"id": cty.StringVal(id), "api": cty.StringVal(have["api"])}
	if delay, err := strconv.ParseInt(have["validation-delay"], 10, 64); err == nil {
		fields["validation_delay"] = cty.NumberIntVal(delay)
	}
	task := object.Declared{
		Name: id, IDs: []string{plugins.ID("", id)}, Args: []object.Arg{{Name: "plugin", Value: cty.ObjectVal(fields)}},
	}
	if have["data"] != "" {
		task.Notes = []string{"the data of ACME plugin " + id + " is a secret and is not imported"}
	}
	for _, name := range slices.Sorted(maps.Keys(have)) {
		if !slices.Contains([]string{"plugin", "type", "digest", "api", "validation-delay", "data"}, name) && have[name] != "" {
			task.Notes = append(task.Notes, name+" of ACME plugin "+id+" is not imported")
		}
	}
	return task
}

// declareAccount declares an account and the nodes that use it. have is nil if only they name it.
func declareAccount(name string, have object.Values, nodes map[string]files) object.Declared {
	task := object.Declared{Name: name}
	add := func(arg string, value cty.Value) { task.Args = append(task.Args, object.Arg{Name: arg, Value: value}) }
	add("account", cty.StringVal(name))
	if have != nil {
		task.IDs = []string{accounts.ID("", name)}
		add("directory", cty.StringVal(have["directory"]))
	}
	if have["contact"] != "" {
		add("contact", object.Texts(strings.Split(have["contact"], ",")))
	}
	if have["tos_url"] != "" {
		add("accept_terms", cty.True)
	}
	domains, order := map[string]cty.Value{}, have != nil
	for _, node := range slices.Sorted(maps.Keys(nodes)) {
		f := nodes[node]
		if f.acme.account != name {
			continue
		}
		domains[node], task.IDs = object.Texts(f.acme.texts()), append(task.IDs, domainsID(node))
		if why := f.whyOrder(f.acme, ""); why != "" {
			order, task.Notes = false, append(task.Notes, node+" would get a new certificate, so the task has order = false: "+why)
		}
	}
	if len(domains) > 0 {
		add("domains", cty.ObjectVal(domains))
	}
	if !order {
		add("order", cty.False)
	}
	return task
}
