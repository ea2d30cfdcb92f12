package server

import (
	"context"
	"net"
	"net/http/httptest"
	"os"
	"regexp"
	"runtime"
	"strconv"
	"testing"
	"time"

	"github.com/pxrun/pxrun/internal/app/server/access"
	"github.com/stretchr/testify/require"
)

func TestAnotherLocalUserCannotUseACookie(t *testing.T) {
	h := newHarness(t, Config{})
	as := func(user, line string, headers ...string) *httptest.ResponseRecorder {
		w, r := httptest.NewRecorder(), h.request(line, headers...)
		h.ServeHTTP(w, r.WithContext(context.WithValue(r.Context(), peerKey{}, func() string { return user })))
		return w
	}
	token, _ := h.token("ada", access.Administer, time.Hour)
	cookie := cookieOf(as("1000", "POST /signin token="+token))
	require.Equal(t, 200, as("1000", "GET /", cookie).Code)
	unsealed := regexp.MustCompile(`=\w+\.`).ReplaceAllString(cookie, "=")
	for _, user := range []string{"1001", ""} {
		require.Equal(t, 401, as(user, "GET /", cookie).Code)
		require.Equal(t, 401, as(user, "GET /", unsealed).Code)
	}
}

func TestTheOwnerOfASocketIsKnownWhileItIsOpen(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("needs /proc/net")
	}
	for _, address := range []string{"127.0.0.1:0", "[::1]:0"} {
		t.Run(address, func(t *testing.T) {
			listener, err := net.Listen("tcp", address)
			if err != nil && address == "[::1]:0" {
				t.Skip("needs IPv6:", err)
			}
			require.NoError(t, err)
			defer listener.Close()
			client, err := net.Dial("tcp", listener.Addr().String())
			require.NoError(t, err)
			require.Equal(t, strconv.Itoa(os.Getuid()), socketOwner(client.LocalAddr(), listener.Addr()))
			require.NoError(t, client.Close())
			require.Empty(t, socketOwner(client.LocalAddr(), listener.Addr()))
		})
	}
}
