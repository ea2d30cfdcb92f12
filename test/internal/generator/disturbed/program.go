// Package disturbed generates programs that fail, together with what a person does before the resume. It writes each
// program in HCL and in Lua, and judges a resume by the hosts' log of actions. It imports nothing of pxrun.
package disturbed

import (
	"fmt"
	"slices"
	"strings"
)

// Hosts are the hosts of every program.
var Hosts = []string{"h1", "h2"}

// Disturbance is what a person does before the resume, besides repairing the cause of the failure.
type Disturbance string

// The disturbances.
const (
	RepairOnly   Disturbance = "repair only"
	ChangeValue  Disturbance = "change a value"
	RevertWork   Disturbance = "revert finished work"
	ReplaceGuest Disturbance = "replace a guest"
	EditComment  Disturbance = "edit a comment"
	EditFailed   Disturbance = "edit the failed command"
	EditFinished Disturbance = "edit finished work"
	RunNewer     Disturbance = "run a newer program"
)

// kind is the pattern of a unit.
type kind string

const (
	action      kind = "action"      // a command
	config      kind = "config"      // a file, and a command that loads the file
	guarded     kind = "guarded"     // a command that runs unless its result exists
	argument    kind = "argument"    // a read whose answer goes into a command
	branch      kind = "branch"      // a read that selects one of two commands
	asserted    kind = "asserted"    // a read and an assert that protect a command
	overwritten kind = "overwritten" // a read of a value that the program overwrites, and uses later

	failedCommand kind = "failed command"
	failedRead    kind = "failed read"   // an assert on a read
	failedOutput  kind = "failed output" // an assert on the output of a changing command
	enclosed      kind = "enclosed"      // stop, failed work and start in one block or step
	prepared      kind = "prepared"      // the same, with the stop before the block or step
	loose         kind = "loose"         // the same, without a block or step
	undone        kind = "undone"        // the same, with the start as an undo in Lua, or as a rescue in HCL
)

// unit is a few operations that share a file, which has the unit's name.
type unit struct {
	name string
	kind kind
	// late puts the unit's last command after the failure. Its read is always before the failure.
	late bool
	// step wraps the unit's last commands in a step or block.
	step bool
}

func (u unit) path() string { return "/srv/work/" + u.name }

func (u unit) is(kinds ...kind) bool { return slices.Contains(kinds, u.kind) }

// Program is a program, its failure and its disturbance.
type Program struct {
	Disturbance Disturbance
	// Unplanned starts the Lua form with "pxrun run".
	Unplanned bool
	// Guest adds a last command, which creates GuestMark in each VM with the tag "scratch".
	Guest bool
	// Lookalike gives the VM that replaces the guest the same name and tag.
	Lookalike bool

	units   []unit
	failure unit
	// target is the unit that is disturbed, if any.
	target                     unit
	failingHost, disturbedHost string
	rolling                    bool
}

// GuestMark is the file that a program creates in its guests.
const GuestMark = "/root/touched"

func (p Program) String() string {
	return fmt.Sprintf("%s on %s; %s (%s %s, %s)", p.failure.kind, p.failingHost, p.Disturbance, p.target.kind, p.target.name, p.disturbedHost)
}

// Form selects one text of a program.
type Form struct {
	// Edited is the text after the disturbance.
	Edited bool
	// Respelled makes the same calls through wrapper scripts and, in Lua, helper functions with comments.
	Respelled bool
}

// version is the argument of a unit's command, or the content of its file.
func (p Program) version(u unit, form Form) string {
	edits := slices.Contains([]Disturbance{EditFailed, EditFinished, RunNewer}, p.Disturbance)
	if form.Edited && edits && u == p.target {
		return "v2"
	}
	return "v1"
}

// Setup is the shell script that gives a host its initial state.
func (p Program) Setup(host string) string {
	lines := []string{"rm -rf /srv/work", "mkdir -p /srv/work /srv/bin", ": >/srv/log", "echo yes >/srv/ready", "echo up >" + p.failure.path()}
	if host == p.failingHost {
		lines = append(lines, "echo no >/srv/ready")
	}
	for _, u := range p.units {
		if !u.is(action, guarded) {
			lines = append(lines, "echo old >"+u.path())
		}
	}
	for _, op := range flatten(p.operations(Form{})) {
		if op.script != "" {
			lines = append(lines, fmt.Sprintf("echo '%s' >/srv/bin/%s", op.script, op.name))
		}
	}
	return strings.Join(lines, "\n")
}

// Disturb is the shell script that a person runs on a host after the failure.
func (p Program) Disturb(host string) string {
	const repair = "echo yes >/srv/ready\n"
	switch {
	case host != p.disturbedHost:
		return repair
	case p.Disturbance == ChangeValue:
		return repair + "echo new >" + p.target.path()
	case p.Disturbance == RevertWork && p.target.is(guarded):
		return repair + "rm -f " + p.target.path()
	case p.Disturbance == RevertWork:
		return repair + "echo old >" + p.target.path()
	}
	return repair
}

// UsesAnswers reports whether the program needs answers of hosts, which only the first controller stores.
func (p Program) UsesAnswers() bool {
	reads := func(u unit) bool { return u.is(argument, branch, asserted, overwritten) }
	return p.Guest || p.failure.is(failedRead, failedOutput) || slices.ContainsFunc(p.units, reads)
}
