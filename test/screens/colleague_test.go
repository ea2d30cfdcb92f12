package screens_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/lab"
	"github.com/stretchr/testify/require"
)

func TestOnlyANewRunNeedsTheSecretOfANotification(t *testing.T) {
	onLab(t, threeNodes, func(s *site) {
		s.write("../mail-url", "to://ops")
		s.write("notify.hcl", "secret \"mail\" { file = \"~/mail-url\" }\nnotify \"ops\" { url = secret.mail }\n")
		s.breakLab(lab.Fault{Kind: "fail", Target: "pve3", Phase: "apt:setup:pve-manager"})
		s.run(engine.ExitPartly, quickUpgrade+" --limit pve3 --arg reboot=never")
		require.NoError(t, os.Remove(filepath.Join(s.home, "mail-url")))

		s.run(engine.ExitInvalid, quickUpgrade)
		for _, command := range []string{"resume --auto-approve", "apply rollback --auto-approve --arg soak=0s"} {
			require.Contains(t, s.run(engine.ExitDone, command).text, `"ops"`, "the warning names the block")
		}
	})
}
