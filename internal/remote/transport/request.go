package transport

import (
	"context"
	"crypto/sha256"
	"fmt"
	"net"
	"net/url"
	"slices"

	"github.com/pxrun/pxrun/internal/base/secret"
)

// Request is a request to the HTTP API of a host.
type Request struct {
	// Path is not escaped.
	Method, Path string
	Params       url.Values
	// Secrets are parameters that must not be shown or passed as arguments.
	Secrets map[string][]secret.String
	// SecretAnswer keeps the answer from Command.Output.
	SecretAnswer bool
	// Slow says that the answer may take longer than pveproxy waits.
	Slow bool
}

// Reveal returns all parameters, with the secrets in clear.
func (r *Request) Reveal() url.Values {
	all := make(url.Values, len(r.Params)+len(r.Secrets))
	for name, values := range r.Params {
		all[name] = slices.Clip(values)
	}
	for name, values := range r.Secrets {
		for _, value := range values {
			all.Add(name, value.Reveal())
		}
	}
	return all
}

// digest tells requests apart without holding their secrets. It is empty for nil.
func (r *Request) digest() string {
	if r == nil {
		return ""
	}
	sum := sha256.Sum256(fmt.Appendf(nil, "%q %q %t %s", r.Method, r.Path, r.SecretAnswer, r.Reveal().Encode()))
	return string(sum[:])
}

// Tunneler is a Conn that can reach TCP ports of its host.
type Tunneler interface {
	// Tunnel connects to a port of the host's 127.0.0.1. The error is an *UnreachableError if the host itself cannot be
	// reached. Closing the tunnel ends its reads and writes at once.
	Tunnel(ctx context.Context, port int) (net.Conn, error)
}
