// Package nodestate names the states of a node during a rolling run, and decides which commands fit each state.
// No state is stored: package drainrecord derives it from the node. See docs/internals/node-states.md.
package nodestate

import (
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lists"
)

// State says how far the work on a node has come.
type State string

// The states, in the order of an upgrade.
const (
	InService     State = "in_service"
	Draining      State = "draining"
	Drained       State = "drained"
	Installing    State = "installing"
	HalfInstalled State = "half_installed"
	Rebooting     State = "rebooting"
	Upgraded      State = "upgraded"
	RolledBack    State = "rolled_back"
	// Unknown is a node that cannot be read, and that no journal describes.
	Unknown State = "unknown"
)

func (s State) String() string { return strings.ReplaceAll(string(s), "_", " ") }

// MostGuests limits the names in Node.Down.
const MostGuests = 5

// Node is the state of one node.
type Node struct {
	Name  string `json:"node"`
	State State  `json:"state"`
	// OutOfService says that a run has drained the node and has not returned it to service.
	OutOfService bool `json:"out_of_service,omitempty"`
	// Run is the run whose work on the node is unfinished. Running says that this run is still running.
	Run     string `json:"run,omitempty"`
	Running bool   `json:"running,omitempty"`
	// ResumeFlags has the --limit that a suggested resume of Run repeats.
	ResumeFlags string `json:"-"`
	// Manual says that the run has handed the node over for manual work.
	Manual bool `json:"manual_work,omitempty"`
	// Silent says that the node does not answer. State is then the last known state.
	Silent bool `json:"no_answer,omitempty"`
	// Rollback is the run whose installation can be rolled back on the node.
	Rollback string `json:"rollback_run,omitempty"`
	// OnlyCephFails says that the cluster's only faults are Ceph's, for which a rollback is no remedy.
	OnlyCephFails bool `json:"-"`
	// Down names the guests that ran on the node before its drain, and run nowhere now.
	Down string `json:"guests_down,omitempty"`
	// MixesReleases says that the node is between two major releases, so that no guest may start on it.
	MixesReleases bool `json:"mixed_releases,omitempty"`
	// WentDown names the guests that were left running on the node, and no longer run there. These guests have no undo.
	WentDown string `json:"-"`
	// Restarted has a line for each guest that the drain has shut down, and that runs on the node again.
	Restarted string `json:"-"`
}

// Text is the state for people, such as "half installed, out of service".
func (n Node) Text() string {
	text := n.State.String()
	switch {
	case n.OutOfService:
		text += ", out of service"
	case !n.Silent && !slices.Contains([]State{"", InService, Unknown}, n.State):
		text += ", in service"
	}
	if n.Silent {
		text += ", not responding"
	}
	return text
}

// Nodes are the states of several nodes.
type Nodes []Node

// Of returns the zero Node for a name that is not listed.
func (all Nodes) Of(name string) Node {
	return lists.First(all, func(n Node) bool { return n.Name == name })
}

// Lines has one line for each state, such as "pve1, pve2: in service".
func (all Nodes) Lines() []string {
	var texts []string
	names := map[string][]string{}
	for _, n := range all {
		texts = lists.AppendNew(texts, n.Text())
		names[n.Text()] = append(names[n.Text()], n.Name)
	}
	return lists.Map(texts, func(text string) string { return strings.Join(names[text], ", ") + ": " + text })
}

// Text joins the Lines.
func (all Nodes) Text() string { return strings.Join(all.Lines(), "; ") }
