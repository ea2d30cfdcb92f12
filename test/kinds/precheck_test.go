package kinds_test

import (
	"testing"
	"testing/synctest"

	"github.com/pxrun/pxrun/lab"
	"github.com/stretchr/testify/require"
)

func TestANodeThatCannotCheckOptionsGivesAWarning(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, 0)
		defer s.close()
		_, err := s.lab.AddFault(lab.Fault{Kind: "fail", Target: "pve1", Match: "find_handler"})
		require.NoError(t, err)
		s.declare(`task "user_group" "ops" {}`)
		require.Contains(t, s.expect(0, "apply", "site", "--auto-approve", "-i", s.dir), "cannot check options")
		s.shell("grep -q group:ops /etc/pve/user.cfg")
	})
}

func TestValidateJudgesTheNameOfATaskWithUnknownArguments(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, 0)
		defer s.close()
		const earlier = `task "user_group" "ops" {}` + "\n"
		s.declare(earlier + `task "pool" "ok" { comment = task.ops.id }`)
		s.expect(0, "validate", "-i", s.dir)
		s.declare(earlier + `task "notification_matcher" "m" { name = task.ops.id }`)
		s.expect(0, "validate", "-i", s.dir)
		s.declare(earlier + `task "notification_matcher" "m" { comment = task.ops.id }`)
		require.Contains(t, s.expect(3, "validate", "-i", s.dir), "Unusable name")
	})
}
