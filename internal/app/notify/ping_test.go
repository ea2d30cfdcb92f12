package notify_test

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/internal/app/notify"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/stretchr/testify/require"
)

func TestPing(t *testing.T) {
	got := make(chan string, 1)
	monitor := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		switch {
		case strings.HasSuffix(r.URL.Path, "/push/unknown"):
			http.Error(w, `{"ok":false}`, http.StatusNotFound)
		case r.URL.Path == "/unknown":
			io.WriteString(w, "OK (not found)")
		default:
			got <- strings.TrimSpace(r.Method + " " + r.RequestURI + " " + string(body))
			io.WriteString(w, "OK")
		}
	}))
	const kuma = "/kuma/api/push/token?status=up&msg=OK&ping="
	for _, tt := range [][3]string{
		{"/uuid", notify.PingStart, "POST /uuid/start a & b"},
		{"/uuid", notify.PingSuccess, "POST /uuid a & b"},
		{"/key/slug/?create=1", notify.PingFailure, "POST /key/slug/fail?create=1 a & b"},
		{kuma, notify.PingSuccess, "GET /kuma/api/push/token?msg=a+%26+b&ping=&status=up"},
		{kuma, notify.PingFailure, "GET /kuma/api/push/token?msg=a+%26+b&ping=&status=down"},
	} {
		require.NoError(t, notify.Ping(t.Context(), secret.New(monitor.URL+tt[0]), tt[1], "a & b"))
		require.Equal(t, tt[2], <-got)
	}
	require.NoError(t, notify.Ping(t.Context(), secret.New(monitor.URL+kuma), notify.PingStart, ""))
	require.Empty(t, got, "a start would count as a success")

	fails := func(url, want string) {
		err := notify.Ping(t.Context(), secret.New(url), notify.PingSuccess, "")
		require.ErrorContains(t, err, want)
		require.NotContains(t, err.Error(), "unknown")
	}
	fails(monitor.URL+"/unknown", "not found")
	fails(monitor.URL+"/api/push/unknown", "404")
	fails("unknown", "not an http")
	monitor.Close()
	fails(monitor.URL+"/unknown", "refused")
}
