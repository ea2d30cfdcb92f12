package server

import (
	"io"
	"net/http"
)

// serveHealth answers load balancers, which neither sign in nor know the server's name, and reports whether it has.
// Clusters do not count: the pages are needed most when one is down.
func (s *Server) serveHealth(w http.ResponseWriter, r *http.Request) bool {
	if r.URL.Path != "/healthz" && r.URL.Path != "/readyz" {
		return false
	}
	if r.URL.Path == "/readyz" && !s.ready() {
		http.Error(w, "not ready", http.StatusServiceUnavailable)
		return true
	}
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	io.WriteString(w, "ok\n")
	return true
}

func (s *Server) ready() bool {
	select {
	case <-s.stopping:
		return false
	default:
	}
	err := s.audit.Check()
	if err == nil && s.app.Ready != nil {
		err = s.app.Ready()
	}
	if err != nil {
		s.warn("not ready", err)
	}
	return err == nil
}
