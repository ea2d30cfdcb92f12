// Package explain has the text of each check in the catalogue, for pxrun explain and the troubleshooting reference.
package explain

import (
	"embed"
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/plan/permit"
)

//go:embed pages
var pages embed.FS

// Page explains one check.
type Page struct {
	Check       string   `json:"check"`
	Summary     string   `json:"summary"`
	Details     string   `json:"details,omitempty"`
	Names       []string `json:"names"`
	Acceptable  bool     `json:"acceptable"`
	ByWildcard  bool     `json:"acceptable_by_wildcard"`
	Investigate string   `json:"investigate"`
	Fix         string   `json:"fix"`
	Risk        string   `json:"risk"`

	general string // Details without the special cases
}

// Of reads the page of a check.
func Of(e checks.Entry) Page {
	file, _ := pages.ReadFile("pages/" + e.Name + ".md") // a test requires a page for each check
	rest := string(file)
	upTo := func(separator string) (part string) {
		part, rest, _ = strings.Cut(rest, separator)
		return strings.TrimSpace(part)
	}
	p := Page{Check: e.Name, Names: e.Forms, Acceptable: e.Accept != checks.Never, ByWildcard: e.Accept == checks.ByPattern}
	p.Summary = upTo("\n")
	general, special, _ := strings.Cut(upTo("## Investigate\n"), "## Special cases\n\n")
	p.Details, p.general = general+special, strings.TrimSpace(general)
	p.Investigate = upTo("## Fix\n")
	p.Fix = upTo("## Risk of accepting\n")
	p.Risk = strings.TrimSpace(rest)
	return p
}

// Risk is the first sentence on the risk of accepting a problem. Advice shows it beside the acceptance.
// A paragraph that begins with the problem's subject takes precedence. For a problem that risks an outage, so does any that names it.
func Risk(problem string) string {
	text := Of(checks.EntryFor(problem)).Risk
	subject := problem[strings.LastIndex(problem, ":")+1:]
	namesSubject := func(paragraph string) bool {
		return strings.HasPrefix(paragraph, "With `"+subject+"`") || checks.RisksOutage(problem) && strings.Contains(paragraph, "`"+subject+"`")
	}
	if own, found := lists.Find(strings.Split(text, "\n\n"), namesSubject); found {
		text = own
	}
	text = strings.Join(strings.Fields(text), " ")
	return strings.TrimSpace(strings.SplitAfter(text, ". ")[0])
}

// Acceptance is the last option of advice that has no remedy: lead with the flags that accept some problems, and their
// risks. If one of them risks an outage, it only points to pxrun explain.
func Acceptance(lead string, problems []string) []string {
	if name, risky := lists.Find(problems, checks.RisksOutage); risky {
		return []string{"Accepting " + name + " is not advised. " + Risk(name) + " See: pxrun explain " + name}
	}
	risks := lists.AppendNew([]string{"Risk:"}, lists.Map(problems, Risk)...)
	return []string{lead + " " + permit.Accept(problems...).String(), strings.Join(risks, " ")}
}

// All has the pages in the order of their names.
func All() []Page { return lists.Map(checks.All(), Of) }

type section struct{ title, text string }

func (p Page) sections() []section {
	risk := section{"Risk of accepting", p.Risk}
	switch {
	case !p.Acceptable:
		risk.title = "Why it cannot be accepted"
	case !p.ByWildcard:
		risk.text += "\n\nAccept it by its full name, without wildcards."
	}
	return []section{{"Names", p.forms()}, {"Investigate", p.Investigate}, {"Fix", p.Fix}, risk}
}

func (p Page) forms() string { return "`" + strings.Join(p.Names, "`, `") + "`" }

func (p Page) summaryWith(details string) string {
	return strings.TrimSpace(p.Summary + "\n\n" + details)
}

// Text is the page for a terminal.
func (p Page) Text() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s: %s\n", p.Check, p.summaryWith(p.Details))
	for _, s := range p.sections() {
		fmt.Fprintf(&b, "\n%s: %s\n", s.title, ownLine(s.text))
	}
	return strings.ReplaceAll(b.String(), " \n", "\n")
}

// ownLine starts a list, a table or a block of code below its title.
func ownLine(text string) string {
	for _, start := range []string{"- ", "|", "```"} {
		if strings.HasPrefix(text, start) {
			return "\n\n" + text
		}
	}
	return text
}

const referenceHead = `<!-- Generated from the catalogue of checks; do not edit. Run: make generate -->
# Troubleshooting

A problem's name starts with the name of the check that found it. For each check, this page shows the forms of these names, their meaning and the fix.
Words in capitals are placeholders. A suffix such as ` + "`+2`" + ` counts the affected parts.

` + "`pxrun explain NAME`" + ` adds the check's special cases, and the risk of [accepting a problem](../guides/accept.md).
`

// Reference is docs/reference/troubleshooting.md. Special cases and the risks of acceptances are only in Text.
func Reference() string {
	var b strings.Builder
	for _, p := range All() {
		fmt.Fprintf(&b, "\n## %s\n", p.Check)
		if !slices.Equal(p.Names, []string{p.Check}) {
			fmt.Fprintf(&b, "\n%s\n", p.forms())
		}
		fmt.Fprintf(&b, "\n%s\n\n**Investigate:** %s\n\n**Fix:** %s\n", p.summaryWith(p.general), ownLine(p.Investigate), ownLine(p.Fix))
		if !p.Acceptable {
			fmt.Fprintf(&b, "\n**Cannot be accepted:** %s\n", ownLine(p.Risk))
		}
	}
	return referenceHead + strings.ReplaceAll(b.String(), " \n", "\n")
}
