package controller

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/app/schedule"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/plan/readiness"
)

// The periodic review of a cluster includes the readiness check, which plans each scheduled upgrade in advance. An
// obstacle is a problem that would make that upgrade refuse. This file turns the check's answers into
// schedule.Conditions.
//
// A condition is a named statement, such as "this obstacle exists". Holds says whether it is true now. The message News is
// sent only when Holds changes, so the user hears of each obstacle once. Calm is the quiet period below.

// obstacleQuietPeriod is how long an obstacle that comes and goes must be stable before it is notified again. It exceeds a
// day, so that a guest or a server that is switched on daily is not reported daily.
const obstacleQuietPeriod = 26 * time.Hour

// upgradeConditions are the obstacles of the scheduled upgrades, and the security updates that they leave out.
func (v review) upgradeConditions(ctx context.Context, now time.Time) (conditions []schedule.Condition) {
	if len(UpgradeSchedules(v.doc, v.req.Cluster)) == 0 {
		return nil
	}
	var heldPackages []string
	for _, answer := range v.readiness(ctx) {
		answer = v.nextRun(ctx).withoutIntendedPause(answer)
		conditions = slices.Concat(conditions, obstacleConditions(answer, v.previous), incompleteCheckConditions(answer))
		heldPackages = append(heldPackages, answer.HeldPackages...) // as in `apt-mark hold`
	}
	return append(conditions, v.heldBackConditions(ctx, heldPackages, now)...)
}

// readiness returns one answer for each scheduled upgrade, with the obstacles from its plan and those from nextRun.
func (v review) readiness(ctx context.Context) []readiness.Readiness {
	answers := v.planUpgrades(ctx)
	return lists.Map(answers, v.nextRun(ctx).addObstacles)
}

// nextRun collects the facts outside a plan that can stop the next scheduled run, such as a pause.
func (v review) nextRun(ctx context.Context) nextRun {
	return nextRun{
		doc: v.doc, report: v.cachedHealth(ctx, v.req.Cluster), board: v.board,
		policy: v.c.AcceptedProblems(v.doc, v.req), now: v.c.Now(), onTimer: true,
	}
}

// planUpgrades plans the cluster's upgrades, unless its state rules that out, for example during another run.
func (v review) planUpgrades(ctx context.Context) []readiness.Readiness {
	requests := upgradeRequests(v.doc, v.req)
	if reason := whyUnplannable(v.cachedHealth(ctx, v.req.Cluster)); reason != nil {
		return unknownReadiness(requests, reason)
	}
	planning, cancel := context.WithTimeout(ctx, reviewWithin/2)
	defer cancel()
	answers, _ := v.c.planReadiness(planning, v.net.Conn, v.doc.Site, requests)
	// A run that began during planning would cause false obstacles. So if there are any, read the cluster's state afresh and
	// repeat the check from above.
	if slices.ContainsFunc(answers, func(a readiness.Readiness) bool { return a.State == readiness.Blocked }) {
		// v.reports is the cache of v.cachedHealth.
		delete(v.reports, v.req.Cluster)
	}
	if reason := whyUnplannable(v.cachedHealth(ctx, v.req.Cluster)); reason != nil {
		return unknownReadiness(requests, reason)
	}
	return answers
}

// withoutIntendedPause leaves out a pause that has an end or is accepted, since such a pause needs no message.
func (n nextRun) withoutIntendedPause(answer readiness.Readiness) readiness.Readiness {
	problem := pauseProblem(answer.Schedule)
	pause := n.pauseOf(scheduleNamed(n.doc, answer.Schedule))
	hasEnd := pause != nil && !pause.Until.IsZero()
	if hasEnd || n.policy.Allows(problem) {
		answer.Problems = lists.Filter(answer.Problems, func(p *module.Refusal) bool { return p.Problem != problem.Name() })
	}
	return answer
}

// incompleteCheckConditions returns the condition "the readiness check has failed". answer.Reason says why it has.
func incompleteCheckConditions(answer readiness.Readiness) []schedule.Condition {
	if answer.Postponed { // the cause is temporary, such as another active run
		return nil
	}
	unchecked := schedule.Condition{Name: "unchecked " + answer.Schedule, Calm: obstacleQuietPeriod}
	checkFailed := answer.Reason != ""
	if checkFailed && len(answer.Problems) == 0 { // problems have their own notification
		unchecked.Holds = true
		unchecked.News = "the readiness of schedule " + answer.Schedule + " cannot be checked\nCause: " + answer.Reason
	}
	return []schedule.Condition{unchecked}
}

// obstacleConditions returns one condition per problem. A notification is sent for each new problem, and when the last
// problem is gone.
func obstacleConditions(answer readiness.Readiness, previous schedule.Conditions) (conditions []schedule.Condition) {
	prefix := "obstacle " + answer.Schedule + " "
	names, text := answer.Names(), answer.Text()
	for _, name := range names {
		if checks.EntryFor(name).Transient { // it ends by itself, and needs no message
			continue
		}
		conditions = append(conditions, schedule.Condition{Name: prefix + name, Holds: true, News: text, Calm: obstacleQuietPeriod})
	}
	if !answer.Complete() { // some nodes were not planned, so an obstacle that is not listed may still exist
		return conditions
	}
	// Clear the obstacles that are gone. An empty text sends nothing.
	news := ""
	if answer.State == readiness.Ready {
		news = "ready again: " + text
	}
	for _, key := range slices.Sorted(maps.Keys(previous)) {
		if name, found := strings.CutPrefix(key, prefix); found && !slices.Contains(names, name) {
			conditions = append(conditions, schedule.Condition{Name: key, Holds: false, News: news, Calm: obstacleQuietPeriod})
		}
	}
	return conditions
}
