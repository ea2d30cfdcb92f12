package storage

import (
	"testing"
	"testing/synctest"

	"github.com/pxrun/pxrun/engine/module"
)

func TestAGuestThatWillBeDestroyedIsNotReplicated(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		target := labTarget(t, 2)
		target.Earlier = []module.Planned{{Module: "vm", Change: module.Change{ID: "guest/100", Action: module.Delete}}}
		refuses(t, target, replication(), "guest = 100\ntarget = \"pve2\"", "an earlier task destroys guest 100")
	})
}
