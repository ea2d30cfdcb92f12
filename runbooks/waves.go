package runbooks

import (
	"fmt"
	"slices"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/pxrun/pxrun/internal/app/schedule"
	"github.com/pxrun/pxrun/internal/base/diag"
)

var waveSchema = &hcl.BodySchema{
	Attributes: []hcl.AttributeSchema{{Name: "clusters", Required: true}, {Name: "soak"}, {Name: "max_parallel"}},
}

// loadWaves reads the wave blocks. A cluster belongs to the first wave that matches it, so a final "*" selects the
// rest.
func (l *loader) loadWaves() {
	for _, name := range l.decls.waves.order {
		content, diags := contentOf(l.decls.waves.byName[name], waveSchema)
		l.report(diags)
		w, a := schedule.Wave{Name: name, MaxParallel: 1}, l.attributes(content, scope{})
		a.duration("soak", &w.Soak)
		a.whole("max_parallel", 1, 1000, &w.MaxParallel)
		attr := content.Attributes["clusters"]
		if attr == nil {
			continue
		}
		named := l.selectClusters(attr)
		w.Clusters = slices.DeleteFunc(slices.Clone(named), func(c string) bool { return schedule.WaveOf(l.waves, c) != nil })
		if len(named) > 0 && len(w.Clusters) == 0 {
			l.report(diag.Error("Empty wave", "All clusters of this wave are in earlier waves. A cluster belongs to the first "+
				"wave that matches the cluster. Move this wave up or remove it.", attr.Range))
		}
		l.waves = append(l.waves, w)
	}
}

// installsUpdates reports whether a runbook, or one that it uses, has a task that installs updates.
func (l *loader) installsUpdates(runbook string) bool {
	seen := map[*hcl.Block]bool{}
	var in func(body hcl.Body) bool
	var installs func(task string) bool
	called := func(name string) bool {
		b, ok := l.callable(name)
		if !ok || seen[b] {
			return false
		}
		seen[b] = true
		return in(b.Body) || slices.ContainsFunc(l.calledTasks(l.scriptOf(b)), installs)
	}
	installs = func(task string) bool {
		m, isModule := l.tasks.Get(task)
		return (isModule && m.Spec().PinsPackages) || called(task)
	}
	in = func(body hcl.Body) bool {
		syntax, ok := body.(*hclsyntax.Body)
		return ok && slices.ContainsFunc(syntax.Blocks, func(b *hclsyntax.Block) bool {
			if b.Type != "task" || len(b.Labels) == 0 {
				return in(b.Body)
			}
			return installs(b.Labels[0])
		})
	}
	return called(runbook)
}

// schedulesPerCluster makes a schedule for each cluster of a block that has several. They are named BLOCK.CLUSTER.
func (l scheduleLoader) schedulesPerCluster(block Schedule, content *hcl.BodyContent, clusters []string) (all []Schedule) {
	l.forClusters(clusters, func(c *clusterDecl) {
		s := block
		s.Name, s.Family, s.Cluster = block.Name+"."+c.name, block.Name, c.name
		all = append(all, l.evaluate(s, content))
	})
	if len(all) == 0 || len(l.waves) == 0 || all[0].Drift || !l.installsUpdates(block.Runbook) {
		l.rejectLaterWaves(content)
		return all
	}
	if all[0].After != nil {
		l.report(diag.Error("Invalid schedule", "The site's waves already order the clusters of this schedule. Remove the schedule's \"after\" block.",
			block.Range))
	}
	var ordered []Schedule
	first := ""
	for i, w := range l.waves {
		for _, cluster := range w.Clusters {
			if j := slices.Index(clusters, cluster); j >= 0 {
				s := all[j]
				s.Wave = &l.waves[i]
				if first == "" || first == w.Name {
					first = w.Name
				} else {
					s.Cron, s.Approval = s.laterCron, nil // the approval of the first wave covers all waves
				}
				ordered = append(ordered, s)
			}
		}
	}
	for _, s := range all {
		if schedule.WaveOf(l.waves, s.Cluster) == nil {
			l.report(diag.Error("Cluster in no wave", fmt.Sprintf(
				"This schedule upgrades the cluster %q, which is not in any wave. Add the cluster to a wave.", s.Cluster), block.Range))
		}
	}
	return ordered
}

// rejectLaterWaves reports the argument later_waves in a schedule that does not run in waves.
func (l scheduleLoader) rejectLaterWaves(content *hcl.BodyContent) {
	if attr := content.Attributes["later_waves"]; attr != nil {
		l.report(diag.Error("Invalid schedule",
			"The argument later_waves needs \"wave\" blocks in the site, a schedule with several clusters, and a runbook that installs updates.", attr.Range))
	}
}
