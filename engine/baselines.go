package engine

import (
	"context"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// baseline is a command that updates pxrun's own record of an object, so that a later edit of the object's task is noticed.
type baseline struct {
	host  string
	write transport.Command
}

// KeepBaseline implements module.Memory.
func (t *target) KeepBaseline(name, host string, write transport.Command) {
	t.b.baselines.Store(name, baseline{host, write})
}

// writeBaselines runs the commands that the plans of the tasks have left. A run without changes holds no lease, so each
// command must check for itself that it overwrites nothing newer.
func (r *run) writeBaselines(ctx context.Context) {
	for _, value := range r.b.baselines.Range {
		if r.stopped() != nil {
			break
		}
		b, _ := value.(baseline)
		if _, err := r.runIfConnected(ctx, b.host, b.write); err != nil {
			r.e.tell(ctx, "", "", event.Warning{Text: "cannot record the arguments of existing objects (the next apply tries again): " + err.Error()})
			break
		}
	}
	r.b.baselines.Clear()
}
