package lua

import (
	"context"
	"fmt"
	"time"
)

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
			"Every call restarts the guest. If the guest would be unable to start again, pxrun refuses the call.",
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
			"Every call performs the rollback. If the guest would be unable to start again, pxrun refuses the call.",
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
