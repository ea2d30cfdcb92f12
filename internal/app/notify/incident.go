package notify

import (
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/app/outbox"
	"github.com/pxrun/pxrun/internal/base/humanize"
)

// alertDelay is how long the message of an incident waits for the end of the run, whose message says more.
const alertDelay = 15 * time.Second

// alerted gives the alternatives for an incident that the run has just found. The run may end as failed or as refused.
func (t *tracker) alerted(a module.Alert) (all []Message) {
	if len(a.Names) == 0 {
		return nil
	}
	what := "has an incident: "
	first := "No more nodes will be upgraded. The run will finish or revert the work in progress, and then report its result."
	moments := []string{string(event.Failed), string(event.Refused)}
	if a.MayPass {
		what = "is on hold: "
		first = "No more nodes will be upgraded while this fault lasts. If the fault clears soon, the run continues. Otherwise the run stops."
		moments = []string{event.MomentAttention}
	}
	for _, moment := range moments {
		m := t.message(moment, what+humanize.Few(a.Names, 3), slices.Concat([]string{first}, capped(a.Saw))...)
		m.ID = t.id + "/incident/" + moments[0] + "/" + a.Names[0]
		all = append(all, m)
	}
	return all
}

// postUnlessEnded sends a message after alertDelay. If the run ends first, it leaves out the targets whose last message
// names the incident.
func (s *Sink) postUnlessEnded(a module.Alert, alternatives []Message) {
	items := s.o.Outbox.route(alternatives)
	select {
	case <-time.After(alertDelay):
	case <-s.closed:
		for _, end := range s.o.Outbox.route(s.end) {
			items = slices.DeleteFunc(items, func(i outbox.Item) bool { return i.To == end.To && strings.Contains(end.Body, a.Names[0]) })
		}
	}
	if len(items) > 0 {
		s.o.Outbox.Post(items...)
		s.flush()
	}
}
