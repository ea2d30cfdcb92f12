package controller

import (
	"fmt"
	"slices"
	"strings"

	"github.com/hashicorp/hcl/v2/hclsyntax"

	"github.com/pxrun/pxrun/internal/plan/tryout"
	"github.com/pxrun/pxrun/runbooks"
)

// A user can try a single gate (a safety check) by its name. This file finds the gates in the syntax of the site's files,
// where they have four forms:
//
//	gate "NAME" { … }                       at the top level
//	task "gate" "NAME" { … }                in a runbook or hook
//	check "NAME" { … }                      in a runbook or hook, outside its tasks
//	task "…" "…" { check "NAME" { … } }     inside a task

// SiteGate is the declaration of one gate.
type SiteGate struct {
	// Runbook is "" for a gate at the top level.
	Runbook, Name string
	block         *hclsyntax.Block
	// enclosingTask is set only for a check inside a task.
	enclosingTask *hclsyntax.Block
}

// FullName tells the gate from those of the same name in other runbooks.
func (g SiteGate) FullName() string { return strings.TrimPrefix(g.Runbook+"/"+g.Name, "/") }

// matches reports whether s, which the engine is about to try, was declared by this gate.
func (g SiteGate) matches(s tryout.Subject) bool {
	if s.Module != "gate" {
		return false
	}
	if g.enclosingTask == nil {
		return !s.InTask && s.Declared.Overlaps(g.block.DefRange())
	}
	// The engine gives all checks of a task the position of that task, so the name must match too.
	return s.InTask && s.Declared.Overlaps(g.enclosingTask.DefRange()) && s.Name == fmt.Sprintf("check %q", g.Name)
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
				gates = append(gates, SiteGate{Name: b.Labels[0], block: b})
			case b.Type == "runbook" || b.Type == "hook":
				gates = append(gates, gatesIn(b, b.Labels[0])...)
			}
		}
	}
	return gates
}

// gatesIn lists the gates inside a block of a runbook or hook, at any depth.
func gatesIn(parent *hclsyntax.Block, runbook string) (gates []SiteGate) {
	for _, b := range parent.Body.Blocks {
		switch {
		case b.Type == "task" && len(b.Labels) == 2 && b.Labels[0] == "gate":
			gates = append(gates, SiteGate{Runbook: runbook, Name: b.Labels[1], block: b})
		case b.Type == "check" && len(b.Labels) == 1 && parent.Type == "task":
			gates = append(gates, SiteGate{Runbook: runbook, Name: b.Labels[0], block: b, enclosingTask: parent})
		case b.Type == "check" && len(b.Labels) == 1:
			gates = append(gates, SiteGate{Runbook: runbook, Name: b.Labels[0], block: b})
		}
		gates = append(gates, gatesIn(b, runbook)...)
	}
	return gates
}
