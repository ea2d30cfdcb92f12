package scripts_test

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/lua"
	"github.com/pxrun/pxrun/modules/scripts"
	"github.com/pxrun/pxrun/runbooks/stock"
	"github.com/stretchr/testify/require"
)

// silencer is an Alertmanager in memory, and the record of the undos. did lists what changes either.
type silencer struct {
	server http.Handler // in place of list and status
	list   string
	status int
	did    []string
	undo   lua.Undo
	posted struct {
		ID, StartsAt, EndsAt string
		Matchers             []struct{ Name, Value string }
	}
}

func (s *silencer) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	if s.server != nil {
		s.server.ServeHTTP(w, r)
		return w.Result(), nil
	}
	w.Header().Set("Date", "Tue, 01 Jan 2030 10:00:00 GMT")
	w.WriteHeader(s.status)
	if r.Method == http.MethodGet {
		fmt.Fprint(w, s.list)
		return w.Result(), nil
	}
	s.did = append(s.did, r.Method+" "+r.URL.Path+" "+r.Header.Get("Authorization"))
	if r.Method == http.MethodPost {
		fmt.Fprint(w, `{"silenceID": "new"}`)
		return w.Result(), json.NewDecoder(r.Body).Decode(&s.posted)
	}
	return w.Result(), nil
}

func (s *silencer) Register(_ context.Context, u lua.Undo) error {
	s.did, s.undo = append(s.did, "register"), u
	return nil
}

func (s *silencer) Drop(context.Context, string) error { return nil }

func (s *silencer) script(t *testing.T) (*lua.Script, lua.Call) {
	source, _ := stock.FindScript("alertmanager_silence")
	script, problems := lua.New(scripts.Modules("")).Compile("silence.lua", source.Source)
	require.Empty(t, problems)
	env := lua.Environment{HTTP: &http.Client{Transport: s}, Undos: s}
	env.Secret = func(_ context.Context, name string) (secret.String, error) {
		if name != "token" {
			return secret.String{}, fmt.Errorf("no secret %s", name)
		}
		return secret.New("sesame"), nil
	}
	return script, lua.Call{API: lua.Declare(env), Globals: map[string]lua.Value{
		"args": map[string]lua.Value{"url": "http://alerts.invalid/"},
		"self": lua.HostValue(&lua.Remote{Info: lua.HostInfo{Name: "pve1", Address: "192.0.2.1"}}),
	}}
}

func TestSilenceCoversOneNodeByTheServersClock(t *testing.T) {
	s := &silencer{list: "[]", status: http.StatusOK}
	script, call := s.script(t)
	_, err := script.Run(t.Context(), call)
	require.NoError(t, err)
	require.Equal(t, []string{"register", "POST /api/v2/silences Bearer sesame"}, s.did)
	require.Equal(t, "2030-01-01T10:15:00Z", s.posted.EndsAt)
	require.Equal(t, 5*time.Minute, s.undo.Renew)
	whole := "^(?:" + s.posted.Matchers[0].Value + ")$"
	for _, instance := range []string{"pve1", "pve1:9100", "pve1.example.org:9100", "192.0.2.1:9100"} {
		require.Regexp(t, whole, instance)
	}
	for _, instance := range []string{"pve10:9100", "xpve1", "192.0.2.11:9100"} {
		require.NotRegexp(t, whole, instance)
	}
}

func TestSilenceIsRenewedAndRemovedAmongOthers(t *testing.T) {
	s := &silencer{status: http.StatusOK, list: `[
{"id": "old", "createdBy": "pxrun", "comment": "pxrun is working on pve1", "status": {"state": "expired"}},
{"id": "anns", "createdBy": "ann", "comment": "pxrun is working on pve1", "status": {"state": "active"}},
{"id": "next", "createdBy": "pxrun", "comment": "pxrun is working on pve2", "status": {"state": "active"}},
{"id": "ours", "createdBy": "pxrun", "comment": "pxrun is working on pve1", "status": {"state": "active"}}]`}
	script, call := s.script(t)
	_, err := script.Run(t.Context(), call)
	require.NoError(t, err)
	require.Equal(t, "ours", s.posted.ID)
	s.did = nil
	require.NoError(t, script.Undo(t.Context(), call, s.undo.Function, s.undo.Values, nil))
	require.Equal(t, []string{"DELETE /api/v2/silence/ours Bearer sesame"}, s.did)
}

func TestSilenceLeavesNothingOnAServerThatItCannotRead(t *testing.T) {
	for want, s := range map[string]*silencer{
		"status 401: who?":       {status: http.StatusUnauthorized, list: "who?"},
		"is not an Alertmanager": {status: http.StatusOK, list: "<html>"},
	} {
		script, call := s.script(t)
		_, err := script.Run(t.Context(), call)
		require.ErrorContains(t, err, want)
		require.Empty(t, s.did)
	}
}
