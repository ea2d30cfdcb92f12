package moves

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/internal/testkit"
	"github.com/pxrun/pxrun/internal/testkit/labkit"
	"github.com/pxrun/pxrun/lab"
	labguest "github.com/pxrun/pxrun/lab/guest"
	"github.com/stretchr/testify/require"
)

func TestOnlyAContainersOldReplicaIsSyncedWithinItsSchedule(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		kind, since     string
		synced, refused bool
	}{
		"a container, after hours":   {"lxc", "sleep 7200", true, false},
		"a container, after minutes": {"lxc", "sleep 600", false, false},
		"a container, job disabled":  {"lxc", "pvesr disable 200-0 && sleep 7200", false, true},
		"a VM, after hours":          {"qemu", "sleep 7200", false, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				target := labkit.New(t, 2, func(s *lab.Spec) { s.Hosts[0].Pools, s.Hosts[1].Pools = []string{"tank"}, []string{"tank"} })
				target.Form()
				target.Must("pve2", "pvesm add zfspool tank --pool tank --content images,rootdir")
				spec := labguest.Spec{ID: 200, Type: c.kind, Running: true, Disks: []labguest.Disk{{Storage: "tank", SizeGiB: 4}}}
				require.NoError(t, target.Lab.AddGuest(t.Context(), "pve2", spec))
				target.Must("pve2", "pvesr create-local-job 200-0 pve1 --schedule 22:30 && pvesr run --id 200-0 && "+c.since)
				site, err := Again(t.Context(), target, "pve2", "pve1", "pve2")
				require.NoError(t, err)
				g, _ := site.Guest(200)

				err = SyncReplica(t.Context(), target, site, g, "pve1", time.Hour)

				if c.refused {
					testkit.Refused(t, err, "pvesr enable 200-0")
				} else {
					require.NoError(t, err)
				}
				age := ReadReplica(t.Context(), target, site.Storages, g, "pve1").Age
				require.Equal(t, c.synced, age < 5*time.Minute, "the replica's age is %s", age)
			})
		})
	}
}
