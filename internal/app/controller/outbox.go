package controller

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"net/url"
	"path/filepath"
	"time"

	"github.com/pxrun/pxrun/internal/app/board"
	"github.com/pxrun/pxrun/internal/app/notify"
	"github.com/pxrun/pxrun/internal/app/outbox"
	"github.com/pxrun/pxrun/internal/app/schedule"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/inventory"
	"github.com/pxrun/pxrun/runbooks"
)

// Notifications wait in an outbox until they are delivered. Each cluster's outbox has two parts. The shared part is on the
// cluster's board, so that any controller can deliver its messages. The local part is a file in the state folder, which
// also works while the cluster is unreachable. This file opens the board and the outbox.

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
// board. Sending requires that doc was loaded with its secrets.
func (c *Controller) Outbox(doc *runbooks.Document, r Request, cluster string, shared *board.Store) *notify.Outbox {
	box := &notify.Outbox{
		Send: c.sender(), Owner: c.Owner, Now: c.Now, Redact: c.Secrets.Redact, Trouble: func(text string) { c.View.Warn(text) },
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

// PostAboutSite sends a message that concerns no single cluster, through this machine's outbox. It connects to no host.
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
