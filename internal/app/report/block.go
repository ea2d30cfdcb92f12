package report

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/rollbacks"
	"github.com/pxrun/pxrun/internal/pve/rolling"
)

// turn tells of hosts whose turn in a rolling block begins and ends, and of guests on their way.
func (t transcript) turn(e event.Event) []string {
	switch b := e.Body.(type) {
	case event.NodeStarted:
		text := fmt.Sprintf("%s %s %s", t.paint(accent, t.pick("▸", ">")), t.paint(strong, e.Host), t.paint(dim, fmt.Sprintf("(%d of %d)", b.Index, b.Of)))
		if b.Takes > 0 {
			text += t.paint(dim, ", about "+roughly(max(b.Takes, time.Second)))
		}
		if b.Remaining > b.Takes && b.Index < b.Of {
			text += t.paint(dim, "; "+roughly(b.Remaining)+" left in total")
		}
		return []string{text}
	case event.ChangeStarted: // the paragraph of its task comes only after the last host
		inTurn := slices.ContainsFunc(t.turns, func(h *turnState) bool { return h.host == e.Host })
		if !inTurn || !t.brief() || routine(e) {
			return nil
		}
		mark, r := symbol(b.Change)
		return t.marked(t.paint(r, mark), headline(Clean(b.Change.Text())))
	case event.NodeDone:
		text := fmt.Sprintf("%s %s %s", t.statusSymbol(b.Status), t.paint(strong, e.Host), statusWord(b.Status))
		if b.Status == event.OK && b.Unfinished && b.Reason != "" {
			text = fmt.Sprintf("%s %s unfinished", t.statusSymbol(event.Cancelled), t.paint(strong, e.Host))
		}
		if b.Reason != "" {
			text += ": " + Clean(b.Reason)
		}
		if b.Duration > 0 {
			text += t.paint(dim, "  "+Duration(b.Duration))
		}
		return []string{t.fit(text, t.Width)}
	case event.Paused:
		text := b.Reason
		if b.Handover {
			text += ". When the work is done"
		}
		if b.Confirm {
			text = strings.TrimSpace(text) + "\nTo confirm"
		}
		if b.Answer != "" {
			text += ": " + b.Answer
		}
		if !b.Until.IsZero() {
			text += " (until " + b.Until.Local().Format("Mon 15:04") + ")"
		}
		return t.remark(event.Event{}, caution, text)
	case event.Continued:
		if b.By == "" {
			return t.remark(e, dim, "continuing")
		}
		return t.remark(e, dim, "approved by "+b.By)
	case rollbacks.Report:
		if b.State == rollbacks.Started {
			cause, _, _ := strings.Cut(b.Cause, "\n")
			return t.remark(e, caution, "Rolling back "+strings.Join(b.Hosts, ", ")+". Reason: "+cause)
		}
		if b.Problem != "" {
			return t.remark(e, caution, b.Outcome()+": "+b.Problem)
		}
	case event.Rejected:
		return t.remark(e, caution, "rejected by "+b.By)
	case event.HandedOver:
		if b.Restart != "" {
			return t.remark(e, caution, "Handed over for the reboot of "+b.Restart+", which runs pxrun itself. The run continues automatically.")
		}
		return t.remark(e, caution, "Handed over; nothing was reverted. To continue: pxrun resume "+e.Run)
	case module.Moved:
		text := fmt.Sprintf("%s: %s → %s", b.Guest, b.From, b.To)
		if b.Way != "" { // a move that was refused has none
			text += ", " + b.Way
		}
		if b.Error != "" {
			return t.remark(event.Event{}, caution, text+": "+b.Error)
		}
		if b.Took > 0 { // 0 is not known
			text += ", " + Duration(b.Took)
		}
		return t.remark(event.Event{}, dim, text)
	}
	return nil
}

// blocks shows the courses of the rolling blocks.
func (v *planView) blocks() {
	for _, b := range v.plan.Blocks {
		switch {
		case b.Showing == nil:
		case v.short && b.Rounds > 0:
			v.paragraph()
			v.shortShowing(withOwnTasks(*b.Showing))
		default:
			v.paragraph()
			v.WriteString(v.Showing(withOwnTasks(*b.Showing)))
		}
		v.idle(b)
	}
}

// withOwnTasks corrects the work of the nodes that get no packages and no reboot. A rollout does not know the block's other tasks.
func withOwnTasks(s module.Showing) module.Showing {
	none := rolling.Work{Reboot: rolling.No}.String()
	s.Tables = lists.Map(s.Tables, func(t module.Table) module.Table {
		work := slices.IndexFunc(t.Columns, func(c module.Column) bool { return c.Name == "work" })
		if work < 0 {
			return t
		}
		t.Rows = lists.Map(t.Rows, slices.Clone)
		for _, row := range t.Rows {
			if work < len(row) && row[work] == none {
				row[work] = "tasks only"
			}
		}
		return t
	})
	return s
}

// idle names the hosts that a block leaves alone, once for each reason.
func (v *planView) idle(b engine.BlockPlan) {
	var reasons folded[string]
	for _, host := range slices.Sorted(maps.Keys(b.Idle)) {
		reason := b.Idle[host]
		if v.plan.Runbook == rollbacks.RunbookName && reason == "nothing to do" { // it never got the update, or is already rolled back
			reason = "the update is not installed there"
		}
		if reason != "nothing to do" || !v.isScreen() || !v.plan.Empty() { // the total says "No changes"
			reasons.add(reason, host)
		}
	}
	for _, reason := range lists.SortedSet(reasons.keys) {
		v.hanging(v.noteMark()+" ", dim, "Skipping "+v.hosts(reasons.on[reason], 8)+": "+reason)
	}
}

// Showing is a showing for people: its tables with the sentences around them.
func (l Look) Showing(s module.Showing) string {
	v := planView{Look: l}
	if s.Title != "" {
		v.hanging("", strong, s.Title)
	}
	for _, text := range s.Lead {
		v.hanging("", plain, text)
	}
	for _, table := range s.Tables {
		v.line("")
		if table.Title != "" {
			v.hanging("", strong, table.Title)
		}
		v.lines(l.table(table))
	}
	if len(s.Notes) > 0 {
		v.line("")
	}
	for _, text := range s.Notes {
		v.hanging("", dim, text)
	}
	return v.String() + "\n"
}
