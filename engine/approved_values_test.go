package engine_test

import (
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
