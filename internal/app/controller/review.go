package controller

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/app/board"
	"github.com/pxrun/pxrun/internal/app/notify"
	"github.com/pxrun/pxrun/internal/app/schedule"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/plan/readiness"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/health"
	"github.com/pxrun/pxrun/inventory"
	"github.com/pxrun/pxrun/runbooks"
)

// A review looks for problems that fail no run, and notifies the user once. It takes place periodically and after runs.
// Each check returns schedule.Conditions: named facts that hold or do not hold, with a message (News). The board stores
// the last value of each condition, and the message is sent only when the value changes.
//
// An obstacle is a problem that would make a scheduled upgrade refuse. An acceptance (an "accept" block) is reviewed because a
// forgotten one would hide the next failure.

const (
	// reviewWithin bounds a review, and reportWithin its reading of one cluster.
	reviewWithin = 5 * time.Minute
	reportWithin = 45 * time.Second
)

// review is the state of one review of the cluster that req names.
type review struct {
	c     *Controller
	doc   *runbooks.Document
	net   Network
	req   Request
	store *board.Store
	// board is as it was before the review; nil if it could not be read.
	board *schedule.Board
	// previous are the conditions as the last review stored them. reports is the cache of cachedHealth, by cluster.
	previous schedule.Conditions
	reports  map[string]health.Report
}

// AcceptedProblems is what the site and a command accept for the command's cluster now.
func (c *Controller) AcceptedProblems(doc *runbooks.Document, r Request) checks.Policy {
	return checks.PolicyOf(checks.InForce(slices.Concat(doc.Acceptances, checks.FromFlags(r.Accept)), c.Now()), r.Cluster)
}

// Review notifies of the acceptances and guest policies of a cluster that have become stale, of changes in its
// readiness for a scheduled upgrade, and of security updates that are held back.
func (c *Controller) Review(ctx context.Context, net Network, doc *runbooks.Document, r Request) error {
	return c.reviewAfter(ctx, net, doc, r, true)
}

// reviewAfter performs a review. Only a periodic one plans the upgrades, which is slow and would delay the end of a run.
func (c *Controller) reviewAfter(ctx context.Context, net Network, doc *runbooks.Document, r Request, periodic bool) error {
	ctx, cancel := context.WithTimeout(ctx, reviewWithin)
	defer cancel()
	v := review{c: c, doc: doc, net: net, req: r, store: c.Board(doc, net, r.Cluster), reports: map[string]health.Report{}}
	defer v.store.Close()
	v.net = &dialingOnce{Network: net}
	b, now, err := v.store.Read(ctx)
	if err != nil {
		return err
	}
	v.board = b
	if v.previous, err = b.Conditions(); err != nil {
		c.View.Warn(err.Error())
	}
	ofGuests, err := v.trackPolicyGuests(ctx)
	if len(doc.Notifies) == 0 {
		return err
	}
	conditions := slices.Concat(ofGuests, v.staleAcceptances(ctx))
	// A run that changes its controller has no lease meanwhile, and its rebooting node would look like an obstacle.
	if periodic && b.Busy(now) == "" {
		conditions = append(conditions, v.upgradeConditions(ctx, now)...)
	}
	return errors.Join(err, v.notifyOnce(ctx, conditions))
}

// notifyOnce stores the conditions and the message about their changes in one write to the board, and then sends the message.
func (v review) notifyOnce(ctx context.Context, conditions []schedule.Condition) error {
	if len(conditions) == 0 {
		return nil
	}
	box := v.c.Outbox(v.doc, v.req, v.req.Cluster, v.store)
	var news []string
	err := v.store.Update(ctx, func(b *schedule.Board, now time.Time) error {
		if news = b.Observe(conditions, now); len(news) > 0 {
			b.Outbox.Add(box.Items(v.message(news), notify.Recipients(box.Targets, event.MomentAttention))...)
		}
		return nil
	})
	if len(news) > 0 {
		box.Watch() // if Flush fails, the next tick of the timer looks for the message on the board
		box.Flush(ctx)
	}
	return err
}

// message builds one notification from the texts in news. Their first line becomes the subject.
func (v review) message(news []string) notify.Message {
	subject, _, _ := strings.Cut(news[0], "\n")
	subject = "pxrun: cluster " + v.req.Cluster + ": " + subject
	if len(news) > 1 {
		subject += ", and more"
	}
	if v.req.Lab {
		subject = "[lab] " + subject
	}
	body := strings.Join(news, "\n\n") + "\n\nSee: pxrun status" + v.c.Hint(v.req)
	return notify.Message{ID: "conditions/" + rand.Text(), Event: event.MomentAttention, Subject: subject, Body: body}
}

// activeConditions returns the conditions that held before this review and whose names start with prefix, with the prefix removed.
func (v review) activeConditions(prefix string) (names []string) {
	for _, name := range slices.Sorted(maps.Keys(v.previous)) {
		if rest, found := strings.CutPrefix(name, prefix); found && v.previous[name].Holds {
			names = append(names, rest)
		}
	}
	return names
}

func (v review) cachedHealth(ctx context.Context, cluster string) health.Report {
	if _, read := v.reports[cluster]; !read {
		ctx, cancel := context.WithTimeout(ctx, reportWithin)
		defer cancel()
		r := v.req
		r.Cluster = cluster
		v.reports[cluster] = v.c.ReadStatusVia(ctx, v.net, v.doc, r).Report
	}
	return v.reports[cluster]
}

// isGone reports whether the cluster's health report proves that the named problem no longer exists.
func (v review) isGone(ctx context.Context, name, cluster string) bool {
	// A problem is gone if an acceptance of it would be stale.
	a := checks.Acceptance{Name: name}
	if !a.SeenByStatus() { // the report would not show this kind of problem
		return false
	}
	return len(health.StaleAcceptances([]checks.Acceptance{a}, []string{cluster}, []health.Report{v.cachedHealth(ctx, cluster)}, v.c.Now())) > 0
}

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

// judgeAcceptance returns the condition that the acceptance has expired, or that its problem is gone or back.
// known is false if the status of the clusters proves none of them.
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
	// Not being provably gone does not mean that it is back: the cluster's status must show the problem.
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

// problemGoneCondition holds when the problem is gone, and not when it is back. An acceptance with an edited reason counts as a new one.
func problemGoneCondition(a checks.Acceptance, isGone bool, news string) schedule.Condition {
	name := fmt.Sprintf("gone %s %.4x", a.Name, sha256.Sum256([]byte(a.Reason)))
	return schedule.Condition{Name: name, Holds: isGone, News: news, Calm: acceptanceQuietPeriod}
}

func staleAcceptanceNews(stale health.StaleAcceptance) string {
	return stale.String() + "\nTo do: " + stale.Remedy()
}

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
		conditions = append(conditions, shutdownConditions(answer, v.previous)...)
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
	if answers := answerWithoutPlan(requests, v.cachedHealth(ctx, v.req.Cluster)); answers != nil {
		return answers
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
