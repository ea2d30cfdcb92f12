package server

import (
	"net/url"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/internal/app/server/access"
	"github.com/stretchr/testify/require"
)

func TestWrongOldAndRevokedTokensAreRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHarness(t, Config{})
		good, _ := h.token("ada", access.Administer, 2*time.Hour)
		old, _ := h.token("bob", access.Administer, time.Hour)
		revoked, revoke := h.token("eve", access.Administer, 2*time.Hour)
		session := h.signIn(good)
		revoke()
		<-time.After(time.Hour)
		for token, reason := range map[string]string{
			old: "expired", revoked: "revoked", old + "x": "wrong", good[:len(good)-1]: "wrong", "": "wrong", "pxrt_../audit_x": "wrong",
		} {
			require.Contains(t, h.expect(401, "POST /apply", bearer(token), session).Body.String(), reason)
			require.Contains(t, h.lastEntry().Reason, reason)
			require.Empty(t, cookieOf(h.expect(401, "POST /signin token="+token)))
		}
		for _, line := range []string{"GET /?token=", "GET /signin?token=", "POST /signin?token="} {
			h.expect(401, line+good)
		}
		h.expect(401, "GET /"+good, bearer(old))
		require.Zero(t, h.acts.Load())
		for _, secret := range []string{good, old, revoked, session} {
			require.NotContains(t, h.auditText(), secret[len(secret)-20:len(secret)-1])
		}
	})
}

func TestASignInLinkWorksOnce(t *testing.T) {
	h := newHarness(t, Config{})
	client, _ := h.serve()
	h.open(client, 401, "GET /")
	link := strings.TrimPrefix(<-h.links, h.base)
	h.expect(403, "GET "+link, "Sec-Purpose: prefetch")
	h.expect(401, "GET /signin?token=")
	session := cookieOf(h.expect(303, "GET "+link))
	require.Equal(t, "owner administer", h.expect(200, "GET /", session).Body.String())
	h.expect(401, "GET "+link)
	h.expect(303, "GET "+strings.TrimPrefix(<-h.links, h.base), session)
	h.expect(401, "GET /", session)
}

func TestSignInReturnsOnlyToThisServer(t *testing.T) {
	h := newHarness(t, Config{})
	token, _ := h.token("ada", access.Look, time.Hour)
	require.Contains(t, h.expect(401, "GET /runs?page=2").Body.String(), "Next:/runs?page=2 ")
	for next, want := range map[string]string{
		"/runs?page=2": "/runs?page=2", "": "/", "https://other.test": "/", "//other.test": "/", `/\other.test`: "/", "/\t/other.test": "/",
	} {
		require.Equal(t, want, h.expect(303, "POST /signin token="+token+"&next="+url.QueryEscape(next)).Header().Get("Location"))
	}
}
