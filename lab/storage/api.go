package storage

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/lab/internal/lists"
	"github.com/pxrun/pxrun/lab/internal/perl"
	"github.com/pxrun/pxrun/lab/internal/pvecfg"
	"github.com/pxrun/pxrun/lab/pvetool"
)

// handle adds a route. One below /nodes/{node} is answered by the node that it names.
func (n *Node) handle(r pvetool.Route) {
	if below, ok := strings.CutPrefix(r.Path, "/nodes/{node}"); ok && n.onNode != nil {
		r.Path = below
		n.onNode(r)
		return
	}
	n.n.API().Handle(r)
}

// get adds a path that reads.
func (n *Node) get(path string, options map[string]pvetool.Option, do func(ctx context.Context, r pvetool.Request) (any, error)) {
	n.handle(pvetool.Route{Verb: "get", Path: path, Options: options, Do: do})
}

// act adds a path that changes something and answers nothing.
func (n *Node) act(verb, path string, options map[string]pvetool.Option, required []string, do func(ctx context.Context, r pvetool.Request) error) {
	n.handle(pvetool.Route{Verb: verb, Path: path, Options: options, Required: required, Do: func(ctx context.Context, r pvetool.Request) (any, error) {
		r.Options.Values = maps.Clone(r.Options.Values)
		maps.DeleteFunc(r.Options.Values, func(key, _ string) bool { _, ours := options[key]; return !ours }) // those of pvesh itself
		return nil, do(ctx, r)
	}})
}

// entryObject is an entry of storage.cfg as the API shows it.
func entryObject(c config, s pvetool.Section) pvetool.Object {
	o := pvetool.Object{"storage": s.ID, "type": s.Type, "digest": c.digest}
	for key, value := range s.Values {
		switch {
		case key == "content" || key == "nodes":
			o[key] = shuffled(value)
		case key == "priority":
			o[key] = 0
		case slices.Contains(booleans, key):
			o[key] = perl.Bool(value != "0")
		default:
			o[key] = value
		}
	}
	if pvecfg.Shared(s) {
		o["shared"] = 1
	}
	return o
}

// declareWrites gives the API the parameters of pvesm add and pvesm set. Only the program adds a storage.
func (n *Node) declareWrites() {
	types := map[string]map[string]pvetool.Option{}
	for name, k := range kinds {
		types[name] = map[string]pvetool.Option{}
		for key, o := range k.options {
			types[name][key] = pvetool.Option{Fixed: o.fixed, Secret: slices.Contains(sensitive, key)}
		}
	}
	create := createOptions()
	create["storage"], create["type"] = pvetool.Option{}, pvetool.Option{}
	update, multipath := updateOptions(), pvetool.Option{Check: func(value string) string {
		if !n.managesMultipath() {
			return "property is not defined in schema and the schema does not allow additional properties"
		}
		return flag(value)
	}}
	create["managed-multipath"], update["managed-multipath"] = multipath, multipath
	do := func(context.Context, pvetool.Request) (any, error) {
		return nil, errors.New("this call is not simulated: use pvesm")
	}
	set := func(ctx context.Context, r pvetool.Request) (any, error) {
		delete(r.Options.Values, "output-format")
		return nil, n.set(ctx, r.Proc, pvetool.Options{Positional: []string{r.Path["storage"]}, Values: r.Options.Values})
	}
	n.n.API().Handle(pvetool.Route{Verb: "create", Path: "/storage", Options: create, Types: types, Do: do})
	n.n.API().Handle(pvetool.Route{Verb: "set", Path: "/storage/{storage}", Options: update, Types: types, Do: set})
}

// indexOptions choose among the storages of a node, contentOptions among what one holds.
var (
	indexOptions = map[string]pvetool.Option{
		"storage": {}, "content": optionOf("content"), "enabled": {Kind: pvetool.Bool}, "target": {}, "format": {Kind: pvetool.Bool},
	}
	contentOptions = map[string]pvetool.Option{"content": optionOf("content"), "vmid": {Kind: pvetool.Int}}
)

// addPaths puts the paths about storages into pvesh.
func (n *Node) addPaths() {
	n.declareWrites()
	n.get("/storage", map[string]pvetool.Option{"type": {}}, func(_ context.Context, r pvetool.Request) (any, error) {
		c, out := readConfig(r.Proc.View()), []pvetool.Object{}
		for _, s := range c.entries {
			if kindName := r.Options.Values["type"]; kindName == "" || kindName == s.Type {
				out = append(out, entryObject(c, s))
			}
		}
		return out, nil
	})
	n.get("/storage/{storage}", nil, func(_ context.Context, r pvetool.Request) (any, error) {
		c := readConfig(r.Proc.View())
		s, err := c.existing(r.Path["storage"])
		return entryObject(c, s), err
	})
	n.get("/nodes/{node}/storage", indexOptions, func(ctx context.Context, r pvetool.Request) (any, error) {
		states, err := n.index(ctx, r.Proc, r.Proc.Stderr, r.Options)
		return lists.Map(states, state.object), err
	})
	n.get("/nodes/{node}/storage/{storage}/status", nil, func(ctx context.Context, r pvetool.Request) (any, error) {
		id := r.Path["storage"]
		for _, s := range n.information(ctx, r.Proc.View(), r.Proc.Stderr, "") {
			if s.ID == id {
				o := s.object()
				delete(o, "storage")
				delete(o, "used_fraction")
				return o, nil
			}
		}
		return nil, fmt.Errorf("storage '%s' does not exist", id)
	})
	n.get("/nodes/{node}/storage/{storage}/content", contentOptions, func(ctx context.Context, r pvetool.Request) (any, error) {
		items, err := n.contents(ctx, r.Proc, r.Path["storage"], r.Options.Values["content"], r.Options.Int("vmid"))
		return lists.Map(items, item.object), err
	})
}

// addReplicationPaths puts the paths about replication into pvesh.
func (n *Node) addReplicationPaths() {
	n.get("/cluster/replication", nil, func(_ context.Context, r pvetool.Request) (any, error) {
		jobs, _ := readJobs(r.Proc.View())
		slices.SortFunc(jobs, func(a, b job) int { return strings.Compare(a.id, b.id) })
		return lists.Map(jobs, job.object), nil
	})
	n.get("/cluster/replication/{id}", nil, func(_ context.Context, r pvetool.Request) (any, error) {
		return showJob(r.Proc.View(), r.Path["id"])
	})
	n.get("/nodes/{node}/replication", map[string]pvetool.Option{"guest": {Kind: pvetool.Int}}, func(_ context.Context, r pvetool.Request) (any, error) {
		out := []pvetool.Object{}
		for _, s := range n.statuses(r.Proc.View()) {
			if only := r.Options.Int("guest"); only == 0 || only == s.guest {
				out = append(out, s.object())
			}
		}
		return out, nil
	})
	create := jobOptions("id", "target", "type")
	n.act("create", "/cluster/replication", create, []string{"id", "target", "type"}, func(ctx context.Context, r pvetool.Request) error {
		values := maps.Clone(r.Options.Values)
		maps.DeleteFunc(values, func(key, _ string) bool { return key == "id" || key == "target" || key == "type" })
		return n.createJob(ctx, r.Proc, r.Options.Values["id"], r.Options.Values["target"], values)
	})
	n.act("set", "/cluster/replication/{id}", jobOptions("delete", "digest"), nil, func(ctx context.Context, r pvetool.Request) error {
		return n.updateJob(ctx, r.Proc, r.Path["id"], r.Options.Values)
	})
	n.act("delete", "/cluster/replication/{id}", map[string]pvetool.Option{"keep": {Kind: pvetool.Bool}, "force": {Kind: pvetool.Bool}}, nil, func(ctx context.Context, r pvetool.Request) error {
		return n.deleteJob(ctx, r.Proc, r.Path["id"], r.Options.Is("keep"), r.Options.Is("force"))
	})
	n.act("create", "/nodes/{node}/replication/{id}/schedule_now", nil, nil, func(_ context.Context, r pvetool.Request) error {
		return n.scheduleNow(r.Proc.View(), r.Path["id"])
	})
}

// object is a job with its state as the API shows it.
func (s status) object() pvetool.Object {
	o := s.job.object()
	o["vmtype"], o["next_sync"] = s.kind, s.next
	o["last_sync"], o["last_try"], o["fail_count"] = s.state.LastSync, s.state.LastTry, s.state.FailCount
	if s.state.Duration > 0 {
		o["duration"] = s.state.Duration
	}
	if s.state.Error != "" {
		o["error"] = s.state.Error
	}
	if s.state.PID != 0 {
		o["pid"] = s.state.PID
	}
	return o
}

// addBackupPaths puts the paths about backup jobs into pvesh.
func (n *Node) addBackupPaths() {
	n.addArchivePaths()
	n.get("/cluster/backup", nil, func(_ context.Context, r pvetool.Request) (any, error) {
		out := []pvetool.Object{}
		for _, s := range readBackupJobs(r.Proc.View()) {
			if s.Type == "vzdump" {
				o := backupJobObject(s)
				o["next-run"] = next(s.Values["schedule"], n.n.Machine().Now().Unix())
				out = append(out, o)
			}
		}
		return out, nil
	})
	n.get("/cluster/backup/{id}", nil, func(_ context.Context, r pvetool.Request) (any, error) {
		for _, s := range readBackupJobs(r.Proc.View()) {
			if s.ID == r.Path["id"] && s.Type == "vzdump" {
				return backupJobObject(s), nil
			}
		}
		return nil, pvetool.Invalid("id", "No such job '"+r.Path["id"]+"'")
	})
	n.act("create", "/cluster/backup", backupJobOptions("id"), nil, func(ctx context.Context, r pvetool.Request) error {
		return n.createBackupJob(ctx, r.Proc, r.Options.Values)
	})
	n.act("set", "/cluster/backup/{id}", backupJobOptions("delete"), nil, func(ctx context.Context, r pvetool.Request) error {
		return n.updateBackupJob(ctx, r.Proc, r.Path["id"], r.Options.Values)
	})
	n.act("delete", "/cluster/backup/{id}", nil, nil, func(ctx context.Context, r pvetool.Request) error {
		return n.deleteBackupJob(ctx, r.Proc, r.Path["id"])
	})
}

// addDatacenterPaths puts the options of the datacenter into pvesh.
func (n *Node) addDatacenterPaths() {
	n.get("/cluster/options", nil, func(_ context.Context, r pvetool.Request) (any, error) { return getDatacenter(r.Proc.View()), nil })
	n.act("set", "/cluster/options", n.datacenterOptions(), nil, func(ctx context.Context, r pvetool.Request) error {
		return n.setDatacenter(ctx, r.Proc, r.Options.Values)
	})
}
