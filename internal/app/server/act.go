package server

import (
	"cmp"
	"context"
	"net/http"

	"github.com/pxrun/pxrun/internal/app/server/access"
)

// serveAct runs the handler between two lines of the audit log, and not at all without the first.
func (s *Server) serveAct(w http.ResponseWriter, r *http.Request, route access.Route) {
	if !s.limits.acts.allow(access.PersonOf(r.Context()).Name) {
		s.refuse(w, r, route.Act, tooMany)
		return
	}
	entry, err := s.audit.Begin(s.entry(r, route.Act))
	if err != nil {
		s.warn("an action was refused", err)
		s.writeRefusal(w, r, unrecorded)
		return
	}
	// A phone that loses its connection must not leave an act half done.
	ctx, notes := access.CollectNotes(context.WithoutCancel(r.Context()))
	entry.Status = http.StatusInternalServerError // stays if the handler panics
	defer func() {
		entry.Outcome, entry.Details = outcomeOf(entry.Status), notes()
		if err := s.audit.Record(entry); err != nil {
			s.warn("cannot write the result of an action to the audit log", err)
		}
	}()
	response := &statusWriter{ResponseWriter: w}
	serveWithTimeout(ctx, response, r, route)
	entry.Status = cmp.Or(response.status, http.StatusOK)
}

// entry leaves out the query, the headers and the body, which may hold secrets.
func (s *Server) entry(r *http.Request, act string) access.Entry {
	return access.Entry{Act: act, Person: access.PersonOf(r.Context()), Target: r.URL.EscapedPath(), Address: s.clientAddress(r).String()}
}

func outcomeOf(status int) access.Outcome {
	switch {
	case status >= http.StatusInternalServerError:
		return access.Failed
	case status >= http.StatusBadRequest:
		return access.Refused
	}
	return access.Done
}

type statusWriter struct {
	http.ResponseWriter
	status int
}

func (w *statusWriter) WriteHeader(status int) {
	w.status = cmp.Or(w.status, status)
	w.ResponseWriter.WriteHeader(status)
}

func (w *statusWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }
