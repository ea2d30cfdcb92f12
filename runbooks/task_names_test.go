package runbooks_test

import (
	"fmt"
	"testing"

	"github.com/pxrun/pxrun/runbooks"
	"github.com/stretchr/testify/require"
)

const namesakeSite = `
host "web" { address = "192.0.2.21" }
runbook "site" {
  hosts = [host.web]
  task "command" "motd" { run = "true" }
  parallel {
    task "lua" "motd" {
      script = "motd.lua"
      when   = task.motd.changed
    }
  }
  %s
}
`

func TestTasksOfDifferentModulesShareAName(t *testing.T) {
	rb := runbookOf(t, fmt.Sprintf(namesakeSite, ""))
	require.Equal(t, "command", findTask(rb.Steps, "motd").Module.Spec().Name)
	later := findTask(rb.Steps, "motd-lua")
	require.Equal(t, "site/motd-lua", later.Path)
	require.Equal(t, "motd", later.Label, "its object has the written name")

	for task, problem := range map[string]string{
		`task "command" "after" { run = task.motd.status }`: "Ambiguous task",
		`task "lua" "motd" { script = "other.lua" }`:        "Duplicate task",
		`task "command" "motd-lua" { run = "true" }`:        "Duplicate task",
	} {
		_, problems := load(t, fmt.Sprintf(namesakeSite, task), runbooks.Options{})
		require.Len(t, problems, 1, task)
		require.Equal(t, problem, problems[0].Summary)
	}
}
