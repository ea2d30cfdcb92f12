package moves

import (
	"context"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/gueststart"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// Starter is the part of module.Target that the start of a guest needs.
type Starter interface {
	Conn(ctx context.Context, host string) (transport.Conn, error)
	Detach(ctx context.Context, host string, j module.Job) (transport.Result, error)
	WaitFor(ctx context.Context, c module.Condition) error
	Record(host string, r module.Record)
}

// RecordFailedStart reports a guest that should run on a node and does not, so that it is notified before the run ends.
func RecordFailedStart(t Starter, node string, g guest.Guest, cause error) {
	t.Record(node, gueststart.Report{Guest: g.String(), Node: node, Cause: FirstLine(cause)})
}

// RecordRecovery ends the outage that RecordFailedStart has reported. Without such an outage it has no effect.
func RecordRecovery(t Starter, node string, g guest.Guest) {
	t.Record(node, gueststart.Report{Guest: g.String(), Node: node})
}

// RecordStart records the outcome of a guest's start, and returns err. An interrupted start has no known outcome.
func RecordStart(ctx context.Context, t Starter, g guest.Guest, err error) error {
	switch {
	case err == nil:
		RecordRecovery(t, g.Node, g)
	case ctx.Err() == nil:
		RecordFailedStart(t, g.Node, g, err)
	}
	return err
}
