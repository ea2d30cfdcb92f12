package screens_test

import (
	"testing"

	"github.com/pxrun/pxrun/cli"
	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/lab"
	"github.com/stretchr/testify/require"
)

func TestStatusBeforeAndDuringAnOutage(t *testing.T) {
	onLab(t, nodesWithCeph, func(s *site) {
		s.run(engine.ExitDone, "status").inAnyOrder().expect("status")
		s.injectFault("power-off", "pve2")
		s.run(engine.ExitDone, "exec pve1 -- sleep 290") // HA recovers its guest
		s.run(engine.ExitFailed, "status").inAnyOrder().expect("status-node-down")
		s.run(engine.ExitRefused, "plan rolling_upgrade").inAnyOrder().expect("plan-node-down")
	})
}

func TestStatusAfterAnUpdateHasBrokenANode(t *testing.T) {
	onLab(t, threeNodes, func(s *site) {
		s.breakLab(lab.Fault{Kind: "fail", Package: "pve-manager", Match: "^(/usr/sbin/)?pct ", Every: true, Value: "Compilation failed"})
		s.run(engine.ExitPartly, quickUpgrade).from(`^Failed`).withoutTimes().expect("end-broken-node")
		s.run(engine.ExitLeft, "status").inAnyOrder().expect("status-incident")
		require.Regexp(t, `"state": ?"blocked"`, s.run(engine.ExitLeft, "status --json").text)
	})
}

func TestStatusNamesTheNodeThatItWaitsFor(t *testing.T) {
	onLab(t, threeNodes, func(s *site) {
		s.injectFault("sshd-hang", "pve2")
		var out, notices terminal
		streams := s.streams(&out)
		streams.Err = &notices
		streams.SurviveBrokenPipe = func() {} // only a process announces its waits
		cli.Main([]string{"status", "--no-readiness"}, streams)
		require.Contains(t, notices.String(), "for pve2 (")
	})
}
