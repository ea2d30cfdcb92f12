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

// A task can call another runbook from inside a rolling block, a parallel block or a loop over results. Some steps of
// the called runbook would be unsafe there, and this file refuses them (ADR 141):
//
//	called in                  refused
//	any of the three           a built-in runbook that changes anything
//	a parallel block or loop   a drain, since two nodes could be drained at once, or unchecked by the plan
//	a rolling block            a task that affects other nodes than the current one
//	a numbered loop            an object that is named after its task, since that name has the item's position
//
// checkBuiltInCall applies the first row, and checkCalledTask the others. position.calledIn says where the call is.
//
// A task only for hosts that the rolling block does not visit would never run, and gets a warning.

// enclosingCalls records the constructs from which the current runbook is called. Each string is a sentence for error
// messages that describes such a call. It also serves as a flag: "" means that there is no such call.
type enclosingCalls struct {
	rollingSentence, parallelSentence, loopSentence string
	// numberedLoop says that a loop names its calls NAME[0], NAME[1] and so on. An item's number may differ between runs.
	numberedLoop bool
}

// insideCall is the position of the first step of the runbook that a task calls.
func (pos position) insideCall(call *hcl.Block) position {
	inner := position{rolling: pos.rolling, parallel: pos.parallel, hook: pos.hook, calledIn: pos.calledIn}
	if pos.inOwnRollingBlock() {
		inner.calledIn.rollingSentence = describeCall(call, fmt.Sprintf("the rolling block %q (%s)", pos.rolling.Name, place(pos.rolling.Range)))
	}
	if pos.parallel != nil && pos.calledIn.parallelSentence == "" {
		inner.calledIn.parallelSentence = describeCall(call, fmt.Sprintf("a parallel block (%s)", place(pos.parallel.Range)))
	}
	return inner
}

// inOwnRollingBlock reports whether a step is in a rolling block of its own runbook, rather than in that of a caller.
func (pos position) inOwnRollingBlock() bool {
	return pos.rolling != nil && pos.calledIn.rollingSentence == ""
}

func describeCall(call *hcl.Block, construct string) string {
	return fmt.Sprintf("The task at %s calls the runbook %q in %s.", place(call.DefRange), call.Labels[0], construct)
}

// describe names a call that restricts the steps; "" if there is none.
func (c enclosingCalls) describe() string {
	return cmp.Or(c.loopSentence, c.rollingSentence, c.parallelSentence)
}

// checkBuiltInCall refuses a built-in runbook in any of the three constructs, unless all its tasks are checks.
func (bu *builder) checkBuiltInCall(called, call *hcl.Block, pos position) diag.List {
	where := pos.insideCall(call).calledIn.describe()
	if where == "" || !bu.l.isBuiltIn(called.DefRange.Filename) {
		return nil
	}
	acts := func(task *hcl.Block) bool { // m is nil if the task calls another runbook, which may change the cluster too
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

// runbookContent returns a runbook's attributes and blocks. It ignores errors, which are reported when the runbook is built.
func runbookContent(runbook *hcl.Block) *hcl.BodyContent {
	content, _, _ := runbook.Body.PartialContent(runbookSchema)
	return content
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
func (bu *builder) checkCalledTask(t *engine.Task, pos position) {
	refuse := func(where, why string) {
		bu.l.report(diag.Error("Task not allowed in this call", where+" "+why, t.Range))
	}
	enclosing, spec := pos.calledIn, t.Module.Spec()
	inParallel, inLoop, inRolling := enclosing.parallelSentence != "", enclosing.loopSentence != "", enclosing.rollingSentence != ""
	switch {
	case inParallel && taskDrainsNode(t):
		refuse(enclosing.parallelSentence, "A node must not be drained while other steps run. Move the call out of the parallel block.")
	case inLoop && taskDrainsNode(t):
		refuse(enclosing.loopSentence, `The plan must check each drain. Use one rolling block, and select its nodes with "over".`)
	case inRolling && slices.Contains(disruptOtherNodes, spec.Name):
		refuse(enclosing.rollingSentence, fmt.Sprintf("The module %q affects other nodes than the current one. Run this task outside the rolling block.", spec.Name))
	case enclosing.numberedLoop && bu.l.argumentsOf[t].namedAfterTask():
		refuse(enclosing.loopSentence, fmt.Sprintf("The object would be named after the item's position, which can change. Set %q.", nameArgument(t.Module)))
	case inRolling: // last, because it matches every task in a rolling block
		bu.warnOfHostsOutsideBlock(t, pos)
		bu.restrictToCurrentHost(t, pos)
	}
}

// warnOfHostsOutsideBlock reports the first mistake.
func (bu *builder) warnOfHostsOutsideBlock(t *engine.Task, pos position) {
	taskHosts, blockHosts := hostsBeforeRun(t.Hosts), hostsBeforeRun(pos.rolling.Over)
	if len(taskHosts) > 0 && len(blockHosts) > 0 && len(sharedHosts(blockHosts, taskHosts)) == 0 {
		bu.l.report(diag.Warning("No hosts", fmt.Sprintf("%s That block does not include %s, so this task never runs. "+
			"Use delegate_to to act on another host.", pos.calledIn.rollingSentence, summarizeHosts(taskHosts)), t.Range))
	}
}

// restrictToCurrentHost reports the second mistake. Task results may select the block's hosts, so it also wraps t.Hosts to
// repeat the check in the plan and the run.
func (bu *builder) restrictToCurrentHost(t *engine.Task, pos position) {
	if len(possibleDelegates(t, nil)) == 0 || onlyReads(t) {
		return
	}
	hosts := t.Hosts
	bu.l.report(bu.checkDelegatesInBlock(t, hosts, pos, engine.Scope{}))
	t.Hosts = func(s engine.Scope) ([]string, *engine.Unknown, diag.List) {
		names, unknown, diags := hosts(s)
		return names, unknown, slices.Concat(diags, bu.checkDelegatesInBlock(t, hosts, pos, s))
	}
}

// checkDelegatesInBlock returns an error if one host of the rolling block delegates the task to another.
func (bu *builder) checkDelegatesInBlock(t *engine.Task, hosts hostSelector, pos position, s engine.Scope) diag.List {
	taskHosts, _, _ := hosts(s)
	blockHosts, _, _ := pos.rolling.Over(s)
	for _, current := range sharedHosts(blockHosts, taskHosts) {
		host, _ := bu.l.site.Host(current)
		delegate := cmp.Or(t.DelegateTo, t.Delegates[current]) // the same for all hosts, or set for each
		changesOtherHost := delegate != current && slices.Contains(blockHosts, delegate)
		if !changesOtherHost || conditionIsFalse(t, engine.Scope{Host: &host}) {
			continue
		}
		return diag.Error("Task not allowed in this call", fmt.Sprintf("%s This task would change %s while the block works on %s. "+
			"If that is intended, write the task directly in the rolling block or hook.", pos.calledIn.rollingSentence, delegate, current), t.Range)
	}
	return nil
}

func onlyReads(t *engine.Task) bool {
	args, _ := t.Values(engine.Scope{}).UnmarkDeep()
	declared := args.IsKnown() && valueMap(args)["read_only"] == cty.True
	return declared || t.Module.Spec().Purpose == module.Check
}

// sharedHosts returns the hosts that are also in limit. A nil limit allows all hosts.
func sharedHosts(hosts, limit []string) []string {
	return slices.DeleteFunc(slices.Clone(hosts), func(host string) bool { return limit != nil && !slices.Contains(limit, host) })
}
