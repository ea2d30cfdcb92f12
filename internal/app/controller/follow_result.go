package controller

import (
	"fmt"
	"os"
	"path/filepath"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/app/journal"
)

// `pxrun runs follow` exits as the followed run's own command did. This file takes the exit code from the run's record, or
// else from its last event, RunDone (f.done). A run that has neither was killed.

// result reconstructs the error with which the run's own command has ended.
func (f *follower) result(run journal.Info) error {
	switch {
	case run.Ended != nil && run.Ended.Exit != 0:
		return Exit(run.Ended.Exit)
	case f.done != nil:
		return Exit(recordedExit(*f.done))
	}
	code, advice := engine.ExitFailed, ""
	if f.startedChange {
		code = engine.ExitPartly
	}
	log := filepath.Join(f.store.Folder(run.ID), journal.StderrLog)
	if info, err := os.Stat(log); err == nil && info.Size() > 0 {
		advice = "\nThe run's last messages are in: " + log
	}
	if !run.Urgent && f.c.rejectUnresumable(run, Request{}) == nil {
		advice += "\nTo continue: pxrun resume " + run.ID
	}
	return Fail(code, fmt.Errorf("run %s ended without a result: its process was killed, or the machine that ran it is down or unreachable%s", run.ID, advice))
}

// recordedExit derives the exit code of a run whose record has none: one of another controller, or of an older version.
func recordedExit(done event.RunDone) int {
	status := done.Status
	if isSuccess(status) {
		return engine.ExitDone
	}
	if status == event.Deferred {
		status = event.Refused
	}
	return engine.ExitCode(done.Summary, &engine.RunError{Status: status})
}
