package controller

import (
	"cmp"
	"context"
	"strings"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
)

// A hook or script can register an undo, whose code is in the site's files. To run that undo later, for example in
// `pxrun release`, the engine needs the runbook as the original run had loaded it. This file has the engine's callbacks
// for that.

// loadUndoRunbook loads the runbook that declares a pending undo; see engine.Config.Declaring. It reads the site as a
// resume would, so the same restrictions apply to an untrusted record from the nodes.
func (s *session) loadUndoRunbook(ctx context.Context, p event.Pending) (book *engine.Runbook, err error) {
	err = s.c.View.Suspend(func() error { // a passphrase may be asked for
		book, err = s.readDeclaring(ctx, p)
		return err
	})
	return book, err
}

// readDeclaring loads the runbook in which an undo was registered. An origin without a task means a Lua runbook.
func (s *session) readDeclaring(ctx context.Context, p event.Pending) (*engine.Runbook, error) {
	origin := p.Undo.Origin
	if origin.Task == "" && s.script != nil {
		return s.undoBook(origin.Host)
	}
	r, err := s.requestOf(ctx, p.Run)
	if err != nil {
		return nil, err
	}
	if name, _, _ := strings.Cut(origin.Task, "/"); name != "" && name != r.Runbook { // a script has called it
		r.Runbook, r.Arguments, r.Cluster, r.Script = name, s.req.Arguments, cmp.Or(r.Cluster, r.Script.Cluster), Script{}
	}
	loaded, err := s.c.prepare(ctx, r)
	if err != nil {
		return nil, err
	}
	if origin.Task == "" {
		return loaded.undoBook(origin.Host)
	}
	return loaded.book, nil
}

// requestOf is the invocation of a run, on the files of this session.
func (s *session) requestOf(ctx context.Context, run string) (Request, error) {
	store, err := s.c.Store()
	if err != nil {
		return Request{}, err
	}
	info, err := store.Info(run)
	if err != nil {
		return Request{}, RecordError(err)
	}
	asked := s.req
	if s.run != nil && s.run.Meta().Command == "apply" && s.run.Meta().Runbook != info.Runbook { // a rollback has its own
		asked.Arguments, asked.SpareArguments = nil, s.req.Arguments
	}
	r, err := s.c.askForWithheldValues(ctx, asked, info.Meta)
	if err != nil {
		return Request{}, err
	}
	if info.Command != "run" { // --script is for another of the runs
		r.Script = Script{}
	}
	r = r.withRecordedRun(info.Meta)
	r.Files, r.Tags, r.SkipTags, r.Only, r.optionalNotify = s.req.Files, nil, nil, nil, true
	return r, nil
}

// recordedHere reports whether this machine wrote a run's journal, as opposed to copying it from the untrusted nodes.
func (c *Controller) recordedHere(run string) bool {
	store, err := c.Store()
	if err != nil {
		return false
	}
	info, err := store.Info(run)
	return err == nil && info.Remote == nil && info.Holder == ""
}

// outputsOfRun returns task outputs that an earlier run has stored under key, or nil.
func (c *Controller) outputsOfRun(run, key string) []byte {
	store, err := c.Store()
	if err != nil {
		return nil
	}
	return store.LoadOutputs(run, key)
}
