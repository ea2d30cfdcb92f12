package rolling_test

import (
	"cmp"
	"encoding/json"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/plan/readiness"
	"github.com/stretchr/testify/require"
)

func TestScenarioReadinessAgreesWithThePlan(t *testing.T) {
	t.Parallel()
	stoppedHA := example{name: "ha:pve#", cause: byCommand("systemctl disable --now pve-ha-lrm pve-ha-crm")}
	for _, e := range append(slices.Clone(examples), stoppedHA) {
		e.shape = withArgumentsAsDefaults(e.shape)
		t.Run(checks.CheckOf(e.name), func(t *testing.T) { e.play(t, asksReadinessAndPlan) })
	}
}

// withArgumentsAsDefaults moves the upgrade's arguments into the site, where pxrun status sees them too.
func withArgumentsAsDefaults(reshape func(*shape)) func(*shape) {
	const head = "defaults \"rolling_upgrade\" {\n"
	return func(s *shape) {
		if reshape != nil {
			reshape(s)
		}
		before, after, _ := strings.Cut(s.more, head)
		s.more = before + head
		for _, argument := range s.args {
			name, value, _ := strings.Cut(argument, "=")
			if !json.Valid([]byte(value)) {
				value = strconv.Quote(value)
			}
			s.more += name + " = " + value + "\n"
		}
		s.more += cmp.Or(after, "}\n")
		s.args = nil
	}
}

func asksReadinessAndPlan(r exampleRun) {
	r.w.watch.end() // the fault itself may cost quorum
	defer func() { r.w.watch = newWatch(r.w) }()
	r.cause(r.w, "2")
	r.w.pass(time.Minute)

	var status struct{ Readiness []readiness.Readiness }
	_, out := r.c.run("status", "-i", r.w.path("site.hcl"), "--json", "--timeout", "5m")
	require.NoError(r.t, json.NewDecoder(strings.NewReader(out)).Decode(&status), out)
	answer := status.Readiness[0]
	require.NotEqual(r.t, readiness.Unknown, answer.State, answer.Reason)
	answer.Problems = slices.DeleteFunc(answer.Problems, func(p *module.Refusal) bool { return p.Gate == readiness.GateRepair })

	code, plan := r.c.runbook("plan")
	require.Equal(r.t, code != done, len(answer.Problems) > 0, "readiness: %s; plan: %s", answer.Names(), namesIn(plan))
	name := numbered(r.name, "2")
	lasting := !checks.EntryFor(name).Transient // beside a lasting problem, readiness omits the others
	if code != done && lasting && slices.Contains(namesIn(plan), name) {
		require.Contains(r.t, answer.Names(), name)
	}
}
