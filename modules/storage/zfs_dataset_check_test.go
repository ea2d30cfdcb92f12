package storage

import (
	"strings"
	"testing"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/object"
	"github.com/pxrun/pxrun/internal/testkit"
	"github.com/pxrun/pxrun/modules/internal/reconcile"
)

// withDatasets is a node whose data sets have no mount points. Every directory but /empty has files.
func withDatasets(t *testing.T) *reconcile.Session {
	conn := testkit.NewConn(t, "pve1").
		OnOutput("name,mountpoint", "tank\tnone\ntank/a\tnone\ntank/a/b\tnone\ntank/vm\tnone\n").
		On("name,mounted").
		OnOutput("name,mounted tank/a", "tank/a\tno\ntank/a/b\tno\n").
		OnOutput("storage.cfg", "zfspool: guests\n\tpool tank/vm\n").
		On("zfs create").
		On("colour=", testkit.Reply{Exit: 1, Stderr: "cannot create 'tank/pxrun': invalid property 'colour'"}).
		OnOutput("-xdev", "a file\n").
		On("\n/empty")
	return &reconcile.Session{Node: "pve1", Conn: conn, Target: testkit.NewTarget(t, "pve1", conn)}
}

func TestWhichDatasetsAreNotDestroyed(t *testing.T) {
	for _, c := range []struct{ name, allowed, want string }{
		{"tank", "tank", "it is a pool"},
		{"rpool/ROOT/pve-1", "rpool/ROOT/pve-1", "holds the system"},
		{"tank/a", "", "destroy what is in tank/a, tank/a/b"},
		{"tank/a", "tank/a", "destroy what is in tank/a, tank/a/b"},
		{"tank/a", "tank/a tank/a/b", ""},
		{"tank/vm", "tank/vm", "storage guests has its volumes"},
		{"tank/vm/vm-100-disk-0", "tank/vm/vm-100-disk-0", "storage guests has its volumes"},
	} {
		args := datasetArgs{Name: c.name, AllowDestroy: strings.Fields(c.allowed)}
		testkit.Refused(t, checkDataset(t.Context(), withDatasets(t), args, reconcile.Step{Action: module.Delete}), c.want)
	}
}

func TestWhichPropertiesOfADatasetAreRefused(t *testing.T) {
	for _, c := range []struct{ property, from, to, want string }{
		{"volsize", "2147483648", "4G", ""},
		{"volsize", "2147483648", "1G", "would lose its end"},
		{"volblocksize", "16384", "8K", "cannot be changed after creation"},
		{"colour", "", "red", "invalid property"},
		{"mountpoint", "none", "/empty", ""},
		{"mountpoint", "none", "/srv", "/srv has files, which the data set would hide"},
	} {
		step := reconcile.Step{
			Action: module.Update,
			Have:   object.Values{c.property: c.from},
			Want:   object.Object{Values: object.Values{c.property: c.to}},
			Diffs:  []object.Difference{{Name: c.property, Have: c.from, Want: c.to}},
		}
		testkit.Refused(t, checkDataset(t.Context(), withDatasets(t), datasetArgs{Name: "tank/a"}, step), c.want)
	}
}
