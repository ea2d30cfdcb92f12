package provision

import (
	"testing"

	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/testkit"
)

func TestWhichSourcesCannotBeCloned(t *testing.T) {
	site := &guest.Site{Storages: []config.Section{{ID: "thick", Type: "lvm"}, {ID: "thin", Type: "lvmthin"}}}
	for _, c := range []struct {
		disk string
		full bool
		want string
	}{
		{"thin:base-900-disk-0", false, ""},
		{"thin:vm-900-disk-0", false, "is not a base volume"},
		{"thick:vm-900-disk-0", false, "storage thick (lvm) does not support linked clones"},
		{"thick:vm-900-disk-0", true, ""},
		{"/dev/sdb", true, "is the local path /dev/sdb"},
	} {
		p := &planning{lifecycle: &lifecycle{kind: guest.VM}, guests: &guests{Site: site}, earlier: &earlier{}}
		p.ctx, p.t = t.Context(), &testkit.Target{TB: t}
		source := guest.Parse(guest.VM, 900, "pve1", "template: 1\nscsi0: "+c.disk+"\n")
		_, err := p.judgeClone(blueprint{Guest: source}, c.full)
		testkit.Refused(t, err, c.want)
	}
}
