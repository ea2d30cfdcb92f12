package runbooks

import (
	"cmp"

	"github.com/hashicorp/hcl/v2"
	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/base/diag"
)

// A task of one runbook can call another runbook. This file finds the hosts of a runbook that may have been called in that
// way. Suppose that the caller has `hosts = ["a", "b"]`:
//
//   - A runbook without a hosts attribute inherits the caller's attribute, and runs on a and b.
//   - A runbook with `hosts = ["b", "c"]` runs only on b, which both select. call_hosts_limit.go sets that limit.
//
// Each runbook has its own builder. bu.hosts is the attribute in effect. If that is inherited, bu.hostsOwner is the builder
// of the runbook in which it is written. A nil list of hosts means "not known", whereas an empty list means "no host".

// chooseHosts sets bu.hosts for a called runbook with the body content. If the call is inside a rolling block of the caller,
// nothing is inherited, because that block selects the hosts.
func (bu *builder) chooseHosts(caller *builder, content *hcl.BodyContent, callPos position) {
	bu.hosts = content.Attributes["hosts"]
	if bu.hosts == nil && caller.hosts != nil && !callPos.inOwnRollingBlock() {
		bu.hosts = caller.hosts
		bu.hostsOwner = cmp.Or(caller.hostsOwner, caller)
	}
}

// hasOwnHosts reports whether the runbook has a hosts attribute that is not inherited.
func (bu *builder) hasOwnHosts() bool { return bu.hosts != nil && bu.hostsOwner == nil }

// runbookHosts returns the function that evaluates bu.hosts, which all tasks share. An inherited attribute is evaluated in
// the runbook that contains it, with the arguments of that runbook. task names the asking task, for messages.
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

// checkHostsAreFixed refuses `hosts = arg.targets` if the caller computes that argument from the result of one of its tasks.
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

// knownHosts evaluates bu.hosts before the run. It reports no errors.
func (bu *builder) knownHosts() (names []string) {
	if bu.hosts == nil {
		return nil
	}
	ownerCopy := *cmp.Or(bu.hostsOwner, bu) // hostsFunc queues validations on its builder, which are unwanted here
	bu.l.quietly(func() {
		names = hostsBeforeRun(ownerCopy.hostsFunc(bu.hosts, position{}, ""))
	})
	return ownerCopy.withinCaller(names)
}

// certainHosts is knownHosts for a limit. It does not wait for guests that a tag selects, since they are no nodes.
// Hosts that are unknown even so give an empty list, which excludes all nodes.
func (bu *builder) certainHosts() []string {
	if bu.hosts == nil {
		return nil
	}
	pending := bu.l.pending
	bu.l.pending = nil
	hosts := bu.knownHosts()
	bu.l.pending = pending
	return append([]string{}, hosts...)
}

// hostsAt is knownHosts for a step that may be in a rolling block.
func (bu *builder) hostsAt(pos position) []string {
	if pos.rolling == nil {
		return bu.knownHosts()
	}
	over := hostsBeforeRun(pos.rolling.Over)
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
	return sharedHosts(bu.callerHosts, own)
}
