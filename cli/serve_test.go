package cli

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/internal/app/server"
	"github.com/pxrun/pxrun/internal/app/server/access"
	"github.com/pxrun/pxrun/internal/app/server/fleet/fleettest"
	"github.com/stretchr/testify/require"
)

// documentedRole is the policy of docs/reference/server.md, kept apart from what the routes declare.
func documentedRole(pattern string) access.Role {
	endsIn := func(suffixes ...string) bool {
		return slices.ContainsFunc(suffixes, func(suffix string) bool { return strings.HasSuffix(pattern, suffix) })
	}
	switch {
	case pattern == "GET /static/{file}":
		return access.Public
	case endsIn("/audit", "/apply", "/force"):
		return access.Administer
	case pattern == "POST /plans/{plan}", pattern == "POST /runs/{run}": // they give arguments
		return access.Administer
	case strings.HasPrefix(pattern, "GET "):
		return access.Look
	}
	return access.Operate
}

func TestEveryRouteOfTheServerAdmitsOnlyItsRoles(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		streams, out, _ := quietStreams(t)
		credentials := map[access.Role]string{}
		for role := access.Look; role <= access.Administer; role++ {
			out.Reset()
			require.Zero(t, Main([]string{"serve", "token", "create", role.String(), "--role", role.String()}, streams))
			credentials[role] = "Bearer " + out.String()
		}
		s, routes := mountedServer(t, &app{Streams: streams})
		require.Greater(t, len(routes), 40)
		wildcard := regexp.MustCompile(`\{.*?\}`)
		for _, route := range routes {
			method, path, _ := strings.Cut(wildcard.ReplaceAllString(strings.TrimSuffix(route.Pattern, "{$}"), "x"), " ")
			send := func(role access.Role, site string) int {
				ctx, cancel := context.WithTimeout(t.Context(), time.Second) // ends streams
				defer cancel()
				r, w := httptest.NewRequestWithContext(ctx, method, "http://localhost"+path, nil), httptest.NewRecorder()
				r.Header = http.Header{"Authorization": {credentials[role]}, "Sec-Fetch-Site": {site}}
				s.ServeHTTP(w, r)
				return w.Code
			}
			require.Equal(t, 403, send(access.Administer, "cross-site"), route.Pattern)
			for role := access.Public; role <= access.Administer; role++ {
				switch status, allowed := send(role, "same-origin"), role >= documentedRole(route.Pattern); {
				case route.Verify != nil || !allowed && role == access.Public:
					require.Equal(t, 401, status, "%s as %s", route.Pattern, role)
				case !allowed:
					require.Equal(t, 403, status, "%s as %s", route.Pattern, role)
				default:
					require.Contains(t, []int{200, 400, 404, 415}, status, "%s as %s", route.Pattern, role)
				}
			}
		}
	})
}

func mountedServer(t *testing.T, a *app) (*server.Server, []access.Route) {
	dir, err := a.serverDir()
	require.NoError(t, err)
	s, err := server.New(server.Config{Dir: dir, Listen: server.DefaultListen, SessionLifetime: time.Hour, Warn: func(text string) { t.Error(text) }})
	require.NoError(t, err)
	f := fleettest.New(t).Fleet
	hooks, err := a.openWebhooks(t.Context(), f, s.Audit(), nil)
	require.NoError(t, err)
	t.Cleanup(hooks.Close)
	served := serverApp(f, s.Audit(), hooks)
	require.NoError(t, s.Mount(served))
	return s, served.Routes
}

func TestServeSignsInByItsLinkAndStopsOnASignal(t *testing.T) {
	streams, _, warnings := quietStreams(t, "USER=ada")
	site := filepath.Join(t.TempDir(), "broken.hcl")
	require.NoError(t, os.WriteFile(site, []byte("host {"), 0o600))
	output, out := io.Pipe()
	signals, exit := make(chan chan<- os.Signal, 1), make(chan int, 1)
	streams.Out, streams.Signals = out, func(to chan<- os.Signal) func() { signals <- to; return func() {} }
	go func() {
		defer out.Close()
		exit <- Main([]string{"serve", "-i", site, "--listen", "127.0.0.1:0", "--json"}, streams)
	}()
	var line struct{ Type, URL string }
	for lines := json.NewDecoder(output); line.Type != "sign_in_link"; {
		require.NoError(t, lines.Decode(&line))
	}
	output.Close()
	jar, _ := cookiejar.New(nil)
	response, err := (&http.Client{Jar: jar, Transport: &http.Transport{DisableKeepAlives: true}}).Get(line.URL)
	require.NoError(t, err)
	defer response.Body.Close()
	require.Equal(t, 200, response.StatusCode)
	require.Equal(t, "/", response.Request.URL.RequestURI())
	(<-signals) <- syscall.SIGTERM
	require.Zero(t, <-exit)
	require.Contains(t, warnings.String(), "cannot be loaded")
}

func TestServeClosesItsLogFileToOtherUsers(t *testing.T) {
	log, err := os.Create(filepath.Join(t.TempDir(), "log"))
	require.NoError(t, err)
	defer log.Close()
	require.NoError(t, log.Chmod(0o644))
	require.True(t, (&app{Streams: Streams{Out: log}}).makeOutputPrivate())
	info, err := os.Stat(log.Name())
	require.NoError(t, err)
	require.Equal(t, os.FileMode(0o600), info.Mode())
}

func TestServePrintsNoLinkIntoAPipeOrASocket(t *testing.T) {
	reader, pipe, err := os.Pipe()
	require.NoError(t, err)
	pair, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM, 0)
	require.NoError(t, err)
	for from, out := range map[*os.File]*os.File{reader: pipe, os.NewFile(uintptr(pair[0]), "log"): os.NewFile(uintptr(pair[1]), "journal")} {
		streams, _, _ := quietStreams(t)
		signals, exit := make(chan chan<- os.Signal, 1), make(chan int, 1)
		streams.Out, streams.Signals = out, func(to chan<- os.Signal) func() { signals <- to; return func() {} }
		go func() {
			defer out.Close()
			exit <- Main([]string{"serve", "-i", t.TempDir(), "--listen", "127.0.0.1:0", "--json"}, streams)
		}()
		var logged strings.Builder
		var line struct{ Type, Path string }
		lines := json.NewDecoder(io.TeeReader(from, &logged))
		for !strings.HasPrefix(line.Type, "sign_in_link") {
			require.NoError(t, lines.Decode(&line))
		}
		for range 2 { // each use renews the link
			link, err := os.ReadFile(line.Path)
			require.NoError(t, err)
			jar, _ := cookiejar.New(nil)
			response, err := (&http.Client{Jar: jar, Transport: &http.Transport{DisableKeepAlives: true}}).Get(strings.TrimSpace(string(link)))
			require.NoError(t, err)
			response.Body.Close()
			require.Equal(t, 200, response.StatusCode)
		}
		info, err := os.Stat(line.Path)
		require.NoError(t, err)
		require.Equal(t, os.FileMode(0o600), info.Mode())
		(<-signals) <- syscall.SIGTERM
		require.Zero(t, <-exit)
		_, err = io.Copy(&logged, from)
		require.NoError(t, errors.Join(err, from.Close()))
		require.NotContains(t, logged.String(), "token=")
		require.NoFileExists(t, line.Path)
	}
}
