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

// This file decides on which hosts a runbook runs when a task of another runbook calls it. Without a `hosts` attribute,
// the called runbook inherits the caller's. With one, it runs on the hosts that both runbooks select.
//
// Each runbook has its own builder. builder.hosts is the attribute in effect, and builder.hostsOwner is the builder of
// the caller from which the attribute was inherited, or nil.

// chooseHosts gives a called runbook its own hosts attribute, or else the caller's. If the call is inside the caller's
// rolling block, that block selects the hosts instead of the caller's attribute.
func (bu *builder) chooseHosts(caller *builder, content *hcl.BodyContent, pos position) {
	bu.hosts = content.Attributes["hosts"]
	if bu.hosts == nil && caller.hosts != nil && !pos.ownsRolling() {
		bu.hosts = caller.hosts
		bu.hostsOwner = cmp.Or(caller.hostsOwner, caller)
	}
}

// hasOwnHosts reports whether the runbook has a hosts attribute that is not inherited.
func (bu *builder) hasOwnHosts() bool { return bu.hosts != nil && bu.hostsOwner == nil }

// limitOwnHosts restricts a called runbook with its own hosts attribute to the hosts that the caller has too. Earlier
// releases ran it on all the caller's hosts, so additional hosts would be a surprise, and fewer hosts cause a warning.
// Hosts that the caller passes as an argument are not restricted. A task with for_each gets one message.
func (bu *builder) limitOwnHosts(callee *builder, content *hcl.BodyContent, task *hcl.Block, pos position) {
	if !callee.hasOwnHosts() || !tasksWithoutHosts(content.Blocks) {
		return
	}
	usesArgument := callee.env.usesOf(callee.hosts.Expr.Variables()).arguments
	sameAttribute := bu.hosts != nil && bu.hosts.Range == callee.hosts.Range // apply_runbook copies it to the caller
	if usesArgument || sameAttribute {
		return
	}
	calleeHosts, callerHosts := callee.knownHosts(), bu.hostsAt(pos)
	if bu.hosts == nil && bu.cluster != nil && pos.rolling == nil { // the caller defaults to its cluster's nodes
		callerHosts = bu.cluster.nodeNames()
	}
	callee.callerHosts = callerHosts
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
func (bu *builder) runbookHosts(task string) func(engine.Scope) ([]string, *engine.Unknown, diag.List) {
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
	ownerCopy := *cmp.Or(bu.hostsOwner, bu)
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
	if pos.ownsRolling() {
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

// getsHostsFromCaller reports whether the runbook may lack hosts, because other runbooks call it and it is currently
// built only for validation.
func (bu *builder) getsHostsFromCaller() bool {
	outermost, _, _ := strings.Cut(bu.name, "/")
	return bu.l.opts.Runbook != outermost && bu.l.usedAsTask[outermost]
}

// findCalledRunbooks records in l.usedAsTask the runbooks and modules that a hook or another runbook uses.
func (l *loader) findCalledRunbooks() {
	l.usedAsTask = map[string]bool{}
	for _, task := range taskBlocksIn(l.decls.hooks...) {
		l.usedAsTask[task.Labels[0]] = true
	}
	for name, caller := range l.decls.runbooks.byName {
		for _, task := range taskBlocksIn(caller) {
			if task.Labels[0] != name {
				l.usedAsTask[task.Labels[0]] = true
			}
		}
	}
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

// checkHostsAreFixed refuses a result of the caller in the hosts attribute of a runbook.
func (bu *builder) checkHostsAreFixed() {
	for _, t := range bu.env.usesOf(bu.hosts.Expr.Variables()).tasks {
		if t.env != bu.env {
			diags := t.unavailableResultError("The hosts attribute of the runbook", bu.hosts.Expr.Range())
			diags[0].Detail += " Set \"hosts\" in each task of that runbook instead."
			bu.l.report(diags)
			return
		}
	}
}
