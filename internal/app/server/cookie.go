package server

import (
	"net/http"
	"time"
)

const (
	sessionCookie = "pxrun-session"
	attemptCookie = "pxrun-attempt"
)

// cookieName includes the port, because browsers share cookies between all servers on a host.
func (s *Server) cookieName(r *http.Request, kind string) string {
	if s.exposure.https() {
		kind = "__Host-" + kind // sibling domains cannot set it
	}
	if port := requestHost(r).Port(); port != "" {
		kind += "-" + port
	}
	return kind
}

func (s *Server) cookie(r *http.Request, kind string) string {
	if found := r.CookiesNamed(s.cookieName(r, kind)); len(found) == 1 {
		return found[0].Value
	}
	return ""
}

// setCookie uses SameSite=Lax, so that a link in a notification and the return from the provider carry the cookie.
func (s *Server) setCookie(w http.ResponseWriter, r *http.Request, kind, value string, lifetime time.Duration) {
	http.SetCookie(w, &http.Cookie{ //nolint:gosec // Secure is off only for plain HTTP on loopback
		Name: s.cookieName(r, kind), Value: value, Path: "/", MaxAge: int(lifetime.Seconds()),
		HttpOnly: true, Secure: s.exposure.https(), SameSite: http.SameSiteLaxMode,
	})
}

func (s *Server) deleteCookie(w http.ResponseWriter, r *http.Request, kind string) {
	s.setCookie(w, r, kind, "", -time.Second)
}
