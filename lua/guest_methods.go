package lua

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
)

const guestUnreadable = "the guest is gone, or its node cannot be read"

var errGuestMethod = errors.New("the guests of this environment do not support it")

func guestOf(args []Value) Guest { return args[0].(guestObject).Guest }

func guestClass() Class {
	c := Class{
		Name: typeGuest, Doc: "A virtual machine or container: a table of these fields, with methods. Each method finds the guest on the node that has it now, and updates the fields. " +
			"Methods that change it do nothing if it is already as wanted, wait for the result, and verify it. Gates refuse them, and `--check` only lists them.",
		Methods: append([]Func{guestRun(), query(guestRun(), `cluster():guest(100)`), guestConfig(), guestSnapshots(), guestCanSnapshot()}, guestChanges()...),
	}
	for _, p := range guestFields {
		c.Fields = append(c.Fields, Field{Param: p})
	}
	c.Fields = append(c.Fields, Field{Param: Param{Name: "host", Type: "host", Doc: "its node as a host; nil if the site lacks it or `--limit` hides it from a runbook. pairs and json.encode leave it out"}})
	return c
}

func guestRun() Func {
	f := runMethod(func(self Value) (string, runner) {
		g := self.(guestObject)
		return fmt.Sprintf("%s %d", g.Fields()["kind"], g.Fields()["id"]), g.Run
	})
	f.Doc = "Runs a command inside the guest, as host:run does on a host: through `pct exec`, or the QEMU guest agent. For Windows, pass a list."
	f.Params[1].Fields = slices.DeleteFunc(f.Params[1].Fields, func(p Param) bool { return p.Name == "env" })
	f.Errors = guestUnreadable + "; it is not running, or its agent does not answer; the command fails, is refused or runs too long"
	f.Example = `cluster():guest(100):run("systemctl restart postgresql")`
	return f
}

func guestConfig() Func {
	return Func{
		Name: "config", Doc: "The guest's options, including pending changes, as `qm config` shows them. The cloud-init password is left out.",
		Params:  []Param{optionsParam(Param{Name: "current", Type: typeBool, Optional: true, Default: false, Doc: "the values in effect instead of pending ones"})},
		Returns: []Param{{Name: "config", Type: typeTable, Doc: "strings by option name; an option that is not set is nil"}},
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
			{Name: "name", Type: typeText, Doc: "its name"},
			{Name: "time", Type: typeNumber, Doc: "when it was taken, in seconds since 1970"},
			{Name: "description", Type: typeText, Doc: "its description"},
			{Name: "parent", Type: typeText, Doc: "the snapshot before it; empty if none"},
			{Name: "memory", Type: typeBool, Doc: "whether it includes the VM's memory"},
			{Name: "complete", Type: typeBool, Doc: "false while it is being taken or deleted, and after that has failed"},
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
		Name: "can_snapshot", Doc: "Whether the guest can have snapshots. A template cannot, nor can a guest with a volume whose storage or format has none.",
		Returns: []Param{{Name: "possible", Type: typeBool, Doc: "whether it can"}},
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

func guestChanges() []Func {
	name := Param{Name: "name", Type: typeText, Doc: "the snapshot's name"}
	all := []Func{
		{
			Name: "start", Doc: "Starts the guest and waits until its process runs. An HA guest is started by the HA manager. A paused VM stays paused.", Example: `start()`,
			Call: func(ctx context.Context, args []Value) ([]Value, error) { return oneResult(guestOf(args).Start(ctx)) },
		},
		{
			Name: "shutdown", Doc: "Shuts the guest down and waits until it has stopped. An HA guest gets the HA state stopped.",
			Params:  []Param{optionsParam(shutdownParams()...)},
			Example: `shutdown({timeout = "5m"})`,
			Call: func(ctx context.Context, args []Value) ([]Value, error) {
				o := args[1].(map[string]Value)
				return oneResult(guestOf(args).Shutdown(ctx, o["timeout"].(time.Duration), o["force"].(bool)))
			},
		},
		guestReboot(),
		{
			Name: "set", Doc: "Sets options, as `qm set` and `pct set` do. A change that waits for the guest's next start is reported as a warning. " +
				"A network card keeps its MAC address unless one is given. A CD drive takes an ISO volume or `none`, as in `ide2 = \"none,media=cdrom\"`. " +
				"Disks, cloud-init drives, locks, `template`, `cipassword` and `sshkeys` are refused. " +
				"`memory`, `balloon` and `swap` are in MiB, and a size in bytes is refused. More `cores` for a VM with several sockets need `sockets` in the same call.",
			Params:  []Param{{Name: "options", Type: typeTable, Doc: `strings, numbers and booleans by option name, and a list for tags; "" or {} removes an option`}},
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
			Name: "snapshot", Doc: "Takes a snapshot, unless there is one of that name. A guest whose storage cannot do that is refused, also with `--check`; `can_snapshot` tells beforehand.",
			Params: []Param{name, optionsParam(
				Param{Name: "description", Type: typeText, Optional: true, Default: "", Doc: "its description"},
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
			Name: "migrate", Doc: "Moves the guest to another node, as a task of the module `migrate`. Only available in runbooks.",
			Params: []Param{
				{Name: "target", Type: typeText + "|host", Doc: "the node"},
				{Name: "options", Type: typeTable, Optional: true, Default: map[string]Value{}, Doc: "more arguments of that module, such as `restart` and `with_local_disks`"},
			},
			Example: `migrate("pve2", {with_local_disks = true})`,
			Call: func(ctx context.Context, args []Value) ([]Value, error) {
				return oneResult(guestOf(args).Migrate(ctx, Show(args[1]), args[2].(map[string]Value)))
			},
		},
	}
	for i := range all {
		f := &all[i]
		f.Returns = []Param{{Name: "changed", Type: typeBool, Doc: "whether it changed anything"}}
		f.Errors = guestUnreadable + "; it is locked; the script is read-only, or `--limit` excludes the node; the change fails"
		f.Example = "cluster():guest(100):" + f.Example
	}
	return all
}

func shutdownParams() []Param {
	return []Param{
		{Name: "timeout", Type: typeDuration, Optional: true, Default: 3 * time.Minute, Doc: "how long the guest may take"},
		{Name: "force", Type: typeBool, Optional: true, Default: false, Doc: "power it off after the timeout instead of failing"},
	}
}

func optionsParam(fields ...Param) Param {
	return Param{Name: "options", Type: typeTable, Optional: true, Doc: "options", Fields: fields}
}

// oneResult is the result of a function with one value.
func oneResult[T any](v T, err error) ([]Value, error) { return []Value{v}, err }

// parameters writes values as Proxmox VE's programs take them.
func parameters(given map[string]Value) (map[string]string, error) {
	if err := writable(given); err != nil {
		return nil, err
	}
	all := make(map[string]string, len(given))
	for name, v := range given {
		switch v := v.(type) {
		case bool:
			if all[name] = "0"; v {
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
