package report

import (
	"path"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/app/summary"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/rolling"
)

// isScreen reports whether a person reads the output on a terminal, without -v. Logs keep more, since their reader cannot ask again.
func (l Look) isScreen() bool { return l.Width > 0 && !l.Whole }

// planScreen is a built-in rollout or a refusal on a terminal. It is empty for all other plans.
func (l Look) planScreen(p *engine.Plan) string {
	if !l.isScreen() || l.Summary || p.Script {
		return ""
	}
	if p.Blocked() != nil {
		return l.refusalScreen(p)
	}
	proof, found := builtInRollout(p)
	if !found || p.Setbacks > 0 || p.Partial != nil {
		return ""
	}
	v := &planView{Look: l, plan: p, short: true}
	v.heading()
	v.writeDoneBefore()
	v.writeRollout(p.Blocks[0], proof)
	v.writeOtherTasks()
	v.writeNotices()
	v.writeConsequences()
	return v.String()
}

// builtInRollout finds the rollout of a plan whose only rolling block is that of a built-in runbook.
func builtInRollout(p *engine.Plan) (proof rolling.Proof, found bool) {
	if len(p.Blocks) != 1 || p.Blocks[0].Showing == nil {
		return proof, false
	}
	b := p.Blocks[0]
	proof, found = b.Showing.Data.(rolling.Proof)
	builtIn := slices.ContainsFunc(p.Tasks, func(t engine.TaskPlan) bool { return t.Step == b.Step && t.BuiltIn })
	return proof, found && builtIn && b.Rounds > 0
}

// writeRollout writes the versions, and a row for each node. Work that is the same on all nodes is stated once.
func (v *planView) writeRollout(b engine.BlockPlan, proof rolling.Proof) {
	packages := packagesOf(v.plan)
	headline := v.versionChange(packages)
	columns := []string{"node", "migrations", "time"}
	work := slices.Compact(lists.Map(proof.Steps(), func(s rolling.Step) string { return s.Work }))
	if len(work) == 1 && len(proof.Order) > 1 && len(proof.ReleaseOnly) == 0 {
		headline += "Each node: " + work[0]
	} else {
		columns = append(columns, "work")
	}
	if len(proof.Rounds) < len(proof.Order) {
		columns = append(columns, "batch")
	}
	if headline != "" {
		v.hanging("", strong, strings.TrimSpace(headline))
	}
	overview := proof.ScreenOverview()
	table := module.Table{Rows: overview.Rows, Marks: overview.Marks}
	for _, c := range overview.Columns {
		table.Columns = append(table.Columns, module.Column{Name: c.Name, Detail: !slices.Contains(columns, c.Name)})
	}
	v.shortShowing(module.Showing{Tables: []module.Table{table}})
	v.idle(b)
	for _, t := range v.plan.Tasks {
		if t.Module == "upgrade_check" && !isIdle(t) {
			v.line("The versions are known only during the run, which checks them first.")
		}
	}
	if _, removed := packages.names(); len(removed) > 0 {
		v.hanging("", caution, "Removed: "+strings.Join(removed, ", "))
	}
	for _, note := range rolloutNotes(b, proof) {
		v.hanging("", plain, note)
	}
}

// rolloutNotes say what the canary does not test, and what others have added to the rollout, such as a time limit.
func rolloutNotes(b engine.BlockPlan, proof rolling.Proof) (notes []string) {
	for _, trial := range proof.Trials {
		notes = append(notes, trial.Gaps...)
	}
	own := min(len(proof.Summary()), len(b.Showing.Lead))
	return append(notes, b.Showing.Lead[own:]...)
}

// versionChange is a sentence on the version of Proxmox VE, or empty if that version stays.
func (l Look) versionChange(p planPackages) string {
	var from, to []string
	for _, version := range p.versions {
		if version.Package == "pve-manager" {
			from = lists.AppendNew(from, version.Before)
			to = lists.AppendNew(to, version.After)
		}
	}
	if len(to) == 0 {
		return ""
	}
	return "Proxmox VE " + strings.Join(from, ", ") + l.pick(" → ", " -> ") + strings.Join(to, ", ") + ". "
}

// writeOtherTasks lists the site's own tasks and hooks, and the built-in changes that the table of nodes does not describe.
func (v *planView) writeOtherTasks() {
	rest := *v.plan
	rest.Tasks = nil
	for _, t := range v.plan.Tasks {
		if t.BuiltIn {
			t = withoutUsualSteps(t)
		}
		silent := isIdle(t) && !hasClosedGate(t) && len(remarks(t)) == 0
		if !silent || hasPrinted(t) || (!t.BuiltIn && !v.plan.Empty()) {
			rest.Tasks = append(rest.Tasks, t)
		}
	}
	if len(rest.Tasks) == 0 {
		return
	}
	others := &planView{Look: v.Look, plan: &rest, short: true}
	others.column = others.nameWidth()
	others.shortTasks(planHosts(v.plan))
	v.paragraph()
	v.WriteString(others.String())
}

func withoutUsualSteps(t engine.TaskPlan) engine.TaskPlan {
	t.Hosts = lists.Map(t.Hosts, func(h engine.HostPlan) engine.HostPlan {
		if h.Condition == "" {
			h.Changes = lists.Filter(h.Changes, func(c module.Change) bool { return !isUsualStep(t.Module, c) })
		}
		return h
	})
	return t
}

// isUsualStep reports whether the table of nodes and the rows below it describe a built-in change well enough.
func isUsualStep(moduleName string, c module.Change) bool {
	own := c.Hook != "" || c.Impact.Opaque
	if own || c.Risk == module.RiskDestructive {
		return false
	}
	switch moduleName {
	case "packages_download", "upgrade_check", "upgrade":
		return len(c.Impact.Packages) > 0 || c.Asks || slices.Contains([]string{"lists", "download", "upgrade"}, path.Base(c.ID))
	case "reboot":
		return c.Action == module.Reboot
	case "drain", "release", "node_healthy", "guests_running", "health":
		return c.Risk == module.RiskNone
	}
	return false
}

// writeConsequences writes the rows of the summary that the table of nodes does not repeat.
func (v *planView) writeConsequences() {
	o := outlookOf(v.plan)
	o.belowTable = true
	o.untimed = lists.Filter(o.untimed, func(name string) bool {
		return slices.ContainsFunc(v.plan.Tasks, func(t engine.TaskPlan) bool {
			return stepName(t.Step, v.plan.Runbook) == name && !isIdle(withoutUsualSteps(t))
		})
	})
	o.interruptions = lists.Filter(o.interruptions, func(stage string) bool {
		return stage != summary.Stage("upgrade") && stage != summary.Stage("reboot")
	})
	if len(o.interruptions) == 0 {
		o.disruptive = nil
	}
	if len(o.order) > 1 {
		o.guests = nil
	}
	v.paragraph()
	v.outlook(o)
	v.line("%s", v.paint(dim, "-v shows all tasks, packages and migrations."))
}
