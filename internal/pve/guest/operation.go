package guest

import (
	_ "embed"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/lazy"
)

// Operation is a wanted state of one guest. Its methods are pure.
type Operation interface {
	// Decide returns the step to that state, or nil if the guest is in it.
	Decide(d Detail) (*Step, error)
	// Predict returns the guest as it would be after the step.
	Predict(d Detail) Detail
}

// Step is a command for the guest's node.
type Step struct {
	Summary       string
	Script        string // Argv are its arguments, if it is set
	Argv          []string
	Before, After map[string]string
	// HAState is set if the command only queues a request: the state in which the HA manager has carried it out.
	HAState string
}

func (d Detail) command(verb string, args ...string) []string {
	return append([]string{d.Kind.Tool(), verb, strconv.Itoa(d.ID)}, args...)
}

// Busy returns an error if something else is working on the guest.
func (d Detail) Busy() error {
	if d.Lock != "" {
		return fmt.Errorf("%s is locked (%s); wait for that task to finish: see `pvenode task list --source active` on %s", d, d.Lock, d.Node)
	}
	return d.RefuseHA("migrate", "relocate", "fence", "recovery")
}

// RefuseHA returns an error if the HA manager has the guest in one of the states.
func (d Detail) RefuseHA(states ...string) error {
	if state := d.Managed.Service.State; d.ByHA() && slices.Contains(states, state) {
		return fmt.Errorf("%s is in the HA state %q; see `ha-manager status`", d, state)
	}
	return nil
}

func (d Detail) canSwitchPower() error {
	if err := d.Busy(); err != nil {
		return err
	}
	return d.RefuseHA("error", "freeze")
}

func (d Detail) withPower(status, requested string) Detail {
	d.Status = status
	if d.ByHA() {
		d.Managed.State = requested
	}
	return d
}

// Start wants the guest running.
type Start struct{}

// Decide implements Operation.
func (Start) Decide(d Detail) (*Step, error) {
	switch {
	case d.Running() && (!d.ByHA() || d.Managed.State == "started"):
		return nil, nil
	case d.Template:
		return nil, fmt.Errorf("%s is a template and cannot be started", d)
	case d.Managed.State == "disabled":
		return nil, fmt.Errorf("%s is disabled in HA; enable it with `ha-manager set %s --state stopped`", d, d.SID())
	case d.Lock == "suspended": // a start is what resumes a hibernated VM
		d.Lock = ""
	case d.Lock == "backup": // the start waits for the backup if it must
		d.Lock = ""
	}
	step := &Step{Summary: "start " + d.String(), Argv: d.command("start")}
	if d.ByHA() {
		step.Summary += " through the HA manager"
		step.Argv, step.HAState = []string{"ha-manager", "set", d.SID(), "--state", "started"}, "started"
	}
	if d.MissingData != "" && !d.Running() {
		return step, fmt.Errorf("%s was restored without the data of %s: if it may run, start it yourself on %s (%s start %d), and apply its task again",
			d, d.MissingData, d.Node, d.Kind.Tool(), d.ID)
	}
	if d.Unfinished && !d.Running() {
		return step, fmt.Errorf("the creation of %s is not finished: %s", d, FinishFirst)
	}
	return step, d.canSwitchPower()
}

// Predict implements Operation.
func (Start) Predict(d Detail) Detail {
	d.Lock, d.Current = "", d.Options
	return d.withPower("running", "started")
}

// Shutdown wants the guest stopped. Only with Force is it powered off after Timeout.
type Shutdown struct {
	Timeout time.Duration
	Force   bool
}

// Decide implements Operation.
func (s Shutdown) Decide(d Detail) (*Step, error) {
	if s.Timeout < time.Second { // 0 would mean a hard stop
		return nil, fmt.Errorf("invalid timeout %s: use at least 1s", s.Timeout)
	}
	if !d.Running() && d.Managed.State != "started" {
		return nil, nil
	}
	seconds := strconv.Itoa(int(s.Timeout.Seconds()))
	step := &Step{Summary: "shut down " + d.String(), Argv: d.command("shutdown", "--timeout", seconds)}
	switch {
	case d.ByHA() && s.Force && d.Kind == VM:
		step.Summary += " through the HA manager, which powers it off after " + humanize.Duration(s.Timeout)
		step.Argv, step.HAState = []string{"ha-manager", "crm-command", "stop", d.SID(), seconds}, "stopped"
	case d.ByHA():
		step.Summary += s.Threat() + ", and have the HA manager keep it stopped"
		step.HAState = "stopped"
		step.Script, step.Argv = s.Command(d.Guest, step.HAState)
	case s.Force:
		step.Summary += s.Threat()
		step.Argv = append(step.Argv, "--forceStop", "1")
	}
	return step, d.canSwitchPower()
}

// Threat is what a summary adds if the guest may be powered off.
func (s Shutdown) Threat() string {
	if !s.Force {
		return ""
	}
	return ", or power it off after " + humanize.Duration(s.Timeout)
}

//go:embed shutdown.sh
var shutdownFile string

var shutdownScript = StartFunc + shutdownFile

// StillRuns is the exit status of Shutdown.Command for a guest that has not shut down.
const StillRuns = 3

// Command shuts a guest down, with or without HA. after is "restart", or the HA state that the guest gets then.
func (s Shutdown) Command(g Guest, after string) (script string, args []string) {
	force, before := "0", ""
	if s.Force {
		force = "1"
	}
	if g.ByHA() {
		before = g.Managed.State
	}
	return shutdownScript, []string{g.Kind.Tool(), g.SID(), strconv.Itoa(int(s.Timeout.Seconds())), force, before, after}
}

// MayBeIgnored adds to the error of a Shutdown.Command whose end was not seen what it may have left behind.
func (g Guest) MayBeIgnored(err error) error {
	if err == nil || !g.ByHA() {
		return err
	}
	return fmt.Errorf("%w\n  next: HA ignores %s until the shutdown job ends. "+
		"If %s has crashed, wait until the node is online and apply the task that manages the guest, or run:\n"+
		"    ha-manager set %s --state %s; rm %s", err, g, g.Node, g.SID(), g.Managed.State, g.ShutdownMark())
}

// ShutdownMark is the file in which Shutdown.Command keeps the HA states before and after, while HA ignores the guest.
func (g Guest) ShutdownMark() string { return "/etc/pve/priv/pxrun-shutdown-" + strconv.Itoa(g.ID) }

// ShutdownJob names the job of a Shutdown.Command.
func (g Guest) ShutdownJob(after string) string { return fmt.Sprintf("guest-%d-%s", g.ID, after) }

// Predict implements Operation.
func (Shutdown) Predict(d Detail) Detail { return d.withPower("stopped", "stopped") }

var snapshotName = lazy.Compile(`^[A-Za-z][A-Za-z0-9_-]{1,39}$`)

// TakeSnapshot wants a snapshot of the name to exist.
type TakeSnapshot Snapshot

// Decide implements Operation.
func (s TakeSnapshot) Decide(d Detail) (*Step, error) {
	switch old, exists := d.Snapshot(s.Name); {
	case !snapshotName.MatchString(s.Name):
		return nil, fmt.Errorf("invalid snapshot name %q: use 2 to 40 letters, digits, - and _, starting with a letter", s.Name)
	case s.Name == "current" || strings.EqualFold(s.Name, "pending") || s.Name == "vzdump" && d.Kind == CT:
		return nil, fmt.Errorf("the snapshot name %q is reserved", s.Name)
	case old.State != "":
		return nil, fmt.Errorf("snapshot %s of %s is incomplete (%s); wait for its task to finish, or delete the snapshot", s.Name, d, old.State)
	case exists:
		return nil, nil
	case d.Template:
		return nil, fmt.Errorf("%s is a template and cannot have snapshots", d)
	case s.Memory && d.Kind == CT:
		return nil, fmt.Errorf("%s: snapshots of containers cannot include memory", d)
	}
	step := &Step{Summary: fmt.Sprintf("take snapshot %s of %s", s.Name, d), Argv: d.command("snapshot", s.Name)}
	if s.Description != "" {
		step.Argv = append(step.Argv, "--description="+s.Description)
	}
	if s.Memory {
		step.Summary += " with its memory"
		step.Argv = append(step.Argv, "--vmstate", "1")
	}
	return step, d.Busy()
}

// Predict implements Operation.
func (s TakeSnapshot) Predict(d Detail) Detail {
	s.Memory = s.Memory && d.Running()
	d.History = append(slices.Clone(d.History), Snapshot(s))
	saved := map[string]map[string]string{}
	maps.Copy(saved, d.Saved)
	saved[s.Name] = d.Current
	d.Saved = saved
	return d
}

// DeleteSnapshot wants no snapshot of the name to exist.
type DeleteSnapshot struct{ Name string }

// Decide implements Operation.
func (s DeleteSnapshot) Decide(d Detail) (*Step, error) {
	if _, exists := d.Snapshot(s.Name); !exists {
		return nil, nil
	}
	return &Step{
		Summary: fmt.Sprintf("delete snapshot %s of %s", s.Name, d), Argv: d.command("delsnapshot", s.Name),
	}, d.Busy()
}

// Predict implements Operation.
func (s DeleteSnapshot) Predict(d Detail) Detail {
	d.History = slices.DeleteFunc(slices.Clone(d.History), func(old Snapshot) bool { return old.Name == s.Name })
	return d
}
