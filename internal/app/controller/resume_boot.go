package controller

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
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
)

// ResumeAfterBoot continues a run that has rebooted this machine, with its saved settings and approval.
func (c *Controller) ResumeAfterBoot(ctx context.Context, id string, signals *Interrupts) error {
	store, err := c.Store()
	if err != nil {
		return err
	}
	record, err := store.Load(id)
	if err != nil {
		return WithJournalExitCode(err)
	}
	if !awaitsBootUnit(record.Info) {
		c.View.Info(fmt.Sprintf("Run %s is not waiting for this reboot.", id))
		return nil
	}
	began := c.Now()
	r, refusal := requestAfterBoot(record, began)
	for {
		err := refusal // a refusal is reported like a failed attempt
		if refusal == nil {
			err = c.resume(ctx, store, id, r, signals)
		}
		if err == nil {
			return nil
		}
		run, readErr := store.Info(id)
		if readErr != nil || !awaitsBootUnit(run) || wasResumedBetween(record.Info, run) {
			return err // the process that has resumed the run, this one or another, reports its outcome
		}
		giveUp := ExitCode(err) == engine.ExitRefused || c.Now().Sub(began) > bootPatience
		if !giveUp {
			if cancelled := engine.SystemClock().Sleep(ctx, bootRetry); cancelled == nil {
				continue
			}
		}
		return c.reportFailedResume(context.WithoutCancel(ctx), store, run.Meta, err)
	}
}

// awaitsBootUnit reports whether a run has stopped, and expects the systemd unit to resume it.
func awaitsBootUnit(run journal.Info) bool {
	return run.State == journal.Interrupted && isResumedByBootUnit(run)
}

// wasResumedBetween compares two readings of a run. Generation counts the processes that have written to its record.
func wasResumedBetween(before, after journal.Info) bool {
	return after.Generation != before.Generation || len(after.Resumed) != len(before.Resumed)
}

// requestAfterBoot builds the resume request. The length of the interruption decides whether the run continues fully,
// only finishes its current node, or is refused.
func requestAfterBoot(record *journal.Record, now time.Time) (Request, error) {
	r := Request{Takeover: true, AutoApprove: true, BeginBy: record.HandedOver.BeginBy}
	away := now.Sub(record.History.Last)
	if away <= proceedWithin {
		return r, nil
	}
	stoppedForReboot := record.History.HandedOver != nil // if it crashed instead, this may be any later boot
	if away > finishWithin || !stoppedForReboot {
		return r, Fail(engine.ExitRefused, fmt.Errorf("the run stopped %s ago", humanize.Duration(away)))
	}
	r.BeginBy = now // the window ends now, so no further node is started
	return r, nil
}

// reportFailedResume writes the cause to the log that `pxrun runs follow` shows, marks the run as no longer waiting,
// and sends a notification.
func (c *Controller) reportFailedResume(ctx context.Context, store *journal.Store, m journal.Meta, cause error) error {
	r := Request{SecretsOf: NoRunbooks()}.withRecordedSite(m)
	text := fmt.Sprintf("run %s was not resumed after the boot, and a node may be out of service: %s\nTo continue: pxrun resume %[1]s%[3]s",
		m.ID, c.Secrets.Redact(transport.Explain(cause)), c.Flags)
	writeErr := os.WriteFile(filepath.Join(store.Folder(m.ID), journal.StderrLog), []byte(text+"\n"), 0o600)
	run, _, err := store.Resume(m.ID) // only opens the journal for writing
	if err == nil {
		err = errors.Join(run.Update(func(m *journal.Meta) { m.HandedOver = nil }), run.Close())
	}
	if doc, problems, readErr := c.Read(ctx, r, WithSecrets); readErr == nil && !problems.HasErrors() {
		subject := fmt.Sprintf("pxrun: %s was not resumed after the boot", m.Runbook)
		err = errors.Join(err, c.Notify(ctx, doc, r, notify.Message{Event: string(event.Failed), Subject: subject, Body: text}))
	}
	return Fail(ExitCode(cause), errors.Join(errors.New(text), writeErr, err))
}
