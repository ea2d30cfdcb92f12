package server

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/pxrun/pxrun/internal/app/server/access"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// harness is a server with one route of each kind.
type harness struct {
	*Server
	t               *testing.T
	base, peer      string
	acts            atomic.Int32
	duringAct       http.HandlerFunc
	links, warnings chan string
}

func newHarness(t *testing.T, c Config) *harness {
	t.Helper()
	h := &harness{t: t, base: "http://" + DefaultListen, peer: "127.0.0.1:5000", links: make(chan string, 10), warnings: make(chan string, 100)}
	c.Dir, c.Listen, c.SessionLifetime, c.LinkPerson = filepath.Join(t.TempDir(), "server"), "127.0.0.1:0", DefaultSessionLifetime, "owner"
	c.ShowLink, c.Warn = func(link string) { h.links <- link }, func(text string) { h.warnings <- text }
	var err error
	if c.PublicURL != "" { // needs a token before it starts
		h.base = c.PublicURL
		h.Server, err = New(Config{Dir: c.Dir, Listen: c.Listen, SessionLifetime: time.Hour, ShowLink: c.ShowLink})
		require.NoError(t, err)
		h.token("first", access.Look, time.Hour)
	}
	h.Server, err = New(c)
	require.NoError(t, err)
	require.NoError(t, h.Mount(App{Routes: h.routes(), Pages: plainPages{}, APIError: func(w http.ResponseWriter, _ *http.Request, status int, message string) {
		http.Error(w, "api: "+message, status)
	}}))
	return h
}

func (h *harness) routes() []access.Route {
	who := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		p := access.PersonOf(r.Context())
		fmt.Fprint(w, p.Name, " ", p.Role)
	})
	act := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		h.acts.Add(1)
		if h.duringAct != nil {
			h.duringAct(w, r)
		}
		io.Copy(w, r.Body)
	})
	events := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "text/event-stream")
		http.NewResponseController(w).Flush()
		<-r.Context().Done()
	})
	download := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		for err := error(nil); err == nil; {
			_, err = w.Write(make([]byte, 8192))
		}
	})
	verify := func(_ *http.Request, body []byte) (access.Person, error) {
		if string(body) != "signed" {
			return access.Person{}, errors.New("wrong signature")
		}
		return access.Person{Name: "webhook"}, nil
	}
	return []access.Route{
		{Pattern: "GET /static", Role: access.Public, Handler: who},
		{Pattern: "GET /{$}", Role: access.Look, Handler: who},
		{Pattern: "GET /api/audit", Role: access.Administer, Handler: who},
		{Pattern: "GET /events", Role: access.Look, Stream: true, Handler: events},
		{Pattern: "GET /download", Role: access.Look, Stream: true, Handler: download},
		{Pattern: "POST /approve", Role: access.Operate, Act: "approve", Handler: act},
		{Pattern: "POST /apply", Role: access.Administer, Act: "apply", Handler: act},
		{Pattern: "POST /api/hook", Role: access.Public, Act: "hook", Verify: verify, MaxBody: 10, Handler: act},
	}
}

type plainPages struct{}

func (plainPages) SignIn(w http.ResponseWriter, _ *http.Request, status int, page access.SignInPage) {
	http.Error(w, fmt.Sprintf("sign in: %+v", page), status)
}

func (plainPages) Error(w http.ResponseWriter, _ *http.Request, status int, message string) {
	http.Error(w, "page: "+message, status)
}

func (h *harness) token(person string, role access.Role, lifetime time.Duration) (text string, revoke func()) {
	token, err := access.NewToken(person, role, lifetime)
	require.NoError(h.t, err)
	text, err = h.tokens.Create(access.Person{Name: "root"}, token)
	require.NoError(h.t, err)
	return text, func() { require.NoError(h.t, h.tokens.Revoke(access.Person{Name: "root"}, token)) }
}

func bearer(token string) string { return "Authorization: Bearer " + token }

// as returns the header of a new person with a role.
func (h *harness) as(role access.Role) string {
	token, _ := h.token(role.String()+"er", role, 24*time.Hour)
	return bearer(token)
}

// request takes "METHOD PATH [BODY]" and header lines.
func (h *harness) request(line string, headers ...string) *http.Request {
	method, rest, _ := strings.Cut(line, " ")
	path, body, _ := strings.Cut(rest, " ")
	r, err := http.NewRequest(method, h.base+path, strings.NewReader(body))
	require.NoError(h.t, err)
	r.RemoteAddr = h.peer
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	for _, header := range headers {
		if name, value, ok := strings.Cut(header, ": "); name == "Host" {
			r.Host = value
		} else if ok {
			r.Header.Add(name, value)
		}
	}
	return r
}

func (h *harness) do(line string, headers ...string) *httptest.ResponseRecorder {
	w := httptest.NewRecorder()
	h.ServeHTTP(w, h.request(line, headers...))
	return w
}

func (h *harness) expect(status int, line string, headers ...string) *httptest.ResponseRecorder {
	h.t.Helper()
	w := h.do(line, headers...)
	require.Equal(h.t, status, w.Code, "%.80s %v: %s", line, headers, w.Body)
	return w
}

// cookieOf is the header that a browser sends after a response.
func cookieOf(w *httptest.ResponseRecorder) string {
	for _, line := range w.Header().Values("Set-Cookie") {
		if c, err := http.ParseSetCookie(line); err == nil && c.Value != "" {
			return "Cookie: " + c.Name + "=" + c.Value
		}
	}
	return ""
}

func (h *harness) signIn(token string) string {
	h.t.Helper()
	return cookieOf(h.expect(303, "POST /signin token="+token))
}

func (h *harness) auditPath() string { return filepath.Join(h.config.Dir, "audit.jsonl") }

func (h *harness) auditText() string {
	text, err := os.ReadFile(h.auditPath())
	require.NoError(h.t, err)
	return string(text)
}

func (h *harness) lastEntry() access.Entry {
	entries, err := h.Audit().Recent(1)
	require.NoError(h.t, err)
	return entries[0]
}

// pipes is a network in memory, which works in simulated time.
type pipes struct {
	accepted chan net.Conn
	closed   chan struct{}
}

func (p pipes) Accept() (net.Conn, error) {
	select {
	case conn := <-p.accepted:
		return conn, nil
	case <-p.closed:
		return nil, net.ErrClosed
	}
}

func (p pipes) Close() error   { close(p.closed); return nil }
func (p pipes) Addr() net.Addr { return &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 8460} }

func (p pipes) dial(context.Context, string, string) (net.Conn, error) {
	client, server := net.Pipe()
	p.accepted <- server
	return client, nil
}

// serve runs the server until stop is called or the test ends.
func (h *harness) serve() (client *http.Transport, stop func() error) {
	network := pipes{make(chan net.Conn), make(chan struct{})}
	ctx, cancel := context.WithCancel(h.t.Context())
	done := make(chan error)
	go func() { done <- h.Serve(ctx, network) }()
	stop = sync.OnceValue(func() error { cancel(); return <-done })
	h.t.Cleanup(func() { require.NoError(h.t, stop()) })
	return &http.Transport{DialContext: network.dial, ForceAttemptHTTP2: true}, stop
}

// open returns the body of a response that may still be under way.
func (h *harness) open(client *http.Transport, status int, line string, headers ...string) io.ReadCloser {
	h.t.Helper()
	response, err := client.RoundTrip(h.request(line, headers...))
	require.NoError(h.t, err)
	h.t.Cleanup(func() { response.Body.Close() })
	require.Equal(h.t, status, response.StatusCode)
	return response.Body
}
