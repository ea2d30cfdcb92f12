package web

import (
	"errors"
	"net/http"

	"github.com/pxrun/pxrun/internal/app/report"
	"github.com/pxrun/pxrun/internal/app/server/access"
	"github.com/pxrun/pxrun/internal/app/server/fleet"
	"github.com/pxrun/pxrun/internal/plan/resume"
)

// QuestionText is the run's ResumeQuestion as the terminal shows it.
func (d runData) QuestionText() string {
	question := &resume.DoubtError{Run: d.ID, Doubts: d.ResumeQuestion.Doubts, Answers: d.ResumeQuestion.Answers}
	return report.Look{Whole: true}.Question(question)
}

func (p *Pages) resumeRun(r *http.Request, person string) (destination, error) {
	back := destination{path: pathOf("runs", r.PathValue("run"))}
	run, err := p.fleet.Run(r.PathValue("run"))
	if err != nil {
		return back, err
	}
	wanted := fleet.ResumeRequest{
		Overrides: fleet.Overrides{Arguments: r.PostForm["argument"], Accept: r.PostForm["accept"]},
		OnDoubt:   r.PostForm.Get("on_doubt"), Question: r.PostForm.Get("question"),
	}
	for _, name := range run.SecretArguments {
		if value := r.PostForm.Get("arg." + name); value != "" {
			wanted.Arguments = append(wanted.Arguments, name+"="+value)
		}
	}
	if err := admitOverrides(r, wanted.Overrides); err != nil {
		return back, err
	}
	if wanted.OnDoubt != "" {
		access.Note(r.Context(), "on_doubt", wanted.OnDoubt)
	}
	started, err := p.fleet.Resume(r.Context(), person, run.ID, wanted)
	if errors.Is(err, fleet.ErrDoubt) { // the run's page has the question
		access.Note(r.Context(), "error", err.Error())
		if wanted.OnDoubt != "" {
			back.notice = askedAgain
		}
		return back, nil
	}
	return afterStart(r, started, back.path), err
}
