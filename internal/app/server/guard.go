package server

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/app/server/access"
)

// guard is the only way to a route's handler.
func (s *Server) guard(route access.Route) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		admit := s.admitPerson
		if route.Verify != nil {
			admit = s.admitSigned
		}
		grant, no := admit(w, r, route)
		r = withPerson(r, grant.Person)
		switch {
		case no != nil:
			s.refuse(w, r, route.Act, no)
		case route.Stream:
			s.serveStream(w, r, route, grant)
		case route.Act != "":
			s.serveAct(w, r, route)
		default:
			serveWithTimeout(r.Context(), w, r, route)
		}
	})
}

func (s *Server) admitPerson(w http.ResponseWriter, r *http.Request, route access.Route) (access.Grant, *refusal) {
	grant, err := s.authenticate(r)
	switch person := grant.Person; {
	case err != nil:
		return grant, s.badCredential(r, err)
	case !s.withinRate(r, person):
		return grant, tooMany
	case s.isCrossSite(r):
		return grant, crossSite
	case !person.May(route.Role) && !person.May(access.Look):
		return grant, notSignedIn
	case !person.May(route.Role):
		return grant, &refusal{http.StatusForbidden, fmt.Sprintf("This needs the role %s. Yours is %s.", route.Role, person.Role)}
	}
	_, no := bufferBody(w, r, route)
	if no == nil && route.Act != "" && !grant.Valid() { // revoked while the body was on its way
		no = notSignedIn
	}
	return grant, no
}

// admitSigned admits a public act by the route's own proof. Sessions and tokens do not count.
func (s *Server) admitSigned(w http.ResponseWriter, r *http.Request, route access.Route) (access.Grant, *refusal) {
	sender := addressKey(s.clientAddress(r))
	defer s.limits.unverified.leave(sender)
	if !s.limits.unverified.enter(sender) || !s.limits.strangers.allow(sender) {
		return access.Grant{}, tooMany
	}
	if s.isCrossSite(r) {
		return access.Grant{}, crossSite
	}
	body, no := bufferBody(w, r, route)
	if no != nil {
		return access.Grant{}, no
	}
	person, err := route.Verify(r, body)
	if err != nil {
		return access.Grant{}, s.badCredential(r, err)
	}
	return access.Vouch(person), nil
}

// authenticate returns the zero grant for a stranger. A wrong token is an error even beside a good session.
func (s *Server) authenticate(r *http.Request) (access.Grant, error) {
	if scheme, token, _ := strings.Cut(r.Header.Get("Authorization"), " "); strings.EqualFold(scheme, "Bearer") {
		return s.tokens.Verify(strings.TrimSpace(token))
	}
	return s.sessions.Find(s.cookie(r, sessionCookie)), nil
}

func (s *Server) withinRate(r *http.Request, p access.Person) bool {
	if p.May(access.Look) {
		return s.limits.requests.allow(p.Name)
	}
	return s.limits.strangers.allow(addressKey(s.clientAddress(r)))
}

// bufferBody reads the whole body and puts it back, so that no handler acts on half a form.
func bufferBody(w http.ResponseWriter, r *http.Request, route access.Route) ([]byte, *refusal) {
	limit := cmp.Or(route.MaxBody, maxBodyBytes)
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, limit))
	if _, tooLarge := errors.AsType[*http.MaxBytesError](err); tooLarge {
		return nil, &refusal{http.StatusRequestEntityTooLarge, fmt.Sprintf("The request is larger than %d bytes.", limit)}
	} else if err != nil {
		return nil, &refusal{http.StatusBadRequest, "The request is incomplete."}
	}
	r.Body = io.NopCloser(bytes.NewReader(body))
	return body, nil
}

func serveWithTimeout(ctx context.Context, w http.ResponseWriter, r *http.Request, route access.Route) {
	timeout := cmp.Or(route.Timeout, requestTimeout)
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	setWriteDeadline(w, time.Now().Add(timeout+writeTimeout))
	route.Handler.ServeHTTP(w, r.WithContext(ctx))
}

func setWriteDeadline(w http.ResponseWriter, deadline time.Time) {
	_ = http.NewResponseController(w).SetWriteDeadline(deadline) // on a closed connection, the next write fails too
}

func withPerson(r *http.Request, p access.Person) *http.Request {
	return r.WithContext(access.WithPerson(r.Context(), p))
}
