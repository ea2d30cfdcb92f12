package engine_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const backUpEachItem = `task "get" "list" {{ key = "list" }}
	task "retire" "all" {{ for_each = split("+", task.list.value); max_items = 4; name = each.value }}
---
runbook "retire" {
	argument "name" {}
	task "exec" "backup" { key = "backup-${arg.name}" }
	task "exec" "remove" { key = arg.name }
}`

func TestAResumeDoesNotMixTheItemsOfACall(t *testing.T) {
	for name, prepare := range map[string]func(*site){
		"the same controller": func(*site) {},
		"another controller":  func(s *site) { s.outputs = &memoryOutputs{} },
	} {
		t.Run(name, func(t *testing.T) {
			s := failedSite(t, backUpEachItem, "ac list=x", "b list=x+work+z")
			require.Equal(t, "b", s.writers("work"), "the failed attempt")
			prepare(s)
			s.machines["b"].put("list", "work+z")
			require.Error(t, s.start(continuing).run())
			require.Empty(t, s.writers("z"))

			require.NoError(t, s.start(startingOver).run())
			require.Equal(t, []string{"bb", "b", "b"}, []string{s.writers("work"), s.writers("backup-z"), s.writers("z")})
		})
	}
}

func TestAResumeContinuesWithAnAppendedItem(t *testing.T) {
	s := failedSite(t, backUpEachItem, "ac list=x", "b list=x+work")
	s.machines["b"].put("list", "x+work+z")
	require.NoError(t, s.start(continuing).run())
	require.Equal(t, []string{"b", "b", "b"}, []string{s.writers("backup-work"), s.writers("backup-z"), s.writers("z")})
}

func TestAResumeDoesNotMixItemsInARollingBlock(t *testing.T) {
	inBlock := strings.NewReplacer(`task "retire"`, `rolling "r" {{ over = ["a", "b"]; task "retire"`, "\n---", "; }\n---")
	s := failedSite(t, inBlock.Replace(backUpEachItem), "ac list=x", "b list=x+work+z")
	s.machines["b"].put("list", "work+z")
	require.Error(t, s.start(continuing).run())
	require.Empty(t, s.writers("z"))
	require.NoError(t, s.start(startingOver).run())
	require.Equal(t, []string{"b", "b"}, []string{s.writers("backup-z"), s.writers("z")})
}
