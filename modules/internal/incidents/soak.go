package incidents

import (
	"context"
	"slices"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/rollbacks"
	"github.com/pxrun/pxrun/internal/plan/sitegate"
	"github.com/pxrun/pxrun/internal/pve/incident"
)

// announceAfter is how long a doubt lasts before it is notified.
const announceAfter = 30 * time.Second

// Poll implements module.Watch. It skips its check while another call is checking.
func (w *Watch) Poll(ctx context.Context, t module.Target) error {
	select {
	case w.busy <- struct{}{}:
	default:
		return nil
	}
	w.polling = true
	defer func() {
		w.polling = false
		<-w.busy
	}()
	if err := w.look(ctx, t); err != nil {
		return err
	}
	if len(w.halfDone(t)) > 0 { // such a node explains doubts, as in BeforeHost
		return w.conclude(ctx, t, nil)
	}
	// A container need not be down for the rest of the soak. In a rollback, a gate's guest may end on a node that still has the update.
	if w.reading.UnexplainedEnds(w.record.Baseline) > w.ends || t.Upgrade().RollsBack() && len(sitegate.Tags(t)) > 0 {
		return w.settleAndTend(ctx, t)
	}
	return w.settle(ctx, t)
}

// announceIncidents alerts the run to each open incident once.
func (w *Watch) announceIncidents(t module.Target) {
	news := newAmong(w.record.Open, w.announced)
	w.announced = append(w.announced, news...)
	recordAlert(t, news, false)
}

// announceDoubts alerts the run to each unusual doubt once. Outside a soak, a node's own task reports its silence.
func (w *Watch) announceDoubts(t module.Target) {
	if rollbacks.Tolerates(t).DistantTrouble {
		return
	}
	news := lists.Filter(newAmong(w.doubts, w.announcedDoubts), func(i incident.Incident) bool {
		return !i.Routine() && (w.polling || !w.silentAtWork(t, i))
	})
	w.announcedDoubts = append(w.announcedDoubts, news...)
	recordAlert(t, news, true)
}

func newAmong(all, known []incident.Incident) []incident.Incident {
	return lists.Filter(all, func(i incident.Incident) bool { return !slices.ContainsFunc(known, i.Repeats) })
}

func recordAlert(t module.Target, all []incident.Incident, mayPass bool) {
	if len(all) == 0 {
		return
	}
	problems := lists.Map(all, func(i incident.Incident) string { return i.Problem().Name() })
	t.Record("", module.Alert{Names: problems, Saw: lists.Map(all, incident.Incident.Event), MayPass: mayPass})
}
