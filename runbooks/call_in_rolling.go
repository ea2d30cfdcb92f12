package runbooks

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/zclconf/go-cty/cty"
)

// A rolling block works on pve1 and then on pve2, and calls another runbook for each. That runbook may not have been
// written for a rolling block, so this file checks its tasks for two mistakes:
//
//   - A task only for the host "backup" would never run, because the block does not visit that host. That is a warning.
//   - A task with delegate_to = "pve2" would change pve2 while the block works on pve1. That is an error.
//
// pos.rolling is the block, and its function Over selects the block's hosts.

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
