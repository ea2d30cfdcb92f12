package server

import (
	"context"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/pxrun/pxrun/internal/app/server/access"
)

// recheckInterval is how long a stream can outlive its credential.
const recheckInterval = 2 * time.Second

// serveStream runs the handler until the client leaves or stops reading, the grant ends, or the server stops.
func (s *Server) serveStream(w http.ResponseWriter, r *http.Request, route access.Route, grant access.Grant) {
	defer s.limits.streams.leave(grant.Person.Name)
	if !s.limits.streams.enter(grant.Person.Name) {
		s.refuse(w, r, "", &refusal{http.StatusTooManyRequests, "Too many live views are open. Close some and try again."})
		return
	}
	ctx, cancel := context.WithCancel(r.Context())
	stream := &streamWriter{ResponseWriter: w, ended: ctx.Err}
	var watcher sync.WaitGroup
	defer watcher.Wait()
	defer cancel()
	watcher.Go(func() {
		s.awaitEnd(ctx, grant)
		cancel()
	})
	w.Header().Set("X-Accel-Buffering", "no") // or nginx holds events back
	setWriteDeadline(w, time.Time{})
	route.Handler.ServeHTTP(stream, r.WithContext(ctx))
	setWriteDeadline(w, time.Now().Add(writeTimeout))
	if ctx.Err() != nil && !isEventStream(w.Header()) {
		panic(http.ErrAbortHandler) // a download that was cut off must not look complete
	}
}

func isEventStream(h http.Header) bool {
	return strings.HasPrefix(h.Get("Content-Type"), "text/event-stream")
}

func (s *Server) awaitEnd(ctx context.Context, grant access.Grant) {
	recheck := time.NewTicker(recheckInterval)
	defer recheck.Stop()
	for grant.Valid() {
		select {
		case <-recheck.C:
		case <-ctx.Done():
			return
		case <-s.stopping:
			return
		}
	}
}

// streamWriter gives each write its own deadline, and writes nothing after the end, even for a handler that ignores
// its context.
type streamWriter struct {
	http.ResponseWriter
	ended func() error
}

func (w *streamWriter) Write(data []byte) (n int, err error) {
	err = w.send(func() error {
		n, err = w.ResponseWriter.Write(data)
		return err
	})
	return n, err
}

// FlushError is what http.ResponseController calls.
func (w *streamWriter) FlushError() error {
	return w.send(http.NewResponseController(w.ResponseWriter).Flush)
}

func (w *streamWriter) send(write func() error) error {
	if err := w.ended(); err != nil {
		return err
	}
	setWriteDeadline(w.ResponseWriter, time.Now().Add(writeTimeout))
	defer setWriteDeadline(w.ResponseWriter, time.Time{}) // HTTP/2 enforces a deadline between writes too
	return write()
}
