package guest

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"strings"
	"sync"

	"github.com/pxrun/pxrun/lab/internal/perl"
	"github.com/pxrun/pxrun/lab/pvetool"
)

// addPaths puts the guests' paths into pvesh.
func (h *Host) addPaths() {
	handle := func(verb, path string, options map[string]pvetool.Option, do func(ctx context.Context, r pvetool.Request) (any, error)) {
		h.node.API().Handle(pvetool.Route{Verb: verb, Path: "/nodes/{node}" + path, Options: options, Do: h.proxied(verb, do)})
	}
	for _, k := range []*kind{vm, ct} {
		handle("get", "/"+k.api, map[string]pvetool.Option{"full": flag}, func(_ context.Context, r pvetool.Request) (any, error) { return h.apiList(r, k), nil })
		handle("get", "/"+k.api+"/{vmid}/status/current", nil, func(_ context.Context, r pvetool.Request) (any, error) { return h.apiStatus(r, k) })
		handle("get", "/"+k.api+"/{vmid}/feature", map[string]pvetool.Option{"feature": text}, func(_ context.Context, r pvetool.Request) (any, error) { return h.apiFeature(r, k) })
		if k == vm || h.node.Release().Major() >= 9 { // containers have it since 9
			handle("get", "/"+k.api+"/{vmid}/migrate", map[string]pvetool.Option{"target": text}, func(_ context.Context, r pvetool.Request) (any, error) { return h.preconditions(r, k) })
		}
		h.addCommands(k)
		h.addReads(k)
	}
	handle("get", "/capabilities/qemu/cpu", nil, h.apiCPUTypes)
	handle("get", "/capabilities/qemu/machines", nil, h.apiMachines)
	handle("create", "/startall", map[string]pvetool.Option{"force": flag, "vms": text}, h.apiStartAll)
	handle("create", "/stopall", map[string]pvetool.Option{"timeout": num, "force-stop": flag, "max-workers": num, "vms": text}, h.apiStopAll)
	handle("create", "/migrateall", map[string]pvetool.Option{"target": text, "max-workers": num, "maxworkers": num, "vms": text, "with-local-disks": flag}, h.migrateAll)
	h.node.API().Handle(pvetool.Route{Verb: "get", Path: "/cluster/resources", Options: map[string]pvetool.Option{"type": {Check: pvetool.OneOf("vm", "storage", "node", "sdn")}}, Do: h.apiResources})
}

// proxied lets the path of another node be answered there: pvesh asks it over SSH (reference §1.6).
func (h *Host) proxied(verb string, do func(ctx context.Context, r pvetool.Request) (any, error)) func(ctx context.Context, r pvetool.Request) (any, error) {
	return func(ctx context.Context, r pvetool.Request) (any, error) {
		name := r.Path["node"]
		if name == h.name || name == "localhost" {
			return do(ctx, r)
		}
		other := h.w.Host(name)
		if other == nil {
			return nil, fmt.Errorf("proxy handler failed: no such cluster node '%s'", name)
		}
		argv := []string{
			"/usr/bin/ssh", "-e", "none", "-o", "BatchMode=yes", "-o", "HostKeyAlias=" + name, "-o", "UserKnownHostsFile=/etc/pve/nodes/" + name + "/ssh_known_hosts",
			"-o", "GlobalKnownHostsFile=none", "root@" + other.node.Address().String(), "--", "pvesh", verb,
		}
		argv = append(append(argv, r.Proc.Args()[1:]...), "--noproxy", "--output-format", "json")
		var out, errs bytes.Buffer
		if code := pvetool.Run(ctx, r.Proc, &out, &errs, argv...); code != 0 {
			return nil, fmt.Errorf("proxy handler failed: %s", pvetool.OneLine(errs.String()))
		}
		if out.Len() == 0 {
			return nil, nil //nolint:nilnil // no answer prints nothing
		}
		var body any
		if json.Unmarshal(out.Bytes(), &body) != nil {
			return out.String(), nil // what the other printed first breaks it
		}
		return body, nil
	}
}

// commandRoutes are the paths that do what a subcommand does. The words after a command's ID are required parameters.
var commandRoutes = sync.OnceValue(func() map[*kind][]commandRoute {
	routes := map[*kind][]commandRoute{}
	for k, table := range commandTables() {
		add := func(verb, path string, cmd command) {
			r := commandRoute{cmd: cmd, Route: pvetool.Route{Verb: verb, Path: "/" + k.api + path, Options: options{}, Required: cmd.positional[1:]}}
			if path == "" {
				r.Required = cmd.positional
			}
			maps.Copy(r.Options, cmd.options)
			for _, name := range r.Required {
				r.Options[name] = text
			}
			routes[k] = append(routes[k], r)
		}
		add("create", "", table["create"])
		add("delete", "/{vmid}", table["destroy"])
		add("set", "/{vmid}/config", table["set"])
		add("set", "/{vmid}/resize", table["resize"])
		for _, name := range []string{"migrate", "clone", "template", "status/start", "status/stop", "status/shutdown", "status/reboot"} {
			add("create", "/{vmid}/"+name, table[strings.TrimPrefix(name, "status/")])
		}
		if k == vm {
			add("create", "/{vmid}/config", command{positional: []string{"vmid"}, options: table["set"].options, do: setInTask})
			add("set", "/{vmid}/unlink", table["unlink"])
			add("set", "/{vmid}/cloudinit", table["cloudinit update"])
			add("create", "/{vmid}/move_disk", table["move-disk"])
		} else {
			add("create", "/{vmid}/move_volume", table["move-volume"])
		}
	}
	return routes
})

type commandRoute struct {
	pvetool.Route
	cmd command
}

// addCommands adds them. A task's log comes first, then its ID; the exit status is 0 whatever happened in it.
func (h *Host) addCommands(k *kind) {
	for _, route := range commandRoutes()[k] {
		route.Do = func(ctx context.Context, r pvetool.Request) (any, error) {
			id, err := parseID(cmp.Or(r.Path["vmid"], r.Options.Values["vmid"]))
			if err != nil {
				return nil, invalid("vmid", err.Error())
			}
			c := &call{actor: h.byProgram(r.Proc), k: k, id: id, o: r.Options, p: r.Proc}
			for _, name := range route.cmd.positional[1:] {
				c.args = append(c.args, r.Options.Values[name])
			}
			if code := route.cmd.do(ctx, c); ctx.Err() != nil || code == pvetool.ExitKilled {
				return nil, pvetool.ErrKilled
			}
			if c.upid == "" {
				return nil, c.refusal
			}
			return c.upid, nil
		}
		h.HandleOnNode(route.Route)
	}
}

// addReads adds the paths that answer from a guest's config.
func (h *Host) addReads(k *kind) {
	add := func(verb, path string, known options, answer func(id int, conf *Config, o pvetool.Options) (any, error)) {
		h.HandleOnNode(pvetool.Route{Verb: verb, Path: "/" + k.api + "/{vmid}/" + path, Options: known, Do: func(_ context.Context, r pvetool.Request) (any, error) {
			id, conf, err := h.guestOf(r, k)
			if err != nil {
				return nil, err
			}
			return answer(id, conf, r.Options)
		}})
	}
	add("get", "config", options{"current": flag}, func(_ int, conf *Config, o pvetool.Options) (any, error) { return conf.object(k, o.Is("current")), nil })
	add("get", "pending", nil, func(_ int, conf *Config, _ pvetool.Options) (any, error) { return conf.pendingRows(k), nil })
	if k == ct {
		add("get", "interfaces", nil, func(id int, conf *Config, _ pvetool.Options) (any, error) {
			if !h.runs(id) {
				return json.RawMessage("null"), nil
			}
			return h.interfaces(ct, id, conf), nil
		})
		return
	}
	add("get", "cloudinit", nil, func(_ int, conf *Config, _ pvetool.Options) (any, error) { return conf.cloudRows(), nil })
	add("create", "agent/ping", nil, func(id int, conf *Config, _ pvetool.Options) (any, error) {
		return pvetool.Object{"result": pvetool.Object{}}, h.agentAnswers(id, conf)
	})
	add("get", "agent/network-get-interfaces", nil, func(id int, conf *Config, _ pvetool.Options) (any, error) {
		return pvetool.Object{"result": h.interfaces(vm, id, conf)}, h.agentAnswers(id, conf)
	})
}

func (h *Host) apiList(r pvetool.Request, k *kind) any {
	a := h.byProgram(r.Proc)
	out := []pvetool.Object{}
	for _, id := range a.ids(k, h.name) {
		if conf, err := a.load(k, id); err == nil {
			o := h.summary(k, id, conf)
			if !r.Options.Is("full") {
				delete(o, "running-machine")
			}
			out = append(out, o)
		}
	}
	return out
}

// guestOf finds the guest of a path.
func (h *Host) guestOf(r pvetool.Request, k *kind) (int, *Config, error) {
	id, err := parseID(r.Path["vmid"])
	if err != nil {
		return 0, nil, pvetool.Invalid("vmid", err.Error())
	}
	conf, err := h.byProgram(r.Proc).load(k, id)
	return id, conf, err
}

func (h *Host) apiStatus(r pvetool.Request, k *kind) (any, error) {
	id, conf, err := h.guestOf(r, k)
	if err != nil {
		return nil, err
	}
	o := h.summary(k, id, conf)
	o["ha"] = pvetool.Object{"managed": perl.Bool(h.byProgram(r.Proc).managed(k, id))}
	return o, nil
}

// object is a config as the API gives it.
func (c *Config) object(k *kind, current bool) pvetool.Object {
	values := c.merged()
	if current {
		values = c.Values
	}
	o := k.shown(values)
	if o["digest"] = c.digest(); len(c.Description) > 0 {
		o["description"] = c.description(k)
	}
	return o
}
