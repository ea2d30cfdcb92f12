package lua

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/diag"
)

// This file declares read-only parts of the script API: var(name), host(name), the method query of hosts and guests, and
// cluster:api and cluster:backups. The arguments of each Call have been checked against Params. A method gets its receiver as args[0].

func hostByName(env Environment) Func {
	return Func{
		Name: "host", Doc: "One host of the site.",
		Params:  []Param{{Name: "name", Type: typeText + "|host", Doc: "the host's name"}},
		Returns: []Param{{Name: "host", Type: "host", Doc: "the host"}},
		Errors:  "the site has no such host, or `--limit` excludes the host from a runbook", Example: `print(host("pve1").address)`,
		Call: func(_ context.Context, args []Value) ([]Value, error) {
			name := Show(args[0])
			var known []string
			for _, h := range env.Hosts {
				if h.Name() == name {
					return []Value{hostObject{h}}, nil
				}
				known = append(known, h.Name())
			}
			if slices.ContainsFunc(env.Excluded, func(h Host) bool { return h.Name() == name }) {
				return nil, fmt.Errorf("--limit excludes %s. To include that host, start a new run with --limit %s,%[1]s", name, strings.Join(known, ","))
			}
			return nil, fmt.Errorf("the site has no host %q.%s", name, diag.DidYouMean(name, known))
		},
	}
}

// query derives the method `query` from the method run(command, options) of a host or a guest. object is the receiver in
// the documentation's example.
func query(run Func, object string) Func {
	command, runOptions := run.Params[0], run.Params[1]
	optionsExceptChanges := slices.DeleteFunc(slices.Clone(runOptions.Fields), func(p Param) bool { return p.Name == "changes" })
	onlyStdout := run.Returns[0].Fields[:1] // run returns one table, whose first field is stdout.
	return Func{
		Name: "query", Doc: "Runs a read-only command and returns its output. It is short for `run(command, {changes = false}).stdout`.",
		Params:  []Param{command, optionsParam(optionsExceptChanges...)},
		Returns: onlyStdout, Errors: run.Errors, Example: `local kernel = ` + object + `:query("uname -r")`,
		Call: func(ctx context.Context, args []Value) ([]Value, error) {
			options := args[2].(map[string]Value) // They follow the receiver and the command.
			options["changes"] = false
			returned, err := run.Call(ctx, args)
			if err != nil {
				return nil, err
			}
			result := returned[0].(map[string]Value)
			return []Value{result["stdout"]}, nil
		},
	}
}

func clusterAPI() Func {
	return Func{
		Name: "api", Doc: "Reads a path of the Proxmox VE API, as `pvesh get` does. One call that returns a list is faster than a call for each guest.",
		Params: []Param{
			{Name: "path", Type: typeText, Doc: `the path, such as "/cluster/resources"`},
			{Name: "parameters", Type: typeTable, Optional: true, Default: map[string]Value{}, Doc: "the request parameters"},
		},
		Returns: []Param{{Name: "data", Type: typeAny, Doc: "the response, of up to 16 MiB. The API usually returns booleans as 0 and 1, and Lua treats 0 as true"}},
		Errors:  "no node with quorum responds; the API refuses the request", Example: `local storages = cluster():api("/cluster/resources", {type = "storage"})`,
		Call: func(ctx context.Context, args []Value) ([]Value, error) {
			path := args[1].(string)
			if !strings.HasPrefix(path, "/") || strings.Contains(path, "?") {
				return nil, fmt.Errorf(`invalid path %q: use the form api("/cluster/resources", {type = "vm"})`, path)
			}
			given, err := parameters(args[2].(map[string]Value))
			if err != nil {
				return nil, err
			}
			return oneResult(args[0].(clusterObject).API(ctx, path, given))
		},
	}
}

// backupLister is a Cluster that has the method backups.
type backupLister interface {
	Backups(ctx context.Context, node, storage string) ([]Value, error)
}

func clusterBackups() Func {
	return Func{
		Name: "backups", Doc: "The newest usable backup of each guest on one storage. As in `pxrun status`, a backup is not usable if it is unfinished, " +
			"has failed its verification, needs a key that the storage lacks, or belongs to an earlier guest with the same ID. " +
			"[`volumes.backups()`](scripts.md#pxrunvolumes) reads all storages.",
		Params: []Param{{Name: "node", Type: typeText, Doc: "the node that lists the storage"}, {Name: "storage", Type: typeText, Doc: "the storage"}},
		Returns: []Param{{Name: "backups", Type: "table[]", Doc: "the backups", Fields: []Param{
			{Name: "guest", Type: typeNumber, Doc: "the guest's ID"},
			{Name: "time", Type: typeNumber, Doc: "the backup's time, in seconds since 1970"},
		}}},
		Errors: "the storage or the guests cannot be read", Example: `local backups = cluster():backups("pve1", "local")`,
		Call: func(ctx context.Context, args []Value) ([]Value, error) {
			lister, ok := args[0].(clusterObject).Cluster.(backupLister)
			if !ok {
				return nil, errors.ErrUnsupported
			}
			return oneResult(lister.Backups(ctx, args[1].(string), args[2].(string)))
		},
	}
}

func siteVariable(env Environment) Func {
	return Func{
		Name: "var",
		Doc: "Returns a variable of the site, like `var.NAME` in HCL. The strings in a sensitive variable are secrets. " +
			"To read a cluster's `vars`, use the `vars` of any node in that cluster.",
		Params:  []Param{{Name: "name", Type: typeText, Doc: "the name of the `variable` block"}},
		Returns: []Param{{Name: "value", Type: typeAny, Doc: "the variable's value; lists, sets, maps and objects are tables"}},
		Errors:  "there is no such variable",
		Example: `local domain = var("domain")`,
		Call: func(_ context.Context, args []Value) ([]Value, error) {
			if env.Variable == nil {
				return nil, errors.New("site variables are not available here")
			}
			return oneResult(env.Variable(args[0].(string)))
		},
	}
}
