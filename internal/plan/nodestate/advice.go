package nodestate

import (
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/plan/rollbacks"
)

// A run that stops can leave a node drained or half upgraded. This file chooses the commands that messages advise for
// such a node: resume the run, roll the update back, or return the node to service with pxrun release. Node.Run is the
// run whose work is unfinished, Manual means that a person works on the node, and Silent that the node does not answer.

// Command is a pxrun command with which the user can continue after a run has stopped.
type Command int

// The commands.
const (
	Resume Command = iota
	Release
	Rollback
)

// Fits reports whether a message may advise a command for the node. The order of the cases matters: nothing fits while the run is
// running, and only Resume during manual work. The last case is Rollback, which needs an installation that can be rolled back.
func (n Node) Fits(c Command) bool {
	switch {
	case n.Running: // the run is still running
		return false
	case c == Resume:
		return n.Run != ""
	case n.Manual:
		return false
	case c == Release:
		unsafe := slices.Contains([]State{Installing, HalfInstalled, Rebooting, Unknown}, n.State)
		return n.Run != "" && !n.Silent && !unsafe
	default:
		return n.Rollback != "" && !n.OnlyCephFails
	}
}

// Releasable reports whether pxrun release may be advised for every node that a run has left unfinished. An empty run
// means all runs.
func (all Nodes) Releasable(run string) bool {
	return !slices.ContainsFunc(all, func(n Node) bool {
		concerned := n.Run != "" && (run == "" || n.Run == run)
		return concerned && !n.Fits(Release)
	})
}

// NextStep says how to finish the work on the node; "" if no work is unfinished. The first case that applies decides, so the
// node's State matters only if neither a person nor a run is working on the node.
func (n Node) NextStep() string {
	resume := "pxrun resume " + n.Run + n.ResumeFlags
	switch {
	case n.Run == "":
		return ""
	case n.Manual && n.Running:
		return "when the manual work on the node is done: pxrun approve " + n.Run
	case n.Manual:
		return "when the manual work on the node is done: " + resume
	case n.Running:
		return "wait for the run to return the node to service"
	case n.Silent, n.State == Rebooting:
		return "when the node is back, continue the run: " + resume
	case n.State == Installing:
		return "do not reboot the node; to wait for the installation and continue: " + resume
	case n.State == HalfInstalled:
		return "do not reboot the node; to finish the installation: " + resume
	default:
		return "to continue the run: " + resume
	}
}

// Advice is NextStep with the other commands that fit.
func (n Node) Advice() string {
	if n.Run == "" {
		return ""
	}
	ways := []string{n.NextStep()}
	if n.Fits(Rollback) {
		ways = append(ways, "to roll the update back: "+rollbacks.Command+" --arg run="+n.Rollback)
	}
	if n.Fits(Release) {
		ways = append(ways, "to return the node to service as it is: pxrun release "+n.Name)
	}
	return strings.Join(ways, "; ")
}

// Starts say how to start the guests that a stopped run has left down. A way without a command says why that must wait.
// pxrun release starts them even on a node that it refuses to return to service. flags follow the command.
func (all Nodes) Starts(flags string) (ways []rollbacks.Way) {
	for _, n := range all {
		if n.Down == "" || n.Running {
			continue
		}
		way := rollbacks.Way{Lead: "To start " + n.Down + " again:", Command: "pxrun release " + n.Name + flags}
		if why := n.ObstacleToStart(); why != "" {
			way = rollbacks.Way{Lead: "It is not safe to start " + n.Down + " yet: " + n.Name + " " + why + "."}
		}
		ways = append(ways, way)
	}
	return ways
}

// ObstacleToStart says why no guest may start on the node, in words that follow its name; "" if guests may start.
func (n Node) ObstacleToStart() string {
	switch {
	case n.Silent:
		return "is not responding"
	case n.Manual:
		return "is reserved for manual work"
	case n.State == Installing, n.State == Rebooting:
		return "is still " + n.State.String()
	case n.MixesReleases:
		return "has not finished its major upgrade"
	}
	return ""
}

// Cautions say what a person must know before continuing a run that has stopped.
func (all Nodes) Cautions() (sentences []string) {
	for _, n := range all {
		switch {
		case n.Run == "" || n.Manual:
		case n.Silent:
			sentences = append(sentences, n.Name+" must be reachable over SSH before you continue or roll back.")
		case n.State == Installing, n.State == HalfInstalled:
			sentences = append(sentences, "Do not reboot "+n.Name+" or migrate guests to it before its installation has finished.")
		}
	}
	return sentences
}
