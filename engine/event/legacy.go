package event

import (
	"cmp"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/plan/finding"
	"github.com/pxrun/pxrun/internal/plan/reasons"
	"github.com/pxrun/pxrun/internal/plan/rollbacks"
)

// Decoding migrates the events of earlier releases, so that all other code knows one form. Releases up to 83fe4c56 stored
// only sentences where there are codes today. The sentences in this file are therefore stored formats: never reword them.

func migrated(body Body) Body {
	switch b := body.(type) {
	case StepPlanned:
		b.Code = cmp.Or(b.Code, LegacyTaskCode(b.Deferred, b.Skipped, b.Condition))
		return b
	case Waiting:
		b.Code = cmp.Or(b.Code, waitCode(b.For))
		return b
	case Waited:
		b.Code = cmp.Or(b.Code, waitCode(b.For))
		return b
	case UndoDone:
		b.Code = cmp.Or(b.Code, codeIf(strings.HasSuffix(b.Summary, " (not in full)"), reasons.IncompleteUndo))
		return b
	case RunDone:
		AddLegacyCodes(b.Summary.Refused, b.Summary.Findings)
		addRollbackArguments(b.Summary.Rollback)
		for _, step := range b.Summary.Steps {
			for i, h := range step.Hosts {
				step.Hosts[i].Code = cmp.Or(h.Code, codeIf(strings.HasPrefix(h.Error, "not planned: "), reasons.NotPlanned))
			}
		}
		return b
	default:
		return body
	}
}

// LegacyTaskCode returns the code for the texts of a planned task, or "". Saved plans have the same texts.
func LegacyTaskCode(deferred, skipped, condition string) string {
	return cmp.Or(
		codeIf(deferred == "gets a plan and an approval of its own when the tasks before it are done", reasons.SecondPlan),
		codeIf(skipped == "left out by --only", reasons.NotSelected),
		codeIf(skipped == "its for_each is empty", reasons.NoItems),
		codeIf(skipped == "done before the run was resumed", reasons.DoneBefore),
		codeIf(condition == "unless another host has done so", reasons.SharedPath),
	)
}

// AddLegacyCodes completes the refusals and findings that have no code.
func AddLegacyCodes(refusals module.Refusals, findings []finding.Finding) {
	for _, r := range refusals {
		if r != nil {
			r.Code = cmp.Or(r.Code, codeIf(r.Gate == "an incident stops the update", reasons.Incident))
		}
	}
	for i, f := range findings {
		findings[i].Code = cmp.Or(f.Code, codeIf(f.Subject == "updates that need rejected versions", reasons.HeldBack))
	}
}

func waitCode(name string) string { return codeIf(name == "the soak time is over", reasons.Soak) }

func codeIf(matches bool, code string) string {
	if matches {
		return code
	}
	return ""
}

// argumentFlag matches " --arg NAME=VALUE". Its groups are "NAME=", a shell-quoted value, and a bare value.
var argumentFlag = lazy.Compile(` --arg (\w+=)(?:'((?:'\\''|[^'])*)'|(\S+))`)

// addRollbackArguments completes a rollback of a journal up to d06ff09c, which has its arguments only as flags.
func addRollbackArguments(r *rollbacks.Report) {
	if r == nil || len(r.Arguments) > 0 {
		return
	}
	for _, found := range argumentFlag.FindAllStringSubmatch(r.Flags, -1) {
		r.Arguments = append(r.Arguments, found[1]+strings.ReplaceAll(found[2], `'\''`, "'")+found[3])
	}
}
