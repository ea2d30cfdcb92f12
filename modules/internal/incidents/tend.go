package incidents

import (
	"context"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/incident"
)

// Tend starts the guests that should run. newEnds says that a container has ended unexplained since the last call.
// It returns the containers whose end is an incident (see incident.Run), and whether the cluster must be read again.
type Tend func(ctx context.Context, t module.Target, now incident.Reading, newEnds bool) (endedAgain map[string]time.Time, acted bool, err error)

// Tending makes the watch call tend whenever it has found no incident, and the update is about to go on or to end.
func (w *Watch) Tending(tend Tend) *Watch {
	w.tend = tend
	return w
}

// briefTending is how long the care for the guests may take before the reading is outdated.
const briefTending = 3 * time.Second

// settleAndTend is settle, followed by the care for the guests. After an incident, the end of the run takes care of them,
// so that no rollback has to wait.
func (w *Watch) settleAndTend(ctx context.Context, t module.Target) error {
	if err := w.settle(ctx, t); err != nil || w.tend == nil {
		return err
	}
	ends, began := w.reading.UnexplainedEnds(w.record.Baseline), t.WallTime()
	endedAgain, acted, err := w.tend(ctx, t, w.reading, ends > w.ends)
	if err != nil { // The end of a soak cancels its poll, and the next call begins again.
		return err
	}
	w.ends = ends
	if acted {
		w.endedAgain = endedAgain
	} else if t.WallTime().Sub(began) < briefTending {
		return nil
	}
	if err := w.look(ctx, t); err != nil {
		return err
	}
	return w.settle(ctx, t)
}
