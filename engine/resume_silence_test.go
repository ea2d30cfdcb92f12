package engine_test

import (
	"testing"

	"github.com/pxrun/pxrun/internal/plan/resume"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// A passing fault, or the correction of the failed task, must raise no question. Each test needs one of the heuristics of ADR 134.

func TestAReadingThatOnlyFinishedWorkHasUsedCausesNoQuestion(t *testing.T) {
	s := failedSite(t, `task "get" "free" {{ key = "free" }}
		task "exec" "log" {{ key = "log"; value = task.free.value }}
		task "exec" "work" {{ key = "work" }}`, "abc free=70")
	s.machines["b"].put("free", "69")
	require.NoError(t, s.start().run())
	assert.Equal(t, []string{"abc", "70,70,70", "1,1,1"}, []string{s.writers("log"), s.values("log"), s.values("work")})
}

func TestAGuardShowsThatACleanupHasSparedACommand(t *testing.T) {
	s := failedSite(t, `task "exec" "init" {{ key = "data"; unless = "data" }}
		block "convert" {{ task "exec" "work" {{ key = "work" }}
		always {{ task "exec" "tidy" {{ key = "tidy" }} }} }}`)
	require.NoError(t, s.start().run())
	assert.Equal(t, []string{"abc", "1,1,1"}, []string{s.writers("data"), s.values("work")})
}

func TestACommandThatTheRunbookHasTwiceIsNoRename(t *testing.T) {
	s := failedSite(t, `task "exec" "before" {{ hosts = ["b"]; key = "sync" }}
		task "exec" "fix" {{ hosts = ["b"]; key = "work"; value = "v1" }}
		task "exec" "after" {{ hosts = ["b"]; key = "sync" }}`)
	s.replace("v1", "v2")
	p := s.start(edited)
	assert.Empty(t, p.decisions(resume.Ask))
	require.NoError(t, p.run())
	assert.Equal(t, []string{"bb", ",v2,"}, []string{s.writers("sync"), s.values("work")})
}
