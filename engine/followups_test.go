package engine_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/stretchr/testify/require"
)

func TestAPendingFollowUpIsCheckedAgain(t *testing.T) {
	s := siteOf(t, `task "put" "conf" {{ key = "conf"; value = "new" }}
		task "get" "test" {{ key = "valid"; when = task.conf.changed }}
		task "exec" "restart" {{ key = "restart"; when = task.conf.changed && task.test.value == "1" }}`, "abc valid=1")
	s.failOn("b", "restart")
	require.Error(t, s.start().run())
	s.journal = nil
	s.machines["b"].onSet = nil
	require.NoError(t, s.start().run())
	require.Equal(t, "abbc", s.writers("restart"), "the failed attempt on b counts too")
}

func TestAPendingFollowUpGetsTheOutputOfAGuardedCommand(t *testing.T) {
	s := failedSite(t, `task "exec" "key" {{ key = "key"; value = "first-${self.name}"; unless = "key" }}
		task "exec" "work" {{ key = "work"; value = task.key.value; when = task.key.changed }}`)
	earlier := s.outputs
	s.journal = nil
	s.outputs = &memoryOutputs{}
	sameController := func(cfg *engine.Config) {
		cfg.OutputsOfRun = func(_, key string) []byte {
			data, _ := earlier.LoadOutputs(key)
			return data
		}
	}
	s.replace("first-", "second-")
	_, problems := s.engine(t, sameController).Plan(t.Context(), s.load())
	require.True(t, problems.HasErrors(), "the output is that of another command")
	s.replace("second-", "first-")
	require.NoError(t, s.start(sameController).run())
	require.Equal(t, []string{"abc", "first-a,first-b,first-c"}, []string{s.writers("key"), s.values("work")})
}

func TestAnInterruptBeforeAChangeLeavesNoFollowUp(t *testing.T) {
	outcomes := map[bool]int{}
	for trips := range 12 { // One of the interrupts comes while the follow-up is being noted.
		synctest.Test(t, func(t *testing.T) {
			s := siteOf(t, `task "put" "conf" {{ key = "conf"; value = "new" }}
				task "exec" "restart" {{ key = "restart"; when = task.conf.changed }}`, "bc conf=new")
			interrupts, stop := interruptAt(time.Duration(trips)*time.Second + time.Second/2)
			defer stop()
			planned := s.start(func(c *engine.Config) { c.Interrupts = interrupts })
			s.machines["a"].latency = time.Second
			_ = planned.run() // a late interrupt misses the run
			changed := s.writers("conf") != ""
			outcomes[changed]++

			s.journal = nil
			s.machines["a"].put("conf", "new")
			require.NoError(t, s.start().run())
			require.Equal(t, changed, s.writers("restart") != "")
		})
	}
	require.Len(t, outcomes, 2)
}
