package runbooks

import (
	"fmt"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/pxrun/pxrun/internal/base/diag"
)

// If a runbook with `hosts = ["a", "b"]` calls one with `hosts = ["b", "c"]`, the called runbook (the callee) runs only on b.
// This file limits the callee to its caller's hosts, and warns that a is left out. Throughout, bu is the caller's builder,
// and task is the block that makes the call. A nil list of hosts means that the hosts are not known before the run.

// limitOwnHosts sets callee.callerHosts, to which the callee's hosts are limited whenever they are evaluated.
func (bu *builder) limitOwnHosts(callee *builder, calleeBody *hcl.BodyContent, task *hcl.Block, pos position) {
	usesOwnAttribute := callee.hasOwnHosts() && tasksWithoutHosts(calleeBody.Blocks) // a task's own hosts override it
	if !usesOwnAttribute || bu.hasChosenHostsOf(callee) {
		return
	}
	calleeHosts, callerHosts := callee.knownHosts(), bu.hostsAt(pos)
	if bu.hosts == nil && bu.cluster != nil && pos.rolling == nil { // the caller defaults to its cluster's nodes
		callerHosts = bu.cluster.nodeNames()
	}
	callee.callerHosts = callerHosts
	bu.reportHostsDroppedByCallee(callee, calleeHosts, task)
}

// hasChosenHostsOf reports whether the callee's hosts are the caller's own choice, and so need no limit. Either the caller
// passes them, as for `hosts = arg.targets`, or it has adopted the callee's attribute, as with a task "apply_runbook".
func (bu *builder) hasChosenHostsOf(callee *builder) bool {
	usesArgument := callee.env.usesOf(callee.hosts.Expr.Variables()).arguments
	sameAttribute := bu.hosts != nil && bu.hosts.Range == callee.hosts.Range
	return usesArgument || sameAttribute
}

// reportHostsDroppedByCallee warns if the callee omits some of the caller's hosts, because earlier releases ran it on all
// of them. It is an error if the two have no host in common. A task with for_each gets only one message.
func (bu *builder) reportHostsDroppedByCallee(callee *builder, calleeHosts []string, task *hcl.Block) {
	callerHosts := callee.callerHosts
	shared := callee.withinCaller(calleeHosts)
	bothKnown := calleeHosts != nil && callerHosts != nil
	dropsHosts := bothKnown && len(shared) != len(callerHosts)
	if !dropsHosts || slices.Contains(bu.warnedOfHosts, task.DefRange) {
		return
	}
	bu.warnedOfHosts = append(bu.warnedOfHosts, task.DefRange)
	calleeName := callee.hooksOf
	text := fmt.Sprintf("The runbook %q is for %s (%s), but its caller runs on %s.",
		calleeName, summarizeHosts(calleeHosts), place(callee.hosts.Range), summarizeHosts(callerHosts))
	remedy := fmt.Sprintf("To use all hosts of the calling runbook, remove \"hosts\" from the runbook %q.", calleeName)
	if len(shared) == 0 && len(calleeHosts) > 0 {
		bu.l.report(diag.Error("Called runbook is for other hosts",
			text+" "+remedy+" To keep the hosts of the called runbook, add these hosts to the calling runbook. "+
				"Alternatively, set \"hosts\" in each task of the called runbook.", task.DefRange))
		return
	}
	bu.l.report(diag.Warning("Called runbook has its own hosts", text+" The runbook runs only on "+summarizeHosts(shared)+". "+remedy, task.DefRange))
}

func summarizeHosts(names []string) string {
	const listed = 5
	switch {
	case len(names) == 0:
		return "no host"
	case len(names) > listed:
		return fmt.Sprintf("%s and %d more", strings.Join(names[:listed], ", "), len(names)-listed)
	}
	return enumerate(names)
}
