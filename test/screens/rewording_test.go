package screens_test

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"testing"

	"github.com/pxrun/pxrun/modules"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

var (
	// storedSentence matches the display texts of plans and events. A value without a space is a name.
	storedSentence = regexp.MustCompile(`("(?:summary|shown|predicted|final|deferred|skipped|condition|for|gate|saw|want|fix|` +
		`override|text|error|reason|later)": ?)"[^"\\ ]* (?:[^"\\]|\\.)*"`)
	// textDigest matches the digests that would differ in a release with other texts.
	textDigest = regexp.MustCompile(`("(?:facts_)?digest": )"\w+"`)
)

// reword replaces all display texts in a saved plan or a journal.
func (s *site) reword(file string) {
	stored, err := os.ReadFile(file)
	require.NoError(s.t, err)
	require.True(s.t, storedSentence.Match(stored))
	stored = storedSentence.ReplaceAll(stored, []byte(`$1"other words"`))
	stored = textDigest.ReplaceAll(stored, []byte(`$1"other"`))
	require.NoError(s.t, os.WriteFile(file, stored, 0o600))
}

func TestBuiltInModulesDeclareTheirFacts(t *testing.T) {
	for _, m := range modules.All() {
		assert.True(t, m.Spec().ExplicitFacts, "saved plans would compare the texts of %s", m.Spec().Name)
	}
}

func TestRewordedPlansAndJournalsDecideAsBefore(t *testing.T) {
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
		s.reword("saved.plan")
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
			s.reword("saved.plan")
			s.run(0, "apply saved.plan")
		}
	})
}
