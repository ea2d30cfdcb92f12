package notify

import (
	"fmt"
	"slices"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/app/outbox"
	"github.com/pxrun/pxrun/internal/app/summary"
	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/lists"
)

// outageDelay gives the run time to start a failed guest elsewhere, and lets guests that fail together share a message.
const outageDelay = 20 * time.Second

// unplanned returns the guests that are down for another reason than a planned shutdown.
func (t *tracker) unplanned() summary.Outages {
	down, _ := t.soFar.summary.NotRunning()
	return down.Unplanned()
}

// outageChanges compares the unplanned outages with those that were notified.
func (t *tracker) outageChanges() (failed, recovered summary.Outages) {
	down, mentioned := t.soFar.summary.NotRunning()
	return without(down.Unplanned(), t.notifiedDown), without(t.notifiedDown, slices.Concat(down, mentioned))
}

func without(all, others summary.Outages) summary.Outages {
	return lists.Filter(all, func(o summary.Outage) bool {
		return !slices.ContainsFunc(others, func(other summary.Outage) bool { return other.ID == o.ID })
	})
}

// takeOutageNews returns the alternatives of the message about the outageChanges, which then count as notified.
func (t *tracker) takeOutageNews() (all []Message) {
	failed, recovered := t.outageChanges()
	if len(failed)+len(recovered) == 0 {
		return nil
	}
	down := t.unplanned()
	t.notifiedDown = down
	t.outageMessages++
	var lines []string
	effect := down.Headline()
	if len(down) > 0 {
		lines = []string{down.Text() + ".", "Cause: " + down[0].Error}
		if slices.ContainsFunc(down, func(o summary.Outage) bool { return o.Error != down[0].Error }) {
			lines = append(lines[:1], capped(lists.Map(down, func(o summary.Outage) string { return "Cause for " + o.Guest + ": " + o.Error }))...)
		}
	}
	if len(recovered) > 0 {
		names := humanize.Few(lists.Map(recovered, func(o summary.Outage) string { return o.Guest }), maxItems)
		lines = append(lines, "Running again: "+names+".")
		if len(down) == 0 {
			effect = names + " running again"
		}
	}
	lines = append(lines, "To follow the run: pxrun runs follow "+t.id+t.SharedFlags)
	for _, moment := range []string{string(event.Failed), event.MomentAttention} {
		m := t.compose(moment, effect+": "+t.name(), lines)
		m.ID = fmt.Sprintf("%s/outage/%d/%d", t.id, t.attempts, t.outageMessages)
		all = append(all, m)
	}
	return all
}

// watchOutages schedules a message if an unplanned outage has begun or ended. The caller holds s.mu.
func (s *Sink) watchOutages() {
	if s.outageDue {
		return
	}
	if failed, recovered := s.run.outageChanges(); len(failed)+len(recovered) > 0 {
		s.outageDue = true
		s.sending.Go(s.postOutages)
	}
}

// postOutages sends the message after outageDelay. If the run ends first, it leaves out the targets of the last message.
func (s *Sink) postOutages() {
	var last []outbox.Item
	select {
	case <-time.After(outageDelay):
	case <-s.closed:
		if s.end == nil && s.failed { // another controller has taken the run over
			return
		}
		last = s.o.Outbox.route(s.end)
	}
	s.mu.Lock()
	s.outageDue = false
	news := s.run.takeOutageNews()
	s.mu.Unlock()
	items := slices.DeleteFunc(s.o.Outbox.route(news), func(i outbox.Item) bool {
		return slices.ContainsFunc(last, func(end outbox.Item) bool { return end.To == i.To })
	})
	if len(items) > 0 {
		s.o.Outbox.Post(items...)
		s.flush()
	}
}
