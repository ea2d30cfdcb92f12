package web

import (
	"cmp"
	"slices"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/app/report"
	"github.com/pxrun/pxrun/internal/app/server/fleet"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/nodestate"
	"github.com/pxrun/pxrun/internal/plan/rollbacks"
	"github.com/pxrun/pxrun/internal/pve"
)

// situation is a cluster's last reading with its recent runs, the newest first. The overview and the page of a run take
// their advice from it.
type situation struct {
	fleet.Cluster
	runs []fleet.Run
	Down guestsDown
}

func (p *Pages) situationOf(c fleet.Cluster) situation {
	runs := p.fleet.Runs(fleet.RunQuery{Site: c.Site, Cluster: c.Name}).Runs
	s := situation{Cluster: c, runs: lists.Filter(runs, func(r fleet.Run) bool { return r.Command != "rehearse" && !r.OldLab })}
	s.Down = p.guestsDownIn(s)
	return s
}

// Incidents are the headlines of the open incidents that the site has not accepted.
func (s situation) Incidents() []string {
	if s.Report == nil {
		return nil
	}
	open := lists.Filter(s.Report.Findings, func(f pve.Finding) bool { return f.Check == "incidents" && f.Accepted == "" })
	return lists.Map(open, func(f pve.Finding) string { return report.Headline(cmp.Or(f.Brief, f.Saw)) })
}

// Nodes is nil unless the last reading succeeded.
func (s situation) Nodes() nodestate.Nodes {
	if s.Report == nil || s.Error != "" {
		return nil
	}
	return s.Report.States
}

// Active is the upgrade or rollback that is running; its ID is "" if there is none.
func (s situation) Active() fleet.Run {
	return lists.First(s.runs, func(r fleet.Run) bool {
		hasNode := slices.ContainsFunc(s.Nodes(), func(n nodestate.Node) bool { return n.Run == r.ID })
		return r.State == journal.Running && (hasNode || r.Runbook == rollbacks.RunbookName || r.Runbook == rollbacks.UpgradeRunbook)
	})
}

// lastUpgrade is the newest run that has installed an update.
func (s situation) lastUpgrade() fleet.Run {
	return lists.First(s.runs, func(r fleet.Run) bool { return len(r.Upgraded)+len(r.Rollbacks) > 0 })
}

// successor is a later run that has done the work of a run, or has installed a further update.
func (s situation) successor(run fleet.Run) fleet.Run {
	unfinished := slices.ContainsFunc(s.Nodes(), func(n nodestate.Node) bool { return n.Run == run.ID })
	return lists.First(s.runs, func(r fleet.Run) bool {
		// A rollback that found nothing installed, or one by an older pxrun, names no upgrade.
		unnamed := r.Runbook == rollbacks.RunbookName && r.Changes > 0 && len(run.Rollbacks) == 0
		related := r.Runbook == run.Runbook || len(r.Upgraded) > 0 || unnamed
		return r.ID > run.ID && related && hasSucceeded(r) && !unfinished
	})
}

// Stopped is the run that needs a decision; its ID is "" if there is none.
func (s situation) Stopped() fleet.Run {
	find := func(id string) fleet.Run { return lists.First(s.runs, func(r fleet.Run) bool { return r.ID == id }) }
	upgrade := s.lastUpgrade()
	if back := find(upgrade.Rollbacks.Unfinished()); back.ID != "" && s.successor(back).ID == "" {
		return back
	}
	if run := lists.First(s.runs, s.hasLeftANode); run.ID != "" {
		return run
	}
	undecided := hasFailed(upgrade) && len(upgrade.Rollbacks) == 0 && s.successor(upgrade).ID == ""
	if undecided && time.Since(upgrade.Created) < interruptedFor {
		return upgrade
	}
	if last := s.lastEnded(); len(s.Down) > 0 && len(s.Incidents()) == 0 && !hasSucceeded(last) {
		return last
	}
	if len(s.Incidents()) == 0 {
		return fleet.Run{}
	}
	return lists.First(s.runs, func(r fleet.Run) bool {
		stopped := r.State == journal.Interrupted || (hasFailed(r) && r.Changes > 0)
		return r.ID == upgrade.ID || (r.Runbook == rollbacks.UpgradeRunbook && stopped)
	})
}

// hasLeftANode reports whether a run has stopped in any way before it had finished a node. Manual work is meant to be left.
func (s situation) hasLeftANode(r fleet.Run) bool {
	if r.State == journal.Running || hasSucceeded(r) {
		return false
	}
	if nodes := s.Nodes(); nodes != nil {
		return slices.ContainsFunc(nodes, func(n nodestate.Node) bool { return n.Run == r.ID && !n.Manual })
	}
	return slices.ContainsFunc(s.Left, func(p event.Pending) bool { return p.Run == r.ID && p.ID == nodestate.DrainID(p.Undo.Host) })
}

func (s situation) needsAttention() bool {
	return len(s.Down)+len(s.Incidents()) > 0 || len(s.Nodes().Starts("")) > 0 || (s.Stopped().ID != "" && s.Active().ID == "")
}

func hasSucceeded(r fleet.Run) bool {
	return r.Status == string(event.OK) || r.Status == string(event.Changed)
}

func hasFailed(r fleet.Run) bool {
	return r.RejectedBy == "" && slices.Contains([]event.Status{event.Failed, event.Refused, event.Unreachable}, event.Status(r.Status))
}

// choices are the ways on that the page of a run offers.
type choices struct {
	Rollback, RollbackFirst, Resume bool
	// Instead is a run that has taken over, so that this run offers nothing. Its ID is "" if there is none.
	Instead fleet.Run
}

func (s situation) choicesFor(run fleet.RunDetail) choices {
	incident := len(s.Incidents()) > 0
	isUpgrade := run.CanRollBack || run.Runbook == rollbacks.UpgradeRunbook
	switch {
	case !isUpgrade || run.State == journal.Running:
		return choices{Resume: run.CanResume}
	case hasSucceeded(run.Run) && s.Stopped().ID != run.ID:
		return choices{}
	case s.Active().ID != "":
		return choices{Instead: s.Active()}
	case !run.CanResume && s.successor(run.Run).ID != "" && s.Stopped().ID != run.ID:
		return choices{Instead: s.successor(run.Run)}
	}
	undecided := hasFailed(run.Run) && len(run.Rollbacks) == 0
	unfinished := slices.ContainsFunc(s.Nodes(), func(n nodestate.Node) bool { return n.Run == run.ID })
	return choices{
		Rollback:      run.CanRollBack,
		RollbackFirst: run.CanRollBack && !run.OnlyCephFailed && (incident || undecided),
		// An open incident refuses a resume that does not accept it, except to finish a node.
		Resume: run.CanResume && (!incident || unfinished || !hasFailed(run.Run)),
	}
}

// nodeTone is the class that colours the state of a node.
func nodeTone(n nodestate.Node) string {
	switch {
	case n.Running:
		return "active"
	case n.Silent, n.State == nodestate.HalfInstalled, n.State == nodestate.Unknown:
		return "bad"
	case n.OutOfService:
		return "warn"
	}
	return "ok"
}
