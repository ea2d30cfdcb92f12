package controller

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"net/url"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/app/board"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/app/notify"
	"github.com/pxrun/pxrun/internal/app/outbox"
	"github.com/pxrun/pxrun/internal/app/schedule"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/inventory"
	"github.com/pxrun/pxrun/runbooks"
	"github.com/sourcegraph/conc/iter"
)

// Notifications wait in an outbox until they are delivered. Each cluster's outbox has two parts. The shared part is on the
// cluster's board, so that any controller can deliver its messages. The local part is a file in the state folder, which also
// works while the cluster is unreachable.

// Notify redacts a message and sends it now, without the outbox, to the notify blocks that subscribe to its event.
// The optional names in only select the blocks instead. doc must be loaded with its secrets.
func (c *Controller) Notify(ctx context.Context, doc *runbooks.Document, r Request, m notify.Message, only ...string) error {
	if c.InTest {
		return nil
	}
	to, unknown := notifyTargets(doc, only)
	if len(only) == 0 {
		to = notify.Recipients(to, m.Event)
	}
	m.Body = c.readPages(doc, r).LinkedBody(m)
	m.Subject, m.Body = c.Secrets.Redact(m.Subject), c.Secrets.Redact(m.Body)
	return errors.Join(unknown, notify.Deliver(ctx, c.sender(doc, r, r.Cluster, nil), to, m))
}

// Ping sends a signal to a monitor.
func (c *Controller) Ping(ctx context.Context, url secret.String, signal, text string) error {
	if c.InTest {
		return nil
	}
	send := c.Send
	if send == nil {
		send = notify.Ping
	}
	return notify.Target{URL: url}.Deliver(ctx, send, notify.Message{Subject: signal, Body: c.Secrets.Redact(text)})
}

// notifyTargets are the named notify blocks, or all. If a name is unknown, the others are returned with the error.
func notifyTargets(doc *runbooks.Document, names []string) ([]notify.Target, error) {
	var targets []notify.Target
	var known []string
	for _, n := range doc.Notifies {
		known = append(known, n.Name)
		if len(names) == 0 || slices.Contains(names, n.Name) {
			targets = append(targets, notify.Target{Name: n.Name, URL: n.URL, On: n.On, Unreadable: n.Unreadable})
		}
	}
	for _, name := range names {
		if !slices.Contains(known, name) {
			return targets, Invalid("the site has no notify block %q.%s", name, diag.DidYouMean(name, known))
		}
	}
	return targets, nil
}

// Delivery is the result of sending a test message.
type Delivery struct {
	Name string
	Err  error
}

// NotifyTest sends a test message to the named notify blocks, or to all.
func (c *Controller) NotifyTest(ctx context.Context, r Request, names []string) ([]Delivery, error) {
	if c.InTest {
		return nil, Invalid("no messages are sent from inside a test")
	}
	r.SecretsOf = NoRunbooks()
	doc, err := c.Load(ctx, r, WithSecrets)
	if err != nil {
		return nil, err
	}
	to, err := notifyTargets(doc, names)
	if err != nil {
		return nil, err
	}
	if len(to) == 0 {
		return nil, Invalid("the site has no notify block.\nSee: docs/guides/notifications.md")
	}
	all, _ := notifyTargets(doc, nil) // cannot fail without names
	return iter.Mapper[notify.Target, Delivery]{MaxGoroutines: len(to)}.Map(to, func(t *notify.Target) Delivery {
		body := fmt.Sprintf("This is a test of the \"notify\" block %q, sent by %s. No action needed.\nThis destination receives these messages: %s.",
			t.Name, c.Owner, cmp.Or(strings.Join(notify.EventsFor(all, *t), ", "), "none"))
		body = c.readPages(doc, r).LinkedBody(notify.Message{Body: body})
		return Delivery{t.Name, c.sendTestMessage(ctx, doc, r, *t, body)}
	}), nil
}

// sendTestMessage sends one message, or for the service "proxmox" one through each cluster, since each has its own targets.
func (c *Controller) sendTestMessage(ctx context.Context, doc *runbooks.Document, r Request, t notify.Target, body string) error {
	m := notify.Message{Subject: "pxrun: test message", Body: body}
	if !t.UsesRelay() || len(doc.Site.Clusters) < 2 {
		return t.Deliver(ctx, c.sender(doc, r, outsideClusters, nil), m)
	}
	var failures []error
	for _, cluster := range clusterNames(doc.Site) {
		if err := t.Deliver(ctx, c.sender(doc, r, cluster, nil), m); err != nil {
			failures = append(failures, fmt.Errorf("cluster %s: %w", cluster, err))
		}
	}
	return errors.Join(failures...)
}

// notifier returns the sink that turns a run's events into notifications; nil if the site has no notify block, or in a
// test or rehearsal. past is nil unless the run is resumed.
func (s *session) notifier(run *journal.Run, past *event.History) event.Sink {
	m := run.Meta()
	if len(s.doc.Notifies) == 0 || s.c.InTest || m.Command == "rehearse" {
		return nil
	}
	about := s.c.aboutRun(s.req, m)
	if store, err := s.c.Store(); err == nil && past != nil {
		if record, err := store.Load(m.ID); err == nil {
			about.Past = record.Events
		}
	}
	shared := s.c.Board(s.doc, s.net, m.Cluster)
	box := s.c.Outbox(s.doc, s.req, m.Cluster, shared)
	sink := notify.New(notify.Options{Outbox: box, Run: about, Superseded: s.req.Superseded})
	return notifier{sink, sync.OnceValue(func() error {
		defer shared.Close()
		return sink.Close()
	})}
}

// notifier is a sink whose Close also closes the outbox's board. It may be closed more than once.
type notifier struct {
	*notify.Sink
	closeOnce func() error
}

func (n notifier) Close() error { return n.closeOnce() }

func (c *Controller) aboutRun(r Request, m journal.Meta) notify.Run {
	about := notify.Run{
		Runbook: m.Runbook, Cluster: m.Cluster, Command: m.Command, Schedule: r.Schedule, ScheduledRun: r.Firing, Claim: r.Claim,
		By: m.By(), Lab: r.Lab, Flags: c.Hint(r), SharedFlags: c.Hint(r), Place: r.Place,
	}
	if m.Cluster != "" && !r.Lab { // Omit --state-dir for colleagues, who read the run record from the cluster.
		about.SharedFlags = strings.TrimSuffix(about.Flags, c.Flags)
	}
	if r.Schedule != "" {
		about.FailedBefore = r.FailedBefore
	} else if store, err := c.Store(); err == nil {
		about.FailedBefore = failedBefore(store, m)
	}
	return about
}

// OwedBy rebuilds the notifications of a stopped run's last process from the journal. That process may have died before it
// could send them.
func (c *Controller) OwedBy(record *journal.Record, r Request, box *notify.Outbox) []outbox.Item {
	r.Place = record.AdvisedPlace()
	r.Schedule = record.Schedule
	if len(record.Resumed) > 0 {
		r.Schedule = record.Resumed[len(record.Resumed)-1].Schedule
	}
	about := c.aboutRun(r, record.Meta)
	about.Past = record.Events
	return box.Replay(about)
}

// failedBefore reports whether the previous run of the same runbook and cluster has failed.
func failedBefore(store *journal.Store, m journal.Meta) bool {
	last, found := store.Latest(func(r journal.Meta) bool {
		return r.ID != m.ID && r.Runbook == m.Runbook && r.Cluster == m.Cluster && r.Lab == m.Lab && r.Command != "release"
	})
	if last.Ended == nil {
		return found && last.Schedule == "" // It was killed. That is no failure for a scheduled run, which another controller takes over.
	}
	return notify.Failure(last.Ended.Status)
}

// Board is the store of a cluster's board. It uses network only when it is read. The caller closes it.
func (c *Controller) Board(doc *runbooks.Document, network Network, cluster string) *board.Store {
	open := func(ctx context.Context, h inventory.Host) (transport.Conn, error) { return network.Open(ctx, h) }
	policy := c.AcceptedProblems(doc, Request{Cluster: cluster})
	mayBeOff := func(h inventory.Host) bool { return policy.Allows(pve.OfflineProblem(h.Name)) }
	return board.New(board.Config{
		Site: doc.Site, Cluster: cluster, Schedules: SchedulesOn(doc, cluster),
		Open: open, MayBeOff: mayBeOff, Owner: c.Owner, Now: c.Now,
	})
}

// SchedulesOn lists the schedules that share the board of a cluster.
func SchedulesOn(doc *runbooks.Document, cluster string) (all []schedule.Schedule) {
	for _, s := range doc.Schedules {
		if s.Cluster == cluster {
			all = append(all, s.Schedule)
		}
	}
	return all
}

// Outbox returns the notification queue of a cluster; "" stands for hosts without a cluster. shared is the cluster's
// board, and may be nil. Sending requires that doc was loaded with its secrets.
func (c *Controller) Outbox(doc *runbooks.Document, r Request, cluster string, shared *board.Store) *notify.Outbox {
	box := &notify.Outbox{
		Send:  c.sender(doc, r, cluster, shared),
		Owner: c.Owner, Now: c.Now, Redact: c.Secrets.Redact, Trouble: func(text string) { c.View.Warn(text) },
	}
	if c.InTest || len(doc.Notifies) == 0 {
		return box
	}
	box.Targets, _ = notifyTargets(doc, nil) // nil selects all targets; only an unknown name is an error
	box.CommandFlags = c.CommandFlags(r) + ClusterFlag(cluster, len(doc.Site.Clusters))
	box.Pages = c.readPages(doc, r)
	box.Pages.Cluster = cluster
	box.File = c.outboxFile(doc, r, cluster)
	// Hosts without a cluster have a board only if they have a schedule.
	hasBoard := cluster != "" || len(SchedulesOn(doc, outsideClusters)) > 0
	if hasBoard {
		box.Shared = func(ctx context.Context, change func(*outbox.Box, time.Time)) error {
			return shared.Update(ctx, func(b *schedule.Board, now time.Time) error {
				change(&b.Outbox, now)
				return nil
			})
		}
	}
	return box
}

// outboxFile returns the path of the local outbox, or "" without a state folder. The file of the first notify block
// identifies the site, whether a command names the site's folder or its files.
func (c *Controller) outboxFile(doc *runbooks.Document, r Request, cluster string) string {
	state, err := c.StateDir()
	site, pathErr := filepath.Abs(doc.Notifies[0].Range.Filename)
	if err != nil || pathErr != nil {
		return ""
	}
	name := fmt.Sprintf("%.8x-%s.json", sha256.Sum256(fmt.Append(nil, site, r.Lab)), url.PathEscape(cluster))
	return filepath.Join(state, "outbox", name)
}

// PostAboutSite sends a message that concerns no single cluster, through this machine's outbox. It reads no board.
func (c *Controller) PostAboutSite(ctx context.Context, r Request, m notify.Message) error {
	r.SecretsOf = NoRunbooks()
	doc, problems, err := c.Read(ctx, r, WithSecrets)
	if doc == nil || len(doc.Notifies) == 0 { // errors in other blocks do not matter
		return cmp.Or(err, firstError(problems))
	}
	if r.Lab {
		m.Subject = "[lab] " + m.Subject
	}
	box := c.Outbox(doc, r, outsideClusters, nil)
	box.Shared = nil // use only the local part
	box.Post(box.Items(m, notify.Recipients(box.Targets, m.Event))...)
	box.Flush(ctx)
	return nil
}
