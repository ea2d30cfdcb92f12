package module

import (
	"context"

	"github.com/pxrun/pxrun/internal/remote/transport"
)

// Replacer is a Target for a host whose machine is replaced by another one.
type Replacer interface {
	// HostKey asks the host for its key, and does not log in. Known is set even if the host does not answer.
	HostKey(ctx context.Context, host string) (transport.HostKey, error)
	// TrustHostKey makes key the only one that is trusted for the host, and drops the run's connection to it.
	TrustHostKey(ctx context.Context, host string, key transport.HostKey) error
	// Confirm returns nil only when a person has answered this very question with yes, or in a rehearsal. It has no time limit.
	Confirm(ctx context.Context, host, question string) error
}

// EverythingOn stands in Change.Undoes for all temporary changes whose IDs begin with a host.
func EverythingOn(host string) string { return host + "/*" }
