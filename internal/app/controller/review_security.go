package controller

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/app/schedule"
	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/wait"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/pve/health"
	"github.com/pxrun/pxrun/runbooks"
)

// Scheduled upgrades can succeed and still leave a security update out, for example because its package is on hold. The
// periodic review notifies the user after two weeks. It keeps its state in schedule.Conditions on the board, which
// record since when they hold, and whose News is sent once.

const (
	heldBackFor = 14 * 24 * time.Hour
	// upgradeEndsWithin is the time that a scheduled run gets to install an update.
	upgradeEndsWithin = 24 * time.Hour
	// Prefixes of condition names. The first records since when an update is missing, and the second that it was reported.
	missingPrefix  = "security missing "
	heldBackPrefix = "security held "
)

// heldBackConditions reports the security updates that have been left out for two weeks.
func (v review) heldBackConditions(ctx context.Context, heldPackages []string, now time.Time) (conditions []schedule.Condition) {
	missing, complete := v.readMissingFixes(ctx)
	policy := v.c.AcceptedProblems(v.doc, v.req)
	schedules := UpgradeSchedules(v.doc, v.req.Cluster)
	var overdue []health.MissingFix
	for _, fix := range missing {
		conditions = append(conditions, schedule.Condition{Name: missingPrefix + fix.Key(), Holds: true})
		fix.HeldByArgument = slices.Contains(heldPackages, fix.Package)
		firstSeen := v.known[missingPrefix+fix.Key()]
		if firstSeen.Holds && isOverdue(fix, firstSeen.Since, now, schedules) && !policy.Allows(heldBackProblem(fix)) {
			overdue = append(overdue, fix)
		}
	}
	news := heldBackNews(overdue)
	for _, fix := range overdue {
		conditions = append(conditions, schedule.Condition{Name: heldBackPrefix + fix.Key(), Holds: true, News: news})
	}
	keys := lists.Map(missing, health.MissingFix.Key)
	for _, key := range v.activeConditions(missingPrefix) {
		if complete && !slices.Contains(keys, key) {
			conditions = append(conditions, schedule.Condition{Name: missingPrefix + key}, schedule.Condition{Name: heldBackPrefix + key})
		}
	}
	return conditions
}

// isOverdue reports whether a security update has been missing for too long. An update that only waits for an
// infrequent schedule is not overdue.
func isOverdue(fix health.MissingFix, since, now time.Time, schedules []runbooks.Schedule) bool {
	passedOver := slices.ContainsFunc(schedules, func(sch runbooks.Schedule) bool { return now.Sub(sch.Next(since)) > upgradeEndsWithin })
	return now.Sub(since) > heldBackFor && (fix.Blocked() || passedOver)
}

func heldBackProblem(fix health.MissingFix) checks.Problem {
	return checks.Problem{Check: "held_back", Subject: fix.Package, Causes: []checks.Problem{{Check: "security", Node: fix.Node}}}
}

func heldBackNews(overdue []health.MissingFix) string {
	const mostNames = 5
	var names, lines []string
	for _, fix := range overdue {
		alike := lists.Filter(overdue, func(o health.MissingFix) bool { return o.Package == fix.Package && o.Advice() == fix.Advice() })
		nodes := lists.Map(alike, func(o health.MissingFix) string { return o.Node })
		names = lists.AppendNew(names, fix.Package)
		lines = lists.AppendNew(lines, "- "+heldBackProblem(fix).Name()+" on "+strings.Join(nodes, ", ")+": "+fix.Advice())
	}
	return "security updates have been held back for more than two weeks: " + humanize.Few(names, mostNames) + "\n" + strings.Join(lines, "\n")
}

// readMissingFixes asks the nodes that answer. complete says that all did.
func (v review) readMissingFixes(ctx context.Context) (all []health.MissingFix, complete bool) {
	const nodesAtOnce = 16
	report := v.report(ctx, v.req.Cluster)
	if report.Maintenance == nil || whyUnplannable(report) != nil {
		return nil, false
	}
	type answer struct {
		fixes []health.MissingFix
		err   error
	}
	complete = true
	for _, a := range wait.All(report.Maintenance.Nodes, nodesAtOnce, func(n health.NodeMaintenance) answer {
		fixes, err := health.ReadMissingFixes(ctx, v.net.Conn, n, report.Maintenance.Rejected)
		return answer{fixes, err}
	}) {
		all = append(all, a.fixes...)
		complete = complete && a.err == nil
	}
	return all, complete
}
