package luatest

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/lua"
)

// Declare are the functions that only tests have, as data: docs/reference/testing.md and the annotations for editors come from it.
func Declare() *lua.API { return (&running{}).own() }

// API is everything that a test file has, for checks that run nothing.
func API() *lua.API { return (&running{}).api() }

// api is everything that a test file has.
func (r *running) api() *lua.API {
	own, all := r.own(), lua.Declare(lua.Environment{Now: r.now, Sleep: r.sleep})
	for i := range all.Funcs {
		// Where these lead is known once there is a lab.
		if f := &all.Funcs[i]; slices.Contains([]string{"hosts", "host", "cluster", "secret"}, f.Name) {
			name := f.Name
			f.Call = func(ctx context.Context, args []lua.Value) ([]lua.Value, error) {
				return call(ctx, r.environment(), name, args)
			}
		}
	}
	all.Funcs = append(all.Funcs, own.Funcs...)
	all.Classes = append(all.Classes, own.Classes...)
	return all
}

// call calls a function of the scripts' API in an environment.
func call(ctx context.Context, env lua.Environment, name string, args []lua.Value) ([]lua.Value, error) {
	for _, f := range lua.Declare(env).Funcs {
		if f.Name == name {
			return f.Call(ctx, args)
		}
	}
	return nil, fmt.Errorf("there is no function %s", name)
}

func (r *running) own() *lua.API {
	api := &lua.API{Classes: []lua.Class{labClass(), faultClass()}, Funcs: []lua.Func{
		{
			Name: "test", Doc: "Declares a test. Each test runs in its own interpreter, which reads the whole file again. The test's labs are deleted when the test finishes.",
			Params: []lua.Param{
				{Name: "name", Type: "string", Doc: "a description, such as \"a lagging replica blocks the upgrade\""},
				{Name: "fn", Type: "function", Doc: "the test's code; the test fails at the first error"},
			},
			Errors: "another test of the file has that name", Example: `test("one and one", function() expect.equal(1 + 1, 2) end)`, Call: r.add,
		},
		{
			Name: "lab", Doc: "Builds a running cluster with quorum, guests, and the storages `local`, `local-lvm` and `shared`. A lab with Ceph also has the storage `vm`.",
			Params:  []lua.Param{{Name: "options", Type: "table", Optional: true, Doc: "the lab's configuration", Fields: labOptions}},
			Returns: []lua.Param{{Name: "lab", Type: "lab", Doc: "the lab; `hosts()`, `cluster()`, `wait` and `time` refer to the most recently built lab"}},
			Errors:  "the site's files are invalid; the cluster cannot be simulated",
			Example: `local c = lab {nodes = 3, guests = {{id = 100, node = "pve1", tags = {"postgres"}, ha = true}}}`, Call: r.build,
		},
	}}
	api.Funcs = append(api.Funcs, r.expectations()...)
	return api
}

var labOptions = []lua.Param{
	{Name: "nodes", Type: "number", Optional: true, Doc: "generate a cluster `lab` with this many nodes (pve1, pve2, …) instead of using the site's cluster"},
	{Name: "site", Type: "string", Optional: true, Doc: "the site's file or folder, relative to the test's folder; default: the value of -i, or else the test's folder"},
	{Name: "snapshot", Type: "string", Optional: true, Doc: "a file from `pxrun snapshot`, relative to the test. " +
		"The lab copies the file's cluster, guests and updates. Without a site, the file also defines the hosts"},
	{Name: "vars", Type: "table", Optional: true, Doc: "variables of the site"},
	{Name: "env", Type: "table", Optional: true, Doc: "environment variables for the commands, such as the sources of secrets"},
	{Name: "fresh", Type: "boolean", Optional: true, Default: false, Doc: "start with freshly installed standalone nodes, to test runbooks that create a cluster"},
	{Name: "pve", Type: "string|number", Optional: true, Default: "9", Doc: "the version of Proxmox VE: 8, 9, or an exact version such as \"9.1.8\""},
	{Name: "ceph", Type: "boolean", Optional: true, Default: false, Doc: "add Ceph, with monitors on up to three nodes, OSDs on all nodes, and the pool `vm`"},
	{Name: "qdevice", Type: "boolean|string", Optional: true, Default: false, Doc: "add a QDevice: the name of its host, or true to generate a host"},
	{Name: "guests", Type: "list", Optional: true, Doc: "tables with `id`, `node` and settings of `pxrun lab guest add`. " +
		"Other keys: `type = \"lxc\"`, `running = false`, and `ha = true` or `ha = {group = \"a\"}`"},
	{Name: "files", Type: "table", Optional: true, Doc: "the contents of files in /etc/pve, by path: " +
		"\"ha/rules.cfg\", \"ha/groups.cfg\", \"storage.cfg\", \"datacenter.cfg\""},
	{Name: "updates", Type: "string[]", Optional: true, Doc: "the pending updates, as in `pxrun lab updates add`, " +
		"added to a snapshot's updates. Default: the next release. Use {} for no updates"},
	{Name: "seed", Type: "number", Optional: true, Default: 1.0, Doc: "the random seed for faults that set `chance`"},
}

// options reads the argument of lab. Its types have been checked.
func options(t map[string]lua.Value) (Options, error) {
	o := Options{Fresh: t["fresh"].(bool), Ceph: t["ceph"].(bool), Updates: []string{"release"}}
	o.Site, _ = t["site"].(string)
	o.Snapshot, _ = t["snapshot"].(string)
	o.Vars, _ = t["vars"].(map[string]lua.Value)
	o.PVE = fmt.Sprint(t["pve"])
	switch q := t["qdevice"].(type) {
	case string:
		o.QDevice = q
	case bool:
		if q {
			o.QDevice = "arbiter"
		}
	}
	if updates, ok := t["updates"].([]string); ok || o.Snapshot != "" { // a snapshot has updates of its own
		o.Updates = updates
	}
	var err error
	if o.Files, err = textsOf(t, "files"); err != nil {
		return o, err
	}
	if o.Env, err = textsOf(t, "env"); err != nil {
		return o, err
	}
	for i, g := range listOf(t["guests"]) {
		guest, ok := g.(map[string]lua.Value)
		if !ok {
			return o, fmt.Errorf("guests: [%d] must be a table such as {id = 100, node = \"pve1\"}", i+1)
		}
		o.Guests = append(o.Guests, guest)
	}
	if o.Seed, err = whole("seed", t["seed"], 0); err != nil {
		return o, err
	}
	if t["nodes"] == nil {
		return o, nil
	}
	if o.Site != "" || o.Snapshot != "" {
		return o, errors.New("the option \"nodes\" cannot be combined with \"site\" or \"snapshot\"")
	}
	if o.Nodes, err = whole("nodes", t["nodes"], 1); err == nil && o.Nodes > maxNodes {
		err = fmt.Errorf("nodes: %d exceeds the limit of %d", o.Nodes, maxNodes)
	}
	return o, err
}

// maxNodes is what Proxmox VE is known to bear.
const maxNodes = 32

func whole(name string, v lua.Value, least float64) (int, error) {
	n, _ := v.(float64)
	if n != math.Trunc(n) || n < least || n > math.MaxInt32 {
		return 0, fmt.Errorf("%s: %v must be a whole number, at least %v", name, v, least)
	}
	return int(n), nil
}

// textsOf is a table of texts.
func textsOf(t map[string]lua.Value, name string) (map[string]string, error) {
	texts := map[string]string{}
	for key, v := range tableOf(t[name]) {
		text, ok := v.(string)
		if !ok {
			return nil, fmt.Errorf("%s: %s must be a string", name, key)
		}
		texts[key] = text
	}
	return texts, nil
}

func tableOf(v lua.Value) map[string]lua.Value {
	t, _ := v.(map[string]lua.Value)
	return t
}

func listOf(v lua.Value) []lua.Value {
	l, _ := v.([]lua.Value)
	return l
}

// unknown is the error for a host that a lab does not have.
func unknown(name string, hosts []lua.Host) error {
	names := make([]string, len(hosts))
	for i, h := range hosts {
		names[i] = h.Name()
	}
	return fmt.Errorf("the lab has no host %q.%s", name, diag.DidYouMean(name, names))
}
