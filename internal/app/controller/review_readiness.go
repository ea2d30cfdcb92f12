package controller

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/app/schedule"
	"github.com/pxrun/pxrun/internal/plan/readiness"
)

// obstacleCalm exceeds a day, so that a guest or a server that is switched on daily is not reported daily.
const obstacleCalm = 26 * time.Hour

// readiness plans the cluster's upgrades between two readings of its state, since a run may begin meanwhile.
func (v review) readiness(ctx context.Context) []readiness.Readiness {
	requests := upgradeRequests(v.doc, v.req)
	if reason := whyUnplannable(v.report(ctx, v.req.Cluster)); reason != "" {
		return unknownReadiness(requests, reason)
	}
	planning, cancel := context.WithTimeout(ctx, reviewWithin/2)
	defer cancel()
	answers, _ := v.c.planReadiness(planning, v.net.Conn, v.doc.Site, requests)
	if slices.ContainsFunc(answers, func(a readiness.Readiness) bool { return a.State == readiness.Blocked }) {
		delete(v.reports, v.req.Cluster)
	}
	if reason := whyUnplannable(v.report(ctx, v.req.Cluster)); reason != "" {
		return unknownReadiness(requests, reason)
	}
	return answers
}

// upgradeConditions are the obstacles of the scheduled upgrades, and the security updates that they leave out.
func (v review) upgradeConditions(ctx context.Context, now time.Time) (seen []schedule.Condition) {
	if len(UpgradeSchedules(v.doc, v.req.Cluster)) == 0 {
		return nil
	}
	var holds []string
	for _, answer := range v.readiness(ctx) {
		seen = append(seen, obstacleConditions(answer, v.known)...)
		holds = append(holds, answer.Holds...)
	}
	return append(seen, v.heldBackConditions(ctx, holds, now)...)
}

// obstacleConditions has one condition for each problem. Each new problem is news, and so is the end of the last one.
func obstacleConditions(answer readiness.Readiness, known schedule.Conditions) (seen []schedule.Condition) {
	prefix := "obstacle " + answer.Schedule + " "
	names, text := answer.Names(), answer.Text()
	for _, name := range names {
		seen = append(seen, schedule.Condition{Name: prefix + name, Holds: true, News: text, Calm: obstacleCalm})
	}
	if !answer.Complete() {
		return seen
	}
	news := ""
	if answer.State == readiness.Ready {
		news = "ready again: " + text
	}
	for _, key := range slices.Sorted(maps.Keys(known)) {
		if name, found := strings.CutPrefix(key, prefix); found && !slices.Contains(names, name) {
			seen = append(seen, schedule.Condition{Name: key, News: news, Calm: obstacleCalm})
		}
	}
	return seen
}
