package runbooks

import (
	"cmp"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/stretchr/testify/require"
)

func TestHooksFindTheirCounterparts(t *testing.T) {
	for points, want := range map[string]string{
		"before_drain":             "-",
		"before_drain after_drain": "after_drain -",
		"before_drain after_drain before_release after_release": "after_release before_release - -",
		"before_drain before_reboot after_reboot after_release": "after_release after_reboot - -",
		"before_upgrade before_reboot after_node_healthy":       "after_node_healthy after_node_healthy -",
		"after_drain after_reboot":                              "- -",
	} {
		var hooks []placedHook
		for name := range strings.FieldsSeq(points) {
			side, task, _ := strings.Cut(name, "_")
			hooks = append(hooks, placedHook{hookPlace{module.Hook(side), task}, &engine.HookPoint{Name: name}})
		}
		pairHooks(hooks)
		var got []string
		for _, h := range hooks {
			got = append(got, cmp.Or(h.point.Counterpart, &engine.HookPoint{Name: "-"}).Name)
		}
		require.Equal(t, want, strings.Join(got, " "), points)
	}
}
