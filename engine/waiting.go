package engine

import (
	"context"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/event"
)

// A wait reports a new reading at most every newReadingEvery, and repeats one every sameReadingEvery.
const (
	newReadingEvery  = 2 * time.Second
	sameReadingEvery = 15 * time.Second
)

// reportWait emits what a wait has just seen, if that is due after its last report.
func (t *target) reportWait(ctx context.Context, last *event.Waiting, saw error, waited time.Duration) {
	reading, since := strings.TrimPrefix(saw.Error(), "waiting: "), waited-last.Duration
	if t.n.task.Sensitive || since < newReadingEvery || reading == last.Saw && since < sameReadingEvery {
		return
	}
	last.Saw, last.Duration = reading, waited
	t.e.tell(ctx, t.n.task.Path, t.Host().Name, *last)
}

// soak waits after a host's turn. It ends early if no further host will be started.
func (r *run) soak(ctx context.Context, host string, d time.Duration) {
	began := r.e.cfg.Clock.Now()
	r.e.tell(ctx, "", host, event.Waiting{For: event.SoakOver, Saw: "soaking", Limit: d})
	waiting, stop := r.untilStopped(ctx)
	defer stop()
	_ = r.e.cfg.Clock.Sleep(waiting, d)
	r.e.tell(ctx, "", host, event.Waited{For: event.SoakOver, Duration: r.e.cfg.Clock.Now().Sub(began)})
}
