package controller

import (
	"cmp"
	"context"
	"strings"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/plan/sitegate"
)

// A hook or script can register an undo, whose code is in the site's files. To run that undo later, as `pxrun release`
// does, the engine needs the runbook as the original run had loaded it. The callbacks in this file provide it.

// loadUndoRunbook loads the runbook that declares a pending undo; see engine.Config.Declaring. It reads the site as a
// resume would, so the same restrictions apply to an untrusted record from the nodes.
func (s *session) loadUndoRunbook(ctx context.Context, p event.Pending) (book *engine.Runbook, err error) {
	err = s.c.View.Suspend(func() error { // a passphrase may be asked for
		book, err = s.readUndoRunbook(ctx, p)
		return err
	})
	return book, err
}

// readUndoRunbook loads the runbook in which an undo was registered. The undo's Origin names the task as RUNBOOK/TASK. It
// names no task if a Lua runbook has registered the undo itself; undoBook then wraps that script in a runbook of one task.
func (s *session) readUndoRunbook(ctx context.Context, p event.Pending) (*engine.Runbook, error) {
	origin := p.Undo.Origin
	ofLuaRunbook := origin.Task == ""
	if ofLuaRunbook && s.script != nil { // this session has already loaded the script
		return s.undoBook(origin.Host)
	}
	r, err := s.requestOfRun(ctx, p.Run)
	if err != nil {
		return nil, err
	}
	declaring, _, _ := strings.Cut(origin.Task, "/")
	if calledByScript := declaring != "" && declaring != r.Runbook; calledByScript { // r describes the calling script
		r.Runbook = declaring
		r.Arguments = s.req.Arguments
		if declaring == sitegate.Runbook {
			r.Arguments = nil
		}
		r.Cluster = cmp.Or(r.Cluster, r.Script.Cluster)
		r.Script = Script{}
	}
	loaded, err := s.c.prepare(ctx, r)
	if err != nil {
		return nil, err
	}
	if ofLuaRunbook {
		return loaded.undoBook(origin.Host)
	}
	return loaded.book, nil
}

// requestOfRun rebuilds the request of an earlier run from its journal, but with the site files of this session.
func (s *session) requestOfRun(ctx context.Context, run string) (Request, error) {
	store, err := s.c.Store()
	if err != nil {
		return Request{}, err
	}
	info, err := store.Info(run)
	if err != nil {
		return Request{}, WithJournalExitCode(err)
	}
	asked := s.req
	appliesOtherRunbook := s.run != nil && s.run.Meta().Command == "apply" && s.run.Meta().Runbook != info.Runbook
	if appliesOtherRunbook {
		// For example, a rollback runs the undos of an upgrade. Its arguments only supply values that the journal lacks.
		asked.Arguments, asked.SpareArguments = nil, s.req.Arguments
	}
	r, err := s.c.askForWithheldValues(ctx, asked, info.Meta)
	if err != nil {
		return Request{}, err
	}
	if info.Command != "run" { // only `pxrun run` has a script file, so --script is meant for another run
		r.Script = Script{}
	}
	r = r.withRecordedRun(info.Meta)
	r.Files = s.req.Files
	r.Tags, r.SkipTags, r.Only = nil, nil, nil // load all tasks
	r.optionalNotify = true
	return r, nil
}

// recordedHere reports whether this machine wrote a run's journal, as opposed to copying it from the untrusted nodes.
func (c *Controller) recordedHere(run string) bool {
	store, err := c.Store()
	if err != nil {
		return false
	}
	info, err := store.Info(run)
	return err == nil && info.BeganHere() && info.Remote == nil
}

// outputsOfRun returns task outputs that an earlier run has stored under key, or nil.
func (c *Controller) outputsOfRun(run, key string) []byte {
	store, err := c.Store()
	if err != nil {
		return nil
	}
	return store.LoadOutputs(run, key)
}
