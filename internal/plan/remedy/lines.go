package remedy

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/checks"
)

// This file formats the remedy that pxrun prints after a refusal. It is a numbered list, the least harmful way first:
//
//	Remedy:
//	  1. Fix the cause: …
//	  2. Or set a policy for the affected guests: …
//	  3. Or accept the risk, and continue without a fix: …
//
// The steps after the first are the options. An obstacle is a problem that no option gets past.

// Lines are the remedy for a terminal or a message. r may be nil.
func (r *Remedy) Lines() []string { return LinesWith(r) }

// LinesWith is like Lines, with commands that belong to the fix, such as a rollback or the resume that follows the fix.
func LinesWith(r *Remedy, commands ...string) []string {
	return r.lines(commands, func(o Option) []string {
		lines := []string{cmp.Or(o.Command, "Add these flags: "+o.Flags)}
		if o.Site == "" {
			return lines
		}
		return append(lines, "For later runs, add this to the site:", indent("  ", o.Site))
	})
}

// SiteLines are Lines without the commands that would start a run now.
func (r *Remedy) SiteLines() []string {
	return r.lines(nil, func(o Option) []string { return []string{"Add this to the site:", indent("  ", o.Site)} })
}

func (r *Remedy) lines(commands []string, howTo func(Option) []string) []string {
	if r == nil {
		return nil
	}
	var steps []string
	addStep := func(title string, body []string) {
		steps = append(steps, fmt.Sprintf("%d. %s:\n%s", len(steps)+1, title, indent("   ", strings.Join(body, "\n"))))
	}
	if fixes := append(lists.Map(r.Causes(), Cause.text), commands...); len(fixes) > 0 {
		addStep("Fix the cause", fixes)
	}
	for _, o := range r.Offers() {
		risks := lists.Map(o.Risks, func(risk string) string { return "Risk of " + risk })
		addStep(o.Title(), append(risks, howTo(o)...))
	}
	if len(steps) == 0 {
		return nil
	}
	return strings.Split("Remedy:\n"+indent("  ", strings.Join(steps, "\n")), "\n")
}

// Cause is one entry in the first step of a remedy. It stands for all problems with the same fix.
type Cause struct {
	Subject, Fix string
	// Note is set if no option gets past these problems.
	Note string
}

// Causes are the obstacles, and then the other problems.
func (r *Remedy) Causes() []Cause {
	required := ""
	if len(r.Offers()) > 0 {
		required = "The options below do not cover this problem."
	}
	return append(groupByFix(r.Obstacles, required), groupByFix(r.Fixes, "")...)
}

func groupByFix(all []Obstacle, note string) (causes []Cause) {
	const mostNames = 8
	for _, o := range all {
		if isPlainError := o.Problem == "" && o.Fix == ""; isPlainError {
			causes = lists.AppendNew(causes, Cause{Subject: o.String(), Note: note})
			continue
		}
		alike := lists.Filter(all, func(other Obstacle) bool {
			// Problems without a fix refer to pxrun explain, so they share an entry only if one check has found them.
			sameCheck := checks.CheckOf(other.Problem) == checks.CheckOf(o.Problem)
			return other.Fix == o.Fix && other.Risk == o.Risk && (o.Fix != "" || sameCheck)
		})
		names := lists.AppendNew([]string{}, lists.Map(alike, func(a Obstacle) string { return cmp.Or(a.Problem, a.Host, a.Saw) })...)
		explain := "pxrun explain " + alike[0].Problem
		c := Cause{Subject: humanize.Few(names, mostNames), Fix: o.Fix, Note: note}
		if o.Risk != "" {
			c.Note = "Accepting this problem is not advised. " + o.Risk + " See: " + explain
		} else if o.Fix == "" {
			c.Fix = "see " + explain
		}
		causes = lists.AppendNew(causes, c)
	}
	return causes
}

// Offers are the options. A remedy that an earlier release has recorded has only the combined option. r may be nil.
func (r *Remedy) Offers() []Option {
	if r == nil {
		return nil
	}
	hasCombinedOption := len(r.Accept)+len(r.Arguments) > 0 || r.Command != ""
	isFromEarlierRelease := len(r.Options) == 0 && hasCombinedOption
	// What an earlier release has offered is left out if it risks an outage.
	if !isFromEarlierRelease || slices.ContainsFunc(r.Accept, checks.RisksOutage) {
		return r.Options
	}
	return []Option{{Kind: KindAccept, Accept: r.Accept, Arguments: r.Arguments, Flags: r.Flags, Command: r.Command, Site: r.Site}}
}

// HasFixOf reports whether the remedy shows the fix of a refusal, so that a report need not repeat it. r may be nil.
func (r *Remedy) HasFixOf(refusal *module.Refusal) bool {
	same := func(o Obstacle) bool { return o.Fix == refusal.Fix }
	return r != nil && slices.ContainsFunc(slices.Concat(r.Obstacles, r.Fixes), same)
}

// Title introduces the option.
func (o Option) Title() string {
	if o.Kind == KindPolicy {
		return "Or set a policy for the affected guests"
	}
	return "Or accept the risk, and continue without a fix"
}

func (c Cause) text() string {
	text := "- " + c.Subject
	if c.Fix != "" {
		text += "\n" + indent("  ", "fix: "+c.Fix)
	}
	if c.Note != "" {
		text += "\n  " + c.Note
	}
	return text
}

func indent(margin, text string) string {
	return margin + strings.ReplaceAll(strings.TrimRight(text, "\n"), "\n", "\n"+margin)
}
