package controller

import (
	"context"
	"crypto/rand"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/app/board"
	"github.com/pxrun/pxrun/internal/app/notify"
	"github.com/pxrun/pxrun/internal/app/schedule"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/pve/health"
	"github.com/pxrun/pxrun/runbooks"
)

// A review looks for problems that fail no run, and notifies the user once. It takes place periodically and after runs.
// Each check returns schedule.Conditions: named facts that hold or do not hold, with a message (News). The board stores
// the last value of each condition, and the message is sent only when the value changes.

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
	return c.reviewAfter(ctx, net, doc, r, runOutcome{})
}

// reviewAfter performs a review. run is the outcome of the run that has just ended, or zero for a periodic review.
func (c *Controller) reviewAfter(ctx context.Context, net Network, doc *runbooks.Document, r Request, run runOutcome) error {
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
	conditions := slices.Concat(v.hiddenProblems(ctx, run), ofGuests, v.staleAcceptances(ctx))
	if periodic := run.status == ""; periodic { // planning the upgrades is slow, and would delay the end of a run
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
