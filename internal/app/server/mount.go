package server

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/app/server/access"
)

// App is what the server serves.
type App struct {
	Routes []access.Route
	// Pages draws the sign-in page, and refusals for browsers.
	Pages access.Renderer
	// APIError writes refusals for programs: those below /api/ and of /metrics.
	APIError access.ErrorFunc
	// Ready, if set, says why the app cannot serve. It must not wait.
	Ready func() error
}

// Mount puts the app's routes behind the guard. It refuses a route that could be used without a role or act unrecorded.
func (s *Server) Mount(app App) error {
	for _, route := range app.Routes {
		if err := checkRoute(route); err != nil {
			return fmt.Errorf("route %q: %w", route.Pattern, err)
		}
	}
	s.app = app
	for _, route := range slices.Concat(app.Routes, s.signInRoutes()) {
		s.mux.Handle(route.Pattern, s.guard(route))
	}
	return nil
}

func checkRoute(route access.Route) error {
	switch method, _, hasMethod := strings.Cut(route.Pattern, " /"); {
	case !hasMethod || method == "":
		return errors.New("no method")
	case route.Role < access.Public || route.Role > access.Administer:
		return errors.New("no role")
	case method != http.MethodGet && route.Act == "":
		return errors.New("no name for the audit log")
	case (route.Role == access.Public && route.Act != "") != (route.Verify != nil):
		return errors.New("public acts, and only those, verify their sender")
	case route.Stream && (route.Role == access.Public || route.Act != ""):
		return errors.New("a stream can be neither public nor an act")
	}
	return nil
}

// ServeHTTP answers one request.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s.setHeaders(w.Header())
	if s.serveHealth(w, r) {
		return
	}
	if no := s.checkDestination(r); no != nil {
		s.recordRefusal(r, "", no)
		http.Error(w, no.message, no.status) // a page could not load its style sheet
		return
	}
	if _, pattern := s.mux.Handler(r); pattern == "" {
		s.guard(access.Route{Role: access.Look, Handler: http.HandlerFunc(s.noRoute)}).ServeHTTP(w, r)
		return
	}
	s.mux.ServeHTTP(w, r)
}

func (s *Server) noRoute(w http.ResponseWriter, r *http.Request) {
	probe := r.Clone(r.Context())
	allowed := slices.DeleteFunc([]string{http.MethodGet, http.MethodPost, http.MethodPut, http.MethodPatch, http.MethodDelete}, func(method string) bool {
		probe.Method = method
		_, pattern := s.mux.Handler(probe)
		return pattern == ""
	})
	if len(allowed) == 0 {
		s.writeRefusal(w, r, &refusal{http.StatusNotFound, "There is nothing at this address."})
		return
	}
	w.Header().Set("Allow", strings.Join(allowed, ", "))
	s.writeRefusal(w, r, &refusal{http.StatusMethodNotAllowed, "This address accepts only " + strings.Join(allowed, " and ") + "."})
}
