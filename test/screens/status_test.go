package screens_test

import (
	"testing"

	"github.com/pxrun/pxrun/engine"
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
