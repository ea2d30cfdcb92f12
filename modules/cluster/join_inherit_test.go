package cluster

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/pve/health"
	"github.com/pxrun/pxrun/internal/pve/storage"
	"github.com/pxrun/pxrun/lab"
	"github.com/stretchr/testify/require"
)

func (t *labTarget) reinstall(node string) {
	t.TB.Helper()
	t.Reinstall(node)
	require.NoError(t.TB, t.Sleep(t.TB.Context(), 5*time.Minute))
}

func (t *labTarget) withoutLinks() *labTarget {
	for _, h := range t.All {
		h.Node.Links = nil
	}
	return t
}

func (t *labTarget) judged() health.Report {
	return health.Judge(health.Read(t.TB.Context(), t.In.Nodes, t.Conn), pve.WantedCluster(t.In, t.Whole))
}

func (t *labTarget) warningText() string { return strings.Join(t.Warnings(), "\n") }

func TestLabAReinstalledMemberIsRecognised(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		target := newLab(t, 3, nil).grown().withoutLinks()
		target.on("pve1", "qm create 101 --scsi0 local-lvm:1 && qm create 102 && pvesm add dir extra --path /srv/extra")
		target.reinstall("pve1")
		report := target.judged()
		require.Regexp(t, "has been reinstalled.*101, 102.*replace_node", fmt.Sprint(report.Folded()))
		require.NotContains(t, fmt.Sprint(report.Folded()), "systemctl start")
		require.Contains(t, fmt.Sprint(report.Storages), "extra", "the cluster is not read from the blank node")

		target.on("pve2", `printf '[mon.pve1]\npublic_addr = 192.0.2.11\n' >/etc/pve/ceph.conf`)
		target.refused(nodeJoin(), ``, "mon.pve1")
		target.on("pve2", "rm /etc/pve/ceph.conf")

		changes, err := target.Plan(nodeJoin(), ``)
		require.NoError(t, err)
		require.NotContains(t, fmt.Sprint(changes[0].Before), "101", "the plan would show the guests as removed")
		require.Regexp(t, "101, 102.*state:member", fmt.Sprint(changes[0].After))
		require.Equal(t, []string{`join the reinstalled pve1 to cluster "lab" again`}, target.Converge(nodeJoin(), ``))
		require.Regexp(t, `(?s)101 \(local-lvm:vm-101-disk-0\).*no local disks.*: 102`, target.warningText())
		require.Len(t, target.states()[0].Links, 4)
	})
}

func TestLabAReinstalledMemberOfTwoNeedsQuorum(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		target := newLab(t, 2, nil).grown()
		target.reinstall("pve2")
		target.refused(nodeJoin(), ``, "no quorum")
		target.on("pve1", "pvecm expected 1")
		require.NoError(t, target.Sleep(t.Context(), time.Minute))
		require.Len(t, target.Converge(nodeJoin(), ``), 1)
	})
}

func TestLabAnInterruptedRejoinIsFinished(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		target := newLab(t, 2, nil)
		target.form()
		target.on("pve1", "mkdir /etc/pve/nodes/pve2 && echo old >/etc/pve/nodes/pve2/pve-ssl.pem")
		target.Fault(lab.Fault{Kind: "die", Target: "pve2", Phase: "join:added"})
		changes, err := target.Plan(nodeJoin(), ``)
		require.NoError(t, err)
		require.Error(t, target.Apply(changes))
		require.Equal(t, []string{`finish the join of pve2 to cluster "lab"`}, target.Converge(nodeJoin(), ``))
	})
}

func TestLabANodeThatLacksAStorageIsNamed(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const remedy = "pvesm set fast --nodes pve1,pve2"
		target := newLab(t, 3, func(s *lab.Spec) {
			s.Hosts[0].Pools = []string{"tank"}
			s.Hosts[1].Pools = []string{"tank"}
			s.Hosts[2].Pools = []string{"other"}
		})
		target.on("pve1", "pvesm add zfspool fast --pool tank && pvesm add zfspool mine --pool tank --nodes pve1")
		target.on("pve3", "pvesm add zfspool own --pool other")
		warned := target.grown().warningText()
		require.Contains(t, warned, remedy)
		require.Contains(t, warned, "pvesm add zfspool own --pool other")
		require.NotRegexp(t, "mine|local-lvm", warned)

		require.NoError(t, target.Sleep(t.Context(), 10*time.Minute))
		require.Contains(t, fmt.Sprint(target.judged().Findings), remedy)
		target.refused(preflight(time.Now), `for = "running"`, remedy)
		target.on("pve1", remedy)
		target.Converge(preflight(time.Now), `for = "running"`)
	})
}

func TestWhatAStorageNeedsOnAJoiningNode(t *testing.T) {
	node := inheritance{answers: frame.Of(map[string]frame.Answer{
		"zfs":    {Text: []byte("rpool\nrpool/data\n")},
		"lvm":    {Text: []byte("  pve\n  pve/root\n")},
		"mounts": {Text: []byte("/dev/a / ext4 rw 0 0\n/dev/b /mnt/b btrfs rw 0 0\n")},
	})}
	for entry, lacks := range map[string]bool{
		"zfspool: s1;pool rpool/data":                false,
		"zfspool: s1;pool rpool/vm":                  true,
		"lvm: s1;vgname pve":                         false,
		"lvm: s1;vgname big":                         true,
		"lvm: s1;vgname san;shared 1":                false,
		"lvmthin: s1;vgname pve;thinpool data":       true,
		"dir: s1;path /mnt/c":                        false,
		"dir: s1;path /mnt/c;is_mountpoint yes":      true,
		"dir: s1;path /mnt/b/x;is_mountpoint /mnt/b": false,
		"btrfs: s1;path /mnt/b/x":                    false,
		"btrfs: s1;path /var/lib/pve/local-btrfs":    true,
	} {
		b, local := storage.BackingOf(storage.ParseStorages([]byte(strings.ReplaceAll(entry, ";", "\n\t") + "\n"))[1])
		found, _ := node.has(b)
		require.Equal(t, lacks, local && !found, entry)
	}
}

func TestLabASiteWithoutLinksTakesThoseOfTheCluster(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		target := newLab(t, 3, nil).grown().withoutLinks()
		target.Converge(preflight(time.Now), `min_links = 2`)
		target.Converge(preflight(time.Now), `for = "running"`)
		target.Converge(clusterCreate(), ``)
		require.Empty(t, target.Warnings())
		require.Empty(t, target.status().Findings)
	})
}

func TestLabAReinstalledMemberLacksTheQDevicesCertificates(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		target := newArbiterLab(t, 2, "arbiter").grown()
		target.Converge(qdevice(), wantDevice)
		target.reinstall("pve1")
		target.refused(nodeJoin(), ``, "replace_node --arg node=pve1")
	})
}
