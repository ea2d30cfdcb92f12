package controller

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/app/notify"
	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// If pxrun runs on a node that its own run reboots, it installs a systemd unit and sets HandedOver in the run's
// metadata. After the boot, that unit calls ResumeAfterBoot. Nobody is at a terminal then, so errors are retried for a
// while and finally sent as a notification.

const (
	// bootPatience is how long after the boot the site may be unreadable, as in /etc/pve or on a network share.
	bootPatience, bootRetry = 10 * time.Minute, 10 * time.Second
	// A run that was away for longer than proceedWithin only finishes the node that was begun. After finishWithin a
	// person decides.
	proceedWithin, finishWithin = time.Hour, 24 * time.Hour
	// controllerWithin is how long a takeover waits for the node that the dead controller ran on.
	controllerWithin = 10 * time.Minute
)

// ResumeAfterBoot continues a run that has rebooted this machine, with its saved settings and approval.
func (c *Controller) ResumeAfterBoot(ctx context.Context, id string, signals *Interrupts) error {
	store, err := c.Store()
	if err != nil {
		return err
	}
	waits := func(run journal.Info) bool {
		return run.State == journal.Interrupted && run.HandedOver != nil && run.HandedOver.Unit
	}
	record, err := store.Load(id)
	if err != nil {
		return RecordError(err)
	}
	if !waits(record.Info) {
		c.View.Info(fmt.Sprintf("Run %s is not waiting for this reboot.", id))
		return nil
	}
	began := c.Now()
	r, refusal := requestAfterBoot(record, began)
	for {
		if err = refusal; err == nil {
			err = c.resume(ctx, store, id, r, signals)
		}
		run, readErr := store.Info(id)
		resumedMeanwhile := run.Generation != record.Generation || len(run.Resumed) != len(record.Resumed)
		stillWaits := readErr == nil && waits(run) && !resumedMeanwhile
		if err == nil || !stillWaits {
			return err // this process or another one has continued it
		}
		if ExitCode(err) == engine.ExitRefused || c.Now().Sub(began) > bootPatience ||
			engine.SystemClock().Sleep(ctx, bootRetry) != nil {
			return c.reportFailedResume(context.WithoutCancel(ctx), store, run.Meta, err)
		}
	}
}

// requestAfterBoot builds the resume request. The length of the interruption decides whether the run continues fully,
// only finishes its current node, or is refused.
func requestAfterBoot(record *journal.Record, now time.Time) (Request, error) {
	r := Request{Takeover: true, AutoApprove: true, BeginBy: record.HandedOver.BeginBy}
	away := now.Sub(record.History.Last)
	if away <= proceedWithin {
		return r, nil
	}
	if away > finishWithin || record.History.HandedOver == nil { // without a handover, this may be any later boot
		return r, Fail(engine.ExitRefused, fmt.Errorf("the run stopped %s ago", humanize.Duration(away)))
	}
	r.BeginBy = now // the window ends now, so no further node is started
	return r, nil
}

// reportFailedResume reports a run that cannot be resumed: to its followers, and through the site's notify blocks.
func (c *Controller) reportFailedResume(ctx context.Context, store *journal.Store, m journal.Meta, cause error) error {
	r := Request{SecretsOf: []string{}}.withRecordedSite(m)
	text := fmt.Sprintf("run %s was not resumed after the boot, and a node may be out of service: %s\nTo continue: pxrun resume %[1]s%[3]s",
		m.ID, c.Secrets.Redact(transport.Explain(cause)), c.Flags)
	failed := os.WriteFile(filepath.Join(store.Folder(m.ID), journal.StderrLog), []byte(text+"\n"), 0o600)
	run, _, err := store.Resume(m.ID)
	if err == nil {
		err = errors.Join(run.Update(func(m *journal.Meta) { m.HandedOver = nil }), run.Close())
	}
	if doc, problems, readErr := c.Read(ctx, r, true); readErr == nil && !problems.HasErrors() {
		subject := fmt.Sprintf("pxrun: %s was not resumed after the boot", m.Runbook)
		err = errors.Join(err, c.Notify(ctx, doc, notify.Message{Event: string(event.Failed), Subject: subject, Body: text}))
	}
	return Fail(ExitCode(cause), errors.Join(errors.New(text), failed, err))
}

// awaitController waits for the node that the run's last process ran on. If that has lost power, the gates would end
// the run with another node out of service, although the node may be back in a minute.
func (s *session) awaitController(ctx context.Context, m journal.Meta, past event.History) error {
	owner := m.Controller
	if len(m.Resumed) > 0 {
		owner = m.Resumed[len(m.Resumed)-1].Controller
	}
	name, _, _ := strings.Cut(owner[strings.LastIndex(owner, "@")+1:], ".") // root@pve1.example.com gives pve1
	h, known := s.doc.Site.Host(name)
	// If the run itself has rebooted that node, awaitRecovery has already waited for it.
	awaited := slices.ContainsFunc(goesOn(past), func(u event.Unfinished) bool {
		return u.Change.Host == name && u.Change.Action == module.Reboot
	})
	ranOnNode := known && m.Cluster != "" && h.Cluster == m.Cluster
	if !s.req.unattended() || awaited || !ranOnNode {
		return nil
	}
	return s.awaitNode(ctx, h, controllerWithin, "was the controller", past.Last, s.notBack)
}
