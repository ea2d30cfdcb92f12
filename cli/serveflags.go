package cli

import (
	"errors"
	"os"
	"strings"

	"github.com/pxrun/pxrun/internal/app/server"
	"github.com/pxrun/pxrun/internal/app/server/access"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/spf13/pflag"
)

// serveOptions are the flags of serve. None takes a secret: other users can read a command line.
type serveOptions struct {
	site    siteOptions
	network networkOptions
	server  server.Config

	noLink, noSchedules bool
	clientSecretFile    string
	webhooks            []string
	roleRules           []string
}

func (o *serveOptions) flags(f *pflag.FlagSet) {
	o.site.flags(f)
	o.network.flags(f)
	f.BoolVar(&o.noSchedules, "no-schedules", false, "do not start schedules when they are due")
	f.StringArrayVar(&o.webhooks, "webhook", nil,
		"plan a site after a signed git push; `SETTINGS` is site=NAME,runbook=NAME,secret-file=FILE; add action=apply to also apply the plan; use once per site")

	c := &o.server
	f.StringVar(&c.Listen, "listen", server.DefaultListen, "the `ADDRESS:PORT` to listen on")
	f.StringVar(&c.PublicURL, "public-url", "", "the `URL` that browsers use; needed with a proxy and for OpenID Connect")
	f.StringVar(&c.CertFile, "tls-cert", "", "PEM `FILE` with the certificate chain; pxrun reads the file again when the certificate is renewed")
	f.StringVar(&c.KeyFile, "tls-key", "", "PEM `FILE` with the certificate's private key")
	f.StringSliceVar(&c.Proxies, "trusted-proxy", nil, "accept requests only from reverse proxies at these `ADDRESSES` or networks; the proxies must provide TLS")
	f.DurationVar(&c.SessionLifetime, "session-lifetime", server.DefaultSessionLifetime, "how long a browser stays signed in")
	f.BoolVar(&o.noLink, "no-link", false, "do not print a sign-in link")

	f.StringVar(&c.OIDC.Issuer, "oidc-issuer", "", "the issuer `URL` of an OpenID Connect provider")
	f.StringVar(&c.OIDC.ClientID, "oidc-client-id", "", "the client `ID` at the provider")
	f.StringVar(&o.clientSecretFile, "oidc-client-secret-file", "", "`FILE` with the client secret; omit it for a public client")
	f.StringArrayVar(&o.roleRules, "oidc-role", nil, "a `RULE` that assigns a role: ROLE=group:NAME or ROLE=email:ADDRESS; can be repeated")
	f.StringSliceVar(&c.OIDC.Scopes, "oidc-scope", nil, "`SCOPES` to request in addition to openid, profile and email")
	f.StringVar(&c.OIDC.GroupsClaim, "oidc-groups-claim", "groups", "the `CLAIM` that lists a person's groups")
}

func (o serveOptions) config(a *app) (c server.Config, err error) {
	c = o.server
	for _, path := range o.site.files(a) {
		if _, err := os.Stat(path); err != nil {
			return c, invalid("cannot read the site: %w", err)
		}
	}
	for _, text := range o.roleRules {
		rule, err := access.ParseRoleRule(text)
		if err != nil {
			return c, invalid("--oidc-role: %w", err)
		}
		c.OIDC.Rules = append(c.OIDC.Rules, rule)
	}
	if c.OIDC.ClientSecret, err = a.readSecretFile("--oidc-client-secret-file", o.clientSecretFile); err != nil {
		return c, err
	}
	c.Dir, err = a.serverDir()
	return c, err
}

// readSecretFile returns the secret in the file that a flag names, if any, and masks it from then on.
func (a *app) readSecretFile(flag, path string) (string, error) {
	if path == "" {
		return "", nil
	}
	data, err := os.ReadFile(path)
	if err != nil { // without the path, which may be the secret given by mistake
		return "", invalid("%s: %w", flag, errors.Unwrap(err))
	}
	if info, err := os.Stat(path); err == nil && info.Mode()&0o006 != 0 {
		a.note("other users can access " + path + ": use chmod o-rw")
	}
	text := strings.TrimSpace(string(data))
	if text == "" {
		return "", invalid("%s: %s is empty", flag, path)
	}
	a.secrets.Add(secret.New(text))
	return text, nil
}
