package server

import (
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/loopback"
)

// contentPolicy allows nothing inline and nothing from other servers.
const contentPolicy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; " +
	"form-action 'self'; base-uri 'none'; frame-ancestors 'none'"

func (s *Server) setHeaders(h http.Header) {
	h.Set("Content-Security-Policy", contentPolicy)
	h.Set("Cross-Origin-Opener-Policy", "same-origin")
	h.Set("Cross-Origin-Resource-Policy", "same-origin")
	h.Set("Referrer-Policy", "same-origin") // with no-referrer, forms would send "Origin: null"
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("X-Frame-Options", "DENY")
	h.Set("Cache-Control", "no-store")
	// HSTS covers every port of a name. On a shared name it would lock people out of a self-signed Proxmox VE interface.
	if e := s.exposure; !e.local() && e.public != nil && e.public.Port() == "" {
		h.Set("Strict-Transport-Security", "max-age=31536000")
	}
}

// checkDestination refuses requests that have gone around the proxy or through an undeclared one, and those for a
// foreign name, which is how a web page would reach loopback by DNS rebinding.
func (s *Server) checkDestination(r *http.Request) *refusal {
	proxied := len(s.exposure.proxies) > 0
	switch {
	case proxied && !s.isProxy(parseAddress(r.RemoteAddr)):
		return &refusal{http.StatusForbidden, "This server accepts requests only through its proxy."}
	case proxied && r.Header.Get("X-Forwarded-Proto") != "https":
		return &refusal{http.StatusForbidden, "Use https. The proxy must send the header X-Forwarded-Proto: https."}
	case s.exposure.local() && r.Header.Get("X-Forwarded-For")+r.Header.Get("Forwarded") != "":
		return &refusal{http.StatusForbidden, "A proxy must be declared with --trusted-proxy and --public-url."}
	case !s.isOwnName(requestHost(r).Hostname()):
		return &refusal{http.StatusMisdirectedRequest, "The Host header does not match this server."}
	}
	return nil
}

// isOwnName ignores ports, which an SSH tunnel changes.
func (s *Server) isOwnName(host string) bool {
	return s.exposure.public != nil && strings.EqualFold(host, s.exposure.public.Hostname()) ||
		s.exposure.local() && loopback.Is(host) ||
		s.certificate != nil && s.certificate.current().Leaf.VerifyHostname(host) == nil
}

func requestHost(r *http.Request) *url.URL { return &url.URL{Host: r.Host} }

// isCrossSite reports whether another origin does more than link to a page.
func (s *Server) isCrossSite(r *http.Request) bool {
	site := r.Header.Get("Sec-Fetch-Site")
	embedded := (site == "cross-site" || site == "same-site") && r.Header.Get("Sec-Fetch-Dest") != "document"
	return embedded || s.crossOrigin.Check(r) != nil
}

// clientAddress is the last hop that is not a declared proxy. The client may have made up any before it.
func (s *Server) clientAddress(r *http.Request) netip.Addr {
	client := parseAddress(r.RemoteAddr)
	for _, text := range slices.Backward(strings.Split(strings.Join(r.Header.Values("X-Forwarded-For"), ","), ",")) {
		hop := parseAddress(strings.TrimSpace(text))
		if !s.isProxy(client) || !hop.IsValid() {
			break
		}
		client = hop
	}
	return client
}

func (s *Server) isProxy(addr netip.Addr) bool {
	return slices.ContainsFunc(s.exposure.proxies, func(network netip.Prefix) bool { return network.Contains(addr) })
}

// parseAddress reads an address with or without a port. Anything else gives the invalid address.
func parseAddress(text string) netip.Addr {
	addr, _ := netip.ParseAddr(text)
	if withPort, err := netip.ParseAddrPort(text); err == nil {
		addr = withPort.Addr()
	}
	return addr.Unmap().WithZone("")
}
