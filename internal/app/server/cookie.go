package server

import (
	"crypto/hmac"
	"crypto/sha256"
	"fmt"
	"net/http"
	"strings"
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
		_, value, _ := strings.Cut(found[0].Value, sealEnd)
		switch {
		case !s.exposure.local():
			return found[0].Value
		case hmac.Equal([]byte(found[0].Value), []byte(s.sealed(r, value))):
			return value
		}
	}
	return ""
}

const sealEnd = "."

// sealed binds a cookie to the Linux user of the browser. Browsers send a cookie to every port of localhost, so another user's
// web server may receive it.
func (s *Server) sealed(r *http.Request, value string) string {
	if value == "" || !s.exposure.local() {
		return value
	}
	mac := hmac.New(sha256.New, []byte(s.cookieKey))
	fmt.Fprint(mac, peerUser(r), sealEnd, value)
	return fmt.Sprintf("%x%s%s", mac.Sum(nil), sealEnd, value)
}

// setCookie uses SameSite=Lax, so that a link in a notification and the return from the provider carry the cookie.
func (s *Server) setCookie(w http.ResponseWriter, r *http.Request, kind, value string, lifetime time.Duration) {
	http.SetCookie(w, &http.Cookie{ //nolint:gosec // Secure is off only for plain HTTP on loopback
		Name: s.cookieName(r, kind), Value: s.sealed(r, value), Path: "/", MaxAge: int(lifetime.Seconds()),
		HttpOnly: true, Secure: s.exposure.https(), SameSite: http.SameSiteLaxMode,
	})
}

func (s *Server) deleteCookie(w http.ResponseWriter, r *http.Request, kind string) {
	s.setCookie(w, r, kind, "", -time.Second)
}
