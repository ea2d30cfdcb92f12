package engine_test

import (
	"bytes"
	"testing"

	"github.com/pxrun/pxrun/engine"
	"github.com/stretchr/testify/require"
)

func TestACertainTaskRunsOnlyWithTheApprovedValue(t *testing.T) {
	for _, c := range []struct {
		module, key string
		unreviewed  bool
		want        string
	}{
		{"exec", "input", false, ""},
		{"put", "input", false, ""},
		{"exec", "input", true, "2"},
		{"exec", "clock", false, "2"},
	} {
		s := siteOf(t, `task "get" "read" { key = "`+c.key+`" }
task "get" "derived" { key = task.read.value }
task "`+c.module+`" "use" {{ key = "out"; value = task.derived.value }}`, "abc "+c.key+"=one", "abc one=1", "abc two=2")
		p := s.start(func(cfg *engine.Config) { cfg.Unreviewed = c.unreviewed })
		require.Equal(t, c.want == "", p.plan.Tasks[2].Hosts[1].Condition == "", "shown as certain: %v", c)
		s.machines["b"].put(c.key, "two")
		require.Equal(t, c.want == "", p.run() != nil, c)
		require.Equal(t, c.want, s.machines["b"].get("out"), c)
	}
}

func TestOnlyAVolatileReadMayDifferFromASavedPlan(t *testing.T) {
	const conf = `task "put" "conf" {{ key = "conf"; value = "new" }}` + "\n"
	for _, key := range []string{"clock", "input"} {
		for _, use := range []string{
			`task "exec" "use" {{ key = "out"; value = task.read.value }}`,
			`task "put" "use" {{ key = "out"; value = task.read.value }}`,
			conf + `task "get" "late" { key = "` + key + "\" }\n" + `task "exec" "use" {{ key = "out"; value = task.late.value }}`,
			conf + `task "exec" "use" {{ key = "out"; value = task.read.value; unless = "out" }}`,
			conf + `task "exec" "use" {{ key = "out"; value = task.read.value; when = task.conf.changed }}`,
		} {
			s := siteOf(t, `task "get" "read" { key = "`+key+"\" }\n"+use, "abc "+key+"=1")
			var file bytes.Buffer
			require.NoError(t, s.start().plan.Save(&file, nil))
			saved, err := engine.LoadPlan(&file)
			require.NoError(t, err)
			s.machines["b"].put(key, "2")
			p := s.start(func(cfg *engine.Config) { cfg.Saved = saved })
			if key == "input" {
				require.ErrorContains(t, saved.Same(p.plan), "volatile = true", use)
				continue
			}
			require.NoError(t, saved.Same(p.plan), use)
			require.NoError(t, p.run())
			require.Equal(t, "1,2,1", s.values("out"))
		}
	}
}

func TestAVolatileReadCannotRedirectADeletion(t *testing.T) {
	s := siteOf(t, `task "get" "read" { key = "clock" }
task "put" "prune" {{ key = task.read.value; value = "" }}`, "abc clock=one", "abc one=1", "abc two=2")
	p := s.start(func(cfg *engine.Config) { cfg.Unreviewed = true })
	s.machines["b"].put("clock", "two")
	require.Error(t, p.plan.Same(s.start().plan))
	require.Error(t, p.run())
	require.Equal(t, "2,2,2", s.values("two"))
}
