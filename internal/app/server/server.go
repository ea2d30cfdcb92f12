// Package server is the HTTP server of "pxrun serve". It mounts the routes of the pages and the API, and puts the same
// checks before each: origin, sign-in, role, limits and the audit log.
package server

import (
	"context"
	"crypto/rand"
	"errors"
	"log"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/pxrun/pxrun/internal/app/server/access"
	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/loopback"
)

// Server guards and serves an App. Call New, Mount, Listen and Serve in that order.
type Server struct {
	config      Config
	exposure    exposure
	certificate *certificate // nil without TLS
	limits      *limits
	crossOrigin http.CrossOriginProtection
	cookieKey   string

	audit    *access.Audit
	tokens   *access.Tokens
	sessions access.Sessions
	provider *access.Provider // nil without OpenID Connect
	link     *access.Link     // nil if no link is shown

	app      App
	mux      http.ServeMux
	stopping chan struct{}
}

// New checks the configuration, and opens the tokens, the audit log and the certificate.
func New(c Config) (s *Server, err error) {
	s = &Server{config: c, limits: newLimits(), cookieKey: rand.Text(), stopping: make(chan struct{})}
	if s.audit, err = access.OpenAudit(c.Dir); err != nil {
		return nil, err
	}
	if err := s.audit.Check(); err != nil {
		return nil, err
	}
	if s.tokens, err = access.OpenTokens(c.Dir, s.audit); err != nil {
		return nil, err
	}
	tokens, err := s.tokens.List()
	if err != nil {
		s.warn("unusable token", err)
	}
	if s.exposure, err = c.check(slices.ContainsFunc(tokens, func(t access.Token) bool { return !t.Expired() })); err != nil {
		return nil, err
	}
	if s.exposure.tls {
		if s.certificate, err = loadCertificate(c.CertFile, c.KeyFile, c.Warn); err != nil {
			return nil, err
		}
	}
	if c.OIDC.Issuer != "" {
		s.provider = access.NewProvider(c.OIDC, s.exposure.public.String()+callbackPath)
	}
	return s, nil
}

// Audit returns the audit log.
func (s *Server) Audit() *access.Audit { return s.audit }

// Listen binds the configured address.
func (s *Server) Listen(ctx context.Context) (net.Listener, error) {
	return new(net.ListenConfig).Listen(ctx, "tcp", s.exposure.listen.String())
}

// URL returns the address at which browsers reach the listener.
func (s *Server) URL(l net.Listener) string {
	if s.exposure.public != nil {
		return s.exposure.public.String()
	}
	if s.certificate == nil {
		return "http://" + l.Addr().String()
	}
	host, port, _ := net.SplitHostPort(l.Addr().String())
	names := s.certificate.names()
	if s.exposure.local() { // the sign-in link must not lead to another machine
		names = slices.DeleteFunc(names, func(name string) bool { return !loopback.Is(name) })
	}
	if len(names) > 0 {
		host = names[0]
	}
	return "https://" + net.JoinHostPort(host, port)
}

// Serve answers requests until ctx ends. Then it ends the streams, and lets other requests finish.
func (s *Server) Serve(ctx context.Context, l net.Listener) error {
	if s.config.ShowLink != nil && s.exposure.local() {
		base := s.URL(l) + access.SignInPath + "?token="
		s.link = access.NewLink(s.config.LinkPerson, func(secret string) { s.config.ShowLink(base + secret) })
	}
	server := &http.Server{
		Handler: s, ConnContext: withPeerUser, ConnState: s.limitConnections, ErrorLog: log.New(httpLog{s}, "", 0), MaxHeaderBytes: maxHeaderBytes,
		ReadHeaderTimeout: headerTimeout, ReadTimeout: requestTimeout, WriteTimeout: writeTimeout, IdleTimeout: idleTimeout,
		HTTP2: &http.HTTP2Config{WriteByteTimeout: writeTimeout},
	}
	ctx, cancel := context.WithCancel(ctx)
	var background sync.WaitGroup
	background.Go(func() { s.checkProvider(ctx) })
	background.Go(func() {
		<-ctx.Done()
		s.shutDown(context.WithoutCancel(ctx), server)
	})
	var err error
	if s.certificate != nil {
		server.TLSConfig = s.certificate.tlsConfig()
		err = server.ServeTLS(l, "", "")
	} else {
		err = server.Serve(l)
	}
	cancel()
	background.Wait()
	if errors.Is(err, http.ErrServerClosed) {
		err = nil
	}
	return errors.Join(err, s.audit.Flush())
}

func (s *Server) shutDown(ctx context.Context, server *http.Server) {
	close(s.stopping)
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	if err := server.Shutdown(ctx); err != nil {
		s.warn("unfinished requests were interrupted", errors.Join(err, server.Close()))
	}
}

func (s *Server) limitConnections(conn net.Conn, state http.ConnState) {
	key := addressKey(parseAddress(conn.RemoteAddr().String()))
	switch state {
	case http.StateNew:
		if !s.limits.connections.enter(key) {
			_ = conn.Close() // StateClosed follows
		}
	case http.StateClosed, http.StateHijacked:
		s.limits.connections.leave(key)
	default:
	}
}

// warn reports a problem on one line, at a limited rate for each source: strangers can cause some, and choose their text.
func (s *Server) warn(source string, err error) {
	if !s.limits.warnings.allow(source) {
		return
	}
	text := humanize.Shorten(err.Error(), 4000)
	if !strconv.CanBackquote(text) {
		text = strconv.Quote(text)
	}
	s.config.Warn(source + ": " + text)
}

// httpLog takes the messages of net/http.
type httpLog struct{ server *Server }

func (l httpLog) Write(line []byte) (int, error) {
	// Every port scan and every TCP health check fails a handshake.
	if text := strings.TrimSpace(string(line)); !strings.Contains(text, "TLS handshake error") {
		l.server.warn("server", errors.New(text))
	}
	return len(line), nil
}
