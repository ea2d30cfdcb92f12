package engine_test

import (
	"context"
	"errors"
	"testing"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/plan/resume"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const tryAndRepair = `task "exec" "try" {{ hosts = ["a"]; key = "try"; on_failure = "keep_going" }}
	task "exec" "repair" {{ hosts = ["a"]; key = "repair"; value = task.try.status; when = task.try.failed }}`

func TestAKilledRunKeepsItsFailuresUntilItHasEnded(t *testing.T) {
	s := siteOf(t, tryAndRepair)
	s.failOn("a", "try")
	s.start().runUntil("a", "run repair=failed")
	s.failOn("a", "")

	require.Error(t, s.start().run())
	assert.Equal(t, []string{",,", "failed,,"}, []string{s.values("try"), s.values("repair")})
	require.NoError(t, s.start().run())
	assert.Equal(t, "1,,", s.values("try"))
}

func TestStoredFailure(t *testing.T) {
	s := siteOf(t, tryAndRepair)
	s.failOn("a", "try")
	s.start().runUntil("a", "run repair=failed")
	s.outputs = &memoryOutputs{}
	s.outputs.Store(`failure["site/try","a",""]`, []byte(`{"status":"refused","error":"no"}`))
	require.Error(t, s.start().run())
	assert.Equal(t, "refused,,", s.values("repair"))
}

func TestARetryDoesNotWriteAFileOverLaterWork(t *testing.T) {
	s := siteOf(t, `task "exec" "try" {{ hosts = ["a"]; key = "try"; on_failure = "keep_going" }}
		task "put" "first" {{ hosts = ["a"]; key = "conf"; value = "first"; when = task.try.failed }}
		task "exec" "edit" {{ hosts = ["a"]; key = "conf"; value = "edited" }}
		task "exec" "last" {{ hosts = ["a"]; key = "last" }}`)
	s.failOn("a", "try")
	require.Error(t, s.start().run())

	require.Error(t, s.start(continuing).run())
	assert.Equal(t, "aa", s.writers("try"))
	assert.Equal(t, "edited,,", s.values("conf"))
}

func TestARetryWritesAFileAgainOnlyWithOtherArguments(t *testing.T) {
	const tasks = `task "exec" "try" {{ hosts = ["a"]; key = "try"; on_failure = "keep_going" }}
		task "exec" "repair" {{ hosts = ["a"]; key = "repair"; value = task.try.status; when = task.try.status != "skipped" }}
		task "put" "first" {{ hosts = ["a"]; key = "conf"; value = task.repair.value }}
		task "exec" "between" {{ hosts = ["a"]; key = "between" }}
		task "put" "edit" {{ hosts = ["a"]; key = "conf"; value = "edited" }}
		task "exec" "later" {{ hosts = ["a"]; key = "later" }}
		task "exec" "last" {{ hosts = ["a"]; key = "last" }}`
	for failing, writes := range map[string]string{"try": "aa", "": "aaaa"} {
		s := siteOf(t, tasks)
		s.failOn("a", "try")
		require.Error(t, s.start().run())
		s.failOn("a", failing)

		assert.Equal(t, failing != "", s.start(continuing).run() != nil)
		assert.Equal(t, "1,,", s.values("last"), failing)
		assert.Equal(t, "edited,,", s.values("conf"), failing)
		assert.Equal(t, writes, s.writers("conf"), failing)
	}
}

func TestAResumeRemembersTheFailuresOfOtherHostsInARollingBlock(t *testing.T) {
	s := siteOf(t, `rolling "all" {{ over = ["a", "b", "c"]
		task "exec" "try" {{ key = "try"; on_failure = "keep_going" }}
		task "exec" "repair" {{ key = "repair"; when = task.try.any_failed }} }}`)
	s.failOn("a", "try")
	s.start().runUntil("b", "run repair=1")

	require.Error(t, s.start().run())
	assert.Equal(t, "1,1,1", s.values("repair"))
}

func TestAResumeFinishesARepairBeforeItRetries(t *testing.T) {
	s := siteOf(t, `task "get" "check" {{ key = "ok"; on_failure = "keep_going" }}
		task "exec" "fix" {{ key = "ok"; when = task.check.failed }}
		task "exec" "start" {{ key = "start"; when = task.check.failed }}`, "ac ok=1")
	s.failOn("b", "start")
	require.Error(t, s.start().run())
	s.failOn("b", "")
	require.Error(t, s.start().run())
	assert.Equal(t, ",1,", s.values("start"))
	require.NoError(t, s.start().run())
}

func TestARetryGetsTheVersionThatItsRepairHasRolledBack(t *testing.T) {
	for _, rollback := range []string{"put", "exec"} {
		s := siteOf(t, `task "put" "deploy" {{ key = "version"; value = "2" }}
			task "exec" "test" {{ key = "test"; on_failure = "keep_going" }}
			task "`+rollback+`" "back" {{ key = "version"; value = "1"; when = task.test.failed }}`)
		s.failOn("b", "test")
		require.Error(t, s.start().run())
		require.Error(t, s.start().run())
		assert.Equal(t, "2,1,2", s.values("version"), rollback)
		s.failOn("b", "")
		require.NoError(t, s.start().run())
		assert.Equal(t, "2,2,2", s.values("version"), rollback)
	}
}

func TestAFailureWithASecretIsNotStored(t *testing.T) {
	for text, wantStored := range map[string]bool{"no route": true, "login failed: password=Xk29fLq8Zr7w": false} {
		s := siteOf(t, tryAndRepair)
		s.machines["a"].onSet = func(context.Context, string, string) error { return errors.New(text) }
		require.Error(t, s.start().run())
		_, stored := s.outputs.LoadOutputs(`failure["site/try","a",""]`)
		assert.Equal(t, wantStored, stored, text)
	}
}

func TestARetryRepeatsAllLaterEditsOfItsFile(t *testing.T) {
	s := siteOf(t, `task "exec" "try" {{ hosts = ["a"]; key = "try"; on_failure = "keep_going" }}
		task "exec" "repair" {{ hosts = ["a"]; key = "repair"; value = task.try.status; when = task.try.status != "skipped" }}
		task "put" "first" {{ hosts = ["a"]; key = "conf"; value = task.repair.value }}
		task "put" "edit" {{ hosts = ["a"]; key = "conf"; value = "edited" }}
		task "put" "final" {{ hosts = ["a"]; key = "conf"; value = "final" }}
		task "exec" "later" {{ hosts = ["a"]; key = "later" }}`)
	s.failOn("a", "try")
	require.Error(t, s.start().run())
	s.failOn("a", "")

	require.NoError(t, s.start(continuing).run())
	assert.Equal(t, "final,,", s.values("conf"))
	assert.Equal(t, "aaaaaa", s.writers("conf"))
}

const (
	failingStop = `task "exec" "stop" {{ key = "work"; on_failure = "keep_going" }}; `
	plainStart  = `task "exec" "start" {{ key = "start" }}`
)

func TestARetryAsksAboutTheCommandThatFollowedItsFailure(t *testing.T) {
	for _, tasks := range []string{
		failingStop + plainStart,
		`task "put" "try" {{ key = "work"; value = "1"; on_failure = "keep_going" }}
			task "exec" "stop" {{ key = "stop"; when = !task.try.failed }}; ` + plainStart,
		`rolling "r" {{ over = ["a", "b", "c"]; ` + failingStop + `task "exec" "log" {{ key = "log"; when = task.stop.failed }}; ` + plainStart + ` }}`,
	} {
		for starts, choose := range map[string]func(*engine.Config){"abbc": startingOver, "abc": continuing} {
			s := failedSite(t, tasks)
			assert.Equal(t, []string{"start b retry_may_revert"}, s.start().decisions(resume.Ask), tasks)
			require.NoError(t, s.start(choose).run(), tasks)
			assert.Equal(t, starts, s.writers("start"), tasks)
		}
	}
}

func TestARetryAsksAboutAStartThatHadNothingToDo(t *testing.T) {
	s := failedSite(t, failingStop+`task "exec" "start" {{ key = "up"; unless = "up" }}; task "exec" "log" {{ key = "log" }}`, "abc up=1")
	assert.Contains(t, s.start().decisions(resume.Ask), "start b retry_may_revert")
}

func TestARetryThatFailsAgainRemembersOnlyTheChoiceToContinue(t *testing.T) {
	for doubts, choose := range []func(*engine.Config){continuing, startingOver} {
		s := failedSite(t, failingStop+plainStart)
		s.failOn("b", "work")
		require.Error(t, s.start(choose).run())
		assert.Len(t, s.start().decisions(resume.Ask), doubts)
	}
}

func TestARetryAsksNothingAboutIndependentWork(t *testing.T) {
	for name, tasks := range map[string]string{
		"other hosts":   failingStop + `task "exec" "start" {{ hosts = ["a", "c"]; key = "start" }}`,
		"other items":   `task "exec" "all" {{ for_each = ["one", "work", "three"]; key = each.value; on_failure = "keep_going" }}`,
		"file and read": failingStop + `task "get" "read" {{ key = "conf" }}; task "put" "conf" {{ key = "conf"; value = "new" }}`,
		"a state":       failingStop + `task "install" "tool" {{ value = "1" }}`,
		"a failed file": `task "put" "conf" {{ key = "work"; value = "1"; on_failure = "keep_going" }}; ` + plainStart,
		"a failed read": `task "get" "read" {{ key = "missing"; on_failure = "keep_going" }}; ` + plainStart,
	} {
		assert.Empty(t, failedSite(t, tasks, "abc conf=old").start().decisions(resume.Ask), name)
	}
}
