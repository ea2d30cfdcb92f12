package report

import (
	"fmt"
	"testing"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/health"
	"github.com/stretchr/testify/require"
)

func TestAdviceKeepsTheLab(t *testing.T) {
	lab := Look{Lab: true}
	for text, want := range map[string]string{
		"run pxrun apply rollback.":               "run pxrun apply rollback --lab.",
		"pxrun resume, or pxrun plan x --arg a=b": "pxrun resume --lab, or pxrun plan x --lab --arg a=b",
		"pxrun status\nqm list --lab":             "pxrun status --lab\nqm list --lab",
	} {
		require.Equal(t, want, lab.Advice(text))
		require.Equal(t, want, lab.Advice(want))
		require.Equal(t, text, Look{}.Advice(text))
	}
	for _, text := range []string{"pxrun resume 01MB0SJ13GHK1ANJF2JXFGCW24", "pxrun plan --help", "pxrun plans it"} {
		require.Equal(t, text, lab.Advice(text))
	}
}

func TestLinksAreNotPeers(t *testing.T) {
	for want, links := range map[string][][]bool{ // by link and peer
		"1/1 up":              {{true, true}},
		"0/1 up":              {{false, false}},
		"1/2 up":              {{true, true}, {false, false}},
		"2/2 up to 1/2 peers": {{true, false}, {true, false}},
	} {
		var all []pve.PeerLink
		for link, peers := range links {
			for peer, up := range peers {
				all = append(all, pve.PeerLink{Link: link, NodeID: peer, Connected: up})
			}
		}
		require.Equal(t, want, linkCounts(all))
	}
}

func TestStatusAgreesWithItself(t *testing.T) {
	r := health.Report{Guests: health.Guests{Total: 3, Running: 2}, GuestList: []health.Guest{{Status: "template"}}}
	require.Equal(t, "2 of 2 running, and 1 template", runningGuests(r))
	u := &health.Maintenance{Recovery: health.Recovery{Unrecoverable: []string{"100"}}}
	require.Contains(t, withoutFindings(health.Report{Maintenance: u}).text, "1 guest cannot be restored")
}

func TestTheEndOfARunLeadsBackToItsPlan(t *testing.T) {
	run := transcript{tracker: &tracker{planned: map[string]plannedCount{"drain": {all: 1}, "check": {all: 1}}}}
	done := event.RunDone{Status: event.Changed, Summary: event.Summary{Steps: []event.StepSummary{
		{Step: "drain", Hosts: []event.HostSummary{{Done: []string{"a", "b", "c"}}}}, {Step: "check"},
	}}}
	want := "  That is 2 planned, plus 2 added during the run (tasks: drain), minus 1 not needed (tasks: check)."
	require.Equal(t, []string{want}, run.againstPlan(done))
}

func TestTheRefusalOfAClusterIsShownOnce(t *testing.T) {
	for _, text := range []string{"refused: quorum\n  saw: b is down", "a: refused: quorum\n  saw: b is down"} {
		s := stepState{problems: []Problem{{Host: "a", Text: text}, {Host: "b", Text: text}, {Host: "c", Text: text}}}
		require.Len(t, groupProblems(s.problems), 1)
		require.Equal(t, "a", s.firstWith(s.problems[2]))
	}
}

func TestARefusalShowsTheAddressOfItsOwnHost(t *testing.T) {
	for saw, groups := range map[string]int{"two interfaces have %s": 2, "no route to %s:22": 1} {
		var problems []Problem
		for host, address := range map[string]string{"a": "10.0.0.1", "b": "10.0.0.2"} {
			r := &module.Refusal{Host: host, Gate: "network", Saw: fmt.Sprintf(saw, address)}
			problems = append(problems, Problem{host, r.Error(), r})
		}
		require.Len(t, groupProblems(problems), groups, saw)
	}
}

func TestARecoveryNamesTemplatesAsSuch(t *testing.T) {
	require.Equal(t, "2 of 2 guests and templates can be restored from backups", recoveryLine(health.Recovery{Recoverable: 2}, 1))
}

func TestTheWaitOfACheckIsNoChange(t *testing.T) {
	events := []event.Event{{Body: event.RunStarted{Runbook: "r", Hosts: []string{"a"}}}}
	for id, waited := range map[string]bool{"look": true, "write": false} {
		events = append(events,
			event.Event{Step: "r/" + id, Host: "a", Body: event.ChangeStarted{Change: module.Change{ID: id}}},
			event.Event{Step: "r/" + id, Host: "a", Body: event.ChangeDone{ID: id, Waited: waited}})
	}
	require.Equal(t, 1, NewPage(PageOf{}, events).Changes)
	require.Equal(t, 1, event.Fold(events).Changes)
}

func TestAFailedChangeIsNotCalledUnneeded(t *testing.T) {
	for status, count := range map[event.Status]plannedCount{event.Ignored: {all: 2}, event.Rescued: {all: 2, conditional: 2}} {
		run := transcript{tracker: &tracker{planned: map[string]plannedCount{"edit": count}}}
		step := event.StepSummary{Step: "edit", Hosts: []event.HostSummary{{Status: status}, {Done: []string{"a"}}}}
		done := event.RunDone{Status: event.Changed, Summary: event.Summary{Steps: []event.StepSummary{step}}}
		require.Equal(t, []string{"  That is 2 planned, minus 1 in 1 task with a failure (edit)."}, run.againstPlan(done))
	}
}
