package moves

import (
	"fmt"
	"testing"

	"github.com/pxrun/pxrun/internal/pve/sshd"
	"github.com/pxrun/pxrun/internal/testkit"
)

func TestTheTargetsSSHDMustForward(t *testing.T) {
	for setting, want := range map[string]string{
		"allowtcpforwarding yes": "",
		"allowtcpforwarding no":  `live migrations to pve2 would fail: sshd has "allowtcpforwarding no"`,
		"permitrootlogin no":     "permitrootlogin no",
	} {
		answer := fmt.Sprintf("@@n begin\n@@n %s\npeer pve1\n@ user=root,addr=192.0.2.11\n%s\n@@n rc 0\n@@n end\n",
			sshd.MigrationRead().Name, setting)
		target := testkit.NewTarget(t, "pve2", testkit.NewConn(t, "pve2").OnOutput("", answer))
		testkit.Refused(t, askSSHD(t.Context(), target, "pve2", nil), want)
	}
}
