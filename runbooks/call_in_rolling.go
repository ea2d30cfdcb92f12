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

// A rolling block works on its hosts in turn. A runbook that is called inside the block may not have been written for
// that, so this file checks the hosts of its tasks against those of the block (pos.rolling.Over).
// pos.calledIn.rolling is a sentence that describes the call. An empty engine.Scope yields what is known before the run.

// warnOfHostsOutsideBlock points out a task that the rolling block never runs.
func (bu *builder) warnOfHostsOutsideBlock(t *engine.Task, pos position) {
	own, _, _ := t.Hosts(engine.Scope{})
	over, _, _ := pos.rolling.Over(engine.Scope{})
	if len(own) > 0 && len(over) > 0 && len(sharedHosts(over, own)) == 0 {
		bu.l.report(diag.Warning("No hosts", fmt.Sprintf("%s That block does not include %s, so this task never runs. "+
			"Use delegate_to to act on another host.", pos.calledIn.rolling, summarizeHosts(own)), t.Range))
	}
}

// restrictToCurrentHost refuses a change that is delegated to another host of the rolling block. It checks at once, and
// also wraps t.Hosts to check again in the plan and the run, because task results may select the block's hosts.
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
	for _, name := range sharedHosts(blockHosts, taskHosts) {
		host, _ := bu.l.site.Host(name)
		delegate := cmp.Or(t.DelegateTo, t.Delegates[name]) // the same for all hosts, or set for each
		changesOtherHost := delegate != name && slices.Contains(blockHosts, delegate)
		if changesOtherHost && !switchedOff(t, engine.Scope{Host: &host}) {
			return diag.Error("Task not allowed in this call", fmt.Sprintf("%s This task would change %s while the block works on %s. "+
				"If that is intended, write the task directly in the rolling block or hook.", pos.calledIn.rolling, delegate, name), t.Range)
		}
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
