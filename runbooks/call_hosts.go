package runbooks

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/base/diag"
)

// This file decides on which hosts a runbook (the callee) runs when a task of another runbook (the caller) calls it:
//
//  1. A callee without a `hosts` attribute inherits the caller's. Its builder's hostsOwner then points to the builder of
//     the runbook in which the attribute is written.
//  2. A callee with its own attribute runs on the hosts that both runbooks select. Its builder's callerHosts has the limit.
//
// Each runbook has its own builder, and builder.hosts is the attribute in effect. A nil list of hosts means that the hosts
// are not known, whereas an empty list means no host. An empty engine.Scope evaluates an expression before the run.

// chooseHosts gives a called runbook its own hosts attribute, or else the caller's. If the call is inside the caller's
// rolling block, that block selects the hosts instead of the caller's attribute.
// bu builds the callee, and callPos is the position of the calling task.
func (bu *builder) chooseHosts(caller *builder, content *hcl.BodyContent, callPos position) {
	bu.hosts = content.Attributes["hosts"]
	if bu.hosts == nil && caller.hosts != nil && !callPos.inOwnRollingBlock() {
		bu.hosts = caller.hosts
		bu.hostsOwner = cmp.Or(caller.hostsOwner, caller)
	}
}

// hasOwnHosts reports whether the runbook has a hosts attribute that is not inherited.
func (bu *builder) hasOwnHosts() bool { return bu.hosts != nil && bu.hostsOwner == nil }

// limitOwnHosts applies rule 2 to the callee of a task. bu builds the caller, and content is the callee's body. There is
// no limit if all of the callee's tasks name their own hosts, or if the caller has chosen the callee's hosts itself.
func (bu *builder) limitOwnHosts(callee *builder, content *hcl.BodyContent, task *hcl.Block, pos position) {
	if !callee.hasOwnHosts() || !tasksWithoutHosts(content.Blocks) {
		return
	}
	usesArgument := callee.env.usesOf(callee.hosts.Expr.Variables()).arguments
	sameAttribute := bu.hosts != nil && bu.hosts.Range == callee.hosts.Range // a task "apply_runbook" adopts its callee's hosts
	if usesArgument || sameAttribute {
		return
	}
	calleeHosts, callerHosts := callee.knownHosts(), bu.hostsAt(pos)
	if bu.hosts == nil && bu.cluster != nil && pos.rolling == nil { // the caller defaults to its cluster's nodes
		callerHosts = bu.cluster.nodeNames()
	}
	callee.callerHosts = callerHosts
	bu.reportHostsDroppedByCallee(callee, calleeHosts, task)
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

// runbookHosts evaluates the hosts attribute that applies to the runbook, once for all tasks. An inherited attribute
// is evaluated in the runbook that contains it, with the arguments of that runbook.
// task names the first task that needs the hosts, for messages.
func (bu *builder) runbookHosts(task string) hostSelector {
	owner := cmp.Or(bu.hostsOwner, bu)
	if owner.defaultHosts == nil {
		owner.checkHostsAreFixed()
		own := owner.hostsFunc(owner.hosts, position{}, task)
		owner.defaultHosts = func(s engine.Scope) ([]string, *engine.Unknown, diag.List) {
			names, unknown, diags := own(s)
			return owner.withinCaller(names), unknown, diags
		}
	}
	return owner.defaultHosts
}

// knownHosts lists the hosts of the runbook's hosts attribute, as far as they are known before a run. It reports nothing.
func (bu *builder) knownHosts() (names []string) {
	if bu.hosts == nil {
		return nil
	}
	ownerCopy := *cmp.Or(bu.hostsOwner, bu) // hostsFunc queues validations on its builder, which are unwanted here
	bu.l.quietly(func() {
		names, _, _ = ownerCopy.hostsFunc(bu.hosts, position{}, "")(engine.Scope{})
	})
	return ownerCopy.withinCaller(names)
}

// hostsAt is knownHosts for a step that may be in a rolling block.
func (bu *builder) hostsAt(pos position) []string {
	if pos.rolling == nil {
		return bu.knownHosts()
	}
	over, _, _ := pos.rolling.Over(engine.Scope{})
	if pos.inOwnRollingBlock() { // the block is in this runbook, and not in a caller, so it overrides the runbook's hosts
		return over
	}
	return sharedHosts(over, bu.knownHosts())
}

// withinCaller intersects the runbook's own hosts with its caller's hosts, in the caller's order.
func (bu *builder) withinCaller(own []string) []string {
	if bu.callerHosts == nil || own == nil {
		return own
	}
	return slices.DeleteFunc(slices.Clone(bu.callerHosts), func(host string) bool { return !slices.Contains(own, host) })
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

// checkHostsAreFixed refuses a hosts attribute that uses the result of one of the caller's tasks, through an argument.
func (bu *builder) checkHostsAreFixed() {
	for _, t := range bu.env.usesOf(bu.hosts.Expr.Variables()).tasks {
		if inOtherRunbook := t.env != bu.env; inOtherRunbook {
			diags := t.unavailableResultError("The hosts attribute of the runbook", bu.hosts.Expr.Range())
			diags[0].Detail += " Set \"hosts\" in each task of that runbook instead."
			bu.l.report(diags)
			return
		}
	}
}
