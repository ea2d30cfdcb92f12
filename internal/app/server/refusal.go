package server

import (
	"cmp"
	"net/http"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/pxrun/pxrun/internal/app/server/access"
)

// refusal is why a request does not reach its handler.
type refusal struct {
	status  int
	message string
}

var (
	notSignedIn = &refusal{http.StatusUnauthorized, "Sign in, or send a token in the header Authorization: Bearer TOKEN."}
	crossSite   = &refusal{http.StatusForbidden, "Requests from other websites are refused."}
	tooMany     = &refusal{http.StatusTooManyRequests, "Too many requests. Try again in a moment."}
	unrecorded  = &refusal{http.StatusServiceUnavailable, "Nothing was done, because the audit log cannot be written."}
)

// badCredential is the refusal of a credential that was checked and is not valid.
func (s *Server) badCredential(r *http.Request, err error) *refusal {
	if !s.limits.failures.allow(addressKey(s.clientAddress(r))) {
		return tooMany
	}
	return &refusal{http.StatusUnauthorized, sentence(err)}
}

func sentence(err error) string {
	text := strings.TrimSuffix(err.Error(), ".") + "."
	first, size := utf8.DecodeRuneInString(text)
	return string(unicode.ToUpper(first)) + text[size:]
}

// refuse records and answers a refusal. The act is empty for a request that only reads.
func (s *Server) refuse(w http.ResponseWriter, r *http.Request, act string, no *refusal) {
	if no != notSignedIn || act != "" { // every visit begins without a session
		s.recordRefusal(r, act, no)
	}
	s.writeRefusal(w, r, no)
}

func (s *Server) recordRefusal(r *http.Request, act string, no *refusal) {
	entry := s.entry(r, cmp.Or(act, "request"))
	entry.Status, entry.Reason = no.status, no.message
	if err := s.audit.Refuse(entry); err != nil {
		s.warn("cannot write a refused request to the audit log", err)
	}
}

func (s *Server) writeRefusal(w http.ResponseWriter, r *http.Request, no *refusal) {
	if !access.PersonOf(r.Context()).May(access.Look) { // named for the audit log, but not signed in
		r = withPerson(r, access.Person{})
	}
	switch no.status {
	case http.StatusUnauthorized:
		w.Header().Set("WWW-Authenticate", `Bearer realm="pxrun"`)
	case http.StatusTooManyRequests:
		w.Header().Set("Retry-After", "10")
	}
	switch {
	case strings.HasPrefix(r.URL.Path, "/api/") || r.URL.Path == "/metrics":
		s.app.APIError(w, r, no.status, no.message)
	case no == notSignedIn && r.Method == http.MethodGet:
		s.showSignIn(w, r, no.status, r.URL.RequestURI(), "")
	case no == notSignedIn:
		s.showSignIn(w, r, no.status, "/", "Nothing was done, because you are not signed in.")
	case no.status == http.StatusUnauthorized:
		s.showSignIn(w, r, no.status, r.PostForm.Get("next"), no.message)
	default:
		s.app.Pages.Error(w, r, no.status, no.message)
	}
}
