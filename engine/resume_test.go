package engine_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/plan/resume"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func oneAtATime(cfg *engine.Config) { cfg.Parallelism = 1 }

// The run is killed before each of its changes in turn. The hosts must then see the same writes as without the kill.
func TestScenarioAResumeEndsAsAnUninterruptedRun(t *testing.T) {
	for name, tasks := range map[string]string{
		"commands and their follow-ups": `task "exec" "migrate" {{ for_each = ["1", "2"]; key = "m${each.value}" }}
			task "put" "conf" {{ key = "conf"; value = "new" }}
			task "exec" "restart" {{ key = "restart"; when = task.conf.changed }}
			task "exec" "quiet" {{ key = "quiet"; when = !task.conf.changed }}
			task "exec" "all" {{ key = "all"; when = task.conf.any_changed; delegate_to = "c" }}
			task "exec" "last" {{ key = "last"; run_once = true }}`,
		"a read, and a check of it, before the change": `task "get" "old" {{ key = "conf" }}
			task "check" "not_yet" {{ that = task.old.value != "newer" }}
			task "put" "conf" {{ key = "conf"; value = "newer" }}
			task "put" "backup" {{ key = "backup"; value = task.old.value }}`,
		"a loop over results": `task "exec" "first" {{ for_each = ["x", "y"]; key = each.value }}
			task "exec" "then" {{ for_each = task.first.items; key = "then${each.key}"; when = each.value.changed }}`,
		"a temporary file": `task "put" "upload" {{ key = "tmp"; value = "x" }}
			task "exec" "use" {{ key = "used"; value = self.name }}
			task "put" "clean" {{ key = "tmp"; value = "" }}
			task "put" "note" {{ key = "note"; value = task.use.value }}`,
		"a rolling block": `rolling "all" {{ over = ["a", "b", "c"]
			task "exec" "stop" {{ key = "stop"; value = self.name }}
			task "put" "conf" {{ key = "conf"; value = "new" }}
			task "exec" "announce" {{ key = "said"; when = task.conf.changed; run_once = true }}
			task "put" "lock" {{ key = "lock"; value = "x"; run_once = true }}
			task "exec" "start" {{ key = "start" }} }}
			task "exec" "reload" {{ key = "reload"; value = task.stop.value; when = task.conf.changed }}`,
	} {
		t.Run(name, func(t *testing.T) {
			state := []string{"a conf=new", "bc conf=old"}
			whole := siteOf(t, tasks, state...)
			require.NoError(t, whole.start(oneAtATime).run())
			for _, e := range whole.journal {
				started, is := e.Body.(event.ChangeStarted)
				if !is {
					continue
				}
				s := siteOf(t, tasks, state...)
				s.start(oneAtATime).runUntil(e.Host, started.Change.Summary)
				require.NoError(t, s.start(oneAtATime).run(), "killed before %s on %s", started.Change.Summary, e.Host)
				assert.Equal(t, whole.notes(), s.notes(), "killed before %s on %s", started.Change.Summary, e.Host)
			}
		})
	}
}

const editAndRestart = `task "put" "conf" {{ hosts = ["a"]; key = "conf"; value = "new" }}
	task "exec" "restart" {{ hosts = ["a"]; key = "restart"; unless = "never" }}
	task "exec" "last" {{ hosts = ["b"]; key = "last" }}`

func TestAResumeKeepsUnchangedCommandsAfterAnEdit(t *testing.T) {
	s := siteOf(t, editAndRestart)
	s.start().runUntil("b", "run last=1")
	assert.Equal(t, []string{"conf a: done before", "restart a: done before", "last b: run last=1"}, s.start().lines())
	require.NoError(t, s.start(func(cfg *engine.Config) { cfg.Edited = true }).run())
	assert.Equal(t, "a", s.writers("restart"))
}

func TestAFileThatDiffersAfterALaterCommand(t *testing.T) {
	const tasks = `task "put" "conf" {{ hosts = ["a"]; key = "conf"; value = "new" }}
		task "exec" "restart" {{ hosts = ["a"]; key = "restart" }}
		task "exec" "last" {{ hosts = ["a"]; key = "last" }}`
	t.Run("is restored after a failure", func(t *testing.T) {
		s := siteOf(t, tasks)
		s.failOn("a", "last")
		require.Error(t, s.start().run())
		s.failOn("a", "")
		s.machines["a"].put("conf", "old")
		assert.Equal(t, []string{"conf a work_reverted"}, s.start().decisions(resume.Ask))
		require.NoError(t, s.start(startingOver).run())
		assert.Equal(t, []string{"new,,", "aa"}, []string{s.values("conf"), s.writers("restart")})
	})
	t.Run("is reported after a kill", func(t *testing.T) {
		s := siteOf(t, tasks)
		s.start().runUntil("a", "run last=1")
		assert.Empty(t, s.start().warnings())
		s.machines["a"].put("conf", "by the command")
		p := s.start()
		assert.Contains(t, strings.Join(p.warnings(), "\n"), "task conf was completed, but its state has changed since")
		require.NoError(t, p.run())
		assert.Equal(t, "a", s.writers("restart"))
	})
}

const upgradeIfOld = `task "get" "version" {{ hosts = ["a"]; key = "version" }}
	task "exec" "stop" {{ hosts = ["a"]; key = "service"; value = "down"; when = task.version.value == "1" }}
	task "put" "mark" {{ hosts = ["a"]; key = "version"; value = "2"; when = task.version.value == "1" }}
	task "exec" "work" {{ hosts = ["a"]; key = "typo"; when = task.version.value == "1" }}
	task "exec" "start" {{ hosts = ["a"]; key = "service"; value = "up"; when = task.version.value == "1" }}`

func TestAReadKeepsItsResultWhenAnotherTaskIsCorrected(t *testing.T) {
	s := siteOf(t, upgradeIfOld, "a version=1")
	s.failOn("a", "typo")
	require.Error(t, s.start().run())
	s.text = strings.Replace(s.text, "typo", "work", 1)
	require.NoError(t, s.start(func(cfg *engine.Config) { cfg.Edited = true }).run())
	assert.Equal(t, []string{"a", "up,,"}, []string{s.writers("work"), s.values("service")})
}

func TestAResumeRefusesToDropWorkForLackOfAnOutput(t *testing.T) {
	s := siteOf(t, upgradeIfOld, "a version=1")
	s.start().runUntil("a", "run typo=1")
	s.outputs = &memoryOutputs{}
	assert.ErrorContains(t, s.start().plan.Blocked(), "resume on the machine that started the run")
}

func TestAFailedAssertionGetsANewValue(t *testing.T) {
	s := siteOf(t, `task "exec" "deploy" {{ key = "deploy" }}
		task "get" "later" {{ key = "later" }}
		task "exec" "other" {{ key = "other" }}
		task "check" "well" {{ that = task.later.value == "good" }}`, "ac later=good", "b later=bad")
	require.Error(t, s.start().run())
	s.machines["b"].put("later", "good")
	require.NoError(t, s.start().run())
	assert.Equal(t, "abc", s.writers("other"))
}

func TestARunOnceCommandIsNotRepeatedForAHostThatComesBack(t *testing.T) {
	s := siteOf(t, `task "exec" "prepare" {{ key = "prepare"; on_failure = "continue" }}
		task "exec" "once" {{ key = "once"; run_once = true }}`)
	s.failOn("a", "prepare")
	require.Error(t, s.start().run())
	s.failOn("a", "")
	require.NoError(t, s.start().run())
	assert.Equal(t, "b", s.writers("once"))
}

func TestAChangeThatWasInFlightCountsAsMade(t *testing.T) {
	s := siteOf(t, `task "put" "conf" {{ hosts = ["a"]; key = "conf"; value = "new" }}
		task "exec" "unchanged" {{ hosts = ["a"]; key = "unchanged"; when = !task.conf.changed }}
		task "exec" "last" {{ hosts = ["a"]; key = "last" }}`)
	s.start().runUntil("a", "run last=1")
	s.journal = s.journal[:1+slices.IndexFunc(s.journal, func(e event.Event) bool { return e.Body.Kind() == "change_started" })]
	require.NoError(t, s.start().run())
	assert.Empty(t, s.writers("unchanged"))
}

func TestAResumeFollowsUpAHostThatHadFailed(t *testing.T) {
	s := siteOf(t, `task "put" "conf" {{ key = "conf"; value = "new"; on_failure = "continue" }}
		task "exec" "own" {{ key = "own"; when = task.conf.changed }}
		task "exec" "any" {{ key = "any"; when = task.conf.any_changed; hosts = ["a"] }}`)
	s.failOn("b", "conf")
	require.Error(t, s.start().run())
	s.failOn("b", "")
	require.NoError(t, s.start().run())
	assert.Equal(t, "abc", s.writers("own"))
	assert.Equal(t, "aa", s.writers("any"))
}

func TestTheRetryOfAFailureRepeatsOnlyItsRepair(t *testing.T) {
	s := siteOf(t, `task "exec" "deploy" {{ key = "deploy"; on_failure = "keep_going" }}
		task "exec" "repair" {{ key = "repair"; when = task.deploy.failed }}
		task "exec" "report" {{ key = "report"; when = task.repair.changed }}
		task "exec" "other" {{ key = "other" }}`)
	s.failOn("a", "deploy")
	require.Error(t, s.start().run())
	require.Error(t, s.start(continuing).run())
	assert.Equal(t, []string{"aabc", "aa", "abc"}, []string{s.writers("deploy"), s.writers("repair"), s.writers("other")})
}

func TestAResumeRetriesAFailureInAFinishedTurn(t *testing.T) {
	s := siteOf(t, `rolling "r" {{ over = ["a", "b", "c"]
		task "exec" "deploy" {{ key = "deploy"; on_failure = "keep_going" }}
		task "exec" "repair" {{ key = "repair"; when = task.deploy.failed }}
		task "exec" "other" {{ key = "other" }} }}`)
	s.failOn("b", "deploy")
	s.start().runUntil("c", "run deploy=1")
	require.Error(t, s.start().run())
	assert.Equal(t, []string{"abc", "b", "abc"}, []string{s.writers("deploy"), s.writers("repair"), s.writers("other")})

	require.Error(t, s.start(continuing).run())
	assert.Equal(t, []string{"abbc", "bb", "abc"}, []string{s.writers("deploy"), s.writers("repair"), s.writers("other")})
}

func TestAFinishedHostDoesNotTakeOverARunOnceTask(t *testing.T) {
	s := siteOf(t, `rolling "r" {{ over = ["a", "b", "c"]
		task "put" "conf" {{ key = "conf"; value = "new" }}
		task "exec" "announce" {{ key = "said"; when = task.conf.changed; run_once = true }}
		task "put" "note" {{ key = "note"; value = self.name; when = task.announce.changed; run_once = true }} }}`, "ab conf=new")
	s.start().runUntil("c", "run said=1")
	require.NoError(t, s.start().run())
	assert.Equal(t, []string{"c", ",,c"}, []string{s.writers("said"), s.values("note")})
}

func TestAResumeReadsAgainWhereACheckHasFailed(t *testing.T) {
	s := siteOf(t, `task "exec" "deploy" {{ key = "deploy" }}
		task "get" "health" {{ key = "health" }}
		task "check" "well" {{ that = task.health.value == "good"; on_failure = "continue" }}
		task "exec" "open" {{ key = "open" }}`, "ac health=good", "b health=bad")
	require.Error(t, s.start().run())
	require.Error(t, s.start().run())
	assert.Equal(t, "ac", s.writers("open"))
	s.machines["b"].put("health", "good")
	require.NoError(t, s.start().run())
	assert.Equal(t, []string{"abc", "abc"}, []string{s.writers("deploy"), s.writers("open")})
}

func TestAResumeWithoutTheOutputRunsTheTaskAgainAndSaysSo(t *testing.T) {
	const tasks = `task "exec" "token" {{ hosts = ["a"]; key = "token"; value = "t0ken"; sensitive = SENSITIVE }}
		task "exec" "cut" {{ hosts = ["a"]; key = "cut" }}
		task "put" "keep" {{ hosts = ["a"]; key = "keep"; value = "some"; when = task.token.value != "" }}`
	for _, sensitive := range []string{"false", "true"} {
		s := siteOf(t, strings.Replace(tasks, "SENSITIVE", sensitive, 1))
		s.start().runUntil("a", "run cut=1")
		if sensitive == "false" {
			s.outputs = &memoryOutputs{} // another controller
		}
		p := s.start()
		assert.Contains(t, strings.Join(p.warnings(), "\n"), "task token runs again")
		require.NoError(t, p.run())
		assert.Equal(t, "aa", s.writers("token"))
		assert.Equal(t, "some,,", s.values("keep"))
	}
}

func TestAReadIsKeptUnlessItMayBecomeASecretArgument(t *testing.T) {
	for use, want := range map[string]string{
		`value = "yes"; when = task.read.value == "old"`:   "yes,,",
		`value = try(task.read.value, "none")`:             ",,",
		`value = each.value; for_each = [task.read.value]`: ",,",
	} {
		s := siteOf(t, `task "get" "read" {{ hosts = ["a"]; key = "state" }}
			task "exec" "change" {{ hosts = ["a"]; key = "state"; value = "new" }}
			task "exec" "cut" {{ hosts = ["a"]; key = "cut" }}
			task "install" "use" {{ hosts = ["a"]; `+use+` }}`, "a state=old")
		s.start().runUntil("a", "run cut=1")
		assert.Equal(t, want == ",,", s.start().run() != nil, "refused: %s", use)
		assert.Equal(t, want, s.values("installed"), use)
	}
}

func TestANewSecretReachesAllHosts(t *testing.T) {
	s := siteOf(t, `task "exec" "generate" {{ key = "secret"; run_once = true; sensitive = true }}
		task "exec" "install" {{ key = "installed"; when = task.generate.value != "" }}
		task "exec" "last" {{ key = "last" }}`)
	s.failOn("c", "installed")
	require.Error(t, s.start().run())
	s.failOn("c", "")
	require.NoError(t, s.start().run())
	assert.Equal(t, []string{"aa", "aabbcc"}, []string{s.writers("secret"), s.writers("installed")})
}

func TestAHookThatIsRepeatedIsFollowedByItsAfterHook(t *testing.T) {
	s := siteOf(t, `rolling "all" {{ over = ["a"]
	task "serve" "out" {{ value = "yes" }}
	task "put" "upgrade" {{ key = "version"; value = "2" }}
	task "put" "reboot" {{ key = "booted"; value = "2" }}
	task "serve" "in" {{ value = "" }} }}
---
hook "site" "before_upgrade" {
  task "put" "mute" {
    key   = "muted"
    value = "yes"
  }
}
hook "site" "after_upgrade" {
  task "exec" "unmute" {
    key   = "muted"
    value = "no"
  }
  task "exec" "smoke" { key = "smoke" }
}`)
	s.failOn("a", "smoke")
	require.Error(t, s.start().run())
	s.failOn("a", "")
	require.NoError(t, s.start().run())
	assert.Equal(t, "no,,", s.values("muted"))
}

func TestAReadThatFeedsASensitiveTaskIsNotStored(t *testing.T) {
	s := siteOf(t, `task "get" "token" {{ key = "token" }}
		task "put" "keep" {{ key = "keep"; value = task.token.value; sensitive = true }}`, "abc token=t0ken")
	require.NoError(t, s.start().run())
	for _, data := range s.outputs.Range {
		assert.NotContains(t, string(data.([]byte)), "t0ken")
	}
}

const upgradeWithHook = `rolling "all" {{ over = ["a", "b", "c"]
	task "serve" "out" {{ value = "yes" }}
	task "put" "upgrade" {{ key = "version"; value = "2" }}
	task "serve" "in" {{ value = "" }} }}
---
hook "site" "after_upgrade" {
  task "exec" "smoke" { key = "smoke" }
}
hook "site" "before_in" {
  task "exec" "prepare" { key = "prepare" }
}
hook "site" "after_in" {
  task "exec" "announce" { key = "announce" }
}`

func TestAResumeRunsTheHooksThatWereLeft(t *testing.T) {
	// A hook that prepares a task runs again if that task has yet to be done.
	for cut, prepared := range map[string]string{"run smoke=1": "ac", "delete drained": "aac", "run announce=1": "ac"} {
		s := siteOf(t, upgradeWithHook, "b version=2")
		s.start().runUntil("a", cut)
		p := s.start()
		assert.Contains(t, strings.Join(p.lines(), "\n"), "announce ac: run announce=1", cut)
		require.NoError(t, p.run(), cut)
		assert.Equal(t, []string{"ac", "ac", "aacc"}, []string{s.writers("smoke"), s.writers("announce"), s.writers("drained")}, cut)
		assert.Equal(t, prepared, s.writers("prepare"), cut)
	}
}

func TestAHookThatHasFailedStopsEveryLaterRunUntilItPasses(t *testing.T) {
	s := siteOf(t, upgradeWithHook)
	s.failOn("a", "smoke")
	require.Error(t, s.start().run())
	require.Error(t, s.start().run(), "a resume")

	s.journal = []event.Event{{Body: event.Inherited{Terms: event.Fold(s.journal).Terms.Owed()}}}
	require.Error(t, s.start().run(), "a new run")
	assert.Equal(t, "2,,", s.values("version"))

	s.failOn("a", "")
	require.NoError(t, s.start().run())
	assert.Equal(t, "2,2,2", s.values("version"))
}

func TestAResumeRunsOnlyTheFailedHookOnAHostThatSomebodyHasReleased(t *testing.T) {
	s := siteOf(t, upgradeWithHook, "bc version=2")
	s.failOn("a", "smoke")
	require.Error(t, s.start().run())
	s.machines["a"].put("drained", "")
	require.Error(t, s.start().run(), "the smoke test still fails")

	s.failOn("a", "")
	require.NoError(t, s.start().run())
	assert.Equal(t, "1,,", s.values("smoke"))
	assert.Empty(t, s.writers("announce"))
}

func TestAResumeRunsNoHookOnAHostThatWasRolledBack(t *testing.T) {
	s := siteOf(t, upgradeWithHook, "bc version=2")
	s.failOn("a", "smoke")
	require.Error(t, s.start().run())
	s.failOn("a", "")
	s.machines["a"].put("drained", "")
	s.machines["a"].put("version", "1")
	s.machines["a"].put("rejected", "version")

	require.NoError(t, s.start().run())
	assert.Equal(t, ",,", s.values("smoke"))
}

func TestAResumeDoesBothOfTwoTasksThatTheFirstPlanCouldNotCompare(t *testing.T) {
	s := siteOf(t, `task "exec" "start" {{ hosts = ["a"]; key = "start" }}
		task "put" "first" {{ hosts = ["a"]; key = "conf"; value = task.start.value; sole = true }}
		task "put" "second" {{ hosts = ["a"]; key = "conf"; value = "second"; sole = true }}`)
	s.start().runUntil("a", "create conf=1")

	require.NoError(t, s.start().run())
	assert.Equal(t, "second,,", s.values("conf"))
}

func TestStoredOutputs(t *testing.T) {
	s := siteOf(t, `task "exec" "token" {{ hosts = ["a"]; key = "token" }}
		task "put" "keep" {{ hosts = ["a"]; key = "keep"; value = task.token.value }}`)
	s.start().runUntil("a", "create keep=1")
	s.outputs = &memoryOutputs{}
	s.outputs.Store(`["site/token","a",""]`, []byte(`{"arguments":"0a1b","outputs":{"value":{"value":"stored"},"type":["object",{"value":"string"}]}}`))
	require.NoError(t, s.start().run())
	assert.Equal(t, "stored,,", s.values("keep"))
}

func TestAResumeAfterAFailureKeepsWhatLaterCommandsDid(t *testing.T) {
	for _, elsewhere := range []bool{false, true} {
		s := siteOf(t, `task "put" "remove" {{ key = "key"; value = "" }}
			task "exec" "generate" {{ key = "key"; value = "new" }}
			task "exec" "migrate" {{ key = "migrate" }}
			task "exec" "last" {{ key = "last" }}`, "ab key=old")
		s.failOn("b", "last")
		require.Error(t, s.start().run())
		require.Error(t, s.start().run())
		s.failOn("b", "")
		if elsewhere {
			s.outputs = &memoryOutputs{}
		}
		require.NoError(t, s.start().run())
		assert.Equal(t, []string{"new,new,new", "abc"}, []string{s.values("key"), s.writers("migrate")})
	}
}

func TestStoredState(t *testing.T) {
	for state, want := range map[string]string{"intact": "other,,", "altered": "other,,", "": "other,,"} {
		s := siteOf(t, `task "put" "conf" {{ hosts = ["a"]; key = "conf"; value = "new" }}
			task "exec" "work" {{ hosts = ["a"]; key = "work" }}
			task "exec" "last" {{ hosts = ["a"]; key = "last" }}`)
		s.failOn("a", "last")
		require.Error(t, s.start().run())
		s.failOn("a", "")
		s.machines["a"].put("conf", "other")
		s.outputs = &memoryOutputs{}
		s.outputs.Store(`state["site/conf","a",""]`, []byte(state))
		s.asOfEarlierRelease()
		assert.Equal(t, state != "altered", len(s.start().decisions(resume.Ask)) > 0, state)
		require.NoError(t, s.start(continuing).run())
		assert.Equal(t, want, s.values("conf"), state)
	}
}

func TestALostOutputIsMadeAgainOnlyWhereATaskNeedsIt(t *testing.T) {
	for failing, want := range map[string]string{"last": "abc", "stored": "abbc"} {
		s := siteOf(t, `task "exec" "password" {{ key = "password" }}
			task "put" "store" {{ key = "stored"; value = task.password.value }}
			task "exec" "last" {{ key = "last" }}`)
		s.failOn("b", failing)
		require.Error(t, s.start().run())
		s.failOn("b", "")
		s.outputs = &memoryOutputs{}
		require.NoError(t, s.start().run())
		assert.Equal(t, []string{want, "1,1,1"}, []string{s.writers("password"), s.values("last")}, failing)
	}
}

func TestANewOutputReachesTheFinishedHostsOfARollingBlock(t *testing.T) {
	s := siteOf(t, `task "exec" "token" {{ key = "token"; run_once = true }}
		rolling "r" {{ over = ["a", "b", "c"]
		task "exec" "prepare" {{ key = "prepare" }}
		task "put" "store" {{ key = "stored"; value = task.token.value }} }}`)
	s.start().runUntil("b", "run prepare=1")
	s.outputs = &memoryOutputs{}
	s.replace(`key = "token"`, "key = \"token\"\nvalue = 2") // the command prints another token
	require.NoError(t, s.start().run())
	assert.Equal(t, "2,2,2", s.values("stored"))
}

func TestAFailedCommandGetsItsFileAgainUnlessAnItemHasSucceeded(t *testing.T) {
	for items, want := range map[string]string{`["move"]`: "aa", `["other", "move"]`: "a"} {
		s := siteOf(t, `task "put" "upload" {{ hosts = ["a"]; key = "stage"; value = "x" }}
			task "exec" "install" {{ hosts = ["a"]; for_each = `+items+`; key = each.value }}`)
		s.failOn("a", "move")
		require.Error(t, s.start().run())
		s.failOn("a", "")
		s.machines["a"].put("stage", "")
		s.outputs.Store(`state["site/upload","a",""]`, []byte("altered"))
		s.asOfEarlierRelease()
		require.NoError(t, s.start().run())
		assert.Equal(t, want, s.writers("stage"), items)
	}
}

func TestAResumeRefusesASecondPasswordThatAGuardWouldMiss(t *testing.T) {
	s := siteOf(t, `task "exec" "password" {{ key = "password"; sensitive = true }}
		task "exec" "database" {{ key = "database"; unless = "database"; when = task.password.value != "" }}
		task "exec" "client" {{ key = "client"; when = task.password.value != "" }}`)
	s.failOn("b", "client")
	require.Error(t, s.start().run())
	s.failOn("b", "")
	require.Error(t, s.start().run())
	assert.Equal(t, "abc", s.writers("password"))
}

func TestAnAfterHookRunsAgainAlthoughItHasRunAsAnUndo(t *testing.T) {
	s := siteOf(t, `rolling "all" {{ over = ["a"]
	task "serve" "out" {{ value = "yes" }}
	task "put" "upgrade" {{ key = "version"; value = "2" }}
	task "serve" "in" {{ value = "" }} }}
---
hook "site" "before_out" {
  task "exec" "mute" {
    key   = "muted"
    value = "yes"
  }
}
hook "site" "after_in" {
  task "exec" "unmute" {
    key   = "muted"
    value = "no"
  }
}`)
	s.adjust = func(rb *engine.Runbook) {
		tasks := rb.Tasks()
		tasks[len(tasks)-1].Point.FollowsReturn = true // as after_release does
	}
	s.failOn("a", "drained")
	for _, writers := range []string{"aa", "aaaa"} {
		require.Error(t, s.start().run())
		assert.Equal(t, []string{"no,,", writers}, []string{s.values("muted"), s.writers("muted")}, "as an undo")
	}
	s.failOn("a", "")
	require.NoError(t, s.start().run())
	assert.Equal(t, []string{"no,,", "aaaaaa"}, []string{s.values("muted"), s.writers("muted")}, "in its place")
}
