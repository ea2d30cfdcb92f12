package kinds_test

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/lab/storage"
	"github.com/stretchr/testify/require"
)

func TestNothingStartsAGuestFromAfterTheAttack(t *testing.T) {
	recoverySite(t, func(s *site) {
		s.backUp(storage.Backup{Kind: "vm", ID: 210, Config: databaseConfig + "cores: 2\n"}, 2)
		s.do(0, "apply recover", "old_is_off=true")
		s.shell("ha-manager set vm:210 --state stopped; sleep 60")

		out := s.do(engine.ExitPartly, "apply recover", "before=1999-12-31 12:00")
		require.Contains(t, out, "which is after 1999-12-31 12:00")
		require.Contains(t, s.guestFile(210), "onboot: 0")
		s.do(0, "apply site")
		s.shell("sleep 60") // for the HA manager
		require.Equal(t, []string{"300"}, strings.Fields(s.running()))
		s.do(engine.ExitRefused, "apply recover_complete")

		node := strings.TrimSpace(s.shell("ls /etc/pve/nodes/*/qemu-server/210.conf | cut -d/ -f5"))
		s.shellOn(node, "ha-manager remove vm:210; qm stop 210; qm set 210 --protection 0; qm destroy 210")
		s.shell("sleep 301") // the bridges forget its address
		require.NoError(t, os.RemoveAll(s.state()))
		require.Contains(t, s.do(0, "apply recover"), "uses saved settings from")
		require.NotContains(t, s.guestFile(210), "cores: 2")
		require.Contains(t, s.running(), "210")
		s.do(0, "apply recover_complete")
		require.NotContains(t, s.shell("ls /etc/pve/priv"), "recovery")
	})
}

func TestTermsComeFirstAndSurvivingVolumesStay(t *testing.T) {
	recoverySite(t, func(s *site) {
		s.backUp(storage.Backup{Kind: "vm", ID: 210, Config: databaseConfig}, 2)
		s.backUp(storage.Backup{Kind: "vm", ID: 400, Config: "memory: 64\ntags: db\n"}, 2)
		s.lost(attachServer + "task \"vm\" \"db\" {\nid = 210\nnode = \"pve1\"\n}")
		plan := s.do(0, "plan recover", `tags=["dns"]`)
		require.Contains(t, plan, "ct 300 (dns) has a backup")
		require.NotContains(t, plan, "vm 400")
		_, err := s.lab.AddFault(lab.Fault{Kind: "fail", Target: "pve1", Match: "pvesm add"})
		require.NoError(t, err)
		require.Contains(t, s.do(engine.ExitFailed, "apply recover"), "fix: task site/pbs was skipped")
		s.do(0, "apply site --only pbs")
		s.shell("qm create 210 --scsi0 local-lvm:1; rm /etc/pve/qemu-server/210.conf")

		out := s.do(0, "apply recover", "old_is_off=true", "guests=[210]")
		require.Regexp(t, `(?s)keep these settings.*storage "site/pbs".*restore vm 210.*Apply recover`, out, "in one plan")

		out = s.do(engine.ExitPartly, "apply recover", "before=1999-12-31 12:00", `tags=["db"]`)
		require.Contains(t, out, "all its backups are from after")
		s.shell(regexp.MustCompile(`qm stop 210.*?qm destroy 210`).FindString(out))
		require.Empty(t, s.guestFile(210))
		require.Contains(t, s.shell("pvesm list local-lvm"), "vm-210-disk-0")
	})
}
