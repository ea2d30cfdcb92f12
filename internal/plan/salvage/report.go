// Package salvage supports a recovery: a run that rebuilds a lost cluster and restores its guests, and continues after
// failures. It defines the final report (ADR 117).
package salvage

import (
	"context"
	"fmt"

	"github.com/pxrun/pxrun/engine/module"
)

// Report is the final table of a recovery, which rebuilds a lost cluster from the site and its backups. It shows the
// state of each guest, what the run has skipped, and what the user must still do. Journals store it.
type Report struct {
	Guests []Guest `json:"guests,omitempty"`
	// Unread is why the guests could not be read.
	Unread string `json:"unread,omitempty"`
	// LeftOut are the tasks, nodes and storages that the run skipped. Again is the command that retries them.
	LeftOut []Problem `json:"left_out,omitempty"`
	Again   Way       `json:"again,omitzero"`
	// ByHand lists the remaining manual steps.
	ByHand []Way `json:"by_hand,omitempty"`
}

// State is what has become of a guest.
type State string

// The states.
const (
	Running State = "running"
	Stopped State = "stopped"
	Missing State = "missing"
	Unknown State = "unknown" // its node does not answer
)

// States are in the order of the table.
var States = []State{Running, Stopped, Unknown, Missing}

// Guest is a row of the table.
type Guest struct {
	ID int `json:"id"`
	// Name is how messages call it: "vm 210 (db)".
	Name  string `json:"name"`
	State State  `json:"state"`
	Node  string `json:"node,omitempty"`
	Why   string `json:"why,omitempty"`
	Next  []Way  `json:"next,omitempty"`
	// Refusal provides the fix and the override from which the engine builds Next.
	Refusal *module.Refusal `json:"-"`
}

// Problem describes a skipped task, node or storage.
type Problem struct {
	Subject string   `json:"subject"`
	Hosts   []string `json:"hosts,omitempty"`
	Why     string   `json:"why"`
}

// Way is a next step for the user, usually with a command.
type Way struct {
	Text    string `json:"text"`
	Command string `json:"command,omitempty"`
	// Node is where the command is typed; "" for a command of pxrun.
	Node string `json:"node,omitempty"`
}

// Typed returns the command as the user must type it. flags select the site, and are appended to a pxrun command.
func (w Way) Typed(flags string) string {
	if w.Node != "" || w.Command == "" {
		return w.Command
	}
	return w.Command + flags
}

// Lead is the text before the command.
func (w Way) Lead() string {
	switch {
	case w.Command == "":
		return w.Text
	case w.Node != "":
		return w.Text + ", on " + w.Node + ":"
	}
	return w.Text + ":"
}

// Counts says how many guests are in each state: "5 running", "1 missing".
func (r *Report) Counts() (counts []string) {
	n := map[State]int{}
	for _, g := range r.Guests {
		n[g.State]++
	}
	for _, state := range States {
		if n[state] > 0 {
			counts = append(counts, fmt.Sprint(n[state], " ", state))
		}
	}
	return counts
}

// FinalReporter is implemented by the arguments of a task that can report the final state of the guests. The engine calls it
// when the run ends.
type FinalReporter interface {
	// Close builds the report. It returns nil if the task has nothing to report.
	Close(ctx context.Context, t module.Target) *Report
}
