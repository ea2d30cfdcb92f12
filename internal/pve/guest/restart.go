package guest

import (
	"fmt"
	"strings"
)

// Cycle is an operation that stops a guest for a while. No state of the guest shows that it was done, so Decide always
// returns a step. Its script first prints the node's time, from which on the node's task log must show the work.
type Cycle interface {
	Operation
	// Task is the type of the task of Proxmox VE that proves it.
	Task(k Kind) string
}

const printTime = "date +%s\n"

func (k Kind) task(verb string) string {
	if k == CT {
		return "vz" + verb
	}
	return "qm" + verb
}

// Reboot shuts a guest down and starts it again, with its pending changes. It is not the reboot of qm or pct, which kills a
// container after the timeout (ADR 74).
type Reboot Shutdown

// Decide implements Operation.
func (r Reboot) Decide(d Detail) (*Step, error) {
	shutdown := Shutdown(r)
	if _, err := shutdown.Decide(d); err != nil {
		return nil, err
	}
	switch {
	case !d.Running():
		return nil, fmt.Errorf("%s is not running; use start instead", d)
	case d.ByHA() && d.Managed.State != "started":
		return nil, fmt.Errorf("the HA manager is about to stop %s; see `ha-manager status`", d)
	}
	script, args := shutdown.Command(d.Guest, "restart")
	step := &Step{Summary: "reboot " + d.String() + shutdown.Threat(), Script: printTime + script, Argv: args}
	if d.ByHA() {
		step.HAState = "started"
	}
	return step, nil
}

// RefusePaused returns an error if QEMU's state keeps a VM from shutting down.
func (r Reboot) RefusePaused(d Detail, state string) error {
	paused := state == "paused" || state == "prelaunch" || state == "suspended"
	if !paused || r.Force {
		return nil
	}
	return fmt.Errorf("%s cannot shut down in the state %q; run `qm resume %d` on %s, or pass force = true", d, state, d.ID, d.Node)
}

// Predict implements Operation.
func (Reboot) Predict(d Detail) Detail { return Start{}.Predict(d) }

// Task implements Cycle.
func (Reboot) Task(k Kind) string { return k.task("start") }

// rollbackScript is shutdown.sh with other work. The HA manager must ignore the guest here too: it would try to start it
// while it is locked, and then move it or give it up. $7 is the snapshot.
var rollbackScript = printTime + strings.Replace(shutdownScript, "\nwork\n", `
roll_back() {
	[ -z "$before" ] || dropped || return 1
	"$tool" rollback "$id" "$1" || return 1
	[ "$after" = stopped ] || is running || start_guest "$tool" "$id" "$lock_timeout"
}
roll_back "$7"
`, 1)
