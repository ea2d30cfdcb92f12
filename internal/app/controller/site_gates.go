package controller

import (
	"fmt"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2/hclsyntax"

	"github.com/pxrun/pxrun/internal/plan/tryout"
	"github.com/pxrun/pxrun/runbooks"
)

// SiteGate is a gate block, a check block or a gate task in the site's files.
type SiteGate struct {
	// Runbook is "" for a gate block.
	Runbook, Name string
	// block is the gate's own block. task is the block that the engine knows it by: for a check of a task, that task.
	block, task *hclsyntax.Block
}

// FullName tells the gate from those of the same name in other runbooks.
func (g SiteGate) FullName() string { return strings.TrimPrefix(g.Runbook+"/"+g.Name, "/") }

// matches reports whether s, which the engine is about to try, was declared by this gate.
func (g SiteGate) matches(s tryout.Subject) bool {
	isCheckOfTask := g.task != g.block // all checks of a task share its position, so the name must match too
	if isCheckOfTask && s.Name != fmt.Sprintf("check %q", g.Name) {
		return false
	}
	return s.Module == "gate" && s.InTask == isCheckOfTask && s.Declared.Overlaps(g.task.DefRange())
}

// SiteGates lists the gates of the site's files, without evaluating anything.
func SiteGates(doc *runbooks.Document) (gates []SiteGate) {
	files := doc.Names
	for _, lib := range doc.Libraries {
		files = slices.Concat(files, lib.Files)
	}
	for _, name := range files {
		file := doc.Files[name]
		if file == nil {
			continue
		}
		body, ok := file.Body.(*hclsyntax.Body)
		if !ok {
			continue
		}
		for _, b := range body.Blocks {
			switch {
			case len(b.Labels) == 0:
			case b.Type == "gate":
				gates = append(gates, SiteGate{Name: b.Labels[0], block: b, task: b})
			case b.Type == "runbook" || b.Type == "hook":
				gates = append(gates, gatesIn(b, b.Labels[0])...)
			}
		}
	}
	return gates
}

func gatesIn(parent *hclsyntax.Block, runbook string) (gates []SiteGate) {
	for _, b := range parent.Body.Blocks {
		switch {
		case b.Type == "task" && len(b.Labels) == 2 && b.Labels[0] == "gate":
			gates = append(gates, SiteGate{runbook, b.Labels[1], b, b})
		case b.Type == "check" && len(b.Labels) == 1 && parent.Type == "task":
			gates = append(gates, SiteGate{runbook, b.Labels[0], b, parent})
		case b.Type == "check" && len(b.Labels) == 1:
			gates = append(gates, SiteGate{runbook, b.Labels[0], b, b})
		}
		gates = append(gates, gatesIn(b, runbook)...)
	}
	return gates
}
