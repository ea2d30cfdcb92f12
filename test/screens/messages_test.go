package screens_test

import (
	"testing"
	"time"
)

func TestMessagesOfBuiltInRunbooks(t *testing.T) {
	onLab(t, notifiedSite, func(s *site) {
		for _, runbook := range []string{
			"health_check", "rolling_restart", "rolling_reboot --limit pve3 --arg soak=0s --arg reboot=always", "cluster_stop",
		} {
			s.run(0, "apply --auto-approve "+runbook)
		}
		s.expectMessages("messages-built-in")
	})
}

func TestMessagesOfMaintenanceAndRollback(t *testing.T) {
	onLab(t, notifiedSite, func(s *site) {
		approved := make(chan struct{})
		time.AfterFunc(20*time.Minute, func() {
			defer close(approved)
			s.run(0, "approve")
		})
		s.run(0, "maintenance pve3 --auto-approve --notify-after 10m")
		<-approved
		s.run(0, quickUpgrade+" --limit pve3")
		s.run(0, "apply rollback --auto-approve")
		s.expectMessages("messages-maintenance-and-rollback")
	})
}

func TestMessagesOfASitesOwnRunbooks(t *testing.T) {
	onLab(t, notifiedSite, func(s *site) {
		s.write("tidy.lua", `for _, host in ipairs(hosts()) do host:run("mkdir /srv/archive") end`)
		s.write("runbooks.hcl", `runbook "tidy" { script = "tidy.lua" }
runbook "banner" {
  hosts = [cluster.prod]
  task "file" "motd" {
    path    = "/etc/motd"
    content = "Production"
  }
}`)
		s.run(0, "apply banner --auto-approve")
		s.run(0, "apply tidy --auto-approve")
		s.run(1, "apply tidy --auto-approve")
		s.expectMessages("messages-site")
	})
}
