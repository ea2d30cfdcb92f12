package screens_test

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

// storedSentence matches the display texts of plans and events. A value without a space is a name.
var storedSentence = regexp.MustCompile(`("(?:summary|shown|predicted|final|deferred|skipped|condition|for|gate|saw|want|fix|` +
	`override|text|error|reason|later)": ?)"[^"\\ ]* (?:[^"\\]|\\.)*"`)

// reword replaces all display texts in a journal.
func (s *site) reword(file string) {
	stored, err := os.ReadFile(file)
	require.NoError(s.t, err)
	require.True(s.t, storedSentence.Match(stored))
	stored = storedSentence.ReplaceAll(stored, []byte(`$1"other words"`))
	require.NoError(s.t, os.WriteFile(file, stored, 0o600))
}

func TestARewordedJournalDecidesAsBefore(t *testing.T) {
	const runbook = `runbook "deploy" {
  hosts = cluster.prod.nodes
  task "file" "token" {
    path      = "/root/token"
    content   = "new"
    sensitive = true
  }
  task "command" "once" { run = "mkdir /root/once" }
  task "command" "last" { run = "rmdir /root/repaired" }
}`
	onLab(t, threeNodes+runbook, func(s *site) {
		s.run(0, "exec pve1 -- cp /etc/hostname /root/token")
		s.run(0, "plan deploy --out saved.plan")
		s.run(0, "exec pve1 -- cp /etc/hosts /root/token")
		s.run(6, "apply saved.plan") // only a hidden value differs
		s.run(0, "exec pve1 -- cp /etc/hostname /root/token")
		earlier := s.runIDs() // runs of the same instant have no order
		s.run(5, "apply saved.plan")

		failed := slices.DeleteFunc(s.runIDs(), func(id string) bool { return slices.Contains(earlier, id) })[0]
		s.reword(filepath.Join(s.home, ".local", "state", "pxrun", "runs", failed, "journal.jsonl"))
		s.run(0, "exec pve1,pve2,pve3 -- mkdir /root/repaired")
		s.run(0, "resume --auto-approve "+failed) // a second mkdir would fail
		s.run(0, "exec pve1,pve2,pve3 -- test ! -e /root/repaired")

		for _, name := range []string{"rolling_upgrade", "cluster_stop"} {
			s.run(0, "plan --out saved.plan "+name)
			s.run(0, "apply saved.plan")
		}
	})
}
