package runbooks

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/lists"
)

var hookStepsSchema = &hcl.BodySchema{Blocks: stepBlocks}

// betweenNodes is the point between two hosts of a rolling block.
const betweenNodes = "between_nodes"

// hooksAt are the hooks of the files for a point of a runbook.
func (l *loader) hooksAt(runbook, point string) []*hcl.Block {
	var found []*hcl.Block
	for _, b := range l.decls.hooks {
		if b.Labels[0] == runbook && b.Labels[1] == point {
			found = append(found, b)
		}
	}
	return found
}

// hooked builds the steps of the hooks for some points. They see what the steps there see, and files of their own folder.
func (bu *builder) hooked(p position, points ...string) ([]engine.Step, map[string]taskInfo) {
	var steps []engine.Step
	made := map[string]taskInfo{}
	for _, point := range points {
		again := slices.Contains(bu.points, point)
		bu.points = append(bu.points, point)
		for _, b := range bu.l.hooksAt(bu.hooksOf, point) {
			if again {
				bu.l.report(diag.Error("Ambiguous hook point", fmt.Sprintf("Several tasks of the runbook %q match the hook point %q. "+
					"Use the name of a task instead of the module name.", bu.hooksOf, point), b.LabelRanges[1]))
				continue
			}
			content, diags := contentOf(b, hookStepsSchema)
			bu.l.report(diags)
			own := *bu
			env := *bu.l.newEnvironment(b.DefRange.Filename, bu.cluster)
			env.tasks, env.base.Variables["arg"] = bu.env.tasks, bu.env.base.Variables["arg"]
			env.bindings["arg"] = bu.env.bindings["arg"]
			own.env = &env
			more, done := own.steps(content.Blocks, p)
			bu.checks = own.checks
			steps = append(steps, more...)
			for name, info := range done {
				made[name] = info
			}
			p = p.with(done)
		}
	}
	return steps, made
}

// hookedAt builds the steps of the hooks on one side of a task.
func (bu *builder) hookedAt(p position, side module.Hook, task *hcl.Block) ([]engine.Step, map[string]taskInfo) {
	p.hook = true
	points := pointsOf(string(side)+"_", task)
	steps, made := bu.hooked(p, points...)
	written := slices.IndexFunc(points, func(point string) bool { return len(bu.l.hooksAt(bu.hooksOf, point)) > 0 })
	if written >= 0 {
		bu.l.registerHookPoint(p.rolling, hookPlace{side, task.Labels[0]}, points[written], steps)
	}
	return steps, made
}

// pointsOf are the names of the places around a task: by its module and by its own name.
func pointsOf(when string, b *hcl.Block) []string {
	if b.Labels[0] == b.Labels[1] {
		return []string{when + b.Labels[0]}
	}
	return []string{when + b.Labels[0], when + b.Labels[1]}
}

// collectHooks lists the tasks of the runbook's hooks with its own.
func (bu *builder) collectHooks() {
	for _, b := range bu.l.decls.hooks {
		if b.Labels[0] == bu.hooksOf {
			content, _, _ := b.Body.PartialContent(hookStepsSchema)
			bu.collectTasks(content.Blocks)
		}
	}
}

// hooksDone reports hooks for points that the runbook does not have.
func (bu *builder) hooksDone() {
	bu.warnOfSkippedHooks()
	for _, b := range bu.l.decls.hooks {
		if b.Labels[0] != bu.hooksOf || slices.Contains(bu.points, b.Labels[1]) {
			continue
		}
		hint := suggestion(b.Labels[1], bu.points)
		if len(bu.points) == 0 {
			hint = " Only rolling blocks have hook points, and this runbook has no rolling block."
		}
		bu.l.report(diag.Error(diag.Unknown("point"),
			fmt.Sprintf("The runbook %q has no hook point %q.%s", bu.hooksOf, b.Labels[1], hint), b.LabelRanges[1]))
	}
}

var (
	// drainingRunbooks take nodes out of service as the rolling upgrade does.
	drainingRunbooks = strings.Fields("major_upgrade maintenance replace_node retire_node rollback rolling_reboot rolling_restart")
	// singleNodeRunbooks are never between two nodes.
	singleNodeRunbooks = strings.Fields("maintenance replace_node retire_node")
	// equivalentSteps has, for each step of the upgrade, the names that it and its equivalents in those runbooks have in hook points.
	equivalentSteps = []string{
		"drain evacuate", "upgrade packages major_install", "reboot restart handover work power_off", "node_healthy verify", "release back", "nodes",
	}
)

// warnOfSkippedHooks names each hook of the rolling upgrade that another runbook lacks, although that runbook has an equivalent point.
func (bu *builder) warnOfSkippedHooks() {
	if !slices.Contains(drainingRunbooks, bu.hooksOf) {
		return
	}
	hasHook := func(point string) bool { return len(bu.l.hooksAt(bu.hooksOf, point)) > 0 }
	for _, b := range bu.l.decls.hooks {
		points := bu.equivalentPoints(b.Labels[1])
		if b.Labels[0] != "rolling_upgrade" || len(points) == 0 || slices.ContainsFunc(points, hasHook) {
			continue
		}
		content, _, _ := b.Body.PartialContent(hookStepsSchema)
		tasks := lists.Map(content.Blocks, func(step *hcl.Block) string { return cmp.Or(strings.Join(step.Labels, "."), step.Type) })
		bu.l.report(diag.Warning("Hooks of another runbook", fmt.Sprintf(`The hook %q of "rolling_upgrade" (%s) does not run in %q. `+
			`To prepare guests in every runbook, use the "before" and "after" blocks of a gate block. `+
			`Otherwise declare hook %[3]q %q, which may be empty.`, b.Labels[1], strings.Join(tasks, ", "), bu.hooksOf, points[0]), b.LabelRanges[0]))
	}
}

// equivalentPoints are the runbook's hook points that correspond to a point of the rolling upgrade.
func (bu *builder) equivalentPoints(point string) []string {
	if point == betweenNodes && slices.Contains(singleNodeRunbooks, bu.hooksOf) {
		return nil
	}
	side, step, _ := strings.Cut(point, "_")
	names := lists.First(lists.Map(equivalentSteps, strings.Fields), func(names []string) bool { return slices.Contains(names, step) })
	points := lists.Map(names, func(name string) string { return side + "_" + name })
	return lists.Filter(points, func(point string) bool { return slices.Contains(bu.points, point) })
}

// checkHooks reports hooks for runbooks that do not exist. Those of built-in runbooks that this document does not use are
// checked where they are used, and by validateExtensions.
func (l *loader) checkHooks() {
	for _, b := range l.decls.hooks {
		if _, ok := l.callable(b.Labels[0]); !ok && !l.inUnusableLibrary(b.Labels[0]) {
			known := slices.Concat(l.decls.runbooks.order, l.libraries.runbooks, stockNames())
			l.report(diag.Error(diag.Unknown("runbook"), fmt.Sprintf("There is no runbook %q.%s", b.Labels[0],
				suggestion(b.Labels[0], known)), b.LabelRanges[0]))
		}
		if !strings.HasPrefix(b.Labels[1], "before_") && !strings.HasPrefix(b.Labels[1], "after_") && b.Labels[1] != betweenNodes {
			l.report(diag.Error(diag.Unknown("point"),
				fmt.Sprintf("%q is not a hook point. The points are before_<task>, after_<task> and %s.", b.Labels[1],
					betweenNodes), b.LabelRanges[1]))
		}
	}
}
