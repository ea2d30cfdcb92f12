package server

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"net/url"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/app/server/access"
	"github.com/pxrun/pxrun/internal/base/loopback"
)

// Defaults of Config.
const (
	DefaultListen          = "127.0.0.1:8460"
	DefaultSessionLifetime = 12 * time.Hour
)

// Config says where the server listens and how people sign in.
type Config struct {
	// Dir holds the tokens and the audit log.
	Dir    string
	Listen string
	// PublicURL is the address that browsers use.
	PublicURL         string
	CertFile, KeyFile string
	// Proxies are the addresses or networks of reverse proxies. If there are any, no other peer is served.
	Proxies         []string
	OIDC            access.OIDC
	SessionLifetime time.Duration

	// ShowLink, if set, shows a link that signs in as LinkPerson. It is not used beyond loopback.
	ShowLink   func(link string)
	LinkPerson string
	// Warn reports problems of the running server.
	Warn func(text string)
}

// exposure is how the server can be reached.
type exposure struct {
	listen  netip.AddrPort
	public  *url.URL
	proxies []netip.Prefix
	tls     bool
}

// local reports whether the server is meant for this machine only.
func (e exposure) local() bool {
	return e.listen.Addr().IsLoopback() && len(e.proxies) == 0 && (e.public == nil || loopback.Is(e.public.Hostname()))
}

// https reports whether browsers use TLS.
func (e exposure) https() bool { return e.tls || len(e.proxies) > 0 }

// check refuses every configuration that would send credentials over a network in clear text, or let nobody in.
func (c Config) check(haveToken bool) (exposure, error) {
	listen, listenErr := parseListen(c.Listen)
	public, publicErr := parsePublicURL(c.PublicURL)
	proxies, proxiesErr := parseProxies(c.Proxies)
	e := exposure{listen, public, proxies, c.CertFile != ""}
	switch err := cmp.Or(listenErr, publicErr, proxiesErr, c.checkOIDC()); {
	case err != nil:
		return e, err
	case e.tls != (c.KeyFile != ""):
		return e, errors.New("--tls-cert and --tls-key must be given together")
	case len(proxies) > 0 && public == nil:
		return e, errors.New("--trusted-proxy needs --public-url with the proxy's https address")
	case !e.local() && !e.https():
		return e, errors.New("listening on an address other than localhost needs TLS: use --tls-cert and --tls-key, or --trusted-proxy and --public-url")
	case public != nil && (public.Scheme == "https") != e.https():
		return e, errors.New("--public-url must use https if --tls-cert or --trusted-proxy is set. Otherwise it must use http")
	case c.SessionLifetime < time.Minute:
		return e, errors.New("--session-lifetime must be at least 1m")
	case !haveToken && c.OIDC.Issuer == "" && (!e.local() || c.ShowLink == nil):
		return e, errors.New("no sign-in method is configured: use --oidc-issuer, or first run: pxrun serve token create NAME --role administer")
	}
	return e, nil
}

func (c Config) checkOIDC() error {
	switch o := c.OIDC; {
	case o.Issuer == "" && o.ClientID == "" && o.ClientSecret == "" && len(o.Rules) == 0 && len(o.Scopes) == 0:
		return nil
	case o.Issuer == "" || o.ClientID == "" || len(o.Rules) == 0 || c.PublicURL == "":
		return errors.New("sign-in by OpenID Connect needs --oidc-issuer, --oidc-client-id, --public-url and at least one --oidc-role")
	case !access.IsConfidential(o.Issuer):
		return errors.New("invalid --oidc-issuer: use an https address without a user name")
	}
	return nil
}

// parseListen resolves no names, so what is checked is what is bound.
func parseListen(text string) (netip.AddrPort, error) {
	address := text
	if port, ok := strings.CutPrefix(text, "localhost:"); ok {
		address = "127.0.0.1:" + port
	} else if strings.HasPrefix(text, ":") {
		address = "0.0.0.0" + text
	}
	listen, err := netip.ParseAddrPort(address)
	if err != nil {
		return listen, fmt.Errorf("invalid --listen %q: use an IP address and a port, such as %s, or :PORT for all addresses", text, DefaultListen)
	}
	return listen, nil
}

func parsePublicURL(text string) (*url.URL, error) {
	if text == "" {
		return nil, nil
	}
	u, err := url.Parse(strings.TrimSuffix(text, "/"))
	if err != nil || !access.IsConfidential(text) || u.Path+u.RawQuery+u.Fragment != "" {
		return nil, errors.New("invalid --public-url: use an https address without a path, such as https://pxrun.example.org")
	}
	return &url.URL{Scheme: u.Scheme, Host: u.Host}, nil
}

func parseProxies(texts []string) (proxies []netip.Prefix, _ error) {
	for _, text := range texts {
		network, err := netip.ParsePrefix(text)
		if addr, notSingle := netip.ParseAddr(text); notSingle == nil {
			network, err = addr.Prefix(addr.BitLen())
		}
		if err != nil || network.Bits() == 0 {
			return nil, fmt.Errorf("invalid --trusted-proxy %q: use the proxy's own IP address or network", text)
		}
		proxies = append(proxies, network)
	}
	return proxies, nil
}
