package kinds_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/lab/guest"
	"github.com/pxrun/pxrun/lab/machine"
	"github.com/pxrun/pxrun/lab/storage"
	"github.com/stretchr/testify/require"
)

const removePve2 = `task "node_remove" "retire" {
  node    = "pve2"
  confirm = "pve2"
  %s
}`

// copiesSite has three nodes with ZFS, and a directory that is not shared whatever storage.cfg says.
func copiesSite(t *testing.T, test func(s *site, replace func(exit int, args ...string) string)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSiteWith(t, 0, 3, func(spec *lab.Spec, f *lab.Formed) {
			for i := range spec.Hosts {
				needs["ZFS"].fit(&spec.Hosts[i], f)
			}
			addStorage(f, "dir: claimed\n\tpath /srv/claimed\n\tshared 1\n\tcontent images\n")
		})
		defer s.close()
		s.declare(joinTasks)
		test(s, func(exit int, args ...string) string {
			return s.expect(exit, append([]string{"plan", "replace_node", "--arg", "node=pve2", "-i", s.dir}, args...)...)
		})
	})
}

// claimedVM makes a VM with a disk in that directory.
func claimedVM(id int) string {
	return fmt.Sprintf("qm create %d --scsi0 claimed:1", id)
}

func TestOnlyAReplicaThatIsThereCounts(t *testing.T) {
	copiesSite(t, func(s *site, replace func(int, ...string) string) {
		s.shellOn("pve2", `for id in 300 301 302 303; do qm create $id --scsi0 local-zfs:1; ha-manager add vm:$id --state stopped; done
qm set 302 --scsi1 local-zfs:1,replicate=0
for id in 300 301 302; do pvesr create-local-job $id-0 pve3 --schedule yearly; done
pvesr create-local-job 303-0 pve3 --disable 1; sleep 120
qm set 301 --scsi1 local-zfs:1`)
		s.shellOn("pve2", claimedVM(304))
		s.strike("power-off", "pve2")
		out := replace(6)
		require.Regexp(t, `vm 300.* has its replica on pve3 from \d{4}-`, out)
		require.NotContains(t, out, "vm-300-disk-0")
		for _, disk := range []string{"scsi1, local-zfs:vm-301-disk-1", "scsi1, local-zfs:vm-302-disk-1", "scsi0, local-zfs:vm-303-disk-0",
			"scsi0, claimed:304/"} {
			require.Contains(t, out, "no other node has the guest's "+disk)
		}
		require.Contains(t, out, "301.conf /etc/pve/nodes/pve3/qemu-server/301.conf")
		require.NotContains(t, out, "303.conf /etc/pve/nodes/")
		s.withFault(lab.Fault{Kind: "fail", Target: "pve3", Match: "^zfs list", Value: "pool I/O is suspended", Every: true})
		require.Regexp(t, `pve3: cannot list the replicas on this node.*pool I/O is suspended`, replace(6))
	})
}

func TestALivingNodeIsAskedWhatOnlyItHas(t *testing.T) {
	copiesSite(t, func(s *site, replace func(int, ...string) string) {
		require.NoError(t, s.lab.Storage().Serve(t.Context(), s.lab.Machine("pve2"), []storage.Export{{Kind: "nfs", Name: "/export"}}))
		s.shellOn("pve2", claimedVM(300))
		s.shellOn("pve2", `qm create 301 --scsi0 local-lvm:1; vzdump 301 --storage local
pvesm alloc local-lvm 999 vm-999-disk-0 1G`)
		s.shell(`qm create 302 --scsi0 local-zfs:1; pvesr create-local-job 302-0 pve2
pvesm add nfs nas --server 192.0.2.12 --export /export --content images; qm create 303 --scsi0 nas:1; qm start 303; sleep 120`)
		out := replace(6)
		require.Contains(t, out, "claimed is marked as shared, but no other node has claimed:300/")
		require.Regexp(t, `vm 303.* runs from nas:303/\S+, which this node serves`, out)
		s.shell("pvesm set claimed --shared 0; qm stop 303; sleep 30")
		out = replace(0)
		require.Contains(t, out, "the node is the server of storage nas")
		require.Contains(t, out, "their only copy: local-lvm:vm-999-disk-0\n")
		require.Contains(t, out, "their only copy: local:backup/vzdump-qemu-301-")
		require.NotContains(t, out, "vm-302-disk-0")
	})
}

func TestAGuestThatLeftADeadNodeWithoutItsDiskIsNamed(t *testing.T) {
	copiesSite(t, func(s *site, replace func(int, ...string) string) {
		s.shellOn("pve2", claimedVM(300))
		s.shell(claimedVM(301))
		s.shellOn("pve2", "echo 'scsi0: local-lvm:vm-302-disk-0,size=1G' >/etc/pve/qemu-server/302.conf")
		s.strike("power-off", "pve2")
		s.shell("mv /etc/pve/nodes/pve2/qemu-server/30[02].conf /etc/pve/qemu-server; sleep 60")
		replacing := replace(0)
		s.declare(fmt.Sprintf(removePve2, ""))
		for _, out := range []string{replacing, s.expect(0, "plan", s.dir)} {
			require.Contains(t, out, "the only copy of claimed:300/")
			require.Contains(t, out, "the only copy of local-lvm:vm-302-disk-0")
			require.Contains(t, out, "the node's storages cannot be read")
			require.NotContains(t, out, "claimed:301/")
		}
	})
}

func TestScenarioARemovedNodeDoesNotTakeCephsDataUnseen(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newCephSite(t, 3)
		defer s.close()
		s.strike("power-off", "pve2")
		<-time.After(time.Minute)
		s.declare(fmt.Sprintf(removePve2, ""))
		out := s.expect(0, "plan", s.dir)
		require.Regexp(t, `osd\.\d is still in Ceph's maps`, out)
		for _, left := range []string{"the CRUSH map has the host pve2", "mon.pve2", "mgr.pve2"} {
			require.Contains(t, out, left)
		}
		s.shell("ceph osd pool set vm min_size 3")
		require.Contains(t, s.expect(6, "plan", s.dir), "abandon_osds = [")
		s.declare(fmt.Sprintf(removePve2, "abandon_osds = [0, 1, 2]"))
		require.Contains(t, s.expect(0, "plan", s.dir), "the node may have the only copy of Ceph's data")
		s.strike("ceph-hang", "pve1")
		s.strike("ceph-hang", "pve3")
		require.Contains(t, s.expect(6, "plan", s.dir), `allow = ["ceph_unknown"]`)
		s.declare(fmt.Sprintf(removePve2, `allow = ["ceph_unknown"]`))
		require.Contains(t, s.expect(0, "plan", s.dir), "cannot query Ceph")
	})
}

func TestScenarioANewMachineJoinsOnlyAtTheVersionsOfItsNeighbours(t *testing.T) {
	copiesSite(t, func(s *site, _ func(int, ...string) string) {
		upgrade := func(node, name string) {
			s.lab.Machine(node).Record(name, func(p *machine.Package) { p.Version = "99.1-1" })
		}
		upgrade("pve3", "pve-qemu-kvm")
		upgrade("pve1", "corosync")
		require.NoError(t, s.lab.AddGuest(t.Context(), "pve1", guest.Spec{ID: 300, MemoryMiB: 512}))
		s.strike("power-off", "pve2")
		require.NoError(t, s.lab.Reinstall("pve2"))
		_, fingerprint := s.hostKey("pve2")
		args := []string{"apply", "replace_node", "--arg", "node=pve2", "--arg", "fingerprint=" + fingerprint, "--auto-approve", "-i", s.dir}
		for _, attempt := range [][]string{args, {"resume", "--auto-approve", "-i", s.dir}, {"apply", "site", "--auto-approve", "-i", s.dir}} {
			code, out := s.run(attempt...)
			require.NotZero(t, code, out)
			require.Regexp(t, `pve-qemu-kvm \S+ instead of 99.1-1, corosync \S+ instead of 99.1-1`, out)
			require.NotContains(t, out, "does not join it")
			require.NotContains(t, s.clusterFile("corosync.conf"), "name: pve2")
		}
		upgrade("pve2", "pve-qemu-kvm")
		s.expect(0, append(args, "--arg", `allow_older=["corosync"]`)...)
		require.Contains(t, s.clusterFile("corosync.conf"), "name: pve2")
	})
}
