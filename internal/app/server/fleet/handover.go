package fleet

import (
	"time"

	"github.com/pxrun/pxrun/internal/app/background"
	"github.com/pxrun/pxrun/internal/app/controller"
	"github.com/pxrun/pxrun/internal/app/journal"
)

// continueWithin is how long after a shutdown the server goes on with a run by itself. Later a person decides.
const continueWithin = time.Hour

// continueHandedOver goes on with the runs that people started, and that this machine's last shutdown stopped. Those of schedules
// are taken over by the tick.
func (f *Fleet) continueHandedOver() {
	runs, err := f.store.List()
	if err != nil {
		return // Ready reports it
	}
	for _, info := range runs {
		h := info.HandedOver
		if h == nil || h.Unit || info.State != journal.Interrupted || info.Remote != nil || f.now().Sub(h.At) > continueWithin {
			continue
		}
		order, err := f.resumeOrder(info.ID)
		if err == nil {
			order.Request.Takeover, order.Request.BeginBy = true, h.BeginBy
			err = f.launch("pxrun serve", "run "+info.ID, order, func(string, error) {})
		}
		if err != nil {
			f.cfg.Log.Warn("a run that was handed over cannot be resumed", "run", info.ID, "error", err)
		}
	}
}

// withReplacement checks for a later run on each request, since such a run changes nothing in this run's journal.
func (f *Fleet) withReplacement(run RunDetail) RunDetail {
	if !run.CanResume {
		return run
	}
	if info, err := f.store.Info(run.ID); err == nil {
		run.ReplacedBy = controller.FollowedBy(f.store, info.Meta)
		run.CanResume = run.ReplacedBy == ""
	}
	return run
}

// resumeOrder continues a run as it was approved: nobody sees a new plan here.
func (f *Fleet) resumeOrder(id string) (background.Order, error) {
	run, err := f.Run(id)
	if err != nil {
		return background.Order{}, err
	}
	if len(run.Rollbacks) > 0 {
		return background.Order{}, fail(ErrConflict, "run %s cannot be resumed: %s", id, run.Rollbacks.Text(id))
	}
	if run.ReplacedBy != "" {
		return background.Order{}, fail(ErrConflict, "run %s cannot be resumed here: the later run %s has succeeded on the same hosts. "+
			"If that run did other work, run this in a terminal: pxrun resume %[1]s", id, run.ReplacedBy)
	}
	s, err := f.sites.find(run.Site)
	if err != nil || !run.CanResume {
		return background.Order{}, fail(ErrConflict,
			"run %s (%s) cannot be resumed here: this server resumes only approved, unfinished runs of its own sites", id, run.Status)
	}
	info, err := f.store.Info(id)
	if err != nil {
		return background.Order{}, f.public(err)
	}
	r := resumeRequest(s.request, info.Meta)
	r.KeepSources = true
	return background.Order{Request: r, Resume: true, Run: id}, nil
}
