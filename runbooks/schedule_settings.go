package runbooks

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/rollbacks"
)

// Somebody approves tonight's scheduled upgrade, and a colleague then edits a default argument of its runbook. The approval
// covers only the settings that the approver has seen, so the scheduler must notice the edit. This file fingerprints them.
//
// A sourceWalk collects the settings in its map found, under names such as "cluster.prod". Its reach methods add one
// declaration of the site, with everything that the declaration refers to. Each entry then gets its own fingerprint.

// ScheduleSettings fingerprints everything outside a schedule block that determines what its run does: the runbook and all
// that it refers to, the defaults in effect, and the accepted problems. The result does not depend on secrets.
// The files and environment variables of hooks are included only if the document was loaded for the schedule's runbook.
func (d *Document) ScheduleSettings(s Schedule) map[string]string {
	declarations := d.declarationsByName()
	for name, nodes := range declarations { // Omit the defaults blocks. addDefaults adds only the values that apply to this run.
		declarations[name] = slices.DeleteFunc(nodes, isDefaultsBlock)
	}
	w := d.newSourceWalk(declarations)
	w.reach("cluster." + s.Cluster)
	w.reachRun(d.buildForSchedule(s))
	w.addDefaults(s)
	for _, a := range d.Acceptances {
		if a.Cluster == "" || a.Cluster == s.Cluster {
			key, expiry := "accept "+a.Name, []byte(a.Until)
			w.found[key] = append(w.found[key], expiry...)
		}
	}
	prints := map[string]string{}
	for name, content := range w.found {
		prints[name] = fmt.Sprintf("%.6x", sha256.Sum256(content))
	}
	return prints
}

// buildForSchedule returns the schedule's runbook as it was built for the schedule's cluster. d.built has the first build
// of each runbook, and d.further those for other clusters. A runbook that was not built has only its name.
func (d *Document) buildForSchedule(s Schedule) *engine.Runbook {
	rb, built := lists.Find(d.built, func(rb *engine.Runbook) bool { return rb.Name == s.Runbook })
	if !built {
		rb = &engine.Runbook{Name: s.Runbook}
	}
	for _, other := range d.further[s.Runbook] {
		if other.Cluster != nil && other.Cluster.Name == s.Cluster {
			rb = other
		}
	}
	return rb
}

func isDefaultsBlock(node hclsyntax.Node) bool {
	b, ok := node.(*hclsyntax.Block)
	return ok && b.Type == "defaults"
}

// addDefaults adds the default arguments of each runbook that the walk has reached. Some built-in runbooks, such as
// rolling_reboot, also inherit guest policies from the defaults and the schedules of rolling_upgrade.
func (w *sourceWalk) addDefaults(s Schedule) {
	defaults := w.doc.defaults.overlaidWith(w.doc.clusterDefaults[s.Cluster])
	for _, runbook := range w.runbooks {
		values := defaults.inheritedBy(runbook)
		maps.Copy(values, defaults[runbook])
		for name, g := range values {
			overrides := func(argument string) bool { return strings.HasPrefix(argument, name+"=") }
			setBySchedule := runbook == s.Runbook && slices.ContainsFunc(s.Arguments, overrides)
			if !setBySchedule {
				w.found[fmt.Sprintf("argument %s of %s", name, runbook)] = w.stableValue(g)
			}
		}
		if slices.Contains(runbooksInheritingPolicies, runbook) {
			w.addScheduledPolicies(s.Cluster)
		}
	}
}

// addScheduledPolicies adds the arguments of the cluster's upgrade schedules, which other runbooks inherit.
func (w *sourceWalk) addScheduledPolicies(cluster string) {
	const name = "the arguments of the upgrade schedules"
	var arguments []string
	for _, s := range w.doc.Schedules {
		if s.Cluster == cluster && s.Runbook == rollbacks.UpgradeRunbook {
			arguments = append(arguments, s.Arguments...)
		}
	}
	w.found[name] = fmt.Appendf(nil, "%q", slices.Sorted(slices.Values(arguments)))
}

// stableValue encodes the value of a default. A value that depends on a secret or on the clock may differ between two loads
// of the same site, so its source text is used instead.
func (w *sourceWalk) stableValue(g given) []byte {
	source := w.sourceWithReferences(g)
	usesSecret := !g.value.IsWhollyKnown() || g.value.ContainsMarked() // an unread secret is unknown
	usesClock := bytes.Contains(source, []byte("timestamp"))           // the HCL function
	if usesSecret || usesClock {
		return source
	}
	return canonical(g.value)
}

// sourceWithReferences returns the text of a default's expression, followed by everything that the expression refers to.
func (w *sourceWalk) sourceWithReferences(g given) []byte {
	references := w.doc.newSourceWalk(w.parts)
	// Only the place of the expression is known, so parse it again. The parentheses let it span lines.
	text := fmt.Appendf(nil, "(%s\n)", w.doc.text(g.at))
	if expr, problems := hclsyntax.ParseExpression(text, g.at.Filename, hcl.InitialPos); !problems.HasErrors() {
		references.reachReferences(expr)
	}
	return fmt.Appendf(text, "%s", references.found) // fmt sorts the map by key
}
