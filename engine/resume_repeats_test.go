package engine_test

import (
	"strings"
	"testing"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/plan/resume"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// resumeTwice resumes with a choice, lets the work on b fail again, and resumes without a choice.
func (s *site) resumeTwice(options ...func(*engine.Config)) {
	s.t.Helper()
	s.failOn("b", "work")
	require.Error(s.t, s.start(options...).run())
	s.failOn("b", "")
	require.NoError(s.t, s.start().run())
}

func TestEachItemOfANewListRunsOnce(t *testing.T) {
	for _, list := range []string{"z,work", "z,x,y,work", "work,z,y,x"} {
		s := failedSite(t, `task "get" "list" {{ key = "list" }}
			task "exec" "move" {{ for_each = split(",", task.list.value); key = each.value }}`, "abc list=x,y,work,z")
		s.machines["b"].put("list", list)
		s.resumeTwice(continuing)
		assert.Equal(t, []string{"abc", "abc", "abc", "1,1,1"}, []string{s.writers("x"), s.writers("y"), s.writers("z"), s.values("work")}, list)
	}
}

const configureAndGrow = `task "put" "conf" {{ key = "conf"; value = "v1" }}
	task "exec" "restart" {{ key = "restart"; when = task.conf.changed }}
	task "exec" "grow" {{ key = "disk" }}
	task "exec" "work" {{ key = "work" }}`

func TestAFileThatWasRepairedByHandAsks(t *testing.T) {
	const tasks = `task "put" "conf" {{ key = "conf"; value = "v1" }}; task "exec" "work" {{ key = "work" }}`
	for _, tasks := range []string{
		tasks, configureAndGrow,
		`rolling "r" {{ over = ["a", "b", "c"]; ` + tasks + ` }}`,
		`block "b" {{ ` + tasks + `; always {{ task "exec" "tidy" {{ key = "tidy" }} }} }}`,
	} {
		for want, choice := range map[string]func(*engine.Config){"v1,repaired,v1": continuing, "v1,v1,v1": startingOver} {
			s := failedSite(t, tasks)
			assert.Empty(t, s.start().decisions(resume.Ask), tasks)
			s.machines["b"].put("conf", "repaired")
			assert.Equal(t, []string{"conf b work_reverted"}, s.start().decisions(resume.Ask), tasks)
			s.resumeTwice(choice)
			assert.Equal(t, want, s.values("conf"), tasks)
		}
	}
}

func TestAnEditAsksAboutAFileThatWasKept(t *testing.T) {
	for want, choice := range map[string]func(*engine.Config){"v2,repaired,v2": continuing, "v2,v2,v2": startingOver} {
		s := failedSite(t, configureAndGrow)
		s.machines["b"].put("conf", "repaired")
		s.start(continuing).runUntil("b", "run work=1")
		s.replace("v1", "v2")
		assert.Equal(t, []string{"conf b work_reverted"}, s.start(edited).decisions(resume.Ask))
		require.NoError(t, s.start(edited, choice).run())
		assert.Equal(t, want, s.values("conf"))
	}
}

func TestACommandAfterAnAddedTaskAsks(t *testing.T) {
	s := failedSite(t, configureAndGrow)
	s.replace(`task "exec" "grow"`, `task "install" "tool" { value = "1" }`+"\n"+`task "exec" "grow"`)
	assert.Contains(t, s.start(edited).decisions(resume.Ask), "grow b may_follow")
	s.resumeTwice(edited, continuing)
	assert.Equal(t, []string{"1,1,1", "abc"}, []string{s.values("installed"), s.writers("disk")})
}

func TestARenamedCommandAsks(t *testing.T) {
	for want, choice := range map[string]func(*engine.Config){"abc": continuing, "aabbcc": startingOver} {
		s := failedSite(t, configureAndGrow)
		s.replace(`"grow"`, `"resize"`)
		assert.Contains(t, s.start(edited).decisions(resume.Ask), "resize b edit_unknown")
		s.resumeTwice(edited, choice)
		assert.Equal(t, want, s.writers("disk"))
	}
}

func TestAnEditBetweenTwoFinishedCommandsAsks(t *testing.T) {
	s := failedSite(t, `task "exec" "stop" {{ key = "stop" }}
		task "exec" "convert" {{ key = "data"; value = "v1" }}
		task "exec" "start" {{ key = "start" }}
		task "exec" "work" {{ key = "work" }}`)
	s.replace("v1", "v2")
	assert.Contains(t, s.start(edited).decisions(resume.Ask), "stop b may_have_prepared")
	s.resumeTwice(edited, startingOver)
	assert.Equal(t, "aabbcc", s.writers("stop"))
}

func TestAFollowUpForAllHostsRepeatsNothingOnItsHost(t *testing.T) {
	s := failedSite(t, `task "exec" "work" {{ key = "work"; on_failure = "continue" }}
		task "put" "conf" {{ key = "conf"; value = "v1" }}
		task "exec" "announce" {{ key = "announce"; run_once = true; when = task.conf.changed }}
		task "exec" "grow" {{ key = "disk" }}`)
	require.NoError(t, s.start().run())
	assert.Equal(t, []string{"aa", "abc"}, []string{s.writers("announce"), s.writers("disk")})
}

func TestAVolatileReadIsCheckedForItsDecisions(t *testing.T) {
	for _, user := range []string{
		`task "check" "standby" {{ that = startswith(task.role.value, "standby") }}; task "exec" "work" {{ key = "work" }}`,
		`task "exec" "work" {{ key = "work"; when = startswith(task.role.value, "standby") }}`,
	} {
		s := failedSite(t, `task "get" "role" {{ key = "clock" }}; `+user+`
			task "exec" "note" {{ key = "note"; value = task.role.value }}`, "abc clock=standby1")
		s.machines["b"].put("clock", "primary2")
		assert.Equal(t, []string{"role b answer_changed"}, s.start().decisions(resume.Ask))
		s.machines["b"].put("clock", "standby3")
		require.NoError(t, s.start().run())
		assert.Equal(t, "standby1,standby1,standby1", s.values("note"))
	}
}

func TestSpaceThatTheRunHasUsedCausesNoQuestion(t *testing.T) {
	s := failedSite(t, `task "get" "free" {{ key = "free" }}
		task "check" "enough" {{ that = tonumber(task.free.value) > 50 }}
		task "exec" "download" {{ key = "free"; value = "20" }}
		task "exec" "work" {{ key = "work" }}`, "abc free=70")
	s.machines["b"].put("free", "19")
	require.NoError(t, s.start().run())
}

const replaceLogin = `task "put" "conf" {{ key = "conf"; value = "v1" }}
	task "get" "old" {{ key = "login" }}
	task "exec" "replace" {{ hosts = ["b"]; key = "login"; value = "temporary" }}
	task "exec" "work" {{ key = "work" }}
	task "put" "restore" {{ key = "restored"; value = task.old.value }}`

func TestASecretAnswerThatTheRunHasOverwrittenIsNeverUsed(t *testing.T) {
	const login = "password=t0ken9xQ2z"
	for name, stop := range map[string]func() *site{
		"a failure": func() *site { return failedSite(t, replaceLogin, "abc login="+login) },
		"a read that may fail": func() *site {
			return failedSite(t, strings.Replace(replaceLogin, `"login" }}`, `"login"; on_failure = "keep_going" }}`, 1), "abc login="+login)
		},
		"a kill": func() *site {
			s := siteOf(t, replaceLogin, "abc login="+login)
			s.start().runUntil("b", "run work=1")
			return s
		},
	} {
		s := stop()
		for _, choice := range []func(*engine.Config){oneAtATime, continuing, startingOver} {
			require.Error(t, s.start(choice).run(), name)
			assert.Empty(t, s.machines["b"].get("restored"), name)
		}
		s.machines["b"].put("login", login)
		require.NoError(t, s.start().run(), name)
		assert.Equal(t, login, s.machines["b"].get("restored"), name)
	}
}

func TestAnEditDoesNotRepeatTheReadOfAnOverwrittenSecret(t *testing.T) {
	s := failedSite(t, replaceLogin, "abc login=password=t0ken9xQ2z")
	s.replace("v1", "v2")
	require.ErrorAs(t, s.start(edited, continuing).run(), new(*engine.BlockedError))
}

func TestASecretAnswerThatSomebodyHasChangedAsks(t *testing.T) {
	s := failedSite(t, replaceLogin, "abc login=password=t0ken9xQ2z")
	s.machines["b"].put("login", "newer")
	assert.Equal(t, []string{"old b answer_changed"}, s.start().decisions(resume.Ask))
	stored, _ := s.outputs.LoadOutputs(`["site/old","b",""]`)
	assert.Regexp(t, `^{"arguments":"","answer":"\w{8}:\w{8}"}$`, string(stored))

	s.outputs.Store(`["site/old","a",""]`, []byte(nil)) // as earlier releases have stored it
	assert.Equal(t, []string{"old a answer_changed", "old b answer_changed"}, s.start().decisions(resume.Ask))
	require.NoError(t, s.start(continuing).run())
}

func TestACommandAfterARestoredObjectAsks(t *testing.T) {
	for _, kind := range []string{"object", "shared"} {
		for want, choice := range map[string]func(*engine.Config){"abc": continuing, "aabc": startingOver} {
			s := failedSite(t, `task "`+kind+`" "pool" {{ value = "v1" }}
				task "exec" "grow" {{ key = "disk" }}
				task "exec" "work" {{ key = "work" }}`)
			assert.Empty(t, s.start().decisions(resume.Ask), kind)
			s.machines["a"].put("object", "old")
			assert.Contains(t, s.start().decisions(resume.Ask), "grow a may_follow", kind)
			s.resumeTwice(choice)
			assert.Equal(t, []string{"v1", want}, []string{s.machines["a"].get("object"), s.writers("disk")}, kind)
		}
	}
}

func TestContinueKeepsASavedValueWithoutAnAnswerFromTheStop(t *testing.T) {
	for want, choice := range map[string]func(*engine.Config){"saved": continuing, "temporary": startingOver} {
		s := failedSite(t, `task "get" "old" {{ key = "mode" }}
			task "exec" "replace" {{ hosts = ["b"]; key = "mode"; value = "temporary" }}
			task "exec" "work" {{ key = "work" }}
			task "put" "restore" {{ key = "mode"; value = task.old.value }}`, "abc mode=saved")
		s.asOfEarlierRelease()
		doubt := resume.Decision{Action: resume.Ask, Reason: resume.AnswerChanged}
		assert.Contains(t, s.start().plan.Resume, resume.Item{Decision: doubt, Work: "old", Host: "b", Old: "saved", New: "temporary", KeepsOld: true})
		s.resumeTwice(choice)
		assert.Equal(t, want, s.machines["b"].get("mode"))
	}
}

func TestACommandWithAFailedCheckIsRetriedAfterARestoredFile(t *testing.T) {
	s := siteOf(t, `task "put" "conf" {{ key = "conf"; value = "v1" }}
		task "exec" "probe" {{ key = "probe" }}
		task "check" "healthy" {{ that = task.probe.value == "ok" }}`)
	require.Error(t, s.start().run())
	s.machines["b"].put("conf", "old")
	require.Error(t, s.start(startingOver).run())
	assert.Equal(t, "aabbcc", s.writers("probe"))
}

func TestACommandThatThePlanSkipsIsNotRepeated(t *testing.T) {
	for first, reason := range map[string]string{``: "finished", failingStop: "retry_may_revert"} {
		for _, guard := range []string{``, `; unless = "disk"`, `; when = task.tool.changed`} {
			s := failedSite(t, first+`
				task "install" "tool" {{ value = "1" }}
				task "exec" "grow" {{ key = "disk"`+guard+` }}
				task "exec" "work" {{ key = "work" }}`)
			p := s.start(continuing)
			assert.Contains(t, p.decisions(resume.Skip), "grow b "+reason, first+guard)
			s.machines["b"].put("installed", "")
			s.machines["b"].put("disk", "")
			_ = p.run() // The run may refuse the changes that it has not planned.
			assert.Equal(t, "abc", s.writers("disk"), first+guard)
			require.NoError(t, s.start(startingOver).run(), first+guard)
		}
	}
}
