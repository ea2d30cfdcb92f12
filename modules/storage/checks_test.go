package storage

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/pxrun/pxrun/internal/pve/ceph"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/storage"
	"github.com/pxrun/pxrun/internal/testkit"
	"github.com/pxrun/pxrun/internal/testkit/canned"
	"github.com/pxrun/pxrun/inventory"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/reconcile"
	"github.com/stretchr/testify/require"
)

const someStorages = "zfspool: tank\n\tpool tank\n\tnodes pve1,pve2\n\n" +
	"dir: vault\n\tpath /vault\n\tcontent backup\n\tnodes pve1\n\n" +
	"dir: isos\n\tpath /isos\n\tcontent iso\n"

// withSomeStorages is a cluster whose guest 100 is on pve1, with a disk on tank.
func withSomeStorages(t *testing.T) *world {
	t.Helper()
	c := canned.New(t, canned.Read("storages", someStorages), canned.Guest(100, "pve1"))
	w, err := look(t.Context(), c.Target, "test")
	require.NoError(t, err)
	w.Drives = []storage.Reference{{Guest: 100, Volume: "tank:vm-100-disk-0", Replicate: true}}
	return w
}

func TestSomeNodeMustListTheStorages(t *testing.T) {
	for unread, want := range map[string]string{"storages@pve1": "", "storages": "reading storages failed"} {
		_, err := look(t.Context(), canned.New(t, canned.Unread(unread)).Target, "test")
		testkit.Refused(t, err, want)
	}
}

func TestWhereAGuestIsNotReplicatedTo(t *testing.T) {
	for target, want := range map[inventory.NodeRef]string{
		"pve1": "an earlier task puts guest 100 on the target node pve1",
		"pve2": "",
		"pve3": "storage tank is not available on pve3",
		"pve9": "pve9 is not a node of the cluster",
	} {
		w := withSomeStorages(t)
		w.earlier.Added = map[int]guest.Guest{100: {}}
		args := replicationArgs{Guest: 100, Target: target}
		d, refusal := w.decide(args)
		if refusal == nil {
			refusal = w.gates(args, d)
		}
		testkit.Refused(t, refusal, want)
	}
}

func TestAJobThatIsBeingRemovedIsNotChanged(t *testing.T) {
	const job = "local: 100-0\n\ttarget pve2\n"
	canned.Table{
		"it stays": {Given: canned.Read("replication", job), Plans: "change comment of replication job 100-0"},
		"it goes":  {Given: canned.Read("replication", job+"\tremove_job full\n"), Refused: "100-0 is being removed"},
	}.Run(t, replication(), `guest = 100; target = "pve2"; comment = "new"`,
		canned.Guest(100, "pve1"), canned.Says("what is in progress", ""))
}

func TestWhichStoragesTakeNoBackups(t *testing.T) {
	for want, args := range map[string]backupJobArgs{
		"":                             {Storage: "vault", Node: "pve1"},
		"is not enabled on pve2":       {Storage: "vault", Node: "pve2"},
		"storage isos allows only iso": {Storage: "isos"},
		"there is no storage nas":      {Storage: "nas"},
	} {
		session := &reconcile.Session{Target: canned.New(t).Target}
		testkit.Refused(t, withSomeStorages(t).backupTarget(session, args), want)
	}
}

func TestATaskWithoutATypeNeedsItsStorage(t *testing.T) {
	for id, want := range map[string]string{"isos": "", "nas": "there is no storage nas, and the task has no type"} {
		have, _ := withSomeStorages(t).Storage(id)
		args := &storageArgs{ID: id}
		testkit.Refused(t, args.adopt(have, forecast.Earlier{}), want)
	}
}

func TestADatasetNeedsItsPool(t *testing.T) {
	canned.Table{
		"there":    {Args: dataset("tank/new", ""), Plans: "add"},
		"misspelt": {Args: dataset("tnak/new", ""), Refused: "there is no ZFS pool tnak"},
	}.Run(t, zfsDataset(), "", zfsNode())
}

func TestMultipathListsExactlyTheNodesLUNs(t *testing.T) {
	n := &nodeDisks{Node: &ceph.Node{}, answers: map[string]string{"maps": "mpath-36001\nmpath-36002\n"}}
	for wwids, want := range map[string]string{
		"36001 36002":       "",
		"36001":             "36002, which the blacklist would remove",
		"36001 36002 36003": "no disk with the WWID 36003",
	} {
		testkit.Refused(t, n.multipathRefusals(multipathSetup{multipathArgs: multipathArgs{WWIDs: strings.Fields(wwids)}}, false), want)
	}
}

func TestAPoolTakesEachDiskOnce(t *testing.T) {
	n := &nodeDisks{Node: &ceph.Node{
		Disks: []ceph.Disk{{Path: "/dev/sdb", Type: "disk"}, {Path: "/dev/sdc", Type: "disk"}},
		Links: map[string]string{"ata-B": "/dev/sdb", "wwn-B": "/dev/sdb", "ata-C": "/dev/sdc"},
	}}
	for second, want := range map[string]string{"ata-C": "", "wwn-B": "the disk is listed twice"} {
		v := &verdict{}
		v.take(n, "ata-B", nil)
		v.take(n, second, nil)
		testkit.Refused(t, v.refusals, want)
	}
}

func TestUnreadDisksAreNotTakenForEmpty(t *testing.T) {
	const none = `{"blockdevices":[]}`
	sound := canned.All(canned.Read("disks", none), canned.Read(deviceRead.Name, none), canned.Read("osds", "{}"))
	probe := frame.Command(0, deviceRead)
	for want, fact := range map[string]canned.Fact{"": nil, "Input/output error": canned.Unread(deviceRead.Name)} {
		_, err := readDisks(t.Context(), canned.New(t, sound, fact).Target, "test", probe)
		testkit.Refused(t, err, want)
	}
}

func TestAGuestNeedsARecentBackup(t *testing.T) {
	backup := func(age int) canned.Fact {
		const list = `[{"volid":"vault:backup/vzdump-qemu-100.vma","content":"backup","vmid":100,"size":9,"ctime":%d}]`
		return canned.All(canned.Guest(100, "pve1"), canned.Says("vault", fmt.Sprintf(list, canned.Now-age)))
	}
	args := backupJobArgs{ID: "daily", Storage: "vault", NewestWithin: time.Hour}
	job := config.Section{Values: map[string]string{"all": "1"}}
	for want, fact := range map[string]canned.Fact{
		"":                         backup(60),
		"are too old":              backup(7200),
		"cannot check the backups": canned.Fails("vault", "storage is not online"),
	} {
		testkit.Refused(t, withSomeStorages(t).checkAges(t.Context(), canned.New(t, fact).Target, args, job), want)
	}
}
