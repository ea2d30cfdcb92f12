package moves

import (
	"testing"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/rolling"
	"github.com/pxrun/pxrun/internal/testkit"
)

func TestHAIsNotSentIntoAMoveThatCannotWork(t *testing.T) {
	for disk, want := range map[string]string{"nas:100/vm-100-disk-0.qcow2": "", "/dev/sdb": "would repeatedly fail"} {
		g := guest.Parse(guest.VM, 100, "pve1", "scsi0: "+disk+"\n")
		site := &guest.Site{
			Quorate: true, Guests: []guest.Guest{g},
			Storages: []config.Section{{ID: "nas", Type: "nfs", Values: map[string]string{"content": "images"}}},
			Members:  &pve.Members{Nodes: []pve.Member{{Name: "pve1", Online: true}, {Name: "pve2", Online: true}}},
			Nodes:    map[string]*guest.Node{"pve1": {}, "pve2": {}},
		}
		move := rolling.Relocation{Guest: g, To: "pve2", Way: guest.Live}
		testkit.Refused(t, note(testkit.NewTarget(t, "pve1", nil), site, move, &module.Change{}), want)
	}
}
