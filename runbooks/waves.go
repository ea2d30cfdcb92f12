package runbooks

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/pxrun/pxrun/internal/app/schedule"
	"github.com/pxrun/pxrun/internal/base/diag"
)

// A wave is a group of clusters that is upgraded before the next group, for example test before production. This file
// reads the wave blocks, and applies their order to the schedules that install updates on several clusters.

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

// schedulesPerCluster makes a schedule for each cluster of a block that has several. They are named BLOCK.CLUSTER.
func (l scheduleLoader) schedulesPerCluster(block Schedule, content *hcl.BodyContent, clusters []string) (all []Schedule) {
	l.forClusters(clusters, func(c *clusterDecl) {
		s := block
		s.Name, s.Family, s.Cluster = block.Name+"."+c.name, block.Name, c.name
		all = append(all, l.evaluate(s, content))
	})
	// Waves order only the installation of updates. A drift check installs nothing.
	runsInWaves := len(all) > 0 && len(l.waves) > 0 && !all[0].Drift && l.installsUpdates(block.Runbook)
	if !runsInWaves {
		l.rejectLaterWaves(content)
		return all
	}
	if all[0].After != nil {
		l.report(diag.Error("Invalid schedule", "The site's waves already order the clusters of this schedule. Remove the schedule's \"after\" block.",
			block.Range))
	}
	for _, s := range all {
		if s.Limit != nil {
			l.report(diag.Error("Invalid schedule", fmt.Sprintf("An upgrade in waves always runs on whole clusters. "+
				"Remove \"limit\", or give the cluster %q its own schedule.", s.Cluster), content.Attributes["limit"].Range))
		}
		if schedule.WaveOf(l.waves, s.Cluster) == nil {
			l.report(diag.Error("Cluster in no wave", fmt.Sprintf(
				"This schedule upgrades the cluster %q, which is not in any wave. Add the cluster to a wave.", s.Cluster), block.Range))
		}
	}
	return l.orderByWave(all, clusters)
}

// orderByWave assigns the schedules to their waves, and returns them in that order. schedules[i] is for clusters[i].
func (l scheduleLoader) orderByWave(schedules []Schedule, clusters []string) (ordered []Schedule) {
	firstWave := "" // the first wave with a cluster of this schedule, which need not be the site's first
	for i, wave := range l.waves {
		for _, cluster := range wave.Clusters {
			index := slices.Index(clusters, cluster)
			if index < 0 {
				continue
			}
			s := schedules[index]
			s.Wave = &l.waves[i]
			firstWave = cmp.Or(firstWave, wave.Name)
			if wave.Name != firstWave {
				s.Cron = s.laterCron // the argument later_waves, or else the same times
				s.Approval = nil     // the approval of the first wave covers all waves
			}
			ordered = append(ordered, s)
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

// installsUpdates reports whether a runbook, or one that it uses, has a task that installs updates.
func (l *loader) installsUpdates(runbook string) bool {
	return updateSearch{l: l, visited: map[*hcl.Block]bool{}}.inRunbook(runbook)
}

// updateSearch looks for a task that installs updates. It visits each runbook once, because calls may form a cycle.
type updateSearch struct {
	l       *loader
	visited map[*hcl.Block]bool
}

func (s updateSearch) inRunbook(name string) bool {
	b, ok := s.l.callable(name)
	if !ok || s.visited[b] {
		return false
	}
	s.visited[b] = true
	return s.inBody(b.Body) || slices.ContainsFunc(s.l.calledTasks(s.l.cachedScriptFile(b)), s.inModuleOrRunbook)
}

func (s updateSearch) inModuleOrRunbook(name string) bool {
	m, isModule := s.l.tasks.Get(name)
	return (isModule && m.Spec().PinsPackages) || s.inRunbook(name) // PinsPackages marks the modules that upgrade packages
}

func (s updateSearch) inBody(body hcl.Body) bool {
	syntax, ok := body.(*hclsyntax.Body)
	return ok && slices.ContainsFunc(syntax.Blocks, func(b *hclsyntax.Block) bool {
		if b.Type != "task" || len(b.Labels) == 0 {
			return s.inBody(b.Body)
		}
		return s.inModuleOrRunbook(b.Labels[0])
	})
}
