package server

import (
	"io"
	"net/http"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/internal/app/server/access"
	"github.com/stretchr/testify/require"
)

// secondsUntilEnd is how long a stream lasts, in simulated time.
func secondsUntilEnd(t *testing.T, stream io.Reader) float64 {
	t.Helper()
	start := time.Now()
	_, err := io.Copy(io.Discard, stream)
	require.NoError(t, err)
	return time.Since(start).Seconds()
}

func TestSessionsAndStreamsEndWithTheirCredential(t *testing.T) {
	for _, cause := range []string{"revocation", "expiry", "sign-out", "session lifetime"} {
		t.Run(cause, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				const end = 5 * time.Minute
				h := newHarness(t, Config{})
				token, revoke := h.token("ada", access.Look, time.Hour)
				switch cause {
				case "revocation":
					time.AfterFunc(end, revoke)
				case "expiry":
					token, _ = h.token("ada", access.Look, end)
				case "session lifetime":
					h.config.SessionLifetime = end
				}
				session := h.signIn(token)
				client, _ := h.serve()
				stream := h.open(client, 200, "GET /events", session)
				if cause == "sign-out" {
					time.AfterFunc(end, func() { h.do("POST /signout", session) })
				}
				require.InDelta(t, end.Seconds(), secondsUntilEnd(t, stream), 2)
				h.expect(401, "GET /", session)
			})
		})
	}
}

func TestTwoHundredBrowsersOfOnePersonFitTheLimits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHarness(t, Config{})
		token, _ := h.token("ada", access.Look, time.Hour)
		client, _ := h.serve()
		for range 200 {
			h.open(client, 401, "GET /").Close()
			for range 3 {
				h.expect(200, "GET /static")
			}
			h.open(client, 200, "GET /events", h.signIn(token))
		}
		var last io.Closer
		for range 300 {
			last = h.open(client, 200, "GET /events", bearer(token))
		}
		h.open(client, 429, "GET /events", bearer(token))
		h.open(client, 200, "GET /events", h.as(access.Look))
		last.Close()
		synctest.Sleep(time.Second) // The client first tries to drain the body.
		h.open(client, 200, "GET /events", bearer(token))
	})
}

func TestSlowAndLargeRequestsAreCutOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHarness(t, Config{})
		admin := h.as(access.Administer)
		h.expect(413, "POST /apply "+strings.Repeat("x", maxBodyBytes+1), admin)
		h.expect(413, "POST /api/hook 12345678901")
		h.limits.connections.each = 1
		client, _ := h.serve()
		send := func(text string) io.Reader {
			synctest.Wait()
			conn, err := client.DialContext(t.Context(), "", "")
			require.NoError(t, err)
			go io.WriteString(conn, text)
			return conn
		}
		head := " HTTP/1.1\r\nHost: localhost\r\n" + admin + "\r\n"
		slow := send("GET /" + head)
		require.Zero(t, secondsUntilEnd(t, send("")), "one connection too many")
		require.InDelta(t, 10, secondsUntilEnd(t, slow), 1)
		require.InDelta(t, 30, secondsUntilEnd(t, send("POST /apply"+head+"Content-Length: 9\r\n\r\nhalf")), 1)
		require.Zero(t, h.acts.Load())

		asleep := send("GET /download" + head + "\r\n")
		<-time.After(writeTimeout + time.Second)
		_, err := asleep.Read(make([]byte, 1))
		require.ErrorIs(t, err, io.EOF)

		answer, _ := io.ReadAll(send("GET /" + head + "X: " + strings.Repeat("x", 2*maxHeaderBytes)))
		require.Contains(t, string(answer), "431")
	})
}

func TestShutdownEndsStreamsAndFinishesActs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHarness(t, Config{})
		admin := h.as(access.Administer)
		h.duringAct = func(http.ResponseWriter, *http.Request) { <-time.After(10 * time.Second) }
		client, stop := h.serve()
		stream, download := h.open(client, 200, "GET /events", admin), h.open(client, 200, "GET /download", admin)
		stopped := make(chan error)
		time.AfterFunc(time.Second, func() { stopped <- stop() })
		h.open(client, 200, "POST /apply", admin)
		h.expect(503, "GET /readyz")
		require.Zero(t, secondsUntilEnd(t, stream))
		_, err := io.Copy(io.Discard, download)
		require.ErrorIs(t, err, io.ErrUnexpectedEOF)
		require.NoError(t, <-stopped)
		require.Equal(t, access.Done, h.lastEntry().Outcome)
		require.Empty(t, h.warnings)
	})
}

func TestRateLimitsUseBoundedMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := rateLimit{perSecond: 1, burst: 1}
		for i := range maxRateKeys + 10 {
			require.Equal(t, i <= maxRateKeys, l.allow(strconv.Itoa(i)))
		}
		<-time.After(2 * time.Minute)
		require.True(t, l.allow("new"))
		require.Len(t, l.buckets, 1)
	})
}
