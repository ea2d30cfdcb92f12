package runbooks

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/hcl/v2"
	"github.com/pxrun/pxrun/internal/app/schedule"
	"github.com/pxrun/pxrun/internal/base/diag"
)

// This file reads the blocks inside a schedule that can hold back a run: `blackout` (dates without runs), `approval` (a
// person must agree first) and `after` (another schedule must have succeeded first).

func (l scheduleLoader) loadBlackout(b *hcl.Block, s Schedule) (all schedule.Blackout) {
	content, diags := contentOf(b, blackoutSchema)
	l.report(diags)
	a, zone := l.attributes(content, scope{cluster: l.skeleton.clusterBy[s.Cluster]}), s.Location
	var dates []string
	at, _ := a.texts("dates", &dates)
	for _, text := range dates {
		p, err := schedule.ParseDates(text, zone)
		if err != nil {
			l.report(diag.Error("Invalid date", err.Error()+".", at))
		}
		all = append(all, p)
	}
	file := ""
	if at, ok := a.text("calendar", &file); ok {
		all = append(all, l.loadCalendar(file, zone, at)...)
	}
	return all
}

// loadCalendar reads the blackout periods from an iCalendar file. The path is resolved as in the HCL function file().
func (l scheduleLoader) loadCalendar(file string, zone *time.Location, at hcl.Range) schedule.Blackout {
	key := [2]string{filepath.Join(filepath.Dir(at.Filename), file), zone.String()}
	events, known := l.calendars[key]
	if known {
		return events
	}
	files := fileReader{dir: filepath.Dir(l.src.open(at.Filename)), home: l.around.home, seen: l.around.seen}
	text, err := files.read(file, func(raw []byte) ([]byte, error) { return raw, nil }) // no UTF-8 check: line folding may split a character
	if err == nil {
		events, err = schedule.ParseCalendar([]byte(text), zone)
	}
	if err != nil {
		l.report(diag.Error("Invalid calendar", fmt.Sprintf("%s: %v.", file, err), at))
	} else if len(events) == 0 {
		l.report(diag.Warning("Empty calendar", file+" has no events, so it blocks nothing. Check the calendar export.", at))
	}
	l.calendars[key] = events
	return events
}

func (l scheduleLoader) loadApproval(b *hcl.Block) *schedule.Approval {
	content, diags := contentOf(b, approvalSchema)
	l.report(diags)
	approval, a := &schedule.Approval{}, l.attributes(content, scope{})
	a.duration("before", &approval.Before)
	a.duration("timeout", &approval.Timeout)
	if attr, ok := content.Attributes["ask"]; ok {
		list, notList := hcl.ExprList(attr.Expr)
		if notList.HasErrors() {
			list = []hcl.Expression{attr.Expr}
		}
		for _, expr := range list {
			approval.Ask = append(approval.Ask, l.nameReference(expr, "notify", l.decls.notifies.order, "Specify the recipients with ask = [notify.<name>]."))
		}
	}
	switch {
	case len(approval.Ask) > 0:
	case len(l.notifies) == 0:
		l.report(diag.Warning("No recipient for approvals", "The site has no notify block, so the approval request is not sent. Add a notify block.", b.DefRange))
	case !slices.ContainsFunc(l.notifies, Notify.receivesApprovalRequests):
		l.report(diag.Warning("No recipient for approvals", `No notify block has the event "paused" or "failed", so the approval request is not sent. `+
			`Add "paused" to a notify block, or set ask = [notify.<name>].`, b.DefRange))
	}
	return approval
}

func (l scheduleLoader) loadAfter(b *hcl.Block) *schedule.After {
	content, diags := contentOf(b, afterSchema)
	l.report(diags)
	after, a := &schedule.After{SameVersions: true}, l.attributes(content, scope{})
	if attr, ok := content.Attributes["schedule"]; ok {
		after.Schedule = l.nameReference(attr.Expr, "schedule", l.decls.schedules.order, "Specify the schedule that must succeed first as schedule = schedule.<name>.")
	}
	a.whole("days", 0, 365, &after.Days)
	a.flag("same_versions", &after.SameVersions)
	return after
}

// checkAfter refuses after blocks that can never be met.
func (l scheduleLoader) checkAfter() {
	byName := map[string]Schedule{}
	for _, s := range l.schedules {
		byName[s.Name] = s
	}
	for _, s := range l.schedules {
		if s.After == nil || s.After.Schedule == "" {
			continue
		}
		// A block with several clusters has become one schedule per cluster, each with the block's name as its Family.
		if slices.ContainsFunc(l.schedules, func(o Schedule) bool { return o.Family == s.After.Schedule }) {
			l.report(diag.Error("Invalid schedule", fmt.Sprintf(
				"An \"after\" block requires a schedule with a single cluster, but %q has several clusters. "+
					"Use \"wave\" blocks to order the clusters.", s.After.Schedule), s.Range))
			continue
		}
		first := byName[s.After.Schedule]
		onTwoClusters := s.Cluster != "" && first.Cluster != "" && s.Cluster != first.Cluster
		if s.After.SameVersions && !onTwoClusters {
			l.report(diag.Error("Versions cannot be compared", fmt.Sprintf("Versions can be compared only if %q and %q run on two different clusters. "+
				"Set same_versions = false in the \"after\" block.", s.Name, first.Name), s.Range))
		}
		l.rejectAfterCycle(s, byName)
	}
}

// rejectAfterCycle reports a chain of after blocks that leads back to s. The bound on its length ends the search in a
// cycle that s is not part of.
func (l scheduleLoader) rejectAfterCycle(s Schedule, byName map[string]Schedule) {
	chain := []string{s.Name}
	for next := s; next.After != nil && len(chain) <= len(l.schedules); next = byName[next.After.Schedule] {
		chain = append(chain, next.After.Schedule)
		if next.After.Schedule == s.Name {
			l.report(diag.Error("Schedules wait for each other", "The after blocks form a cycle: "+strings.Join(chain, " → ")+".", s.Range))
			return
		}
	}
}
