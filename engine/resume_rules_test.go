package engine_test

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/plan/resume"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func edited(cfg *engine.Config)       { cfg.Edited = true }
func continuing(cfg *engine.Config)   { cfg.OnDoubt = resume.ChoiceContinue }
func startingOver(cfg *engine.Config) { cfg.OnDoubt = resume.ChoiceStartOver }

// failedSite runs tasks until the write of the key "work" fails on b, and repairs the cause.
func failedSite(t *testing.T, tasks string, state ...string) *site {
	t.Helper()
	s := siteOf(t, tasks, state...)
	s.failOn("b", "work")
	require.Error(t, s.start().run())
	s.failOn("b", "")
	return s
}

func (s *site) replace(old, now string) { s.text = strings.ReplaceAll(s.text, old, now) }

// asOfEarlierRelease removes from the journal what 8c262423 did not record.
func (s *site) asOfEarlierRelease() {
	s.journal = slices.DeleteFunc(s.journal, func(e event.Event) bool { return e.Body.Kind() == "work_checked" })
	for i, e := range s.journal {
		switch body := e.Body.(type) {
		case event.ChangeStarted:
			body.Identities = nil
			s.journal[i].Body = body
		case event.HostDone:
			body.Checksums = nil
			body.Identities = nil
			s.journal[i].Body = body
		}
	}
}

func (p siteProcess) decisions(action resume.Action) (lines []string) {
	for _, item := range p.plan.Resume {
		if item.Action == action {
			lines = append(lines, fmt.Sprint(item.Work, " ", item.Host, " ", item.Reason))
		}
	}
	return lines
}

const guardedWipe = `task "get" "role" {{ key = "role" }}
	task "check" "standby" {{ that = task.role.value != "primary" }}
	task "exec" "prepare" {{ key = "prepare" }}
	task "exec" "work" {{ key = "work" }}
	task "exec" "wipe" {{ key = "wipe" }}`

func TestAnAssertionIsCheckedWithThePresentAnswer(t *testing.T) {
	for name, prepare := range map[string]func(*site){
		"the same controller": func(*site) {},
		"another controller":  func(s *site) { s.outputs = &memoryOutputs{} },
		"an earlier release":  (*site).asOfEarlierRelease,
	} {
		t.Run(name, func(t *testing.T) {
			s := failedSite(t, guardedWipe, "abc role=standby")
			prepare(s)
			s.machines["a"].put("role", "spare")
			assert.Empty(t, s.start().decisions(resume.Ask))

			s.machines["b"].put("role", "primary")
			p := s.start()
			assert.Equal(t, []string{"role b answer_changed"}, p.decisions(resume.Ask))
			_, err := p.Apply(t.Context(), p.rb, p.plan)
			require.ErrorAs(t, err, new(*resume.DoubtError))
			require.Error(t, s.start(continuing).run())
			require.Error(t, s.start().run())
			assert.Empty(t, s.writers("wipe"))
		})
	}
}

func TestChecksWithoutAnOutputAreMadeAgain(t *testing.T) {
	for _, check := range []string{
		`task "get" "ready" {{ key = "hostname" }}`,
		`task "check" "ready" {{ that = self.facts.hostname == "old" }}`,
	} {
		s := failedSite(t, check+`
			task "exec" "work" {{ key = "work" }}`, "abc hostname=old")
		assert.Empty(t, s.start().decisions(resume.Ask))
		s.machines["b"].put("hostname", "")
		assert.Equal(t, []string{"ready b answer_changed"}, s.start().decisions(resume.Ask))
		require.Error(t, s.start(continuing).run())
		assert.Equal(t, "1,,1", s.values("work"))
	}
}

const saveAndRestore = `task "get" "mode" {{ key = "mode" }}
	task "exec" "enter" {{ key = "mode"; value = "maintenance" }}
	task "exec" "note" {{ key = "note"; value = task.mode.value }}
	task "exec" "work" {{ key = "work" }}
	task "exec" "leave" {{ key = "mode"; value = task.mode.value }}`

func TestAnAnswerFromBeforeTheRunsOwnChange(t *testing.T) {
	t.Run("holds", func(t *testing.T) {
		s := failedSite(t, saveAndRestore, "abc mode=normal")
		require.NoError(t, s.start().run())
		assert.Equal(t, "normal,normal,normal", s.values("mode"))
	})
	t.Run("shows reverted work", func(t *testing.T) {
		s := failedSite(t, saveAndRestore, "abc mode=normal")
		s.machines["b"].put("mode", "normal")
		assert.Equal(t, []string{"mode b work_reverted"}, s.start().decisions(resume.Ask))
		s.start(startingOver).runUntil("b", "run note=normal")
		require.NoError(t, s.start().run())
		assert.Equal(t, []string{"abbc", "aabbbcc", "normal,normal,normal"}, []string{s.writers("note"), s.writers("mode"), s.values("mode")})
	})
	t.Run("gives way to a newer one", func(t *testing.T) {
		s := failedSite(t, saveAndRestore, "abc mode=normal")
		s.machines["b"].put("mode", "fast")
		doubt := s.start().plan.Resume[0]
		assert.Equal(t, []string{"normal", "fast"}, []string{doubt.Old, doubt.New})
		s.failOn("b", "work")
		require.Error(t, s.start(continuing, edited).run())
		s.failOn("b", "")

		s.machines["b"].put("mode", "slow")
		assert.Equal(t, []string{"mode b answer_changed"}, s.start().decisions(resume.Ask), "a choice answers no new doubt")
		s.machines["b"].put("mode", "fast")
		require.NoError(t, s.start().run())
		assert.Equal(t, []string{"abc", "normal,fast,normal"}, []string{s.writers("note"), s.values("mode")})
	})
}

func TestASecretAnswerIsNeitherStoredNorShown(t *testing.T) {
	s := failedSite(t, `task "get" "role" {{ key = "role"; sensitive = true }}
		task "check" "standby" {{ that = false; when = task.role.value != "t0ken" }}
		task "exec" "work" {{ key = "work" }}`, "abc role=t0ken")
	for _, data := range s.outputs.Range {
		assert.NotContains(t, string(data.([]byte)), "t0ken")
	}
	s.machines["b"].put("role", "other")
	doubt := s.start().plan.Resume[0]
	assert.Equal(t, []string{secret.Masked, secret.Masked}, []string{doubt.Old, doubt.New})
}

func TestAFinishedFileIsNotWrittenAgainWithAnOldAnswer(t *testing.T) {
	s := failedSite(t, `task "get" "list" {{ key = "list" }}
		task "put" "add" {{ key = "list"; value = "${task.list.value}+mine" }}
		task "exec" "work" {{ key = "work" }}`, "abc list=first")
	s.machines["b"].put("list", "first+mine+newer")
	assert.Equal(t, []string{"list b answer_changed", "add b work_reverted"}, s.start().decisions(resume.Ask))
	require.NoError(t, s.start(continuing).run())
	assert.Equal(t, "first+mine,first+mine+newer,first+mine", s.values("list"))
}

const backupAndEdit = `task "exec" "backup" {{ key = "backup" }}
	task "put" "conf" {{ key = "conf"; value = "v1" }}
	task "exec" "restart" {{ key = "restart" }}
	task "exec" "work" {{ key = "work" }}`

func TestAnEditRepeatsOnlyItsTaskAndTheLaterOnes(t *testing.T) {
	s := failedSite(t, backupAndEdit)
	s.replace(`"v1"`, `self.name == "a" ? "v2" : "v1"`)
	s.outputs = &memoryOutputs{}
	p := s.start(edited)
	assert.Equal(t, []string{"conf a edited", "restart a follows_change", "work a follows_change"}, p.decisions(resume.StartOver))
	assert.Equal(t, []string{"work b failed"}, p.decisions(resume.Retry))
	p.runUntil("a", "update conf=v2")
	require.NoError(t, s.start().run())
	assert.Equal(t, []string{"abc", "aabc", "v2,v1,v1"}, []string{s.writers("backup"), s.writers("restart"), s.values("conf")})
}

func TestAnEditIsRememberedAfterABlockedResume(t *testing.T) {
	s := failedSite(t, `task "get" "ready" {{ key = "ready" }}
		task "exec" "deploy" {{ key = "version"; value = "v1" }}
		task "exec" "work" {{ key = "work" }}`, "abc ready=1")
	s.replace("v1", "v2")
	s.replace(`key = "ready"`, `key = "set"`)
	require.ErrorAs(t, s.start(edited, startingOver).run(), new(*engine.BlockedError))
	for _, m := range s.machines {
		m.put("set", "1")
	}
	require.NoError(t, s.start(startingOver).run())
	assert.Equal(t, "v2,v2,v2", s.values("version"))
}

func TestAnEditedSourceFileIsAnEdit(t *testing.T) {
	script := filepath.Join(t.TempDir(), "deploy.sh")
	require.NoError(t, os.WriteFile(script, []byte("first"), 0o600))
	s := failedSite(t, strings.Replace(rollOut, `value = "v1"`, fmt.Sprintf("source = %q", script), 1))
	assert.Empty(t, s.start().decisions(resume.Ask))
	require.NoError(t, os.WriteFile(script, []byte("second"), 0o600))
	p := s.start()
	assert.Equal(t, []string{"deploy a edit_of_finished_host", "deploy b edited_command"}, p.decisions(resume.Ask))
}

func TestAnEditOfARunOfAnEarlierReleaseAsks(t *testing.T) {
	s := failedSite(t, backupAndEdit)
	s.asOfEarlierRelease()
	assert.Empty(t, s.start().decisions(resume.Ask))
	assert.Contains(t, s.start(edited).decisions(resume.Ask), "backup a edit_unknown")
	require.NoError(t, s.start(edited, continuing).run())
	assert.Equal(t, "abc", s.writers("backup"))
}

func TestItemsThatMoveInTheirListStayFinished(t *testing.T) {
	s := failedSite(t, `task "exec" "grow" {{ hosts = ["b"]; for_each = [{ k = "x" }, { k = "y" }, { k = "work" }]; key = each.value.k }}`)
	s.replace(`[{ k = "x" }`, `[{ k = "new" }, { k = "x" }, { k = "x" }`)
	require.NoError(t, s.start(edited).run())
	assert.Equal(t, []string{"b", "bb", "b"}, []string{s.writers("new"), s.writers("x"), s.writers("y")})
}

const rollOut = `task "put" "certificate" {{ key = "certificate"; value = "c1" }}
	rolling "out" {{ over = ["a", "b", "c"]
	task "exec" "deploy" {{ key = "version"; value = "v1" }}
	task "exec" "work" {{ key = "work" }} }}`

func TestAnEditOfAFinishedHost(t *testing.T) {
	for want, choice := range map[string]func(*engine.Config){"v1,v1,v2": continuing, "v2,v2,v2": startingOver} {
		s := failedSite(t, rollOut)
		s.replace("v1", "v2")
		assert.Equal(t, []string{"deploy a edit_of_finished_host", "deploy b edited_command"}, s.start(edited).decisions(resume.Ask))
		s.failOn("b", "work")
		require.Error(t, s.start(edited, choice).run())
		s.failOn("b", "")
		require.NoError(t, s.start(edited).run())
		assert.Equal(t, want, s.values("version"))
	}
}

func TestACorrectedFileReachesTheFinishedHosts(t *testing.T) {
	s := failedSite(t, rollOut)
	s.replace("c1", "c2")
	require.NoError(t, s.start(edited).run())
	assert.Equal(t, "aabbc", s.writers("version"))
}

func TestACommandMayHavePreparedTheBlockThatFailed(t *testing.T) {
	for want, choice := range map[string]func(*engine.Config){"abc": continuing, "abbc": startingOver} {
		s := failedSite(t, `task "exec" "stop" {{ key = "stop" }}
			block "convert" {{ task "exec" "work" {{ key = "work" }}
			always {{ task "exec" "start" {{ key = "start" }} }} }}`)
		assert.Equal(t, []string{"stop b may_have_prepared"}, s.start().decisions(resume.Ask))
		s.start(choice).runUntil("b", "run work=1")
		s.failOn("b", "work")
		p := s.start(func(cfg *engine.Config) { cfg.Replay = false })
		assert.Empty(t, p.decisions(resume.Ask))
		require.Error(t, p.run())
		assert.Equal(t, want, s.writers("stop"))
		assert.Len(t, s.start().decisions(resume.Ask), 1, "the block has cleaned up again")
	}
}

func TestAnEditedTaskGetsWhatItsBlockHasCleanedUp(t *testing.T) {
	for _, c := range []struct {
		module string
		choice func(*engine.Config)
		want   string
	}{{"put", edited, "aabbcc"}, {"exec", startingOver, "aabbcc"}, {"exec", continuing, "abbc"}} {
		s := failedSite(t, `block "convert" {{ task "exec" "stop" {{ key = "stop" }}
			task "`+c.module+`" "work" {{ key = "work"; value = "v1" }}
			always {{ task "exec" "start" {{ key = "start" }} }} }}`)
		s.replace("v1", "v2")
		require.NoError(t, s.start(edited, c.choice).run())
		assert.Equal(t, []string{c.want, c.want}, []string{s.writers("stop"), s.writers("start")})
	}
}

func TestAnEditedCommandRunsAgainOnlyByChoice(t *testing.T) {
	const grow = `task "exec" "grow" {{ hosts = ["b"]; for_each = ["x", "work"]; key = each.value; value = "v1" }}`
	for _, added := range []string{"", `task "exec" "new" { key = "new" }` + "\n"} {
		for want, choice := range map[string]func(*engine.Config){"b": continuing, "bb": startingOver} {
			s := failedSite(t, grow)
			s.replace("v1", "v2")
			s.replace(`task "exec" "grow"`, added+`task "exec" "grow"`)
			assert.Len(t, s.start(edited).decisions(resume.Ask), 1)
			require.NoError(t, s.start(edited, choice).run())
			assert.Equal(t, []string{want, ",v2,"}, []string{s.writers("x"), s.values("work")})
		}
	}
}

func TestAFailedItemThatMovesUpIsRetried(t *testing.T) {
	s := failedSite(t, `task "exec" "grow" {{ hosts = ["b"]; for_each = [{ k = "x" }, { k = "work" }]; key = each.value.k }}`)
	s.replace(`{ k = "x" }, `, "")
	require.NoError(t, s.start(edited).run())
	assert.Equal(t, ",1,", s.values("work"))
}

func TestANewItemOfAShiftedListRuns(t *testing.T) {
	s := failedSite(t, `task "exec" "grow" {{ hosts = ["b"]; for_each = [{ k = "x" }, { k = "y" }, { k = "work" }]; key = each.value.k }}`)
	s.replace(`{ k = "x" }, { k = "y" }`, `{ k = "new" }`)
	require.NoError(t, s.start(edited).run())
	assert.Equal(t, []string{",1,", ",1,"}, []string{s.values("new"), s.values("work")})
}

func TestAnItemThatReplacesAnotherRuns(t *testing.T) {
	const grow = `task "exec" "grow" {{ hosts = ["b"]; for_each = [{ k = "x" }, { k = "y" }, { k = "work" }]; key = each.value.k; value = "v1" }}`
	for _, value := range []string{"v1", "v2"} {
		for _, items := range []string{`{ k = "new" }, { k = "y" }`, `{ k = "y" }, { k = "new" }`} {
			s := failedSite(t, grow)
			s.replace(`{ k = "x" }, { k = "y" }`, items)
			s.replace("v1", value)
			require.NoError(t, s.start(edited, continuing).run())
			assert.Equal(t, []string{"b", "b"}, []string{s.writers("new"), s.writers("y")}, items+value)
		}
	}
}

func TestANewValueInAMapIsAnEdit(t *testing.T) {
	s := failedSite(t, `task "exec" "grow" {{ hosts = ["b"]; for_each = { a = "v1", work = "v1" }; key = each.key; value = each.value }}`)
	s.replace("v1", "v2")
	assert.Len(t, s.start(edited).decisions(resume.Ask), 1)
}

func TestStoredItemValues(t *testing.T) {
	s := failedSite(t, `task "exec" "grow" {{ hosts = ["b"]; for_each = [{ k = "x" }, { k = "work" }]; key = each.value.k }}`)
	s.replace(`"x"`, `"new"`)
	assert.Empty(t, s.start(edited).decisions(resume.Ask))
	for _, e := range s.journal {
		if started, ok := e.Body.(event.ChangeStarted); ok && (*started.Identities)["0"] != "" {
			assert.Contains(t, (*started.Identities)["0#value"], ":", "the digest is keyed")
			delete(*started.Identities, "0#value")
		}
	}
	assert.Len(t, s.start(edited).decisions(resume.Ask), 1, "earlier releases recorded no value")
}

func TestAnUnfinishedHostOutsideTheLimitIsUnavailable(t *testing.T) {
	only := func(limit, postponed string) func(*engine.Config) {
		return func(cfg *engine.Config) {
			cfg.Limit = strings.Fields(limit)
			cfg.Postponed = strings.Fields(postponed)
		}
	}
	s := failedSite(t, rollOut)
	require.ErrorAs(t, s.start(only("c", "a b")).run(), new(*engine.BlockedError))
	assert.Equal(t, "ab", s.writers("version"))
	require.NoError(t, s.start(only("a", "b c")).plan.Blocked())
	require.NoError(t, s.start(only("b c", "a")).plan.Blocked())

	s.replace("over =", "max_unavailable = 2\nover =")
	assert.Equal(t, 1, s.start(edited, only("c", "a b")).plan.Blocks[0].Limit)
	s.replace("max_unavailable = 2", `on_node_failure = "skip"`)
	require.NoError(t, s.start(edited, only("c", "a b")).plan.Blocked())

	s = failedSite(t, rollOut)
	s.replace(`rolling "out"`, `task "exec" "find" {
		key = "find"
		run_once = true
	}
	rolling "out"`)
	s.replace(`over = ["a", "b", "c"]`, `over = task.find.value == "none" ? ["a"] : ["a", "b", "c"]`)
	unknown := s.start(edited, only("c", "a b")).plan.Blocks[0]
	assert.Empty(t, unknown.Order)
	assert.Len(t, unknown.Refused, 1)
	require.NoError(t, s.start(edited, only("b", "a c")).plan.Blocked())
	s.replace("over =", "max_unavailable = 2\nover =")
	assert.Equal(t, 1, s.start(edited, only("c", "a b")).plan.Blocks[0].Limit)
}

func TestAnEditInTheMiddleOfAFinishedBlockAsks(t *testing.T) {
	for want, choice := range map[string]func(*engine.Config){"abbbc v1,v2,v1": continuing, "aabbbcc v2,v2,v2": startingOver} {
		s := failedSite(t, `block "convert" {{ task "exec" "stop" {{ key = "stop" }}
			task "exec" "work" {{ key = "work"; value = "v1" }}
			task "exec" "start" {{ key = "start" }}
			rescue {{ task "exec" "restore" {{ key = "start" }}; task "check" "give_up" {{ that = false }} }} }}`)
		s.replace("v1", "v2")
		doubts := []string{"stop a may_have_prepared", "stop c may_have_prepared", "work a edited_command", "work c edited_command"}
		assert.Equal(t, doubts, s.start(edited).decisions(resume.Ask))
		s.resumeTwice(edited, choice)
		assert.Equal(t, want, s.writers("stop")+" "+s.values("work"))
	}
}

func TestAServiceThatWasStoppedAfterAFailedCheck(t *testing.T) {
	s := failedSite(t, `task "exec" "start" {{ key = "service"; value = "up" }}
		task "get" "health" {{ key = "health" }}
		task "exec" "stop" {{ key = "service"; value = "down"; when = task.health.value != "good" }}
		task "check" "well" {{ that = task.health.value == "good" }}`, "ac health=good", "b health=bad")
	s.machines["b"].put("health", "good")
	assert.Equal(t, []string{"start b changes_after_failure"}, s.start().decisions(resume.Ask))
	require.NoError(t, s.start(startingOver).run())
	assert.Equal(t, "up,up,up", s.values("service"))
}

func TestCommandsAroundAFailureThatKeepsGoing(t *testing.T) {
	s := failedSite(t, `task "exec" "stop" {{ key = "stop" }}
		task "exec" "work" {{ key = "work"; on_failure = "keep_going" }}
		task "exec" "start" {{ key = "start" }}`)
	assert.Equal(t, []string{"stop b changes_after_failure", "start b retry_may_revert"}, s.start().decisions(resume.Ask))
	require.NoError(t, s.start(startingOver).run())
	assert.Equal(t, []string{"abbc", "abbc"}, []string{s.writers("stop"), s.writers("start")})
}

func TestWorkThatStartsOverKeepsTheValueFromBeforeTheRun(t *testing.T) {
	s := failedSite(t, `task "put" "conf" {{ key = "conf"; value = "v1" }}; `+saveAndRestore, "abc mode=normal")
	s.replace("v1", "v2")
	require.NoError(t, s.start(edited).run())
	assert.Equal(t, "normal,normal,normal", s.values("mode"))
}

func TestAGuardShowsThatACommandWasReverted(t *testing.T) {
	s := failedSite(t, `task "exec" "init" {{ key = "data"; unless = "data" }}
		task "exec" "work" {{ key = "work" }}`)
	s.machines["b"].put("data", "")
	assert.Equal(t, []string{"init b work_reverted"}, s.start().decisions(resume.Ask))
	require.NoError(t, s.start(startingOver).run())
	assert.Equal(t, "1,1,1", s.values("data"))
}

func TestStoredChecksAndChoices(t *testing.T) {
	s := failedSite(t, saveAndRestore, "abc mode=normal")
	s.asOfEarlierRelease()
	assert.Len(t, s.start().decisions(resume.Ask), 3)
	for _, line := range []string{
		`{"type":"work_checked","checks":[{"step":"site/mode","host":"a","state":"intact"}]}`,
		`{"type":"resume_chosen","choices":[{"step":"site/mode","host":"b","action":"skip","reason":"answer_changed","occasion":"answer 2"}]}`,
	} {
		var e event.Event
		require.NoError(t, json.Unmarshal([]byte(line), &e))
		s.journal = append(s.journal, e)
	}
	s.outputs.Store("identity key", []byte("KEY"))
	s.outputs.Store(`answer["site/mode","a",""]`, []byte(`{"stop":1,"digest":"5ca24005:8738226e"}`))
	assert.Equal(t, []string{"mode c answer_changed"}, s.start().decisions(resume.Ask))
}
