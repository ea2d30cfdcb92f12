package server

import (
	"context"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/internal/app/server/access"
	"github.com/stretchr/testify/require"
)

func TestEachKindOfRouteAdmitsItsRoles(t *testing.T) {
	h := newHarness(t, Config{})
	people := []string{"", h.as(access.Look), h.as(access.Operate), h.as(access.Administer)}
	for line, statuses := range map[string][4]int{
		"GET /healthz":          {200, 200, 200, 200},
		"GET /static":           {200, 200, 200, 200},
		"GET /":                 {401, 200, 200, 200},
		"HEAD /":                {401, 200, 200, 200},
		"GET /api/audit":        {401, 403, 403, 200},
		"POST /approve":         {401, 403, 200, 200},
		"POST /apply":           {401, 403, 403, 200},
		"GET /apply":            {401, 405, 405, 405},
		"GET /nothing":          {401, 404, 404, 404},
		"POST /api/hook forged": {401, 401, 401, 401},
	} {
		for i, status := range statuses {
			w := h.expect(status, line, people[i])
			require.Contains(t, w.Header().Get("Content-Security-Policy"), "default-src 'none'; script-src 'self'; style-src 'self';")
			require.Equal(t, status != 200 && strings.Contains(line, "/api/"), strings.HasPrefix(w.Body.String(), "api: "), line)
		}
	}
	require.EqualValues(t, 3, h.acts.Load())
	require.Equal(t, "signed", h.expect(200, "POST /api/hook signed").Body.String())
	require.Equal(t, "webhook", h.lastEntry().Person.Name)
}

func TestAnUnguardedRouteIsNotMounted(t *testing.T) {
	for problem, route := range map[string]access.Route{
		"no method":           {Pattern: "/x", Role: access.Look},
		"no role":             {Pattern: "GET /x"},
		"audit log":           {Pattern: "POST /x", Role: access.Operate},
		"verify their sender": {Pattern: "POST /x", Role: access.Public, Act: "x"},
		"neither public":      {Pattern: "GET /x", Role: access.Public, Stream: true},
	} {
		require.ErrorContains(t, new(Server).Mount(App{Routes: []access.Route{route}}), problem)
	}
}

func TestCrossSiteRequestsAreRefused(t *testing.T) {
	h := newHarness(t, Config{})
	token, _ := h.token("ada", access.Administer, time.Hour)
	session := h.signIn(token)
	for _, from := range []string{"Sec-Fetch-Site: cross-site", "Sec-Fetch-Site: same-site", "Origin: http://127.0.0.1:9000", "Origin: null"} {
		for _, line := range []string{"POST /apply", "POST /signout", "POST /signin token=" + token, "POST /api/hook signed"} {
			h.expect(403, line, session, from, "Sec-Fetch-Dest: document")
		}
	}
	require.Zero(t, h.acts.Load())
	h.expect(403, "GET /", session, "Sec-Fetch-Site: same-site", "Sec-Fetch-Dest: script")
	h.expect(200, "GET /", session, "Sec-Fetch-Site: cross-site", "Sec-Fetch-Dest: document")
	h.expect(200, "POST /apply", session, "Sec-Fetch-Site: same-origin", "Origin: "+h.base)
}

func TestLoopbackAnswersOnlyToItsOwnNames(t *testing.T) {
	h := newHarness(t, Config{})
	admin := h.as(access.Administer)
	for host, status := range map[string]int{
		"localhost:9000": 200, "[::1]:8460": 200, "mine.localhost": 200,
		"other.test:8460": 421, "127.0.0.1.other.test": 421, "notlocalhost": 421, "0.0.0.0:8460": 421, "": 421,
	} {
		h.expect(status, "GET /", admin, "Host: "+host)
		h.expect(200, "GET /readyz", "Host: "+host)
	}
	h.expect(403, "GET /", admin, "X-Forwarded-For: 127.0.0.9")
}

func TestOnlyTheDeclaredProxyIsBelieved(t *testing.T) {
	h := newHarness(t, Config{PublicURL: "https://pxrun.test", Proxies: []string{"127.0.0.1"}})
	_, stop := h.serve()
	token, _ := h.token("ada", access.Look, time.Hour)
	const https = "X-Forwarded-Proto: https"
	w := h.expect(303, "POST /signin token="+token, https, "X-Forwarded-For: 127.6.6.6, 127.0.0.9")
	require.Equal(t, "127.0.0.9", h.lastEntry().Address)
	require.Regexp(t, `^__Host-pxrun-session=\w+; Path=/; Max-Age=43200; HttpOnly; Secure; SameSite=Lax$`, w.Header().Get("Set-Cookie"))
	h.expect(403, "GET /", bearer(token))
	h.expect(421, "GET /", bearer(token), https, "Host: localhost")
	h.peer = "127.0.0.2:5000"
	h.expect(403, "GET /", bearer(token), https, "X-Forwarded-For: 127.0.0.1")
	require.Equal(t, "127.0.0.2", h.lastEntry().Address)
	require.NoError(t, stop())
	require.Empty(t, h.links)
}

func TestAnActIsOnRecordBeforeItHappens(t *testing.T) {
	h := newHarness(t, Config{})
	token, _ := h.token("ada", access.Administer, time.Hour)
	for status, outcome := range map[int]access.Outcome{303: access.Done, 409: access.Refused, 502: access.Failed} {
		var want access.Entry
		h.duringAct = func(w http.ResponseWriter, r *http.Request) {
			want = h.lastEntry()
			access.Note(r.Context(), "run", "01J")
			w.WriteHeader(status)
		}
		h.expect(status, "POST /apply?password=hunter2 password=hunter2", bearer(token))
		require.Equal(t, []any{access.Started, "ada", "apply"}, []any{want.Outcome, want.Person.Name, want.Act})
		got := h.lastEntry()
		want.Time, want.Outcome, want.Status, want.Details = got.Time, outcome, status, map[string]string{"run": "01J"}
		require.Equal(t, want, got)
	}
	h.duringAct = func(http.ResponseWriter, *http.Request) { panic("bug") }
	require.Panics(t, func() { h.do("POST /apply", bearer(token)) })
	require.Equal(t, access.Failed, h.lastEntry().Outcome)
	require.NotContains(t, h.auditText(), "hunter2")
}

func TestWithoutTheAuditLogNothingIsDone(t *testing.T) {
	h := newHarness(t, Config{})
	token, _ := h.token("ada", access.Administer, time.Hour)
	session := h.signIn(token)
	require.NoError(t, os.Remove(h.auditPath()))
	require.NoError(t, os.Mkdir(h.auditPath(), 0o700))
	for _, line := range []string{"POST /apply", "POST /api/hook signed", "POST /signin token=" + token, "GET /readyz"} {
		h.expect(503, line, session)
	}
	require.Zero(t, h.acts.Load())
	h.expect(200, "GET /", session)
	h.expect(303, "POST /signout", session)
	h.expect(401, "GET /", session)
}

func TestAnActOutlastsItsClientButNotItsTimeLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHarness(t, Config{})
		ctx, leave := context.WithCancel(t.Context())
		h.duringAct = func(_ http.ResponseWriter, r *http.Request) {
			leave()
			<-r.Context().Done()
		}
		start := time.Now()
		h.ServeHTTP(httptest.NewRecorder(), h.request("POST /approve", h.as(access.Operate)).WithContext(ctx))
		require.Equal(t, requestTimeout, time.Since(start))
	})
}

func TestAFloodIsLimitedAndLocksNobodyOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHarness(t, Config{})
		looker, operator := h.as(access.Look), h.as(access.Operate)
		flood := func(n int, line, header string) map[int]int {
			statuses := map[int]int{}
			for range n {
				statuses[h.do(line, header).Code]++
			}
			return statuses
		}
		require.Equal(t, map[int]int{401: 30, 429: 70}, flood(100, "GET /", bearer("guess")))
		require.Equal(t, map[int]int{200: 1200, 429: 100}, flood(1300, "GET /static", ""))
		require.Equal(t, 60, strings.Count(h.auditText(), `"refused"`))
		require.NoError(t, h.audit.Flush())
		require.Equal(t, 140, h.lastEntry().Omitted)

		h.expect(403, "POST /apply", looker)
		require.Equal(t, "looker", h.lastEntry().Person.Name)
		require.Equal(t, map[int]int{200: 2999, 429: 1}, flood(3000, "GET /", looker))
		require.Equal(t, map[int]int{200: 60, 429: 1}, flood(61, "POST /approve", operator))
		<-time.After(time.Second)
		h.expect(200, "POST /approve", operator)
	})
}
