package depends_test

import (
	"testing"

	"github.com/pxrun/pxrun/internal/plan/depends"
	"github.com/stretchr/testify/require"
)

// The cases that depend on the traits of real modules are in modules/depends_test.go.
func TestATaskExplainsOnlyProblemsWithItsOwnObject(t *testing.T) {
	earlier := depends.Task{Host: "a", Makes: []string{"nas"}}
	for name, tt := range map[string]struct {
		later depends.Task
		saw   string
		want  bool
	}{
		"used and missing": {depends.Task{Host: "a", Uses: "nas"}, "there is no nas.", true},
		"another host":     {depends.Task{Host: "b", Uses: "nas"}, "there is no nas.", false},
		"a longer name":    {depends.Task{Uses: "nas-2"}, "there is no nas-2", false},
		"not used":         {depends.Task{Uses: "san"}, "there is no nas", false},
		"another problem":  {depends.Task{Uses: "nas"}, "too many cores", false},
	} {
		require.Equal(t, tt.want, earlier.Explains(tt.later, tt.saw), name)
		require.Equal(t, tt.want, earlier.ExclusionExplains(tt.later, tt.saw, true), name)
	}
}
