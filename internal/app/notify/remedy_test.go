package notify

import (
	"strings"
	"testing"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/plan/reasons"
	"github.com/pxrun/pxrun/internal/plan/remedy"
	"github.com/pxrun/pxrun/internal/plan/rollbacks"
	"github.com/stretchr/testify/require"
)

func TestARefusalIsNotifiedWithItsFixAndRemedy(t *testing.T) {
	link := &module.Refusal{Gate: "links", Problem: "links:pve2:1", Saw: "link 1 is down", Fix: "check the cable"}
	m := newTracker(Run{Command: "apply"}).ended(event.RunDone{Status: event.Refused, Summary: event.Summary{
		Steps:   []event.StepSummary{{Hosts: []event.HostSummary{{Host: "pve1", Done: []string{"download packages"}}}}},
		Refused: module.Refusals{link, link},
		Remedy:  &remedy.Remedy{Command: "pxrun resume R --accept links:pve2:1", Options: []remedy.Option{{Kind: remedy.KindAccept, Command: "pxrun resume R --accept links:pve2:1"}}},
	}})
	require.Equal(t, 1, strings.Count(m.Body, "Problem links:pve2:1: link 1 is down\nFix: check the cable\n"))
	require.Contains(t, m.Body, "  pxrun resume R --accept links:pve2:1\n")
	require.NotContains(t, m.Subject+m.Body, "nothing was changed")
}

func TestAnIncidentIsNotifiedWithItsChoices(t *testing.T) {
	for lab, fix := range map[bool]string{false: "pxrun apply rollback\n", true: "pxrun apply rollback --lab\n"} {
		m := newTracker(Run{Runbook: "rolling_upgrade", Lab: lab}).ended(event.RunDone{Status: event.Failed, Summary: event.Summary{
			Steps:   []event.StepSummary{{Hosts: []event.HostSummary{{Host: "pve2", Status: event.Refused, Error: "refused"}}}},
			Refused: module.Refusals{{Gate: "any words", Code: reasons.Incident, Saw: "vm 101 crashed on pve3", Fix: "pxrun apply rollback"}},
			Remedy:  &remedy.Remedy{Command: "pxrun resume R --accept crash", Options: []remedy.Option{{Kind: remedy.KindAccept, Command: "pxrun resume R --accept crash"}}},
		}})
		require.Contains(t, m.Subject, "rolling_upgrade was stopped by an incident; roll back, or accept the incident")
		require.Contains(t, m.Body, "crashed on pve3\n")
		require.Contains(t, m.Body, fix)
	}
}

func TestOneRollbackCommandComesBeforeTheAcceptance(t *testing.T) {
	incident := &module.Refusal{Gate: "any words", Code: reasons.Incident, Problem: "function:pve3:api", Fix: rollbacks.IncidentFix + ": " + rollbacks.Command}
	s := event.Summary{Refused: module.Refusals{module.WithOverride(incident, permit.Accept(incident.Problem))}}
	s.Remedy = remedy.Merge(s.Refused, nil, remedy.Invocation{Resume: "pxrun resume R"})
	for _, s.Rollback = range []*rollbacks.Report{nil, {Ahead: []string{"pve3"}}} {
		m := newTracker(Run{Command: "apply"}).ended(event.RunDone{Status: event.Failed, Summary: s})
		box := Outbox{Now: time.Now, CommandFlags: " -i /site"}
		body := box.Items(m, []Target{{}})[0].Body
		require.Equal(t, 1, strings.Count(body, rollbacks.Command))
		require.Equal(t, 1, strings.Count(body, "pxrun resume"))
		require.Regexp(t, `pxrun apply rollback.* -i /site\n(?s:.*)--accept`, body)
	}
}

func TestNoReleaseIsAdvisedAfterAnIncidentOrAFailedFunction(t *testing.T) {
	for r, want := range map[*module.Refusal]bool{
		{Gate: "any words", Code: reasons.Incident}: false, {Problem: "function:pve1:pct"}: false, {Problem: "time:pve1"}: true,
	} {
		s := event.Summary{Refused: module.Refusals{r}, Left: []module.Undo{{State: "pve1 is in maintenance"}}}
		m := newTracker(Run{Command: "apply"}).ended(event.RunDone{Status: event.Failed, Summary: s})
		require.Equal(t, want, strings.Contains(m.Body, "pxrun release"), m.Body)
	}
}

func TestTheRollbackComesBeforeTheResumeOfABrokenNode(t *testing.T) {
	s := event.Summary{Refused: module.Refusals{{Gate: "any words", Code: reasons.Incident}}, Rollback: &rollbacks.Report{Ahead: []string{"pve3"}}}
	run := newTracker(Run{Command: "apply"})
	run.began = true
	before, after, _ := strings.Cut(run.ended(event.RunDone{Status: event.Failed, Summary: s}).Body, rollbacks.Command)
	require.NotContains(t, before, "pxrun ")
	require.Contains(t, after, "pxrun resume")
}

func TestAdviceKeepsTheLimitOfAFailedResume(t *testing.T) {
	refused := module.Refusals{{Gate: "boot", Saw: "old kernel", Fix: "reboot; then pxrun resume, or pxrun release"}}
	for status, want := range map[event.Status]int{event.Failed: 2, event.Deferred: 0} {
		run := newTracker(Run{Command: "apply", Place: remedy.Place{Limit: []string{"!b", "c"}, From: "start"}})
		body := run.ended(event.RunDone{Status: status, Summary: event.Summary{Refused: refused}}).Body
		require.Equal(t, want, strings.Count(body, " --limit '!b' --limit c"), body)
		require.NotContains(t, body, "--from")
	}
}
