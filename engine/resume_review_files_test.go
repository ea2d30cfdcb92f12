package engine_test

import (
	"encoding/json"
	"testing"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/plan/resume"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// filesByChoice has the values of the key "conf" after each choice, if somebody has repaired it on b.
var filesByChoice = map[string]func(*engine.Config){"v1,repaired,v1": continuing, "v1,v1,v1": startingOver}

func TestACrashReplayAsksBeforeItOverwritesAFile(t *testing.T) {
	for want, choice := range filesByChoice {
		s := siteOf(t, `task "put" "conf" {{ key = "conf"; value = "v1" }}
			task "put" "other" {{ key = "other"; value = "x" }}
			task "put" "last" {{ key = "last"; value = "x" }}`)
		s.start(oneAtATime).runUntil("a", "create last=x")
		s.machines["a"].put("conf", "")
		assert.Empty(t, s.start().decisions(resume.Ask), "a missing file is simply written")
		s.machines["b"].put("conf", "repaired")
		assert.Equal(t, []string{"conf b work_reverted"}, s.start().decisions(resume.Ask))
		require.NoError(t, s.start(choice).run())
		assert.Equal(t, want, s.values("conf"))
	}
}

func TestACrashReplayDoesNotAskAboutItsOwnChange(t *testing.T) {
	s := siteOf(t, `task "exec" "token" {{ hosts = ["a"]; key = "token"; sensitive = true }}
		task "put" "conf" {{ hosts = ["a"]; key = "conf"; value = "v1" }}
		task "exec" "tune" {{ hosts = ["a"]; key = "conf"; value = "tuned" }}
		task "exec" "last" {{ hosts = ["a"]; key = "last"; when = task.token.value != "" }}`)
	s.start().runUntil("a", "run last=1")
	require.NoError(t, s.start().run())
	assert.Equal(t, "tuned,,", s.values("conf"))
}

// inRestartedBlock puts a task behind a command whose output the plan of a resume cannot know.
func inRestartedBlock(task string) string {
	return `block "b" {{ task "exec" "make" {{ key = "made"; value = "v1" }}; ` + task + `
		task "exec" "work" {{ key = "work" }}
		always {{ task "exec" "tidy" {{ key = "tidy" }} }} }}`
}

func TestThePlanAsksAboutTheFileOfATaskThatItCannotEvaluate(t *testing.T) {
	for _, task := range []string{
		`task "file" "conf" {{ key = "conf"; value = task.make.value }}`,
		`task "put" "conf" {{ key = "conf"; value = "v1"; when = task.make.value != "" }}`,
		`task "file" "conf" {{ key = "conf"; value = task.make.value; sensitive = true }}`,
	} {
		for want, choice := range filesByChoice {
			s := failedSite(t, inRestartedBlock(task))
			assert.Empty(t, s.start().decisions(resume.Ask), task)
			s.machines["b"].put("conf", "repaired")
			assert.Equal(t, []string{"conf b work_reverted"}, s.start().decisions(resume.Ask), task)
			s.resumeTwice(choice)
			assert.Equal(t, want, s.values("conf"), task)
		}
	}
}

func TestARepairIsSeenInAFileThatTheRunHasAlteredToo(t *testing.T) {
	s := failedSite(t, inRestartedBlock(`task "file" "conf" {{ key = "conf"; value = "v1" }}; task "exec" "tune" {{ key = "conf" }}`))
	assert.Empty(t, s.start().decisions(resume.Ask))
	s.machines["b"].put("conf", "repaired")
	assert.Equal(t, []string{"conf b work_reverted"}, s.start().decisions(resume.Ask))
}

func TestTheRunRefusesToOverwriteAFileThatThePlanCouldNotCheck(t *testing.T) {
	for _, task := range []string{
		`task "put" "conf" {{ key = "conf"; value = task.make.value }}`,
		`task "file" "conf" {{ key = replace(task.make.value, "v1", "conf"); value = "v1" }}`,
		`task "file" "conf" {{ for_each = split(",", task.make.value); key = "conf"; value = each.value }}`,
		`task "put" "conf" {{ key = "conf"; value = task.make.value; on_failure = "ignore" }}`,
	} {
		failedSite(t, inRestartedBlock(task)).resumeTwice()
		for want, choice := range filesByChoice {
			s := failedSite(t, inRestartedBlock(task))
			s.machines["b"].put("conf", "repaired")
			require.Error(t, s.start().run(), task)
			assert.Equal(t, "v1,repaired,v1", s.values("conf"), task)
			assert.Len(t, s.start().decisions(resume.Ask), 1, task)
			s.resumeTwice(choice)
			assert.Equal(t, want, s.values("conf"), task)
		}
	}
}

func TestStoredFingerprintsAndLateDoubts(t *testing.T) {
	const work = `"step":"site/conf","host":"b",`
	const check = `{"type":"work_checked","checks":[{` + work + `"state":"altered"`
	for line, questions := range map[string]int{
		check + `}]}`: 0,
		check + `,"file":{"arguments":"","path":"368340","state":"0123456789abcdef"}}]}`:                                    1,
		`{"type":"resume_chosen","late_doubts":[{` + work + `"action":"ask","reason":"work_reverted","occasion":"file "}]}`: 1,
	} {
		s := failedSite(t, inRestartedBlock(`task "file" "conf" {{ key = "conf"; value = task.make.value }}`))
		var e event.Event
		require.NoError(t, json.Unmarshal([]byte(line), &e))
		s.journal = append(s.journal, e)
		assert.Len(t, s.start().decisions(resume.Ask), questions, line)
	}
}
