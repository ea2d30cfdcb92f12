package controller

import (
	"context"
	"errors"

	"github.com/pxrun/pxrun/engine"
)

// Resume continues the run that word names, or the unfinished one if it is "". What r sets wins over what was recorded.
func (c *Controller) Resume(ctx context.Context, word string, r Request, signals *Interrupts) (err error) {
	if !r.AutoApprove && c.Prompter == nil {
		return Invalid("resume changes hosts, and nobody is there to be asked.\nSay --auto-approve")
	}
	store, err := c.Store()
	if err != nil {
		return err
	}
	id, err := c.chooseRun(ctx, store, word, r.AutoApprove)
	if err != nil {
		return err
	}
	run, record, err := store.Resume(id)
	if err != nil {
		return RecordError(err)
	}
	owned := true // until the bus owns the journal
	defer func() {
		if owned {
			err = errors.Join(err, run.Close())
		}
	}()
	switch record.Meta.Command {
	case "release":
		return Invalid("run %s took temporary changes back; what is left of them: pxrun release", id)
	case replName:
		return Invalid("run %s was typed at a prompt, so nobody knows how it goes on; what is left of it: pxrun release", id)
	}
	if record.Meta.Command == "run" && len(r.Arguments) > 0 {
		return Invalid("run %s is a script, which takes no --arg", id)
	}
	r = r.resuming(record.Meta)
	var script *scriptRun
	var s *session
	if record.Meta.Command == "run" {
		script, err = c.prepareScript(ctx, r)
	} else {
		s, err = c.prepare(ctx, r)
	}
	if err != nil {
		return err
	}
	if script != nil {
		s = script.session
	}
	defer func() { err = closing(s, err) }()
	if s.req.Lab && !c.LabRuns(ctx, s.doc) {
		return Invalid("run %s was made in a lab that no longer runs; there is nothing left to go on with", id)
	}
	if err := s.connect(ctx); err != nil {
		return err
	}
	if err := s.awaitNodes(ctx, []string{id}, goesOn(record.History), restartWithin); err != nil {
		return err
	}
	if err := s.record(run, &record.History, engine.Config{Command: "resume"}, signals); err != nil {
		return err
	}
	owned = false
	if script != nil {
		err = script.resume(ctx, run, &record.History)
	} else {
		err = s.perform(ctx, run)
	}
	if err != nil {
		return err
	}
	if len(record.History.Unknown) > 0 { // else nothing was cut off
		s.clearOwnJobs(ctx, run.ID())
	}
	return nil
}
