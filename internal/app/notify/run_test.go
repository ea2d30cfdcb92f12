package notify_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/app/notify"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/plan/nodestate"
	"github.com/pxrun/pxrun/internal/plan/reasons"
	"github.com/stretchr/testify/require"
)

func attempt(bodies ...event.Body) []event.Event {
	events := []event.Event{{Run: "01RUN", Body: event.RunStarted{Runbook: "weekly", Cluster: "prod"}}}
	for _, b := range bodies {
		events = append(events, event.Event{Run: "01RUN", Host: "pve2", Body: b})
	}
	return events
}

// hear plays a run to targets that are named by their moments: "failed+leftover".
func hear(t *testing.T, run notify.Run, events []event.Event, targets ...string) []string {
	t.Helper()
	b := &box{}
	var to []notify.Target
	for _, on := range targets {
		to = append(to, notify.Target{URL: secret.New(on), On: strings.Split(on, "+")})
	}
	o := notify.Options{Outbox: b.outbox(to...), Run: run}
	if len(run.Past) > 0 { // an earlier process has delivered its messages
		play(t, notify.Options{Outbox: o.Outbox, Run: notify.Run{Schedule: run.Schedule}}, run.Past)
		b.sent = nil
	}
	play(t, o, events)
	return slices.Sorted(slices.Values(b.sent))
}

func play(t *testing.T, o notify.Options, events []event.Event) {
	t.Helper()
	s := notify.New(o)
	for _, e := range events {
		require.NoError(t, s.Handle(t.Context(), e))
	}
	require.NoError(t, s.Close())
}

func TestWhoHearsOfARun(t *testing.T) {
	night := notify.Run{Schedule: "night"}
	after := func(past ...event.Body) notify.Run { return notify.Run{Schedule: "night", Past: attempt(past...)} }
	end := func(s event.Status) event.Body { return event.RunDone{Status: s} }
	change, lists := event.ChangeStarted{}, event.ChangeStarted{Change: module.Change{CacheOnly: true}}
	due, kept := module.RebootCheck{Reasons: []string{"a new kernel"}}, module.KeptFile{Path: "/etc/a", New: "/etc/a.new"}
	differ := module.VersionCheck{Differ: map[string]string{"a": "1 on pve1; 2 on pve2"}}
	final := module.VersionCheck{Final: true, Differ: differ.Differ}
	for name, c := range map[string]struct {
		run        notify.Run
		events     []event.Event
		more, want string
	}{
		"empty plan":             {night, attempt(end(event.OK)), "", "ok"},
		"only package lists":     {night, attempt(lists, end(event.Changed)), "", "ok"},
		"good night":             {night, attempt(due, change, change, module.RebootCheck{}, end(event.Changed)), "", "changed started"},
		"taken over":             {after(change), attempt(change, end(event.Changed)), "", "changed"},
		"kept before a takeover": {after(change, kept), attempt(end(event.OK)), "", "changed failed"},
		"resumed after failing":  {after(change, end(event.Failed)), attempt(end(event.OK)), "", "changed recovered"},
		"reboot due":             {night, attempt(due, end(event.OK)), "", "failed ok"},
		"attention is routed":    {night, attempt(due, end(event.OK)), "attention", "attention ok"},
		"versions have diverged": {after(module.VersionCheck{}), attempt(differ, final, end(event.OK)), "", "failed ok"},
		"they differed before":   {night, attempt(differ, final, end(event.OK)), "", "ok"},
		"node left out":          {night, attempt(end(event.Deferred)), "attention", "attention failed"},
		"deferred is routed":     {night, attempt(end(event.Deferred)), "deferred", "deferred"},
		"cancelled night":        {night, attempt(end(event.Cancelled)), "", "failed"},
		"cancelled by a person":  {notify.Run{}, attempt(end(event.Cancelled)), "", "started"},
		"a person sees chores":   {notify.Run{}, attempt(due, kept, end(event.Changed)), "", "changed started"},
	} {
		t.Run(name, func(t *testing.T) {
			var heard []string
			for _, m := range hear(t, c.run, c.events, strings.Fields("started ok changed recovered failed "+c.more)...) {
				heard = append(heard, strings.Fields(m)[0])
			}
			require.Equal(t, c.want, strings.Join(heard, " "))
		})
	}
}

func TestACauseOfSeveralTasksIsListedOnce(t *testing.T) {
	var done event.RunDone
	done.Status = event.Refused
	for i, text := range []string{"pve3: no route", "any words", "pve3: no route", "disk full"} {
		hosts := []event.HostSummary{{Host: "pve3", Status: event.Refused, Error: text}}
		if i == 1 {
			hosts[0].Code = reasons.NotPlanned
		}
		done.Summary.Steps = append(done.Summary.Steps, event.StepSummary{Step: "abcd"[i : i+1], Hosts: hosts})
	}
	heard := hear(t, notify.Run{}, attempt(done), "refused")
	require.Len(t, heard, 1)
	require.Contains(t, heard[0], " / Cause: the task a on pve3: no route / Cause: the task d on pve3: disk full / Fix")
}

func TestAMessageAdvisesNoReleaseOfAHalfInstalledNode(t *testing.T) {
	done := event.RunDone{Status: event.Failed, Summary: event.Summary{
		Left:  []module.Undo{{Host: "pve2", State: "pve2 is in maintenance"}},
		Nodes: nodestate.Nodes{{Name: "pve2", State: nodestate.HalfInstalled, OutOfService: true, Run: "01RUN"}},
	}}
	heard := hear(t, notify.Run{}, attempt(event.ChangeStarted{}, done), "failed")
	require.Len(t, heard, 1)
	require.Contains(t, heard[0], "Nodes: pve2: half installed, out of service.")
	require.NotContains(t, heard[0], "pxrun release")
}

func TestAFailureIsOneMessageThatSaysWhatToDo(t *testing.T) {
	run := notify.Run{Schedule: "night", By: "schedule night (pxrun@ops)", Flags: " -i /site --state-dir /s", SharedFlags: " -i /site"}
	done := event.RunDone{Status: event.Failed, Summary: event.Summary{
		Steps: []event.StepSummary{{Step: "weekly/evacuate", Hosts: []event.HostSummary{{Host: "pve2", Done: []string{"x"}, Error: "no room\nmore"}}}},
		Left:  []module.Undo{{Host: "pve1", Summary: "disable maintenance mode on pve2", State: "pve2 is in maintenance"}},
	}}
	require.Equal(t, []string{"failed+leftover | pxrun: weekly on prod failed at pve2: pve2 is in maintenance; fix the cause, then resume | " + strings.Join([]string{
		"The run failed at pve2.",
		"Cause: the task evacuate on pve2: no room",
		"Hosts: pve2: not finished.",
		"Left on pve1: pve2 is in maintenance.",
		"Fix the cause, then resume: pxrun resume 01RUN -i /site",
		"To revert the temporary changes instead: pxrun release 01RUN -i /site",
		"Started by schedule night (pxrun@ops). Details on that machine: pxrun runs show 01RUN -i /site --state-dir /s",
	}, " / ")}, hear(t, run, attempt(event.ChangeStarted{}, done), "failed+leftover"))
}

func TestTheLastMessageCountsTheWorkOfAllProcesses(t *testing.T) {
	minutes := func(events []event.Event) []event.Event {
		for i := range events {
			events[i].Time = time.Unix(int64(60*i), 0)
		}
		return events
	}
	made := event.ChangeDone{}
	past := slices.Concat(minutes(attempt(made, event.UndoDone{}, made)), minutes(attempt(event.ChangeDone{Error: "cut off"}, made)))
	done := event.RunDone{Status: event.Changed, Duration: time.Minute, Summary: event.Summary{
		Steps: []event.StepSummary{{Hosts: []event.HostSummary{{Host: "pve2", Status: event.Changed, Done: []string{"x"}}}}},
	}}
	heard := hear(t, notify.Run{Schedule: "night", Past: past}, attempt(made, done), "done")
	require.Len(t, heard, 1)
	require.Contains(t, heard[0], "4 changes in 6m. Temporary changes reverted: 1.")
}

func TestDeliverRetriesAnErrorButNotATimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		flaky, hung := 0, 0
		err := notify.Deliver(t.Context(), func(ctx context.Context, url secret.String, _, _ string) error {
			if url.Reveal() == "hung" {
				hung++
				<-ctx.Done()
				return ctx.Err()
			}
			if flaky++; flaky == 1 {
				return errors.New("503")
			}
			return nil
		}, []notify.Target{{Name: "a", URL: secret.New("hung")}, {Name: "b", URL: secret.New("flaky")}}, notify.Message{Event: "missed"})
		require.EqualError(t, err, `notify "a": the message (missed) was not sent: context deadline exceeded`)
		require.Equal(t, []int{1, 2}, []int{hung, flaky})
	})
}

func TestAControllerThatWasReplacedDoesNotReportItsFailure(t *testing.T) {
	for superseded, want := range map[bool]int{true: 0, false: 1} {
		b := &box{}
		story(t, notify.New(notify.Options{
			Outbox:     b.outbox(notify.Target{URL: secret.New("pager"), On: []string{"failed"}}),
			Superseded: func(context.Context) bool { return superseded },
		}), event.RunDone{Status: event.Failed})
		require.Len(t, b.sent, want+1, "the story has one question")
	}
}

func TestTheEndOfARunReplacesTheMessageOfARecentIncident(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		events := attempt(module.Alert{Names: []string{"crash:pve2:vm100"}}, event.RunDone{Status: event.Refused, Reason: "crash:pve2:vm100"})
		sent := hear(t, notify.Run{}, events, "failed", "refused")
		require.Len(t, sent, 2)
		require.Contains(t, sent[0], "has an incident: crash:pve2:vm100")
		require.NotContains(t, sent[1], "has an incident")
	})
}

func TestAHostWithAHandledFailureIsDone(t *testing.T) {
	for _, status := range []event.Status{event.Rescued, event.Ignored} {
		step := event.StepSummary{Step: "try", Hosts: []event.HostSummary{{Host: "pve2", Status: status, Error: "exit 1"}}}
		done := event.RunDone{Status: event.OK, Summary: event.Summary{Steps: []event.StepSummary{step}}}
		heard := hear(t, notify.Run{}, attempt(event.ChangeStarted{}, done), "ok")
		require.Len(t, heard, 1)
		require.Contains(t, heard[0], string(status)+": try on pve2: exit 1")
		require.Contains(t, heard[0], "pve2: done")
	}
}
