package summary

import (
	"slices"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/plan/nodestate"
	"github.com/pxrun/pxrun/internal/plan/reasons"
	"github.com/pxrun/pxrun/internal/plan/remedy"
	"github.com/pxrun/pxrun/internal/plan/rollbacks"
)

// Next is the remedy of a run that has stopped, and the commands that belong to its first step. The rollback is
// among those commands, and so is resume, unless an incident would refuse it.
func (r Run) Next(s event.Summary, run, flags string, resume rollbacks.Way) (*remedy.Remedy, []rollbacks.Way) {
	if slices.ContainsFunc(s.Refused, isIncident) && len(s.Remedy.Offers()) > 0 {
		resume = rollbacks.Way{}
	}
	ways := s.Rollback.Ways(run, flags, resume)
	if n := lists.First(s.Nodes, isHalfInstalled); s.Rollback == nil && n.Fits(nodestate.Rollback) { // by an earlier run
		ways = (&rollbacks.Report{Ahead: []string{n.Name}}).Ways(n.Rollback, flags, resume)
	}
	if r.RollbackFirst(s) {
		slices.Reverse(ways)
	}
	return BesideRollback(s.Remedy, s.Rollback), append(ways, releasesDespiteIncident(s, run, flags)...)
}

// releasesDespiteIncident return the nodes that the run has drained and not upgraded, if the incident is elsewhere.
// A resume that an incident refuses does not revert the drain of an earlier process.
func releasesDespiteIncident(s event.Summary, run, flags string) (ways []rollbacks.Way) {
	for _, n := range s.Nodes {
		isUnchanged := n.State == nodestate.Draining || n.State == nodestate.Drained
		isSuspect := slices.ContainsFunc(s.Refused, func(r *module.Refusal) bool { return r.Host == n.Name })
		if RulesOutRelease(s.Refused) && n.Run == run && isUnchanged && !isSuspect && n.Down == "" && n.Fits(nodestate.Release) {
			ways = append(ways, rollbacks.Way{Lead: "To return " + n.Name + " to service without the update:", Command: "pxrun release " + n.Name + flags})
		}
	}
	return ways
}

func isHalfInstalled(n nodestate.Node) bool { return n.State == nodestate.HalfInstalled }

// Startable are the nodes whose guests the advice offers to start. If the update keeps a guest down, the rollback starts them.
func (r Run) Startable(s event.Summary) nodestate.Nodes {
	if len(r.Down.Unplanned()) > 0 && r.RollbackFirst(s) {
		return nil
	}
	return s.Nodes
}

// RollbackFirst reports whether a rollback does less harm than a resume: after an incident, and if a guest is down
// because it does not start on the upgraded node.
func (r Run) RollbackFirst(s event.Summary) bool {
	if s.Rollback == nil || s.Rollback.State != "" || len(s.Rollback.Ahead) == 0 {
		return false
	}
	stuck := func(o Outage) bool { return o.Returning && slices.Contains(s.Rollback.Ahead, o.Node) }
	return slices.ContainsFunc(s.Refused, isIncident) || slices.ContainsFunc(r.Down.Unplanned(), stuck)
}

// BesideRollback removes the general rollback command from a remedy if the run has its own.
func BesideRollback(r *remedy.Remedy, back *rollbacks.Report) *remedy.Remedy {
	if back == nil || len(back.Ahead) == 0 {
		return r
	}
	return r.Map(rollbacks.WithoutCommand)
}

// RulesOutRelease reports whether an incident or a failed function is among the refusals. A release would then be refused,
// or would move guests to a node whose update is suspect.
func RulesOutRelease(refused module.Refusals) bool {
	return slices.ContainsFunc(refused, func(r *module.Refusal) bool {
		return isIncident(r) || checks.Parse(r.Problem, "").Check == "function"
	})
}

func isIncident(r *module.Refusal) bool { return r.Code == reasons.Incident }

// ForThisRun shortens a remedy: it keeps one fix for each problem, and omits the text that accepts a problem for later runs.
// r may be nil.
func ForThisRun(r *remedy.Remedy) *remedy.Remedy {
	if r == nil {
		return nil
	}
	brief := *r
	named := map[string]bool{}
	brief.Fixes = lists.Filter(r.Fixes, func(o remedy.Obstacle) bool {
		repeated := named[o.Problem]
		named[o.Problem] = repeated || (o.Problem != "" && o.Fix != "")
		return !repeated && !onlyAdvisesRollback(o, r)
	})
	brief.Options = lists.Map(r.Offers(), func(o remedy.Option) remedy.Option {
		if o.Kind == remedy.KindAccept && o.Command != "" {
			o.Site = ""
		}
		return o
	})
	return &brief
}

// onlyAdvisesRollback reports whether a fix adds nothing to the rollback command that BesideRollback has made room for,
// and an option names its problem.
func onlyAdvisesRollback(fix remedy.Obstacle, r *remedy.Remedy) bool {
	named := slices.ContainsFunc(r.Offers(), func(o remedy.Option) bool { return slices.Contains(o.Accept, fix.Problem) })
	return named && fix.Risk == "" && fix.Fix == rollbacks.IncidentFix
}

// ExplainUnpatched replaces the advice to resume if all tasks are done, and a machine is not patched.
const ExplainUnpatched = "pxrun explain patching"
