package engine_test

import (
	"testing"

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
