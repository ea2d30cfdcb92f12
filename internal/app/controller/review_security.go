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
	"github.com/pxrun/pxrun/internal/pve/packages"
	"github.com/pxrun/pxrun/runbooks"
)

// Scheduled upgrades can succeed and still leave a security update (a fix) out, for example because its package is on hold.
// The periodic review of a cluster notifies the user of that after two weeks.
//
// A review returns schedule.Conditions, which are named flags. The board stores them with the time of their last change, and
// the next review finds them in v.previous. A flag's News is sent only when the flag changes. Each fix has two flags:
const (
	missingPrefix  = "security missing " // This flag is set silently when the fix is first missed, and starts the two weeks.
	heldBackPrefix = "security held "    // This flag is set when the fix is overdue, and sends the notification.
)

const (
	heldBackFor = 14 * 24 * time.Hour
	// upgradeEndsWithin is the time that a scheduled run gets to install an update.
	upgradeEndsWithin = 24 * time.Hour
)

// heldBackConditions returns the new state of the flags. heldPackages are those that the upgrade's arguments put on hold.
func (v review) heldBackConditions(ctx context.Context, heldPackages []string, now time.Time) (conditions []schedule.Condition) {
	missing, allNodesAnswered := v.readMissingFixes(ctx)
	for _, fix := range missing {
		conditions = append(conditions, schedule.Condition{Name: missingPrefix + fix.Key(), Holds: true})
	}
	overdue := v.overdueFixes(missing, heldPackages, now)
	news := heldBackNews(overdue)
	for _, fix := range overdue {
		conditions = append(conditions, schedule.Condition{Name: heldBackPrefix + fix.Key(), Holds: true, News: news})
	}
	if allNodesAnswered {
		conditions = append(conditions, v.clearedFixConditions(missing)...)
	}
	return conditions
}

// readMissingFixes asks each node for its missing fixes. complete says that all nodes have answered.
func (v review) readMissingFixes(ctx context.Context) (all []health.MissingFix, complete bool) {
	const nodesAtOnce = 16
	report := v.cachedHealth(ctx, v.req.Cluster)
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

// overdueFixes returns the fixes that have been missing for too long, except those whose absence the user has accepted.
func (v review) overdueFixes(missing []health.MissingFix, heldPackages []string, now time.Time) (overdue []health.MissingFix) {
	accepted := v.c.AcceptedProblems(v.doc, v.req)
	schedules := UpgradeSchedules(v.doc, v.req.Cluster)
	for _, fix := range missing {
		fix.HeldByArgument = packages.Holds(heldPackages, fix.Package, fix.Installed)
		missedBefore := v.previous[missingPrefix+fix.Key()]
		if missedBefore.Holds && isOverdue(fix, missedBefore.Since, now, schedules) && !accepted.Allows(heldBackProblem(fix)) {
			overdue = append(overdue, fix)
		}
	}
	return overdue
}

// isOverdue reports whether a fix has been missing for two weeks, and is not merely waiting for an infrequent schedule.
func isOverdue(fix health.MissingFix, since, now time.Time, schedules []runbooks.Schedule) bool {
	upgradeWasDue := slices.ContainsFunc(schedules, func(sch runbooks.Schedule) bool {
		return now.Sub(sch.Next(since)) > upgradeEndsWithin
	})
	nextUpgradeOmitsFix := fix.Blocked()
	return now.Sub(since) > heldBackFor && (nextUpgradeOmitsFix || upgradeWasDue)
}

// heldBackProblem returns the problem that a user can accept to silence the notification.
func heldBackProblem(fix health.MissingFix) checks.Problem {
	return checks.Problem{Check: "held_back", Subject: fix.Package, Causes: []checks.Problem{{Check: "security", Node: fix.Node}}}
}

// heldBackNews writes the notification. Nodes with the same package and the same advice share a line.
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

// clearedFixConditions clears both flags of each fix that is no longer missing.
func (v review) clearedFixConditions(missing []health.MissingFix) (cleared []schedule.Condition) {
	stillMissing := lists.Map(missing, health.MissingFix.Key)
	for _, key := range v.activeConditions(missingPrefix) {
		if !slices.Contains(stillMissing, key) {
			cleared = append(cleared,
				schedule.Condition{Name: missingPrefix + key, Holds: false},
				schedule.Condition{Name: heldBackPrefix + key, Holds: false})
		}
	}
	return cleared
}
