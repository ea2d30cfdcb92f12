package rolling_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestScenarioAcceptStoppedServiceBeforeMaintenance(t *testing.T) {
	inWorld(t, three(withoutGuests), func(t *testing.T, w *world) {
		const plan = "plan maintenance --arg node=pve2"
		w.must("pve2", "systemctl stop pvestatd")
		c := w.controller()
		require.Contains(t, c.onSite(refused, plan), "--accept services:pve2:pvestatd")
		c.onSite(done, plan+" --accept services:pve2:pvestatd")
		c.onSite(done, "plan maintenance --arg node=pve3")
	})
}

func TestScenarioAcceptBeforeARebootWithoutADrain(t *testing.T) {
	s := three(withoutGuests)
	s.more = `runbook "patch" {
  cluster = cluster.lab
  rolling "nodes" {
    over = ["pve1"]
    task "upgrade" "packages" {}
    task "reboot" "restart" { mode = "always" }
  }
}
`
	inWorld(t, s, func(t *testing.T, w *world) {
		c := w.controller()
		c.onSite(done, "plan patch")
		byFault("link-down", "10.0.2.#")(w, "3")
		w.pass(time.Minute)
		require.Contains(t, c.onSite(refused, "plan patch"), "--accept links:pve3:1")
		c.onSite(done, "apply patch --auto-approve --accept links:pve3:1")
	})
}

func TestScenarioAcceptDeadStorageOnAllNodes(t *testing.T) {
	inWorld(t, three(withoutGuests), func(t *testing.T, w *world) {
		w.must("pve1", `printf '\ndir: usb\n\tpath /mnt/usb\n\tis_mountpoint 1\n' >>/etc/pve/storage.cfg`)
		w.pass(time.Minute)
		out := w.controller().onSite(done, `apply rolling_upgrade --auto-approve --accept storage:usb`)
		require.Contains(t, out, `- storage:usb: storage usb is inactive (accepted with --accept)`)
		require.NotContains(t, out, "- storage:pve1:usb")
	})
}
