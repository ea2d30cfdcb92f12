package lab_test

import (
	"regexp"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/lab/cluster"
	"github.com/pxrun/pxrun/lab/guest"
)

// onRelease8 runs a test in simulated time on three nodes of Proxmox VE 8. VM 100 and the containers 200 and 201 are on pve1.
func onRelease8(t *testing.T, test func(t *testing.T, l *lab.Lab)) {
	t.Helper()
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		conf, err := cluster.ParseConf("totem {\ncluster_name: old\nconfig_version: 3\nsecauth: on\nversion: 2\ninterface {\nlinknumber: 0\n}\n}\nquorum {\nprovider: corosync_votequorum\n}\n")
		require.NoError(t, err)
		spec := lab.Spec{Common: &release8}
		for i, n := range []string{"1", "2", "3"} {
			h := lab.HostSpec{Name: "pve" + n, Address: "192.0.2.1" + n, PVE: "8.4"}
			spec.Hosts = append(spec.Hosts, h)
			conf.SetNode(cluster.ConfNode{Name: h.Name, ID: i + 1, Votes: 1, Rings: map[int]string{0: h.Address}})
		}
		l, err := lab.New(spec)
		require.NoError(t, err)
		defer l.Close()
		require.NoError(t, l.Form(t.Context(), lab.Formed{Corosync: conf.String(), Guests: map[string][]guest.Spec{"pve1": {
			{ID: 100, Running: true, Disks: []guest.Disk{{Storage: "local-lvm", SizeGiB: 1}}, Options: map[string]string{"net0": "virtio=BC:24:11:00:00:01,bridge=vmbr0"}},
			{ID: 200, Type: "lxc"},
			{ID: 201, Type: "lxc"},
		}}}))
		test(t, l)
	})
}

var (
	release8 lab.Common
	colour   = regexp.MustCompile("\x1b\\[[0-9;]*m")
)

// checklistAfter runs a script on pve1 and returns what pve8to9 prints then.
func checklistAfter(t *testing.T, l *lab.Lab, script string) string {
	t.Helper()
	out, errs, code := sh(t, l, "pve1", "set -e; { "+script+"; } >/dev/null; pve8to9 --full")
	require.Zero(t, code, "%s: %s", script, errs)
	return colour.ReplaceAllString(out, "")
}

func TestScenarioChecklistFollowsTheNode(t *testing.T) {
	onRelease8(t, func(t *testing.T, l *lab.Lab) {
		last := checklistAfter(t, l, "true")
		require.Contains(t, last, "FAILURES: 0\n")
		for _, step := range [][2]string{
			{"echo 'maxfiles: 3' >>/etc/vzdump.conf", "FAIL: /etc/vzdump.conf - parameter 'maxfiles'"},
			{"echo vm.swappiness=1 >>/etc/sysctl.conf", "WARN: Deprecated config"},
			{"echo 'Ciphers 3des-cbc' >/root/.ssh/config", "/root/.ssh/config: 3des"},
			{"echo role:Ops:VM.Audit,VM.Monitor: >>/etc/pve/user.cfg", "FAIL: 1 custom role(s)"},
			{"echo 'filter: old' >/etc/pve/notifications.cfg", "FAIL: found legacy 'filter' section: filter: old"},
			{`printf 'vzdump: j\n\tnotification-policy never\n' >/etc/pve/jobs.cfg`, "option for job 'j'"},
			{"echo >/etc/pve/priv/ipam.db", "FAIL: Found IPAM DB"},
			{"echo deb http://deb.example.com/ bullseye-updates main >/etc/apt/sources.list.d/z.list", "found suite bullseye at in /etc/apt/sources.list.d/z.list:1"},
			{"echo 'machine: pc-q35-5.2' >>/etc/pve/qemu-server/100.conf", "old machine version configured:\n\t100\n"},
			{"echo 'lxc.cgroup.devices.allow: a' >>/etc/pve/lxc/200.conf", "keys configured:\n    CT 200\n"},
			{"ip link set vmbr0 mtu 9000", "net0 of vm 100 will have its mtu forced to 9000"},
			{"pvesm set local-lvm --content rootdir", "does not have content type 'images'"},
			{`printf '\ndir: d\n\tpath /d\n\tcontent iso,backup\n\tcontent-dirs iso=dump\n' >>/etc/pve/storage.cfg`, "FAIL: re-using directory"},
			{`printf '\nglusterfs: g\n\tvolume v\n' >>/etc/pve/storage.cfg`, "FAIL: found 'glusterfs' storage 'g'"},
			{"mkdir -p /etc/lvm; echo 'thin_check_options = [ \"-q\" ]' >/etc/lvm/lvmlocal.conf", "FAIL: detected override"},
			{"systemctl stop pvestatd", "FAIL: systemd unit 'pvestatd.service' is in state 'inactive'"},
			{"systemctl stop chrony", "WARN: No (active) time"},
			{"echo 192.0.2.99 pve1 >/etc/hosts", "FAIL: Resolved node IP '192.0.2.99'"},
			{"systemctl stop corosync", "lost quorum"},
		} {
			assert.NotContains(t, last, step[1])
			last = checklistAfter(t, l, step[0])
			assert.Contains(t, last, step[1])
		}
		l.Machine("pve1").SetDiskLimit(4e9)
		assert.Contains(t, checklistAfter(t, l, "true"), "WARN: Less than 5 GB")
	})
}

func TestChecklistHasTheRealBlindSpots(t *testing.T) {
	onRelease8(t, func(t *testing.T, l *lab.Lab) {
		l.Guests().SetSystemd(200, 219)
		l.Guests().SetSystemd(201, 219)
		out := checklistAfter(t, l, `printf 'Types: deb\nURIs: http://deb.example.com/\nSuites: bullseye\nComponents: main\n' >/etc/apt/sources.list.d/z.sources`)
		require.Contains(t, out, "PASS: found no suite mismatch")
		require.Contains(t, out, "one CT (200)")
		require.NotContains(t, out, "one CT (201)")
		out, _, _ = sh(t, l, "pve2", "pve8to9 --full")
		require.NotContains(t, out, "one CT")
	})
}

func TestMigrationScriptsRemoveTheirFindings(t *testing.T) {
	onRelease8(t, func(t *testing.T, l *lab.Lab) {
		const scripts, lvm, rbd = "/usr/share/pve-manager/migrations/", "'local-lvm' has guest volumes with autoactivation", "needs to be updated:\n\text"
		require.Contains(t, checklistAfter(t, l, scripts+"pve-lvm-disable-autoactivation || [ $? = 1 ]"), lvm)
		require.NotContains(t, checklistAfter(t, l, scripts+"pve-lvm-disable-autoactivation --assume-yes"), lvm)
		require.Contains(t, checklistAfter(t, l, `cd /etc/pve; printf '\nrbd: ext\n\tmonhost 192.0.2.90\n' >>storage.cfg; mkdir -p priv/ceph; echo >priv/ceph/ext.keyring`), rbd)
		require.NotContains(t, checklistAfter(t, l, scripts+"pve-rbd-storage-configure-keyring"), rbd)
	})
}
