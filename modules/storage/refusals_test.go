package storage

import (
	"testing"
	"testing/synctest"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/modules/internal/forecast"
)

func TestAGuestThatWillBeDestroyedIsNotReplicated(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		target := labTarget(t, 2)
		destroy := module.Change{ID: "guest/100", Action: module.Delete, Intent: forecast.Destroyed(100)}
		target.Earlier = []module.Planned{traits.Planned("vm", forecast.Guests, destroy)}
		refuses(t, target, replication(), "guest = 100\ntarget = \"pve2\"", "an earlier task destroys guest 100")
	})
}
