package report

import (
	"slices"
	"strings"
	"time"
)

// LiveView is View for a page that follows the run. While that runs, its temporary changes are normal: they do not push the timeline
// down, and nobody is advised to revert them. A reason for which many tasks were not done is given once.
func (p *Page) LiveView() PageView {
	brief := *p
	brief.NotDone = slices.Clone(p.NotDone)
	for i := 1; i < len(p.NotDone); i++ {
		if reason := p.NotDone[i].Reason; reason != "" && reason == p.NotDone[i-1].Reason {
			brief.NotDone[i].Reason = "same reason"
		}
	}
	if p.Running && len(p.Attempts) > 0 {
		brief.reopen(p.Attempts[len(p.Attempts)-1])
	}
	brief.showsRemedy = true
	for _, clause := range p.whereNodesStand() { // the server has its own list of nodes
		brief.Verdict = strings.Replace(brief.Verdict, "; "+clause, "", 1)
	}
	v := brief.View()
	if !p.well() {
		v.setRefusalsApart()
	}
	if i := slices.IndexFunc(v.Urgent, func(s pageSection) bool { return s.ID == "errors" }); i >= 0 && p.Remedy != nil {
		v.Commands = slices.Concat(v.Urgent[i].Notes, v.Urgent[i].Commands)
		v.Urgent[i].Notes, v.Urgent[i].Commands = nil, nil
	}
	if len(p.Attempts) == 1 {
		v.Sections = withoutAttempt(v.Sections)
	}
	if !p.Running {
		return v
	}
	v.Facts = slices.DeleteFunc(v.Facts, func(f [2]string) bool { return f[0] == "took" || f[0] == "left in place" })
	if i := slices.IndexFunc(v.Urgent, func(s pageSection) bool { return s.ID == "left" }); i >= 0 {
		v.Sections = slices.Insert(v.Sections, 0, pageSection{ID: "left", Title: "Temporary changes", Tables: v.Urgent[i].Tables})
		v.Urgent = slices.Delete(v.Urgent, i, i+1)
	}
	return v
}

// setRefusalsApart fills Problems, and leaves only the first line of each refusal in the other texts. v.Page must be a copy.
func (v *PageView) setRefusalsApart() {
	var problems []Problem
	var details []string
	for _, r := range mergeGuests(v.Page.refused) {
		if v.Page.rollback != nil {
			r = withoutRollbackCommand(r)
		}
		if isIncident(r) && len(v.Page.Remedy.Offers()) > 0 {
			r = withoutOverride(r)
		}
		problems = append(problems, Problem{r.Host, r.Error(), r})
	}
	for _, r := range v.Page.refused {
		if _, rest, ok := strings.Cut(r.Error(), "\n"); ok {
			details = append(details, "\n"+rest, "")
		}
	}
	shorten := strings.NewReplacer(details...).Replace
	v.Problems, v.Page.Verdict = groupProblems(problems), shorten(v.Page.Verdict)
	rewriteSections(slices.Concat(v.Urgent, v.Sections), shorten)
}

// withoutAttempt leaves only the pauses in the table of attempts, since a run's only attempt repeats its facts.
func withoutAttempt(all []pageSection) []pageSection {
	i := slices.IndexFunc(all, func(s pageSection) bool { return s.ID == "attempts" })
	s := all[i]
	s.Title, s.Tables[0].Columns[0].Name = "Pauses", "what"
	s.Tables[0].Rows = slices.DeleteFunc(s.Tables[0].Rows, func(row []pageField) bool { return row[0].Text != "pause" })
	return slices.Replace(all, i, i+1, pageFilled(s)...)
}

// reopen shows the unfinished work of the running attempt as under way, where a report ends it at the last event. It copies what it
// changes.
func (p *Page) reopen(a PageAttempt) {
	p.Unknown = slices.DeleteFunc(slices.Clone(p.Unknown), func(m PageMessage) bool { return !m.At.Before(a.Began) })
	p.Spans, p.Turns, p.Waits = slices.Clone(p.Spans), slices.Clone(p.Turns), slices.Clone(p.Waits)
	for i, s := range p.Spans {
		p.Spans[i].Cut = s.Cut && s.From.Before(a.Began)
	}
	for i, t := range p.Turns {
		if t.Status == "" && !t.Began.Before(a.Began) {
			p.Turns[i].Ended = time.Time{}
		}
	}
	for i, w := range p.Waits {
		if w.By == "" && !w.To.Before(a.Ended) {
			p.Waits[i].To = time.Time{}
		}
	}
}
