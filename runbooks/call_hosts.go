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
	probe := *cmp.Or(bu.hostsOwner, bu)
	bu.l.quietly(func() {
		names, _, _ = probe.hostsFunc(bu.hosts, position{}, "")(engine.Scope{})
	})
	return probe.withinCaller(names)
}

// hostsAt is knownHosts for a step that may be in a rolling block.
func (bu *builder) hostsAt(p position) []string {
	if p.rolling == nil {
		return bu.knownHosts()
	}
	over, _, _ := p.rolling.Over(engine.Scope{})
	if p.ownsRolling() {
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

// chooseHosts gives a called runbook its own hosts attribute, or else the caller's. If the call is inside the caller's
// rolling block, that block selects the hosts instead of the caller's attribute.
func (bu *builder) chooseHosts(caller *builder, content *hcl.BodyContent, p position) {
	if bu.hosts = content.Attributes["hosts"]; bu.hosts == nil && caller.hosts != nil && !p.ownsRolling() {
		bu.hosts = caller.hosts
		bu.hostsOwner = cmp.Or(caller.hostsOwner, caller)
	}
}

// hasOwnHosts reports whether the runbook has a hosts attribute that is not inherited.
func (bu *builder) hasOwnHosts() bool { return bu.hosts != nil && bu.hostsOwner == nil }

// limitOwnHosts restricts a called runbook with its own hosts attribute to the hosts that the caller has too. Earlier
// releases ran it on all the caller's hosts, so additional hosts would be a surprise, and fewer hosts cause a warning.
// Hosts that the caller passes as an argument are not restricted. A task with for_each gets one message.
func (bu *builder) limitOwnHosts(inner *builder, content *hcl.BodyContent, task *hcl.Block, p position) {
	if !inner.hasOwnHosts() || !tasksWithoutHosts(content.Blocks) {
		return
	}
	usesArgument := inner.env.usesOf(inner.hosts.Expr.Variables()).arguments
	if usesArgument || (bu.hosts != nil && bu.hosts.Range == inner.hosts.Range) { // the latter is apply_runbook
		return
	}
	own, callers := inner.knownHosts(), bu.hostsAt(p)
	if bu.hosts == nil && bu.cluster != nil && p.rolling == nil {
		callers = bu.cluster.nodeNames()
	}
	inner.callerHosts = callers
	shared := inner.withinCaller(own)
	if own == nil || callers == nil || len(shared) == len(callers) || slices.Contains(bu.warnedOfHosts, task.DefRange) {
		return
	}
	bu.warnedOfHosts = append(bu.warnedOfHosts, task.DefRange)
	text := fmt.Sprintf("The runbook %q is for %s (%s), but its caller runs on %s.",
		inner.hooksOf, summarizeHosts(own), place(inner.hosts.Range), summarizeHosts(callers))
	remedy := fmt.Sprintf("To use all hosts of the calling runbook, remove \"hosts\" from the runbook %q.", inner.hooksOf)
	if len(shared) == 0 && len(own) > 0 {
		bu.l.report(diag.Error("Called runbook is for other hosts",
			text+" "+remedy+" To keep the hosts of the called runbook, add these hosts to the calling runbook. "+
				"Alternatively, set \"hosts\" in each task of the called runbook.", task.DefRange))
		return
	}
	bu.l.report(diag.Warning("Called runbook has its own hosts", text+" The runbook runs only on "+summarizeHosts(shared)+". "+remedy, task.DefRange))
}

// getsHostsFromCaller reports whether the runbook may lack hosts, because other runbooks call it and it is currently
// built only for validation.
func (bu *builder) getsHostsFromCaller() bool {
	outermost, _, _ := strings.Cut(bu.name, "/")
	return bu.l.opts.Runbook != outermost && bu.l.usedAsTask[outermost]
}

// findCalledRunbooks fills loader.usedAsTask.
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

// clusterOfCalledRunbook finds a cluster for a runbook that names none: the cluster of a called runbook with its own
// hosts. Those hosts may be cluster.nodes, and the run needs that cluster's lease. It returns nil if there is none.
func (l *loader) clusterOfCalledRunbook(content *hcl.BodyContent, visited map[*hcl.Block]bool) (found *clusterDecl) {
	for _, task := range taskBlocksIn(content.Blocks...) {
		called, ok := l.decls.runbooks.get(task.Labels[0])
		if !ok || visited[called] {
			continue
		}
		visited[called] = true
		inner, _, _ := called.Body.PartialContent(runbookSchema)
		if inner.Attributes["hosts"] != nil && usesCallersTargets(called, inner) {
			l.quietly(func() { found = l.runbookCluster(inner, called.Body) })
		}
		if found == nil {
			found = l.clusterOfCalledRunbook(inner, visited)
		}
		if found != nil {
			return found
		}
	}
	return nil
}
