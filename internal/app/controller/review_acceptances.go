package controller

import (
	"context"
	"crypto/sha256"
	"fmt"
	"slices"
	"time"

	"github.com/pxrun/pxrun/internal/app/schedule"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/health"
	"github.com/pxrun/pxrun/inventory"
	"github.com/pxrun/pxrun/runbooks"
)

// Suppose that a site has an "accept" block (an acceptance) for a failed disk, and the disk is then replaced. The forgotten
// block would hide the next failure. The periodic review of a cluster therefore notifies the user in four cases:
//
//  1. The acceptance expires soon.
//  2. It has expired.
//  3. Its problem is gone.
//  4. Its problem was gone, and is back.
//
// Each case is a schedule.Condition: a named statement, whose text (News) is sent only when its truth (Holds) changes.
// Cases 3 and 4 are the same statement, once true and once false.

// acceptanceQuietPeriod is how long a problem that comes and goes must be stable before it is notified again. It exceeds
// a month, so that a server that is switched on monthly is not reported every month.
const acceptanceQuietPeriod = 35 * 24 * time.Hour

// expiryNoticeDays is how long before its expiry an acceptance is notified. An acceptance ends at midnight, so a
// notification at its expiry would come too late for that night's run.
const expiryNoticeDays = 7

// clustersOf lists the clusters on which the accepted problem can occur.
func clustersOf(site *inventory.Site, a checks.Acceptance) []string {
	if a.Cluster != "" {
		return []string{a.Cluster}
	}
	if host, _ := site.Host(checks.NodeOf(a.Name)); host.Cluster != "" {
		return []string{host.Cluster}
	}
	return clusterNames(site)
}

// ReviewedAcceptances returns the acceptances that a cluster's review checks. An acceptance for several clusters is
// checked with the first of them.
func ReviewedAcceptances(doc *runbooks.Document, cluster string) []checks.Acceptance {
	return lists.Filter(doc.Acceptances, func(a checks.Acceptance) bool {
		return len(doc.Notifies) > 0 && slices.Index(clustersOf(doc.Site, a), cluster) == 0
	})
}

// staleAcceptances returns the conditions for the cluster's acceptances, with a notice for each that expires soon.
func (v review) staleAcceptances(ctx context.Context) (conditions []schedule.Condition) {
	for _, a := range ReviewedAcceptances(v.doc, v.req.Cluster) {
		c, known := v.judgeAcceptance(ctx, a)
		if known {
			conditions = append(conditions, c)
		}
		if expiredOrGone := known && c.Holds; !expiredOrGone && a.Expired(v.c.Now().AddDate(0, 0, expiryNoticeDays)) {
			conditions = append(conditions, expiryNotice(a))
		}
	}
	return conditions
}

func expiryNotice(a checks.Acceptance) schedule.Condition {
	todo := health.StaleAcceptance{Acceptance: a, Expired: true}.Remedy()
	return schedule.Condition{
		Name: "expiring " + a.Name + " " + a.Until, Holds: true,
		News: fmt.Sprintf("the acceptance of %s expires after %s (%s)\nTo do: %s", a.Name, a.Until, a.Reason, todo),
	}
}

// judgeAcceptance returns the condition for case 2, 3 or 4. known is false if the status of the clusters proves none of them.
func (v review) judgeAcceptance(ctx context.Context, a checks.Acceptance) (c schedule.Condition, known bool) {
	if a.Expired(v.c.Now()) {
		news := staleAcceptanceNews(health.StaleAcceptance{Acceptance: a, Expired: true})
		return schedule.Condition{Name: "expired " + a.Name + " " + a.Until, Holds: true, News: news}, true
	}
	if a.Intermittent || !a.SeenByStatus() { // absence proves nothing if the problem comes and goes, or is not looked for
		return schedule.Condition{}, false
	}
	cluster, mayExist := lists.Find(clustersOf(v.doc.Site, a), func(cluster string) bool { return !v.isGone(ctx, a.Name, cluster) })
	if !mayExist {
		return problemGoneCondition(a, true, staleAcceptanceNews(health.StaleAcceptance{Acceptance: a})), true
	}
	// Not being provably gone is not enough for case 4: the cluster's status must show the problem.
	report := v.cachedHealth(ctx, cluster)
	f, present := lists.Find(report.Problems(checks.Policy{}), func(f pve.Finding) bool { return a.Covers(f.Problem()) })
	if !present || len(report.OutOfService) > 0 { // a run causes problems while it restarts a node
		return schedule.Condition{}, false
	}
	news := fmt.Sprintf("the problem %s is back, and is still accepted (%s)\n%s\n"+
		"To do: if this is a new fault, fix it and remove the \"accept\" block at %s.\n"+
		"You will not be notified again if the problem keeps recurring.", f.Problem().Name(), a.Reason, f.Saw, a.Place)
	return problemGoneCondition(a, false, news), true
}

// problemGoneCondition is the statement of cases 3 and 4. An acceptance with an edited reason counts as a new one.
func problemGoneCondition(a checks.Acceptance, isGone bool, news string) schedule.Condition {
	name := fmt.Sprintf("gone %s %.4x", a.Name, sha256.Sum256([]byte(a.Reason)))
	return schedule.Condition{Name: name, Holds: isGone, News: news, Calm: acceptanceQuietPeriod}
}

func staleAcceptanceNews(stale health.StaleAcceptance) string {
	return stale.String() + "\nTo do: " + stale.Remedy()
}
