package server

import (
	"cmp"
	"testing"
	"time"

	"github.com/pxrun/pxrun/internal/app/server/access"
	"github.com/stretchr/testify/require"
)

func TestUnsafeConfigurationsDoNotStart(t *testing.T) {
	const public = "https://pxrun.test"
	proxy := []string{"127.0.0.1"}
	oidc := func(issuer string, rules int) access.OIDC {
		return access.OIDC{Issuer: issuer, ClientID: "pxrun", Rules: make([]access.RoleRule, rules)}
	}
	for _, c := range []struct {
		Config
		token   bool
		problem string
	}{
		{Config{}, false, ""},
		{Config{Listen: "localhost:1"}, false, ""},
		{Config{Listen: "[::1]:1", PublicURL: "http://mine.localhost:1/"}, false, ""},
		{Config{Listen: ":1", CertFile: "c", KeyFile: "k"}, true, ""},
		{Config{PublicURL: public, Proxies: proxy, OIDC: oidc("https://id.test", 1)}, false, ""},
		{Config{Listen: ":1"}, true, "needs TLS"},
		{Config{Listen: "[::]:1", PublicURL: "http://localhost:1"}, true, "needs TLS"},
		{Config{PublicURL: public}, true, "needs TLS"},
		{Config{Listen: "pxrun.test:1"}, true, "invalid --listen"},
		{Config{Listen: ":1", CertFile: "c", KeyFile: "k"}, false, "no sign-in"},
		{Config{PublicURL: public, Proxies: proxy}, false, "no sign-in"},
		{Config{KeyFile: "k"}, true, "together"},
		{Config{Proxies: proxy}, true, "needs --public-url"},
		{Config{PublicURL: "http://localhost", Proxies: proxy}, true, "must use https"},
		{Config{PublicURL: "http://pxrun.test", Proxies: proxy}, true, "invalid --public-url"},
		{Config{PublicURL: public + "/pxrun", Proxies: proxy}, true, "without a path"},
		{Config{PublicURL: public, Proxies: []string{"0.0.0.0/0"}}, true, "invalid --trusted-proxy"},
		{Config{PublicURL: public, Proxies: proxy, OIDC: oidc("https://id.test", 0)}, true, "--oidc-role"},
		{Config{PublicURL: public, Proxies: proxy, OIDC: oidc("http://id.test", 1)}, true, "invalid --oidc-issuer"},
	} {
		c.Listen, c.SessionLifetime, c.ShowLink = cmp.Or(c.Listen, DefaultListen), time.Hour, func(string) {}
		if _, err := c.check(c.token); c.problem == "" {
			require.NoError(t, err, "%+v", c)
		} else {
			require.ErrorContains(t, err, c.problem, "%+v", c)
		}
	}
}
