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
		owner.defaultHosts = owner.hostsFunc(owner.hosts, position{}, task)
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
	return names
}

// chooseHosts gives a used runbook its own hosts attribute, or else that of its caller.
func (bu *builder) chooseHosts(caller *builder, content *hcl.BodyContent) {
	if bu.hosts = content.Attributes["hosts"]; bu.hosts == nil && caller.hosts != nil {
		bu.hosts = caller.hosts
		bu.hostsOwner = cmp.Or(caller.hostsOwner, caller)
	}
}

// hasOwnHosts reports whether the runbook has a hosts attribute that is not inherited.
func (bu *builder) hasOwnHosts() bool { return bu.hosts != nil && bu.hostsOwner == nil }

// warnOfOwnHosts reports a task whose runbook runs on other hosts than its caller. Earlier releases ran it on the
// caller's hosts, and a site may rely on that. A task with for_each gets one warning.
func (bu *builder) warnOfOwnHosts(inner *builder, content *hcl.BodyContent, task *hcl.Block) {
	if !inner.hasOwnHosts() || !tasksWithoutHosts(content.Blocks) || slices.Contains(bu.warnedOfHosts, task.DefRange) {
		return
	}
	if bu.hosts != nil && bu.hosts.Range == inner.hosts.Range {
		return // apply_runbook
	}
	own, callers := inner.knownHosts(), bu.knownHosts()
	if bu.hosts == nil && bu.cluster != nil {
		callers = bu.cluster.nodeNames()
	}
	if own == nil || callers == nil || sameHosts(own, callers) {
		return
	}
	bu.warnedOfHosts = append(bu.warnedOfHosts, task.DefRange)
	bu.l.report(diag.Warning("Used runbook has its own hosts", fmt.Sprintf(
		"The runbook %q sets hosts at %s, so it runs on %s. Its caller runs on %s. "+
			"To run it on the caller's hosts, remove hosts from the runbook %[1]q.",
		inner.hooksOf, place(inner.hosts.Range), summarizeHosts(own), summarizeHosts(callers)), task.DefRange))
}

func sameHosts(a, b []string) bool {
	return slices.Equal(slices.Sorted(slices.Values(a)), slices.Sorted(slices.Values(b)))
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

// clusterOfUsed finds a cluster for a runbook that has none: that of a used runbook which runs on its own hosts.
// Those hosts may be cluster.nodes, and the run needs the lease of that cluster. It returns nil if there is none.
func (l *loader) clusterOfUsed(content *hcl.BodyContent, visited map[*hcl.Block]bool) (found *clusterDecl) {
	for _, task := range content.Blocks.OfType("task") {
		called, ok := l.decls.runbooks.get(task.Labels[0])
		if !ok || visited[called] {
			continue
		}
		visited[called] = true
		inner, _, _ := called.Body.PartialContent(runbookSchema)
		if inner.Attributes["hosts"] != nil && leavesToCaller(called, inner) {
			l.quietly(func() { found = l.runbookCluster(inner, called.Body) })
		}
		if found == nil {
			found = l.clusterOfUsed(inner, visited)
		}
		if found != nil {
			return found
		}
	}
	return nil
}
