package web

import (
	"net/http"

	"github.com/pxrun/pxrun/internal/app/server/access"
	"github.com/pxrun/pxrun/internal/app/server/fleet"
	"github.com/pxrun/pxrun/internal/app/server/httpstatus"
)

// An action carries out a form in a person's name.
type action func(r *http.Request, person string) (destination, error)

// destination is the page that follows an action. After an error it is offered as the way back, without the notice.
type destination struct {
	path   string
	notice notice
	// form is shown again with an error, so that nothing typed is lost. May be nil.
	form *view
}

// notice confirms an action. It travels in the URL as a key, so a link cannot put its own words on a page.
type notice string

const (
	noticeKey = "done"

	approved   notice = "approved"
	refused    notice = "refused"
	cancelled  notice = "cancelled"
	pending    notice = "pending"
	askedAgain notice = "asked-again"
)

func (n notice) text() string {
	return map[notice]string{
		approved:   "Your approval was recorded.",
		refused:    "Your refusal was recorded.",
		cancelled:  "The run was asked to stop.",
		pending:    "The run is still starting. It will appear here when it has started.",
		askedAgain: "Your answer was not used, because the doubts have changed. If a value changes all the time, use pxrun resume in a terminal.",
	}[n]
}

func (p *Pages) form(a action) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if err := r.ParseForm(); err != nil { // the server limits every body
			p.Error(w, r, http.StatusBadRequest, "The form cannot be read.")
			return
		}
		next, err := a(r, access.PersonOf(r.Context()).Name)
		if err != nil {
			access.Note(r.Context(), "error", err.Error())
			v := errorView(httpstatus.Of(err), err.Error(), next.path)
			if next.form != nil {
				v = next.form.forPerson(r)
				v.Problem = err.Error()
			}
			p.write(w, r, httpstatus.Of(err), v)
			return
		}
		if next.notice != "" {
			next.path += "?" + noticeKey + "=" + string(next.notice)
		}
		http.Redirect(w, r, next.path, http.StatusSeeOther)
	}
}

// answer passes on the button that was pressed. A form without one neither approves nor refuses.
func answer(r *http.Request, path string, give func(yes bool) error) (destination, error) {
	switch r.PostForm.Get("answer") {
	case "approve":
		access.Note(r.Context(), "approve", "true")
		return destination{path: path, notice: approved}, give(true)
	case "refuse":
		access.Note(r.Context(), "approve", "false")
		return destination{path: path, notice: refused}, give(false)
	}
	return destination{path: path}, httpstatus.Errorf(http.StatusBadRequest, "The answer must be \"approve\" or \"refuse\".")
}

// afterStart leads to the run that was started, or back while that is not known.
func afterStart(r *http.Request, started fleet.Started, back string) destination {
	next := destination{path: back}
	if started.Pending {
		next.notice = pending
	}
	if started.Run != "" {
		access.Note(r.Context(), "run", started.Run)
		next.path = pathOf("runs", started.Run)
	}
	return next
}
