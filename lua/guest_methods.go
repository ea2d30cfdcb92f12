package lua

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
)

// This file declares the methods that scripts call on a guest, such as g:start(). Each Func has the method's
// documentation, its parameters, and a Call that delegates to the interface Guest. Call gets the guest as args[0],
// followed by arguments that have already been checked against Params, so its type assertions cannot fail.

const guestUnreadable = "the guest no longer exists, or its node cannot be read"

var errGuestMethod = errors.New("this guest method is not supported here")

func guestOf(args []Value) Guest { return args[0].(guestObject).Guest }

func guestClass() Class {
	c := Class{
		Name: typeGuest, Doc: "A virtual machine or container: a table of these fields, with methods. " +
			"Each method finds the guest on its current node, and updates the fields. " +
			"A method that changes the guest verifies the result, and does nothing if the guest is already in that state. " +
			"Gates cannot call these methods. With `--check`, pxrun only lists the changes.",
		Methods: append([]Func{guestRun(), query(guestRun(), `cluster():guest(100)`), guestConfig(), guestSnapshots(), guestCanSnapshot()}, guestChanges()...),
	}
	for _, p := range guestFields {
		c.Fields = append(c.Fields, Field{Param: p})
	}
	c.Fields = append(c.Fields, Field{Param: Param{Name: "host", Type: "host", Doc: "the guest's node as a host; " +
		"nil if the node is not in the site or `--limit` excludes it from a runbook. `pairs` and `json.encode` omit this field"}})
	return c
}

func guestRun() Func {
	f := runMethod(func(self Value) (string, runner) {
		g := self.(guestObject)
		return fmt.Sprintf("%s %d", g.Fields()["kind"], g.Fields()["id"]), g.Run
	})
	f.Doc = "Runs a command inside the guest, through `pct exec` or the QEMU guest agent. " +
		"For a Windows guest, pass the command as a list."
	options := &f.Params[1]
	options.Fields = slices.DeleteFunc(options.Fields, func(p Param) bool { return p.Name == "env" })
	f.Errors = guestUnreadable + "; the guest is not running, or its agent does not respond; the command fails, is refused or times out"
	f.Example = `cluster():guest(100):run("systemctl restart postgresql")`
	return f
}

func guestConfig() Func {
	return Func{
		Name: "config", Doc: "The guest's options, including pending changes, as `qm config` shows them. The cloud-init password is omitted.",
		Params:  []Param{optionsParam(Param{Name: "current", Type: typeBool, Optional: true, Default: false, Doc: "return the active values instead of the pending values"})},
		Returns: []Param{{Name: "config", Type: typeTable, Doc: "a table that maps option names to strings; an option that is not set is nil"}},
		Errors:  guestUnreadable, Example: `local autostart = cluster():guest(100):config().onboot == "1"`,
		Call: func(ctx context.Context, args []Value) ([]Value, error) {
			return oneResult(guestOf(args).Config(ctx, args[1].(map[string]Value)["current"].(bool)))
		},
	}
}

func guestSnapshots() Func {
	return Func{
		Name: "snapshots", Doc: "The guest's snapshots, oldest first.",
		Returns: []Param{{Name: "snapshots", Type: "table[]", Doc: "the snapshots", Fields: []Param{
			{Name: "name", Type: typeText, Doc: "the snapshot's name"},
			{Name: "time", Type: typeNumber, Doc: "the creation time, in seconds since 1970"},
			{Name: "description", Type: typeText, Doc: "the snapshot's description"},
			{Name: "parent", Type: typeText, Doc: "the parent snapshot; empty if none"},
			{Name: "memory", Type: typeBool, Doc: "whether the snapshot includes the VM's memory"},
			{Name: "complete", Type: typeBool, Doc: "false while the snapshot is being created or deleted, or if that operation failed"},
		}}},
		Errors: guestUnreadable, Example: `for _, s in ipairs(cluster():guest(100):snapshots()) do print(s.name, time.format(s.time)) end`,
		Call: func(ctx context.Context, args []Value) ([]Value, error) {
			return oneResult(guestOf(args).Snapshots(ctx))
		},
	}
}

// SnapshotChecker is a Guest that also has the method can_snapshot.
type SnapshotChecker interface {
	Guest
	CanSnapshot(ctx context.Context) (bool, error)
}

func guestCanSnapshot() Func {
	return Func{
		Name: "can_snapshot", Doc: "Whether the guest supports snapshots. " +
			"A template does not, and neither does a guest with a volume whose storage or format lacks them.",
		Returns: []Param{{Name: "possible", Type: typeBool, Doc: "the answer"}},
		Errors:  guestUnreadable, Example: `if not cluster():guest(100):can_snapshot() then print("back it up instead") end`,
		Call: func(ctx context.Context, args []Value) ([]Value, error) {
			g, ok := guestOf(args).(SnapshotChecker)
			if !ok {
				return nil, errGuestMethod
			}
			return oneResult(g.CanSnapshot(ctx))
		},
	}
}

// guestChanges returns the methods that change a guest. They share their result and their errors.
func guestChanges() []Func {
	name := Param{Name: "name", Type: typeText, Doc: "the snapshot's name"}
	all := []Func{
		{
			Name: "start", Doc: "Starts the guest and waits until its process runs. An HA guest is started by the HA manager. A paused VM stays paused.", Example: `start()`,
			Call: func(ctx context.Context, args []Value) ([]Value, error) { return oneResult(guestOf(args).Start(ctx)) },
		},
		{
			Name: "shutdown", Doc: "Shuts the guest down and waits until it has stopped. If HA manages the guest, its HA state is set to `stopped`.",
			Params:  []Param{optionsParam(shutdownParams()...)},
			Example: `shutdown({timeout = "5m"})`,
			Call: func(ctx context.Context, args []Value) ([]Value, error) {
				o := args[1].(map[string]Value)
				return oneResult(guestOf(args).Shutdown(ctx, o["timeout"].(time.Duration), o["force"].(bool)))
			},
		},
		guestReboot(),
		{
			Name: "set", Doc: "Sets options, as `qm set` and `pct set` do. If a change takes effect only at the guest's next start, pxrun shows a warning. " +
				"A network card keeps its MAC address unless you specify a new address. A CD drive takes an ISO volume or `none`, as in `ide2 = \"none,media=cdrom\"`. " +
				"This method cannot set disks, cloud-init drives, locks, `template`, `cipassword` or `sshkeys`. " +
				"`memory`, `balloon` and `swap` are in MiB, and a size in bytes is refused. To increase `cores` on a VM with several sockets, also set `sockets` in the same call.",
			Params:  []Param{{Name: "options", Type: typeTable, Doc: `option names and values (strings, numbers or booleans; "tags" is a list). "" or {} removes an option`}},
			Example: `set({onboot = true, memory = 4096, tags = {"postgres", "prod"}})`,
			Call: func(ctx context.Context, args []Value) ([]Value, error) {
				options, err := parameters(args[1].(map[string]Value))
				if err != nil {
					return nil, err
				}
				return oneResult(guestOf(args).Set(ctx, options))
			},
		},
		{
			Name: "snapshot", Doc: "Takes a snapshot. The call fails if the name exists, unless this run took that snapshot. It also fails, even with `--check`, if `can_snapshot` is false.",
			Params: []Param{name, optionsParam(
				Param{Name: "description", Type: typeText, Optional: true, Default: "", Doc: "the snapshot's description"},
				Param{Name: "memory", Type: typeBool, Optional: true, Default: false, Doc: "include the memory of a running VM"},
			)},
			Example: `snapshot("before-update", {description = "PostgreSQL 17"})`,
			Call: func(ctx context.Context, args []Value) ([]Value, error) {
				o := args[2].(map[string]Value)
				return oneResult(guestOf(args).Snapshot(ctx, args[1].(string), o["description"].(string), o["memory"].(bool)))
			},
		},
		{
			Name: "delete_snapshot", Doc: "Deletes a snapshot, if it exists.", Params: []Param{name}, Example: `delete_snapshot("before-update")`,
			Call: func(ctx context.Context, args []Value) ([]Value, error) {
				return oneResult(guestOf(args).DeleteSnapshot(ctx, args[1].(string)))
			},
		},
		guestRollback(name),
		{
			Name: "migrate", Doc: "Migrates the guest to another node by running a `migrate` task. Only available in runbooks.",
			Params: []Param{
				{Name: "target", Type: typeText + "|host", Doc: "the node"},
				{Name: "options", Type: typeTable, Optional: true, Default: map[string]Value{}, Doc: "additional arguments for the `migrate` module, " +
					"such as `restart` and `with_local_disks`"},
			},
			Example: `migrate("pve2", {with_local_disks = true})`,
			Call: func(ctx context.Context, args []Value) ([]Value, error) {
				return oneResult(guestOf(args).Migrate(ctx, Show(args[1]), args[2].(map[string]Value)))
			},
		},
	}
	for i := range all {
		f := &all[i]
		f.Returns = []Param{{Name: "changed", Type: typeBool, Doc: "whether the guest was changed"}}
		f.Errors = guestUnreadable + "; the guest is locked; the script is read-only, or `--limit` excludes the node; the change fails"
		f.Example = "cluster():guest(100):" + f.Example
	}
	return all
}

func shutdownParams() []Param {
	return []Param{
		{Name: "timeout", Type: typeDuration, Optional: true, Default: 3 * time.Minute, Doc: "the time limit for the shutdown"},
		{Name: "force", Type: typeBool, Optional: true, Default: false, Doc: "power off the guest after the timeout instead of failing"},
	}
}

func optionsParam(fields ...Param) Param {
	return Param{Name: "options", Type: typeTable, Optional: true, Doc: "options", Fields: fields}
}

// oneResult is the result of a function with one value.
func oneResult[T any](v T, err error) ([]Value, error) { return []Value{v}, err }

// parameters converts Lua values to Proxmox VE parameters: booleans become 0 or 1, and lists are joined with ";".
func parameters(given map[string]Value) (map[string]string, error) {
	if err := writable(given); err != nil {
		return nil, err
	}
	all := make(map[string]string, len(given))
	for name, v := range given {
		switch v := v.(type) {
		case bool:
			all[name] = "0"
			if v {
				all[name] = "1"
			}
		case string, float64:
			all[name] = Show(v)
		default:
			items, err := Param{Type: typeText + "|" + typeTexts}.convert(v)
			if err != nil {
				return nil, fmt.Errorf("%s: %w", name, err)
			}
			all[name] = strings.Join(items.([]string), ";")
		}
	}
	return all, nil
}

// RestartableGuest is a Guest that also has the methods reboot and rollback. If unchecked is true, the methods skip the
// check that the guest can start again.
type RestartableGuest interface {
	Guest
	Reboot(ctx context.Context, timeout time.Duration, force, unchecked bool) (bool, error)
	// Rollback leaves the guest running or stopped as it was, if start is nil.
	Rollback(ctx context.Context, snapshot string, start *bool, unchecked bool) (bool, error)
}

const cannotStart = "cannot_start"

func allowParam() Param {
	return Param{
		Name: "allow", Type: typeTexts, Optional: true,
		Doc: `{"` + cannotStart + `"} skips the check that the guest can start again`,
	}
}

// restartable returns the guest on which a method was called, and whether the options contain allow = {"cannot_start"}.
func restartable(args []Value, options map[string]Value) (g RestartableGuest, unchecked bool, err error) {
	allowed, _ := options["allow"].([]string)
	for _, word := range allowed {
		if word != cannotStart {
			return nil, false, fmt.Errorf("allow: unknown value %q; use %q", word, cannotStart)
		}
	}
	g, ok := guestOf(args).(RestartableGuest)
	if !ok {
		return nil, false, errGuestMethod
	}
	return g, len(allowed) > 0, nil
}

func guestReboot() Func {
	return Func{
		Name: "reboot",
		Doc: "Shuts a running guest down, starts it with its pending changes, and waits until its process runs. " +
			"Every call restarts the guest. pxrun refuses if the guest could not start again.",
		Params:  []Param{optionsParam(append(shutdownParams(), allowParam())...)},
		Example: `reboot({timeout = "5m"})`,
		Call: func(ctx context.Context, args []Value) ([]Value, error) {
			o := args[1].(map[string]Value)
			g, unchecked, err := restartable(args, o)
			if err != nil {
				return nil, err
			}
			return oneResult(g.Reboot(ctx, o["timeout"].(time.Duration), o["force"].(bool), unchecked))
		},
	}
}

func guestRollback(name Param) Func {
	start := Param{
		Name: "start", Type: typeBool, Optional: true,
		Doc: "whether to start the guest afterwards; by default true if the guest was running or the snapshot includes memory",
	}
	return Func{
		Name: "rollback",
		Doc: "Powers the guest off, and rolls its disks and options back to a snapshot. All data written after the snapshot is lost. " +
			"Every call performs the rollback. pxrun refuses if the guest could not start again.",
		Params:  []Param{name, optionsParam(start, allowParam())},
		Example: `rollback("before-update")`,
		Call: func(ctx context.Context, args []Value) ([]Value, error) {
			o := args[2].(map[string]Value)
			g, unchecked, err := restartable(args, o)
			if err != nil {
				return nil, err
			}
			var starts *bool
			if given, ok := o["start"].(bool); ok {
				starts = &given
			}
			return oneResult(g.Rollback(ctx, args[1].(string), starts, unchecked))
		},
	}
}
