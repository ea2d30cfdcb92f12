package server

import (
	"context"
	"errors"
	"net/http"

	"github.com/pxrun/pxrun/internal/app/server/access"
)

const (
	providerPath = access.SignInPath + "/oidc"
	callbackPath = providerPath + "/callback"
)

// checkProvider reports a wrong issuer at the start, before anybody needs it.
func (s *Server) checkProvider(ctx context.Context) {
	if s.provider == nil {
		return
	}
	if err := s.provider.Check(ctx); err != nil && ctx.Err() == nil {
		s.warn("OpenID Connect", err)
	}
}

func (s *Server) beginOIDC(w http.ResponseWriter, r *http.Request) {
	next := localPath(r.URL.Query().Get("next"))
	target, attempt, err := s.provider.Begin(r.Context(), next)
	if err != nil {
		s.warn("OpenID Connect", err)
		s.showSignIn(w, r, http.StatusBadGateway, next, "The identity provider is not available. Try again, or use a token.")
		return
	}
	s.setCookie(w, r, attemptCookie, attempt, access.AttemptLifetime)
	seeOther(w, target)
}

func (s *Server) finishOIDC(w http.ResponseWriter, r *http.Request) {
	s.deleteCookie(w, r, attemptCookie)
	grant, next, err := s.provider.Finish(r.Context(), s.cookie(r, attemptCookie), r.URL.Query())
	if err != nil && !errors.Is(err, access.ErrNoRole) && !errors.Is(err, access.ErrStaleAttempt) {
		s.warn("OpenID Connect", err)
		err = errors.New("the identity provider did not confirm the sign-in; the server's log has the reason")
	}
	s.finishSignIn(w, r, grant, next, err)
}
