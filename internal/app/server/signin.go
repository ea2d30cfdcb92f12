package server

import (
	"net/http"
	"net/url"
	"strings"

	"github.com/pxrun/pxrun/internal/app/server/access"
)

const (
	actSignIn     = "signin"
	actSignOut    = "signout"
	maxNextLength = 1000
)

// signInRoutes write to the audit log themselves: who signs in is not known before, and signing out must always work.
func (s *Server) signInRoutes() []access.Route {
	public := func(pattern string, handler http.HandlerFunc) access.Route {
		return access.Route{Pattern: pattern, Role: access.Public, Handler: handler}
	}
	routes := []access.Route{
		public("GET "+access.SignInPath, s.openSignIn),
		public("POST "+access.SignInPath, s.signInByToken),
		public("POST "+access.SignOutPath, s.signOut),
	}
	if s.provider != nil {
		routes = append(routes, public("GET "+providerPath, s.beginOIDC), public("GET "+callbackPath, s.finishOIDC))
	}
	return routes
}

// openSignIn redeems the printed link, or shows the form. Stored tokens never count in a URL.
func (s *Server) openSignIn(w http.ResponseWriter, r *http.Request) {
	switch query := r.URL.Query(); {
	case !query.Has("token"):
		s.showSignIn(w, r, http.StatusOK, query.Get("next"), "")
	case r.Method == http.MethodHead || r.Header.Get("Sec-Purpose") != "":
		s.writeRefusal(w, r, &refusal{http.StatusForbidden, "A sign-in link cannot be previewed."})
	default:
		grant, err := s.link.Redeem(query.Get("token"))
		s.finishSignIn(w, r, grant, query.Get("next"), err)
	}
}

func (s *Server) signInByToken(w http.ResponseWriter, r *http.Request) {
	token := strings.TrimSpace(r.PostFormValue("token"))
	grant, err := s.link.Redeem(token)
	if err != nil {
		grant, err = s.tokens.Verify(token)
	}
	s.finishSignIn(w, r, grant, r.PostFormValue("next"), err)
}

// finishSignIn starts a session, unless checking the credential has failed with err.
func (s *Server) finishSignIn(w http.ResponseWriter, r *http.Request, grant access.Grant, next string, err error) {
	r = withPerson(r, grant.Person)
	if err != nil {
		s.refuse(w, r, actSignIn, s.badCredential(r, err))
		return
	}
	if !s.limits.signIns.allow(grant.Person.Name) {
		s.refuse(w, r, actSignIn, tooMany)
		return
	}
	if err := s.recordDone(r, actSignIn); err != nil {
		s.warn("a sign-in was refused", err)
		s.writeRefusal(w, r, unrecorded)
		return
	}
	s.sessions.End(s.cookie(r, sessionCookie))
	s.setCookie(w, r, sessionCookie, s.sessions.Start(grant, s.config.SessionLifetime), s.config.SessionLifetime)
	seeOther(w, localPath(next))
}

func (s *Server) signOut(w http.ResponseWriter, r *http.Request) {
	secret := s.cookie(r, sessionCookie)
	if grant := s.sessions.Find(secret); grant.Valid() {
		if err := s.recordDone(withPerson(r, grant.Person), actSignOut); err != nil {
			s.warn("cannot write a sign-out to the audit log", err)
		}
	}
	s.sessions.End(secret)
	s.deleteCookie(w, r, sessionCookie)
	seeOther(w, access.SignInPath)
}

func (s *Server) recordDone(r *http.Request, act string) error {
	entry := s.entry(r, act)
	entry.Outcome = access.Done
	return s.audit.Record(entry)
}

func (s *Server) showSignIn(w http.ResponseWriter, r *http.Request, status int, next, problem string) {
	page := access.SignInPage{Next: localPath(next), Problem: problem, Link: s.link != nil}
	if s.provider != nil { // absolute, so that the cookie is set for the name to which the provider returns
		page.ProviderURL = s.exposure.public.String() + providerPath + "?next=" + url.QueryEscape(page.Next)
	}
	s.app.Pages.SignIn(w, r, status, page)
}

// localPath returns next if it is a page of this server, and the start page otherwise.
// Browsers drop tabs and newlines from an address, and read a backslash as a slash.
func localPath(next string) string {
	ambiguous := strings.ContainsFunc(next, func(r rune) bool { return r <= ' ' || r > '~' || r == '\\' })
	if ambiguous || len(next) > maxNextLength || !strings.HasPrefix(next, "/") || strings.HasPrefix(next, "//") {
		return "/"
	}
	return next
}

// seeOther redirects to exactly the address that was checked; http.Redirect would rewrite it.
func seeOther(w http.ResponseWriter, location string) {
	w.Header().Set("Location", location)
	w.WriteHeader(http.StatusSeeOther)
}
