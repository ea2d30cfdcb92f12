package screens_test

import (
	"testing"
)

func TestMessagesOfBuiltInRunbooks(t *testing.T) {
	onLab(t, notifiedSite, func(s *site) {
		for _, runbook := range []string{"health_check", "rolling_restart", "rolling_reboot --limit pve3 --arg soak=0s", "cluster_stop"} {
			s.run(0, "apply --auto-approve "+runbook)
		}
		s.expectMessages("messages-built-in")
	})
}
