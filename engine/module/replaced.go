package module

import (
	"context"

	"github.com/pxrun/pxrun/internal/remote/transport"
)

// Replacer is an optional interface of a Target, for replacing a host's machine. The new machine has another SSH host key, so a
// module reads that key, has a person confirm it, and then trusts it.
type Replacer interface {
	// HostKey asks the host for its key, and does not log in. The result's field Known lists the keys trusted so far, and
	// is set even if the host does not answer.
	HostKey(ctx context.Context, host string) (transport.HostKey, error)
	// TrustHostKey makes key the only one that is trusted for the host, and drops the run's connection to it.
	TrustHostKey(ctx context.Context, host string, key transport.HostKey) error
	// Confirm asks a person, and returns nil for yes. The approval of the plan, even with --auto-approve, is not an answer.
	// A rehearsal assumes yes.
	Confirm(ctx context.Context, host, question string) error
}

// EverythingOn returns a wildcard for Change.Undoes that matches all pending undos of a host. A replacement uses it, because
// the temporary changes of the old machine have disappeared with it.
func EverythingOn(host string) string { return host + "/*" }
