package remedy

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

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
// The steps after the first are the options.

// Lines are the remedy for a terminal or a message. r may be nil.
func (r *Remedy) Lines() []string { return LinesWith(r) }

// LinesWith is like Lines, with commands that belong to the fix, such as a rollback or the resume that follows the fix.
func LinesWith(r *Remedy, commands ...string) []string { return r.lines(commands, howToRunNow) }

func howToRunNow(o Option) []string {
	lines := []string{cmp.Or(o.Command, "Add these flags: "+o.Flags)}
	if o.Site == "" {
		return lines
	}
	return append(lines, "For later runs, add this to the site:", indent("  ", o.Site))
}

// SiteLines are Lines without the commands that would start a run now.
func (r *Remedy) SiteLines() []string { return r.lines(nil, howToEditSite) }

func howToEditSite(o Option) []string { return []string{"Add this to the site:", indent("  ", o.Site)} }

// lines builds the numbered list. howTo returns the instructions for one option.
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

// Offers returns the options to show. r may be nil.
func (r *Remedy) Offers() []Option {
	if r == nil {
		return nil
	}
	return r.Options
}

// UnmarshalJSON migrates the remedy of an earlier release, which has no Options, but a single option in its own fields.
// That option is left out if it risks an outage.
func (r *Remedy) UnmarshalJSON(data []byte) error {
	type plain Remedy
	if err := json.Unmarshal(data, (*plain)(r)); err != nil {
		return err
	}
	hasCombinedOption := len(r.Accept)+len(r.Arguments) > 0 || r.Command != ""
	if len(r.Options) == 0 && hasCombinedOption && !slices.ContainsFunc(r.Accept, checks.RisksOutage) {
		r.Options = []Option{{Kind: KindAccept, Accept: r.Accept, Arguments: r.Arguments, Flags: r.Flags, Command: r.Command, Site: r.Site}}
	}
	return nil
}

// Title introduces the option.
func (o Option) Title() string {
	if o.Kind == KindPolicy {
		return "Or set a policy for the affected guests"
	}
	return "Or accept the risk, and continue without a fix"
}

func indent(margin, text string) string {
	return margin + strings.ReplaceAll(strings.TrimRight(text, "\n"), "\n", "\n"+margin)
}
