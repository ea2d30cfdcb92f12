package engine_test

import (
	"testing"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/plan/resume"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestAnEditedRetryAsksWhereverItRunsAgain(t *testing.T) {
	for _, tasks := range []string{
		`task "exec" "stop" {{ key = "work"; value = "old"; on_failure = "keep_going" }}; `,
		`task "exec" "stop" {{ for_each = ["one", "work"]; key = each.value; value = "old"; on_failure = "keep_going" }}; `,
		failingStop + `task "exec" "next" {{ key = "next"; value = "old"; when = !task.stop.failed }}; `,
	} {
		for starts, choose := range map[string]func(*engine.Config){"aabbcc": startingOver, "abc": continuing} {
			s := failedSite(t, tasks+plainStart)
			s.replace("old", "new")
			doubts := s.start(edited).decisions(resume.Ask)
			assert.Regexp(t, "a edited_command.* c edited_command start b retry_may_revert", doubts, tasks)
			require.NoError(t, s.start(edited, choose).run(), tasks)
			assert.Equal(t, starts, s.writers("start"), tasks)
		}
	}
}

func TestStartingOverRepeatsTheStartAfterADelegatedStop(t *testing.T) {
	s := failedSite(t, failingStop+`task "exec" "halt" {{ hosts = ["b"]; delegate_to = "c"; key = "halt" }}
		task "exec" "start" {{ hosts = ["a", "c"]; key = "start" }}`)
	assert.ElementsMatch(t, []string{"halt b retry_may_revert", "start c retry_may_revert"}, s.start().decisions(resume.Ask))
	require.NoError(t, s.start(startingOver).run())
	assert.Equal(t, "acc", s.writers("start"))
}

func TestTheChoiceToContinueOutlastsASuccessfulRetry(t *testing.T) {
	s := failedSite(t, failingStop+plainStart+`; task "exec" "last" {{ key = "last"; when = !task.stop.failed }}`)
	s.failOn("b", "last")
	require.Error(t, s.start(continuing).run())
	s.failOn("b", "")
	require.NoError(t, s.start(continuing).run())
	assert.Equal(t, "abc", s.writers("start"))
}

func TestARetryAsksAboutTheMachineOnWhichItActs(t *testing.T) {
	for tasks, host := range map[string]string{
		`task "exec" "stop" {{ hosts = ["a"]; delegate_to = "b"; key = "work"; on_failure = "keep_going" }}
			task "exec" "start" {{ hosts = ["b", "c"]; key = "start" }}`: "b",
		failingStop + `task "exec" "start" {{ hosts = ["a"]; delegate_to = "b"; key = "start" }}`: "a",
		failingStop + `task "exec" "start" {{ delegate_to = "b"; key = "start" }}`:                "b",
		`task "exec" "stop" {{ hosts = ["b"]; key = "work"; on_failure = "keep_going" }}
			task "exec" "next" {{ hosts = ["a"]; key = "next"; when = task.stop.changed }}
			task "exec" "start" {{ hosts = ["a", "c"]; key = "start" }}`: "a",
	} {
		s := failedSite(t, tasks)
		p := s.start()
		assert.Equal(t, []string{"start " + host + " retry_may_revert"}, p.decisions(resume.Ask), tasks)
		doubt := resume.Decision{Action: resume.Ask, Reason: resume.RetryMayRevert}
		assert.Contains(t, p.plan.Resume, resume.Item{Decision: doubt, Work: "start", Host: host, Retried: "stop"})
		starts := len(s.writers("start"))
		require.NoError(t, s.start(startingOver).run(), tasks)
		assert.Len(t, s.writers("start"), starts+1, tasks)
	}
}

const failingLoop = `task "exec" "stop" {{ for_each = ["one", "work"]; key = each.value; on_failure = "keep_going" }}; `

func TestOnlyTheRetriedItemStartsOver(t *testing.T) {
	for _, failing := range []string{"", "snap-work"} {
		s := failedSite(t, failingLoop+`task "exec" "snap" {{ for_each = ["one", "work"]; key = "snap-${each.value}" }}
			task "exec" "start" {{ for_each = ["one", "work"]; key = "start-${each.value}" }}`)
		assert.Equal(t, []string{"snap[1] b retry_may_revert", "start[1] b retry_may_revert"}, s.start().decisions(resume.Ask))
		if failing != "" {
			s.failOn("b", failing)
			require.Error(t, s.start(startingOver).run())
			s.failOn("b", "")
		}
		require.NoError(t, s.start(startingOver).run())
		assert.Equal(t, []string{"abc", "abc", "abbc"}, []string{s.writers("snap-one"), s.writers("start-one"), s.writers("start-work")}, failing)
	}
}

func TestARetryAsksAboutAllItemsThatItMayAffect(t *testing.T) {
	for _, tasks := range []string{
		`task "exec" "start" {{ for_each = ["work", "one"]; key = "start" }}`,
		`task "exec" "next" {{ key = "next"; value = task.stop.status }}; task "exec" "start" {{ for_each = ["one", "work"]; key = "start" }}`,
	} {
		assert.Contains(t, failedSite(t, failingLoop+tasks).start().decisions(resume.Ask), "start[0] b retry_may_revert", tasks)
	}
}

func TestARetryLeavesOtherCallsOfItsRunbookAlone(t *testing.T) {
	s := failedSite(t, `task "restart" "guest" {{ for_each = ["work", "two"]; id = each.value }}
---
runbook "restart" {
	argument "id" {}
	task "exec" "stop" {
		key = arg.id
		on_failure = "keep_going"
	}
	task "exec" "start" { key = "start-${arg.id}" }
}`)
	assert.Equal(t, []string{"guest[0].start b retry_may_revert"}, s.start().decisions(resume.Ask))
	require.NoError(t, s.start(startingOver).run())
	assert.Equal(t, []string{"abbc", "abc", "abc"}, []string{s.writers("start-work"), s.writers("two"), s.writers("start-two")})
}

func TestAGuardDecidesAfterARetry(t *testing.T) {
	s := failedSite(t, failingStop+`task "exec" "start" {{ key = "up"; unless = "up" }}`)
	p := s.start()
	assert.Empty(t, p.decisions(resume.Ask))
	require.NoError(t, p.run())
	assert.Equal(t, "abc", s.writers("up"))
}

func TestAnEditedStateAsksAboutTheCommandsAfterIt(t *testing.T) {
	s := siteOf(t, `task "install" "stop" {{ value = "old"; on_failure = "keep_going" }}; `+plainStart)
	s.failOn("b", "installed")
	require.Error(t, s.start().run())
	s.failOn("b", "")
	s.replace("old", "new")
	doubts := s.start(edited).decisions(resume.Ask)
	assert.ElementsMatch(t, []string{"start a retry_may_revert", "start b retry_may_revert", "start c retry_may_revert"}, doubts)
}
