package runbooks

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/hashicorp/hcl/v2"
	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/zclconf/go-cty/cty"
)

// A task can call another runbook from inside a rolling block, a parallel block or a loop over results. This file
// refuses the steps of the called runbook that would be unsafe there. See ADR 141.

// enclosingCalls records the constructs from which the current runbook is called. Each string is a sentence for error
// messages that describes the outermost such call, or is empty if there is none.
type enclosingCalls struct {
	rolling, parallel, loop string
	// numbered says that the names of the tasks contain an item's position, which may differ between runs.
	numbered bool
}

// insideCall is the position of the first step of the runbook that a task calls.
func (p position) insideCall(call *hcl.Block) position {
	inner := position{rolling: p.rolling, parallel: p.parallel, hook: p.hook, calledIn: p.calledIn}
	if p.ownsRolling() {
		inner.calledIn.rolling = describeCall(call, fmt.Sprintf("the rolling block %q (%s)", p.rolling.Name, place(p.rolling.Range)))
	}
	if p.parallel != nil && p.calledIn.parallel == "" {
		inner.calledIn.parallel = describeCall(call, fmt.Sprintf("a parallel block (%s)", place(p.parallel.Range)))
	}
	return inner
}

// ownsRolling reports whether a step is in a rolling block of its own runbook, rather than in that of a caller.
func (p position) ownsRolling() bool { return p.rolling != nil && p.calledIn.rolling == "" }

func describeCall(call *hcl.Block, construct string) string {
	return fmt.Sprintf("The task at %s calls the runbook %q in %s.", place(call.DefRange), call.Labels[0], construct)
}

// describe names a call that restricts the steps; "" if there is none.
func (c enclosingCalls) describe() string { return cmp.Or(c.loop, c.rolling, c.parallel) }

// checkBuiltInCall refuses a built-in runbook that changes a cluster, unless it runs alone and the plan knows its arguments.
func (bu *builder) checkBuiltInCall(called, call *hcl.Block, p position) diag.List {
	where := p.insideCall(call).calledIn.describe()
	if where == "" || !bu.l.isBuiltIn(called.DefRange.Filename) {
		return nil
	}
	acts := func(task *hcl.Block) bool {
		m, _ := bu.resolve(task)
		return m == nil || m.Spec().Purpose != module.Check
	}
	if !slices.ContainsFunc(taskBlocksIn(called), acts) {
		return nil
	}
	return diag.Error("Built-in runbook not allowed here", fmt.Sprintf("%s The built-in runbook %q decides itself which nodes may be "+
		"out of service, so it must run alone. Call it as a separate step, and use hooks to add your own tasks.",
		where, called.Labels[0]), call.DefRange)
}

// taskBlocksIn lists the tasks in runbooks, hooks or steps, at any depth.
func taskBlocksIn(blocks ...*hcl.Block) (tasks hcl.Blocks) {
	for _, b := range blocks {
		schema := blockSchema
		switch b.Type {
		case "task":
			tasks = append(tasks, b)
			continue
		case "rolling":
			schema = rollingSchema
		}
		content, _, _ := b.Body.PartialContent(schema)
		tasks = append(tasks, taskBlocksIn(content.Blocks...)...)
	}
	return tasks
}

// disruptOtherNodes are the modules that stop or reconfigure nodes which are not among the task's hosts.
var disruptOtherNodes = []string{
	"ceph_node", "ceph_restart", "ceph_upgrade_daemons", "corosync_link", "failover_drill", "node_remove", "power_off", "replacement", "sdn_apply",
}

// checkCalledTask refuses a task that is unsafe at the place from which its runbook is called.
func (bu *builder) checkCalledTask(t *engine.Task, p position) {
	refuse := func(where, why string) {
		bu.l.report(diag.Error("Task not allowed in this call", where+" "+why, t.Range))
	}
	in, spec := p.calledIn, t.Module.Spec()
	_, drains := t.Module.(module.Roller)
	switch {
	case drains && in.parallel != "":
		refuse(in.parallel, "A node must not be drained while other steps run. Move the call out of the parallel block.")
	case drains && in.loop != "":
		refuse(in.loop, `The plan must check each drain. Use one rolling block, and select its nodes with "over".`)
	case in.rolling != "" && slices.Contains(disruptOtherNodes, spec.Name):
		refuse(in.rolling, fmt.Sprintf("The module %q affects other nodes than the current one. Run this task outside the rolling block.", spec.Name))
	case in.numbered && bu.l.argumentsOf[t].namedAfterTask():
		refuse(in.loop, fmt.Sprintf("The object would be named after the item's position, which can change. Set %q.", nameArgument(t.Module)))
	case in.rolling != "":
		bu.warnOfHostsOutsideBlock(t, p)
		bu.restrictToCurrentHost(t, p)
	}
}

// warnOfHostsOutsideBlock points out a task that the rolling block never runs.
func (bu *builder) warnOfHostsOutsideBlock(t *engine.Task, p position) {
	own, _, _ := t.Hosts(engine.Scope{})
	over, _, _ := p.rolling.Over(engine.Scope{})
	if len(own) > 0 && len(over) > 0 && len(sharedHosts(over, own)) == 0 {
		bu.l.report(diag.Warning("No hosts", fmt.Sprintf("%s That block does not include %s, so this task never runs. "+
			"Use delegate_to to act on another host.", p.calledIn.rolling, summarizeHosts(own)), t.Range))
	}
}

// restrictToCurrentHost refuses a change that is delegated to another host of the rolling block. If results select the
// block's hosts, the plan or the run makes this check.
func (bu *builder) restrictToCurrentHost(t *engine.Task, p position) {
	if len(possibleDelegates(t, nil)) == 0 || onlyReads(t) {
		return
	}
	hosts := t.Hosts
	check := func(s engine.Scope) diag.List {
		own, _, _ := hosts(s)
		over, _, _ := p.rolling.Over(s)
		for _, name := range sharedHosts(over, own) {
			host, _ := bu.l.site.Host(name)
			delegate := cmp.Or(t.DelegateTo, t.Delegates[name])
			if delegate != name && slices.Contains(over, delegate) && !switchedOff(t, engine.Scope{Host: &host}) {
				return diag.Error("Task not allowed in this call", fmt.Sprintf("%s This task would change %s while the block works on %s. "+
					"If that is intended, write the task directly in the rolling block or hook.", p.calledIn.rolling, delegate, name), t.Range)
			}
		}
		return nil
	}
	bu.l.report(check(engine.Scope{}))
	t.Hosts = func(s engine.Scope) ([]string, *engine.Unknown, diag.List) {
		names, unknown, diags := hosts(s)
		return names, unknown, slices.Concat(diags, check(s))
	}
}

func onlyReads(t *engine.Task) bool {
	args, _ := t.Values(engine.Scope{}).UnmarkDeep()
	declared := args.IsKnown() && valueMap(args)["read_only"] == cty.True
	return declared || t.Module.Spec().Purpose == module.Check
}

// sharedHosts keeps those of some hosts that a limit allows. A nil limit allows all.
func sharedHosts(hosts, limit []string) []string {
	return slices.DeleteFunc(slices.Clone(hosts), func(host string) bool { return limit != nil && !slices.Contains(limit, host) })
}
