package runbooks_test

import (
	"cmp"
	"fmt"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/runbooks"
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
		var hooks strings.Builder
		for point := range strings.FieldsSeq(points) {
			fmt.Fprintf(&hooks, `
hook "rolling_upgrade" %q {
  task "command" %[1]q { run = "true" }
}`, point)
		}
		steps := upgradeSteps(t, hooks.String(), runbooks.Options{})
		var got []string
		for point := range strings.FieldsSeq(points) {
			hook := findTask(steps, point)
			require.NotNil(t, hook, point)
			got = append(got, cmp.Or(hook.Point.Counterpart, &engine.HookPoint{Name: "-"}).Name)
		}
		require.Equal(t, want, strings.Join(got, " "), points)
	}
}
