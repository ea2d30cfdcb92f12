package runbooks

import (
	"fmt"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/pxrun/pxrun/internal/base/diag"
)

// If a runbook with `hosts = ["a", "b"]` calls one with `hosts = ["b", "c"]`, the called runbook (the callee) runs only on b.
// This file limits the callee to its caller's hosts, and warns that a is left out.
//
// Each of the two runbooks has a builder, whose field hosts is that HCL attribute, or nil. bu is the caller's builder, and task
// is the block that makes the call. A nil list of host names means that the hosts are not known before the run.

// limitOwnHosts sets callee.callerHosts, to which the callee's hosts are limited whenever they are evaluated.
func (bu *builder) limitOwnHosts(callee *builder, calleeBody *hcl.BodyContent, task *hcl.Block, pos position) {
	// The callee's attribute matters only to those of its tasks that do not name their hosts themselves.
	attributeIsUsed := callee.hasOwnHosts() && tasksWithoutHosts(calleeBody.Blocks)
	if !attributeIsUsed || bu.hasChosenHostsOf(callee) {
		return
	}
	calleeHosts := callee.knownHosts()
	callee.callerHosts = bu.hostsOfCallAt(pos)

	// Warn if the callee omits some of the caller's hosts. With for_each, one task makes several calls, but gets one warning.
	shared := callee.withinCaller(calleeHosts)
	bothKnown := calleeHosts != nil && callee.callerHosts != nil
	dropsHosts := bothKnown && len(shared) != len(callee.callerHosts)
	if !dropsHosts || slices.Contains(bu.warnedOfHosts, task.DefRange) {
		return
	}
	bu.warnedOfHosts = append(bu.warnedOfHosts, task.DefRange)
	bu.l.report(describeDroppedHosts(callee, calleeHosts, shared, task.DefRange))
}

// hasChosenHostsOf reports whether the callee's hosts are the caller's own choice, and so need no limit.
func (bu *builder) hasChosenHostsOf(callee *builder) bool {
	// The callee has something like `hosts = arg.targets`.
	passedAsArgument := callee.env.usesOf(callee.hosts.Expr.Variables()).arguments
	// To run a callee on all of its hosts, expandOnOwnHosts gives the caller the callee's attribute.
	sameAttribute := bu.hosts != nil && bu.hosts.Range == callee.hosts.Range
	return passedAsArgument || sameAttribute
}

// hostsOfCallAt returns the caller's hosts. If neither its attribute nor a rolling block selects any, these are its cluster's nodes.
func (bu *builder) hostsOfCallAt(pos position) []string {
	if bu.hosts == nil && bu.cluster != nil && pos.rolling == nil {
		return bu.cluster.nodeNames()
	}
	return bu.hostsAt(pos)
}

// describeDroppedHosts returns a warning, or an error if the two runbooks have no host in common.
func describeDroppedHosts(callee *builder, calleeHosts, shared []string, at hcl.Range) diag.List {
	name := callee.hooksOf // This is the runbook's declared name, whereas callee.name is the path of the call.
	text := fmt.Sprintf("The runbook %q is for %s (%s), but its caller runs on %s.",
		name, summarizeHosts(calleeHosts), place(callee.hosts.Range), summarizeHosts(callee.callerHosts))
	remedy := fmt.Sprintf("To use all hosts of the calling runbook, remove \"hosts\" from the runbook %q.", name)
	if len(shared) == 0 && len(calleeHosts) > 0 {
		return diag.Error("Called runbook is for other hosts",
			text+" "+remedy+" To keep the hosts of the called runbook, add these hosts to the calling runbook. "+
				"Alternatively, set \"hosts\" in each task of the called runbook.", at)
	}
	return diag.Warning("Called runbook has its own hosts", text+" The runbook runs only on "+summarizeHosts(shared)+". "+remedy, at)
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
