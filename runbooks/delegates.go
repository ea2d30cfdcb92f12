package runbooks

import (
	"fmt"
	"maps"
	"slices"

	"github.com/hashicorp/hcl/v2"
	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/zclconf/go-cty/cty"
)

// With delegate_to, a task is evaluated for each of its hosts, but acts on another host: the delegate. The delegate is
// either fixed (Task.DelegateTo), or differs by host, as with `delegate_to = self.vars.proxy` (Task.Delegates). Both
// forms are resolved while the site is loaded, before any host is contacted.
//
// A site is also loaded merely to validate it. Arguments and secrets may then be unknown, and so may a delegate that
// depends on them. That is an error only if the delegate is still unknown when the task is planned or run.

// delegateProblems has the diagnostics of delegate_to, by host.
type delegateProblems map[string]diag.List

// unknownDelegate is the summary by which requireDelegates recognizes the error for an unknown delegate.
const unknownDelegate = "Delegate not known"

// setDelegates evaluates delegate_to. If it uses self, it is evaluated for every host of the site, because a result may
// select the task's hosts. A problem then counts only for a host that runs the task: see requireDelegates.
func (bu *builder) setDelegates(t *engine.Task, content *hcl.BodyContent, pos position) delegateProblems {
	attr := content.Attributes["delegate_to"]
	if attr == nil {
		return nil
	}
	deps := bu.env.usesOf(attr.Expr.Variables())
	if !deps.self { // one delegate for all hosts
		if v, _, ok := bu.attributes(content).value(attr.Name); ok {
			name, diags := bu.selectDelegate(v, attr)
			t.DelegateTo = name
			bu.l.report(diags)
		}
		return nil
	}
	unknownErr := diag.Error(unknownDelegate, "pxrun must know the delegate before it connects to any host. "+
		"delegate_to can use self.name and self.vars, but no facts or results.", attr.Expr.Range())
	invalid := bu.l.check(attr.Expr, bu.scope(pos, t.Name).withSelf())
	if len(deps.tasks) > 0 {
		invalid = unknownErr
	}
	if bu.l.report(invalid); invalid.HasErrors() {
		return nil
	}
	return bu.setDelegatesByHost(t, attr, deps, unknownErr)
}

// setDelegatesByHost fills t.Delegates. unknownErr is the error for a delegate that cannot be determined yet.
func (bu *builder) setDelegatesByHost(t *engine.Task, attr *hcl.Attribute, deps uses, unknownErr diag.List) delegateProblems {
	t.Delegates = map[string]string{}
	problems := delegateProblems{}
	for _, host := range bu.l.site.Hosts {
		v, diags := bu.env.value(attr.Expr, engine.Scope{Host: &host}, deps)
		switch {
		case diags.HasErrors(): // recorded below
		case v.IsNull(): // this host does not delegate
		case namesKnown(v) || v.IsWhollyKnown(): // a host's name suffices, even if its address is an unread secret
			t.Delegates[host.Name], diags = bu.selectDelegate(v, attr)
		case deps.facts: // facts are read from the host, so they are never known in time
			bu.l.report(unknownErr)
			return nil
		default: // an argument or a secret is not known yet
			diags = diag.List{new(*unknownErr[0])} // a copy, which annotateErrors may edit
		}
		problems[host.Name] = annotateErrors(diags, host.Name)
	}
	return problems
}

func (bu *builder) selectDelegate(v cty.Value, attr *hcl.Attribute) (string, diag.List) {
	names, diags := selectHosts(bu.l.site, v, placesIn(attr.Expr))
	switch {
	case diags.HasErrors():
		return "", diags
	case len(names) != 1:
		return "", diag.Error("One host needed", fmt.Sprintf("delegate_to must name exactly one host, not %d.", len(names)), attr.Expr.Range())
	}
	return names[0], append(diags, bu.warnOfOtherClustersNodes(names, attr)...)
}

// requireDelegates fails the task for a host whose delegate is invalid. The task would otherwise act on that host itself.
func (bu *builder) requireDelegates(t *engine.Task, problems delegateProblems, when condition, block *engine.Rolling) {
	if len(problems) == 0 {
		return
	}
	evaluate := t.Args
	t.Args = func(s engine.Scope) (any, *engine.Unknown, diag.List) {
		if s.Host != nil && problems[s.Host.Name].HasErrors() {
			return nil, nil, problems[s.Host.Name]
		}
		return evaluate(s)
	}
	// For the hosts that are already known to run the task, report the problem at the end of the load.
	bu.checks = append(bu.checks, func() {
		hosts := hostsBeforeRun(t.Hosts)
		if hosts == nil && block != nil {
			hosts = hostsBeforeRun(block.Over)
		}
		for _, name := range hosts {
			host, _ := bu.l.site.Host(name)
			diags := problems[name]
			if len(diags) == 0 || diags[0].Summary == unknownDelegate {
				continue // the delegate is valid, or may be once all arguments and secrets are known
			}
			if when.isFalse(engine.Scope{Host: &host}) {
				continue // the host skips the task
			}
			if bu.l.report(diags); diags.HasErrors() {
				return
			}
		}
	})
}

// possibleDelegates returns the delegate_to targets of a task for the given hosts, or for all hosts if hosts is nil.
func possibleDelegates(t *engine.Task, hosts []string) []string {
	if hosts == nil {
		hosts = slices.Sorted(maps.Keys(t.Delegates))
	}
	return t.DelegatesOf(hosts...)
}
