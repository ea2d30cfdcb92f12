package engine_test

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/plan/resume"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const readThenChange = `task "get" "mode" {{ hosts = ["a"]; key = "mode" }}
	task "exec" "enter" {{ hosts = ["a"]; key = "CHANGED"; value = "maintenance" }}
	task "exec" "work" {{ hosts = ["a"]; key = "work" }}
	task "exec" "leave" {{ hosts = ["a"]; key = "restored"; value = task.mode.value }}
	task "exec" "last" {{ hosts = ["a"]; key = "last" }}`

const secretUse = `value = "maintenance"; when = task.mode.value != ""`

// killedElsewhere kills readThenChange at a change, and removes what only its controller has stored.
func killedElsewhere(t *testing.T, change string, replacements ...string) *site {
	t.Helper()
	s := siteOf(t, strings.NewReplacer(replacements...).Replace(readThenChange), "a mode=normal", "a clock=normal")
	s.start().runUntil("a", change)
	s.outputs = &memoryOutputs{}
	return s
}

func TestAnotherControllerNeverPassesOnAnOverwrittenAnswer(t *testing.T) {
	for name, read := range map[string][]string{
		"plain": nil,
		"once":  {`"mode" }}`, `"mode"; run_once = true }}`},
		"loop":  {`"mode" }}`, `"mode"; for_each = { x = 1 } }}`, "mode.value", "mode.items.x.value"},
	} {
		t.Run(name, func(t *testing.T) {
			s := killedElsewhere(t, "run work=1", append(read, "CHANGED", "mode")...)
			for _, choice := range []func(*engine.Config){oneAtATime, continuing, startingOver} {
				require.ErrorAs(t, s.start(choice).run(), new(*engine.BlockedError))
			}
			s.machines["a"].put("mode", "normal")
			require.NoError(t, s.start(continuing).run())
			assert.Equal(t, []string{"normal,,", "a"}, []string{s.values("restored"), s.writers("restored")})
		})
	}
}

func TestAnotherControllerAsksAboutAnOverwrittenAnswer(t *testing.T) {
	for name, read := range map[string][]string{
		"condition": {"CHANGED", "mode", "value = task.mode.value", secretUse},
		"sensitive": {"CHANGED", "mode", `"mode" }}`, `"mode"; sensitive = true }}`, "value = task.mode.value", secretUse},
		"volatile":  {"CHANGED", "clock", `"mode" }}`, `"clock" }}`},
	} {
		t.Run(name, func(t *testing.T) {
			s := killedElsewhere(t, "run work=1", read...)
			p := s.start()
			_, err := p.Apply(t.Context(), p.rb, p.plan)
			require.ErrorAs(t, err, new(*resume.DoubtError))
			assert.Empty(t, s.writers("restored"))
			require.NoError(t, s.start(continuing).run())
			assert.Equal(t, []string{"maintenance,,", "a"}, []string{s.values("restored"), s.writers(read[1])})
		})
	}
}

func TestAnotherControllerAsksAboutAnAnswerThatSomebodyHasChanged(t *testing.T) {
	s := failedSite(t, saveAndRestore, "abc mode=normal")
	s.outputs = &memoryOutputs{}
	for _, m := range s.machines {
		m.put("mode", "fast")
	}
	assert.Len(t, s.start().decisions(resume.Ask), 3)
	require.NoError(t, s.start(continuing).run())
	assert.Equal(t, "fast,fast,fast", s.values("mode"))
}

func TestTheRunConfirmsAReadThatThePlanCouldNotEvaluate(t *testing.T) {
	const first = `task "exec" "find" {{ hosts = ["a"]; key = "found"; value = "mode" }}` + "\n"
	unknownKey := []string{`task "get"`, first + `task "get"`, `"mode" }}`, `task.find.value }}`}
	s := killedElsewhere(t, "run work=1", unknownKey...)
	require.NoError(t, s.start().run())
	assert.Equal(t, "normal,,", s.values("restored"))

	s = killedElsewhere(t, "run work=1", append(unknownKey, "CHANGED", "mode")...)
	require.Error(t, s.start().run())
	assert.Empty(t, s.writers("restored"))
	assert.Equal(t, []string{"mode a answer_changed"}, s.start().decisions(resume.Ask))
	s.machines["a"].put("mode", "normal")
	require.NoError(t, s.start(continuing).run())
	assert.Equal(t, "normal,,", s.values("restored"))
}

func TestTwoTakeoversRecogniseAnUnchangedAnswer(t *testing.T) {
	s := killedElsewhere(t, "run work=1")
	s.start().runUntil("a", "run restored=normal")
	s.outputs = &memoryOutputs{}
	require.NoError(t, s.start().run())
	assert.Equal(t, "normal,,", s.values("restored"))
}

func TestALostAnswerThatNoTaskNeedsCausesNoQuestion(t *testing.T) {
	s := killedElsewhere(t, "run last=1", "CHANGED", "mode")
	require.NoError(t, s.start().run())
	assert.Equal(t, "normal,,", s.values("restored"))
}

func TestALostAnswerIsConfirmedWhenEarlierWorkIsRepeated(t *testing.T) {
	const first = `task "put" "conf" {{ hosts = ["a"]; key = "conf"; value = "v1" }}` + "\n"
	s := killedElsewhere(t, "run work=1", "CHANGED", "mode", `task "get"`, first+`task "get"`)
	s.replace("v1", "v2")
	require.ErrorAs(t, s.start(edited, continuing).run(), new(*engine.BlockedError))
}

func TestASensitiveAnswerHasNoChecksum(t *testing.T) {
	for _, e := range killedElsewhere(t, "run work=1", `"mode" }}`, `"mode"; sensitive = true }}`, "value = task.mode.value", secretUse).journal {
		done, _ := e.Body.(event.HostDone)
		assert.Nil(t, done.Checksums)
	}
}

func TestStoredChecksums(t *testing.T) {
	for stored, questions := range map[string]int{`{"status":"ok","checksums":{"":"b8d836"}}`: 0, `{"status":"ok"}`: 1} {
		s := killedElsewhere(t, "run work=1")
		var done event.HostDone
		require.NoError(t, json.Unmarshal([]byte(stored), &done))
		for i, e := range s.journal {
			if e.Step == "site/mode" && e.Body.Kind() == done.Kind() {
				s.journal[i].Body = done
			}
		}
		assert.Len(t, s.start().decisions(resume.Ask), questions, stored)
	}
}

func TestAVolatileSecretIsConfirmedOnTheSameController(t *testing.T) {
	for changed, questions := range map[string]int{"clock": 1, "other": 0} {
		edit := strings.NewReplacer("CHANGED", changed, `"mode" }}`, `"clock"; sensitive = true }}`, "value = task.mode.value", secretUse)
		killed := siteOf(t, edit.Replace(readThenChange), "a clock=normal")
		killed.start().runUntil("a", "run work=1")
		p := killed.start()
		assert.Len(t, p.decisions(resume.Ask), questions, changed)
		for _, item := range p.plan.Resume {
			assert.Equal(t, item.Action == resume.Ask, item.OldLost, item.Work)
		}
		require.NoError(t, killed.start(continuing).run())
	}
}
