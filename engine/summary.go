package engine

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/nodestate"
	"github.com/pxrun/pxrun/internal/plan/offline"
	"github.com/pxrun/pxrun/internal/plan/reasons"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// summary tells of every task and host what was and what was not done.
func (r *run) summary(p *Plan, why error) event.Summary {
	s := event.Summary{Steps: make([]event.StepSummary, 0, len(r.records)), Findings: r.b.listFindings()}
	s.Partial = r.b.describeSelection(r.b.followUps.recordedChanges())
	s.Recovery = r.recovery.report
	s.Offline = p.Offline
	s.Down = r.e.verdict.down
	s.Undeclared = p.Undeclared
	s.Sent, s.LeftOut = r.e.outside.lists()
	for i, rec := range r.records {
		tp := TaskPlan{}
		if i < len(p.Tasks) {
			tp = p.Tasks[i]
		}
		s.Steps = append(s.Steps, r.stepSummary(rec, tp, why))
		s.Refused = append(s.Refused, rec.refusals(tp)...)
	}
	for _, b := range p.Blocks {
		s.Refused = append(s.Refused, b.Refused...)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	s.Refused = append(s.Refused, r.refused...)
	s.Left = r.leftInPlace()
	return s
}

// leftInPlace are the temporary changes of the run. For a drained node that the run has taken over, or on which its
// rolling block has failed, the changes of earlier runs are included. Call it with mu held.
func (r *run) leftInPlace() (left []module.Undo) {
	all, run := r.undos.listPending(), r.e.cfg.RunID
	for i, p := range all {
		failedTask := r.b.byPath(r.dropped[p.Subject()])
		failed := failedTask != nil && failedTask.block != nil
		drained := func(q pendingUndo) bool { return q.ID == nodestate.DrainID(p.Subject()) && (q.Run == run || failed) }
		repeats := func(q pendingUndo) bool { return q.ID == p.ID && q.Subject() == p.Subject() }
		inherited := slices.ContainsFunc(all, drained) && !slices.ContainsFunc(all[i+1:], repeats)
		if p.Run == run || inherited {
			left = append(left, p.Left())
		}
	}
	return left
}

// addNodeStates completes the summary. A node that another run has rolled back needs no further rollback.
func (e *Engine) addNodeStates(ctx context.Context, done *event.RunDone) {
	if e.cfg.NodeStates == nil {
		return
	}
	nodes := e.cfg.NodeStates(ctx, done.Status)
	nodes = slices.DeleteFunc(nodes, func(n nodestate.Node) bool { // the summary lists skipped nodes separately
		untouched := n.State == nodestate.InService || n.State == nodestate.Unknown
		return untouched && slices.ContainsFunc(done.Summary.Offline, func(o offline.Skipped) bool { return o.Node == n.Name })
	})
	done.Summary.Nodes = nodes
	for i, u := range done.Summary.Left {
		if u.Guest != nil && slices.Contains(strings.Split(nodes.Of(u.About).Restarted, "\n"), u.Guest.Guest) {
			done.Summary.Left[i].State = u.Guest.Guest + " is recorded as shut down, but is running"
		}
	}
	for _, n := range nodes {
		if n.WentDown != "" && slices.ContainsFunc(done.Summary.Left, func(u module.Undo) bool { return u.About == n.Name }) {
			start := module.Undo{Host: n.Name, About: n.Name, Summary: "start " + n.WentDown, State: n.WentDown + " stopped with the node"}
			done.Summary.Left = append(done.Summary.Left, start)
		}
	}
	if back := done.Summary.Rollback; back != nil {
		// A rollback keeps Ceph's packages, and so would fail at the same package as the upgrade.
		wouldFail := slices.ContainsFunc(nodes, func(n nodestate.Node) bool { return n.OnlyCephFails })
		back.Ahead = slices.DeleteFunc(back.Ahead, func(host string) bool {
			return wouldFail || nodes.Of(host).State == nodestate.RolledBack
		})
	}
}

// refusals are those of a task, in its plan or in the run. Each has a host.
func (rec *record) refusals(tp TaskPlan) (all module.Refusals) {
	add := func(host string, refused module.Refusals) {
		for _, r := range refused {
			all.Add(new(*r)).Host = cmp.Or(r.Host, host)
		}
	}
	for _, h := range tp.Hosts {
		if h.Follows == "" {
			add(h.Host, h.Refused)
		}
	}
	rec.mu.Lock()
	defer rec.mu.Unlock()
	for _, host := range slices.Sorted(maps.Keys(rec.outcomes)) {
		if o := rec.outcomes[host]; o.handled == "" {
			add(host, refusals(o.err))
		}
	}
	return all
}

func (r *run) stepSummary(rec *record, tp TaskPlan, why error) event.StepSummary {
	rec.mu.Lock()
	defer rec.mu.Unlock()
	n := rec.n
	step := event.StepSummary{Step: n.task.Path, Module: n.spec.Name, Reason: rec.reason, Status: event.Skipped, Hosts: []event.HostSummary{}}
	for _, host := range r.hostsOfRecord(rec, tp) {
		h := event.HostSummary{Host: host, Status: event.NotRun}
		o := rec.outcomes[host]
		switch {
		case o != nil:
			h.Status, h.Done, h.NotDone = o.status, summaries(o.done), summaries(o.notDone)
			if o.err != nil {
				h.Error = transport.Explain(o.err)
			}
			if o.status == event.NotRun && len(h.NotDone) == 0 {
				h.NotDone = announced(n, tp, host)
			}
		case tp.Skipped != "", wasDoneBefore(tp, host), r.lacksLoopItem(n, host):
			h.Status = event.Skipped
		default:
			if failed := failedPlan(tp, host); failed != nil {
				h.Status, h.Error = failed.status(), failed.Error
			}
			h.NotDone = announced(n, tp, host)
		}
		if h.Error != "" && followsEarlierError(tp, host) {
			h.Code = reasons.NotPlanned
		}
		step.Status = stepStatus(step.Status, r.summarizeHandled(n, o, &h))
		step.Hosts = append(step.Hosts, h)
	}
	rec.summarizeOtherHosts(&step)
	switch {
	case tp.Skipped != "":
		step.Status, step.Reason = event.Skipped, cmp.Or(step.Reason, tp.Skipped)
	case !rec.begun && (step.Status != event.Skipped || len(step.Hosts) == 0):
		step.Status = worse(step.Status, event.NotRun)
		if why != nil {
			step.Reason = cmp.Or(step.Reason, reason(why))
		}
	case len(step.Hosts) == 0 && rec.reason != "" && !rec.skipped:
		step.Status = event.Failed
	}
	return step
}

// lacksLoopItem reports whether a loop over results has no item for a task that it has reserved.
func (r *run) lacksLoopItem(n *node, host string) bool {
	return n.task.LoopItem != nil && n.task.LoopItem(Scope{Host: r.b.host(host), Results: r.results.view()}).IsNull()
}

func followsEarlierError(tp TaskPlan, host string) bool {
	failed := failedPlan(tp, host)
	return failed != nil && failed.Follows != ""
}

// wasDoneBefore reports whether an earlier process of the run has done all of a task for a host.
func wasDoneBefore(tp TaskPlan, host string) bool {
	own := lists.Filter(tp.Hosts, func(h HostPlan) bool { return h.Host == host })
	return len(own) > 0 && !slices.ContainsFunc(own, func(h HostPlan) bool { return h.Code != reasons.DoneBefore })
}

// endReason is why a run did not do everything, for readers who have not seen its plan.
func endReason(err error) string {
	if err == nil {
		return ""
	}
	if blocked, ok := errors.AsType[*BlockedError](err); ok {
		return strings.Join(blocked.Failures, "\n")
	}
	return err.Error()
}

// reason is the first line of an error: the rest stands where it belongs.
func reason(err error) string {
	if blocked, ok := err.(*BlockedError); ok { //nolint:errorlint // only the bare one has its details elsewhere
		return "the plan has " + humanize.Count(len(blocked.Failures), "problem")
	}
	return err.Error()
}

func (r *run) hostsOfRecord(rec *record, tp TaskPlan) []string {
	rec.n.mu.Lock()
	hosts := slices.Clone(rec.n.hosts)
	rec.n.mu.Unlock()
	for _, h := range tp.Hosts {
		if h.guessed && rec.begun { // the run has selected the hosts
			continue
		}
		hosts = lists.AppendNew(hosts, h.Host)
		for _, a := range h.Away {
			hosts = lists.AppendNew(hosts, a.Host)
		}
	}
	for host := range rec.outcomes {
		hosts = lists.AppendNew(hosts, host)
	}
	return hosts
}

// failedPlan is why a task could not be planned for a host. Gates that name the host that they concern count for that
// host, not for the one by which the task is known.
func failedPlan(tp TaskPlan, host string) *HostPlan {
	for _, h := range tp.Hosts {
		if h.Error == "" {
			continue
		}
		if i := slices.IndexFunc(h.Away, func(a Away) bool { return a.Host == host }); i >= 0 {
			return &HostPlan{Host: host, Error: h.Away[i].Error, Unreachable: true}
		}
		if len(h.Away) > 0 {
			continue
		}
		var mine module.Refusals
		named := false
		for _, refusal := range h.Refused {
			named = named || refusal.Host != ""
			if refusal.Host == host || refusal.Host == "" && h.Host == host {
				mine = append(mine, refusal)
			}
		}
		switch {
		case len(mine) > 0:
			h.Refused = mine
			if h.Follows == "" {
				h.Error = mine.Error()
			}
			return &h
		case h.Host == host && !named:
			return &h
		}
	}
	return nil
}

// announced are the changes that the plan had for a host.
func announced(n *node, tp TaskPlan, host string) []string {
	var all []module.Change
	for _, h := range tp.Hosts {
		for _, c := range h.Changes {
			if h.Host == host && !n.whole() || c.Host == host && n.whole() {
				all = append(all, c)
			}
		}
	}
	return summaries(promises(all))
}

func summaries(all []made) []string {
	if len(all) == 0 {
		return nil
	}
	texts := make([]string, len(all))
	for i, m := range all {
		texts[i] = m.summary
	}
	return texts
}
