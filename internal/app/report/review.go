package report

import (
	"cmp"
	"fmt"
	"io"
	"strings"

	"github.com/pxrun/pxrun/engine"
)

// Review is a saved plan, with the texts that were saved beside it. An older file has none of those.
type Review struct {
	Plan             *engine.Plan
	Flags, Summary   string
	Warnings, NotRun []string
}

// Text writes the plan for a terminal. Nothing is shortened.
func (r Review) Text(w io.Writer, l Look) error {
	text := r.summary(l)
	if !l.Summary {
		text = r.changes(l) + "\n\n" + text
	}
	_, err := io.WriteString(w, text+"\n")
	return err
}

func (r Review) view(l Look) *planView {
	l.Whole = true
	return &planView{Look: l, plan: r.Plan, saved: true}
}

func (r Review) changes(l Look) string {
	v := r.view(l)
	v.body()
	if !l.Color { // the names in a file are not known to be clean
		return strings.TrimSpace(pageClean(v.String()))
	}
	return strings.TrimSpace(v.String())
}

func (r Review) summary(l Look) string {
	v := r.view(l)
	for _, text := range r.Warnings {
		v.hanging(v.paint(caution, "!")+" ", plain, Clean(text))
	}
	if r.Summary == "" {
		v.total()
		v.incomplete()
	} else {
		v.paragraph()
		v.line("%s", strings.TrimSpace(Clean(r.Summary)))
	}
	v.WriteString(l.NotRun(r.NotRun))
	v.paragraph()
	v.line("Planned on %s.", r.Plan.Created.UTC().Format("Mon 2 Jan 2006 at 15:04 MST"))
	v.hanging("", plain, Clean(r.Flags))
	return strings.TrimSpace(v.String())
}

// NotRun is the paragraph about the site's code that a plan has skipped; "" if there is none.
func (l Look) NotRun(skipped []string) string {
	if len(skipped) == 0 {
		return ""
	}
	v := &planView{Look: l}
	v.line("")
	v.hanging("", caution, "This plan is incomplete: a run may make different changes. Skipped because of --no-site-code:")
	for _, what := range skipped {
		v.hanging("  "+v.paint(caution, "?")+" ", plain, Clean(what))
	}
	return v.String()
}

const (
	// commentWidth is about what a comment shows without scrolling.
	commentWidth = 90
	// commentSize keeps a comment below GitHub's 65,536 characters.
	commentSize = 60_000
	// openLines is how many lines of changes are shown without a click.
	openLines = 60
)

// Markdown writes the plan as a comment for a pull request. All text of a site or a node is inside code, where nothing
// is markup, a link or a mention. Unless l.Whole is set, it is cut to the size of a comment.
func (r Review) Markdown(w io.Writer, l Look) error {
	l.Color = false
	l.Unicode = true
	l.Width = max(l.Width, commentWidth)
	title := "Plan for " + codeSpan(r.Plan.Runbook)
	if r.Plan.Cluster != "" {
		title += " on cluster " + codeSpan(r.Plan.Cluster)
	}
	if l.Lab {
		title += ", in the lab"
	}
	text := "### " + title + "\n\n"
	if len(r.NotRun) > 0 {
		text += "**Incomplete:** this plan was made without the site's own commands and scripts.\n\n"
	}
	text += l.codeBlock(r.summary(l), commentSize/3)
	if !l.Summary {
		_, changes, _ := strings.Cut(r.changes(l), "\n\n") // without the heading
		tag := "<details>"
		if strings.Count(changes, "\n") < openLines {
			tag = "<details open>"
		}
		block := l.codeBlock(cmp.Or(changes, "none"), commentSize-len(text))
		text += "\n" + tag + "<summary>Tasks and changes</summary>\n\n" + block + "\n</details>\n"
	}
	_, err := io.WriteString(w, text)
	return err
}

// codeBlock fences a text. It keeps as many whole lines as fit into size bytes, and says how many are left out.
func (l Look) codeBlock(text string, size int) string {
	text = pageClean(text) + "\n"
	note := ""
	if !l.Whole && len(text) > size {
		end := strings.LastIndexByte(text[:max(size, 0)], '\n') + 1
		note = fmt.Sprintf("\n**Shortened to fit a comment.** `pxrun show` prints the remaining %s.\n",
			Count(strings.Count(text[end:], "\n"), "line"))
		text = text[:end]
	}
	fence := backticks(text, 3)
	return fence + "text\n" + text + fence + "\n" + note
}

func codeSpan(text string) string {
	text = strings.ReplaceAll(pageClean(text), "\n", " ")
	ticks := backticks(text, 1)
	if len(ticks) > 1 || text == "" {
		text = " " + text + " "
	}
	return ticks + text + ticks
}

// backticks is a run that is longer than any in the text, so that the text cannot close it.
func backticks(text string, least int) string {
	for run := range strings.FieldsFuncSeq(text, func(r rune) bool { return r != '`' }) {
		least = max(least, len(run)+1)
	}
	return strings.Repeat("`", least)
}
