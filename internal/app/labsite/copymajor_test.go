package labsite

import (
	"bytes"
	"cmp"
	"context"
	"testing"
	"testing/synctest"

	"al.essio.dev/pkg/shellescape"
	"github.com/pxrun/pxrun/internal/app/snapshot"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/lab/checklist"
	"github.com/pxrun/pxrun/lab/guest"
	"github.com/pxrun/pxrun/lab/machine"
	"github.com/pxrun/pxrun/modules/major"
	"github.com/stretchr/testify/require"
)

// console runs scripts on a machine of a lab.
type console struct {
	transport.Conn
	m *machine.Machine
}

func (c console) Run(ctx context.Context, command transport.Command) (transport.Result, error) {
	return transport.Result{Stdout: runOnCopy(ctx, c.m, cmp.Or(command.Script, shellescape.QuoteCommand(command.Argv)))}, nil
}

func (c console) Batch(ctx context.Context, commands []transport.Command) ([]transport.Result, error) {
	var results []transport.Result
	for _, command := range commands {
		results = append(results, transport.Result{Stdout: runOnCopy(ctx, c.m, command.Script)})
	}
	return results, nil
}

var copiedLabs lab.Common

// copyOfRelease8 takes a snapshot of a node after a fault and a script. It returns the file, and the notes of its copy.
func copyOfRelease8(t *testing.T, fault, value, script string) (file string, notes []string) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		original, err := lab.New(lab.Spec{Common: &copiedLabs, Hosts: []lab.HostSpec{{
			Name: "pve1", Address: "192.0.2.11", PVE: "8.4.21", Subscription: "pve1c-0123456789",
			Guests: []guest.Spec{
				{ID: 100, Disks: []guest.Disk{{Storage: "local-lvm", SizeGiB: 1}}},
				{ID: 200, Type: "lxc", Running: true, Options: map[string]string{"unprivileged": "1"}},
			},
		}}})
		require.NoError(t, err)
		defer original.Close()
		if fault != "" {
			_, err = original.AddFault(lab.Fault{Kind: fault, Target: "pve1", Value: value})
			require.NoError(t, err)
		}
		m := original.Machine("pve1")
		require.Contains(t, string(runOnCopy(t.Context(), m, "set -e; apt-get update\n"+script+"\necho prepared")), "prepared")
		s, err := snapshot.Read(t.Context(), "pve1", console{m: m}, nil, major.Surveys()...)
		require.NoError(t, err)
		var text bytes.Buffer
		require.NoError(t, s.Write(&text))
		s, err = snapshot.Parse(text.Bytes())
		require.NoError(t, err)
		file, notes = text.String(), notesOfCopy(t, s)
	})
	return file, notes
}

func notesOfCopy(t *testing.T, s *snapshot.Snapshot) []string {
	t.Helper()
	c, err := copyOf(s, nil, 1, 1)
	require.NoError(t, err)
	c.spec.Common = &copiedLabs
	made, err := lab.New(c.spec)
	require.NoError(t, err)
	defer made.Close()
	require.NoError(t, made.Form(t.Context(), c.formed))
	c.notes = nil
	require.NoError(t, c.copyUpgrade(t.Context(), made))
	return c.notes
}

func TestScenarioCopyHasTheFindingsOfTheOriginal(t *testing.T) {
	for _, c := range []struct{ finding, fault, value, script string }{
		{finding: "plugin:example", fault: "storage-plugin"},
		{finding: "patched:PVE/Storage/ZFSPlugin.pm", fault: "storage-patched"},
		{finding: "nvidia:vgpu", fault: "passthrough-driver", value: "100"},
		{finding: "package:qemu-server", fault: "migration-mtu", value: "100"},
		{finding: "container:cgroup:200", fault: "container-systemd", value: "200"},
		{finding: "container:nesting:200", fault: "container-systemd", value: "200:252"},
		{finding: "maxfiles:storage:local", fault: "maxfiles", script: "/usr/share/pve-manager/migrations/pve-lvm-disable-autoactivation -y"},
		{finding: "lvm:thin-check", fault: "thin-check"},
		{finding: "nic:enp24s0f0", fault: "nic-unpinned"},
		{finding: "boot:mount", fault: "esp-unmounted"},
		{finding: "boot:grub-efi", fault: "grub-wrong-package"},
		{finding: "boot:removable", fault: "grub-removable"},
		{finding: "boot:systemd-boot", fault: "systemd-boot"},
		{finding: "boot:other-esp", fault: "esp-other"},
		{finding: "boot:disks", fault: "grub-disk-gone"},
		{finding: "headers", fault: "dkms-no-headers"},
		{finding: "dkms:r8125", fault: "dkms-no-headers", script: "apt-get -y install proxmox-default-headers"},
		{finding: "network:service", fault: "networking-disabled"},
		{finding: "network:frr", fault: "frr-post-up"},
		{finding: "hold:lxcfs", fault: "apt-hold", value: "lxcfs"},
		{finding: "storage:glusterfs:g", script: `printf '\nglusterfs: g\n\tvolume v\n' >>/etc/pve/storage.cfg`},
		{finding: "sysctl", script: `echo 'net.ipv6.conf.all.stable_secret = S3CRET' >>/etc/sysctl.conf
			printf 'maxfiles: 2\nmailto: S3CRET\n' >>/etc/vzdump.conf
			mkdir -p /etc/apt/preferences.d /etc/default
			echo 'GRUB_CMDLINE_LINUX="x=S3CRET systemd.unified_cgroup_hierarchy=0"' >>/etc/default/grub
			printf 'Explanation: S3CRET\nPackage: lvm2\nPin: version 2.*\nPin-Priority: 900\n' >/etc/apt/preferences.d/old
			printf 'token:root@pam!S3CRET:0:1::\nrole:Ops:VM.Audit,VM.Monitor:\n' >>/etc/pve/user.cfg
			printf 'filter: old\n\tcomment S3CRET\n' >/etc/pve/notifications.cfg
			printf 'vzdump: j\n\tnotification-policy never\n' >/etc/pve/jobs.cfg`},
	} {
		t.Run(c.finding, func(t *testing.T) {
			file, notes := copyOfRelease8(t, c.fault, c.value, c.script)
			require.Empty(t, notes)
			require.Contains(t, file, `"name": "`+c.finding+`"`)
			require.NotContains(t, file, "S3CRET")
		})
	}
}

func TestCopyNamesTheFindingsThatItLacks(t *testing.T) {
	_, notes := copyOfRelease8(t, "", "", "systemctl stop pvescheduler")
	require.Equal(t, []string{`pve1: the repair "service:pvescheduler" is in the real plan, but could not be simulated`}, notes)
}

func TestSnapshotCutsQuotationsFromChecklistMessages(t *testing.T) {
	file, _ := copyOfRelease8(t, "", "", `printf 'FAIL: unable to parse a file - at S3CRET\nFAIL: an odd mount of //x at smb://a:S3CRET@b, password=S3CRET\n' >`+checklist.RecordedFile)
	require.Contains(t, file, `"unable to parse a file"`)
	require.NotContains(t, file, "S3CRET")
}

func TestSnapshotWithoutFindingsIsStillCopied(t *testing.T) {
	s, err := snapshot.Parse([]byte(`{"pxrun_snapshot": 1, "nodes": [{"name": "pve1", "address": "192.0.2.11", "online": true, "version": "8.4.14"}]}`))
	require.NoError(t, err)
	synctest.Test(t, func(t *testing.T) {
		require.Equal(t, []string{"pve1: the snapshot has no check results for major_upgrade (take a new snapshot)"}, notesOfCopy(t, s))
	})
}
