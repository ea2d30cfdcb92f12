// Package major knows the upgrade from Proxmox VE 8 to 9: what stands in its way, and how far a node has come. It decides on values and
// runs no command.
package major

import (
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// Kind says who has to act on a Finding.
type Kind int

// The kinds of findings, in order of severity.
const (
	// Note is shown as a warning.
	Note Kind = iota
	// Fixable is repaired by pxrun once the plan is approved.
	Fixable
	// Decision stops the upgrade until the admin names it in the argument decided.
	Decision
	// Blocker stops the upgrade until its cause is gone.
	Blocker
)

// Finding is something on a node that matters to the upgrade.
type Finding struct {
	// Name is stable and exact, such as "container:cgroup:207". Nodes that report the same name share one decision.
	Name string
	Kind Kind
	// Text says what was seen and what it would cause.
	Text string
	// Advice says what the admin can do about it.
	Advice string
	// AdviceValue repeats Advice as a value, if Advice names an argument.
	AdviceValue permit.Permission
	// Repair is set for a Fixable finding.
	Repair *Repair
	// OfBoot says that it comes from the survey of the next boot.
	OfBoot bool
}

// Remedy is what a person does about it: the advice, or the script of its repair.
func (f Finding) Remedy() string {
	if f.Repair != nil {
		return f.Repair.Script
	}
	return f.Advice
}

// Repair removes the cause of a Finding. The next survey is its proof.
type Repair struct {
	Summary string // "remove the unused package systemd-boot"
	// Script is shown in the plan and run by sh. It is safe to run twice.
	Script string
	// Durable, if set, runs in the place of Script. It has the same effect, and puts what it writes on the disk.
	Durable string
	// Revert is a script that restores the former state.
	Revert string
	// Files are those that Script edits. Copies are kept on the node first.
	Files []string
	// Appends is a file that Script appends to, if any. Its last line is ended first.
	Appends string
	// Apt says that Script runs apt: it is detached, and asks no questions.
	Apt bool
	// Shared says that it changes the whole cluster, so one node makes it.
	Shared bool
}

// Survey examines one subject on a node. The commands of all surveys travel in one round trip.
type Survey struct {
	Subject string // "boot loader"
	Command transport.Command
	// Judge reads the command's output. Output that is incomplete is an error, never an absence of findings.
	Judge func(stdout []byte) ([]Finding, error)
}
