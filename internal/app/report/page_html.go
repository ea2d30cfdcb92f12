package report

import (
	"bytes"
	"cmp"
	_ "embed"
	"fmt"
	"html/template"
	"io"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/app/summary"
)

//go:embed page.html
var pageHTML string

// PageCSS is the style sheet of the HTML report.
//
//go:embed page.css
var PageCSS string

// pageTemplate escapes every value for the place in which it stands.
var pageTemplate = sync.OnceValue(PageTemplates)

// PageTemplates parses a new set of the report's templates. Other pages can call "facts", "timeline" and "section" with the parts of a
// PageView, PlanPage or ClusterPage. These need PageCSS, and have no inline style.
func PageTemplates() *template.Template {
	t := template.Must(template.New("page").Funcs(template.FuncMap{"class": pageClass}).Parse(pageHTML))
	template.Must(t.New("style").Parse(PageCSS))
	return t
}

// pageClass is the class of a cell: how it is marked, and that it is a number.
func pageClass(columns []pageColumn, i int, mark string) string {
	if i < len(columns) && columns[i].Right {
		return strings.TrimSpace(mark + " r")
	}
	return mark
}

// PageView is what the template shows.
type PageView struct {
	Page                    *Page
	Title, Subtitle, Mark   string
	Facts                   [][2]string
	Nav                     []pageSection
	Urgent, Sections, Plans []pageSection
	Chart                   *pageChart
	Footer                  string
	// Outage precedes the verdict, and Summary follows it.
	Outage  string
	Summary []string
	// Problems are the refusals that ended the run. Only LiveView has them.
	Problems []problemGroup
	// Commands belong to the first step of the remedy. Only LiveView has them.
	Commands []string
}

// View lays the page out for the templates.
func (p *Page) View() PageView {
	v := PageView{
		Page: p, Title: p.title(), Subtitle: p.subtitle(), Mark: p.mark(), Facts: p.pageFacts(), Footer: p.footer(),
		Urgent: p.urgent(), Sections: p.sections(), Plans: p.planned(), Outage: p.outageText(), Summary: p.summaryLines(),
	}
	if len(p.Spans) > 0 || len(p.Turns) > 0 {
		v.Chart = p.chart()
	}
	v.Nav = slices.Concat(v.Urgent, []pageSection{{ID: "timeline", Title: "Timeline"}}, v.Sections, v.Plans)
	rewriteSections(v.Nav, pageClean)
	return v
}

// HTML writes the page as one file that needs nothing else: no script, no font and no picture from elsewhere.
func (p *Page) HTML(w io.Writer) error {
	var out bytes.Buffer
	if err := pageTemplate().Execute(&out, p.View()); err != nil {
		return fmt.Errorf("report: %w", err)
	}
	_, err := w.Write(out.Bytes())
	return err
}

func rewriteSections(all []pageSection, rewrite func(string) string) {
	for _, s := range all {
		for i := range s.Lead {
			s.Lead[i] = rewrite(s.Lead[i])
		}
		for _, t := range s.Tables {
			for _, row := range t.Rows {
				for i := range row {
					row[i].Text = rewrite(row[i].Text)
				}
			}
		}
	}
}

// pageClean takes out of a text what no page should hold: control characters and broken letters.
func pageClean(text string) string { return strings.ToValidUTF8(Clean(text), "\uFFFD") }

// title names the run.
func (p *Page) title() string {
	name := cmp.Or(p.Runbook, p.Command)
	if p.Cluster != "" {
		name += " on " + p.Cluster
	}
	return pageClean(cmp.Or(name, "run "+p.Run)) + Look{Lab: p.Lab}.where()
}

// subtitle says who ran it, when, and under what id.
func (p *Page) subtitle() string {
	var parts []string
	if !p.Began.IsZero() {
		from, to := p.Began.In(p.where()), p.Ended.In(p.where())
		layout := "Mon 2 Jan 2006 15:04:05 MST"
		if from.Format(time.DateOnly) == to.Format(time.DateOnly) {
			layout = "15:04:05 MST"
		}
		if p.Running {
			parts = append(parts, "since "+from.Format("Mon 2 Jan 2006 15:04:05 MST"))
		} else {
			parts = append(parts, from.Format("Mon 2 Jan 2006 15:04:05")+" to "+to.Format(layout))
		}
	}
	if p.By != "" {
		parts = append(parts, "by "+p.By)
	}
	if p.Run != "" {
		parts = append(parts, "run "+p.Run)
	}
	if p.Lab {
		parts = append(parts, "in the lab: no real machine was touched")
	}
	if p.OutputRemoved {
		parts = append(parts, "the command output has expired and was removed")
	}
	if p.Damaged > 0 {
		parts = append(parts, Count(p.Damaged, "line")+" of the journal could not be read")
	}
	return pageClean(strings.Join(parts, " · "))
}

func (p *Page) mark() string {
	switch {
	case p.Running:
		return ""
	case summary.Succeeded(p.Status):
		if len(p.overall.Down)+len(p.inPlace())+len(p.Rollbacks) > 0 || slices.ContainsFunc(p.overall.Patched, summary.Machine.NeedsAttention) {
			return "warn"
		}
		return "ok"
	case p.HasIncident():
		return "bad"
	case p.Status == event.Cancelled || p.onlyRefused() || p.Status == event.Deferred:
		return "warn"
	}
	return "bad"
}

func (p *Page) footer() string {
	text := "Created by pxrun"
	if p.Version != "" {
		text += " " + p.Version
	}
	return text + " from the journal of the run. Times are in " + p.Began.In(p.where()).Format("MST") + "."
}
