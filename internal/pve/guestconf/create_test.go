package guestconf_test

import (
	"testing"

	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/guestconf"
	"github.com/stretchr/testify/require"
)

const fromImage = `disk "scsi0" {|storage = "a"|image = "n:import/d.qcow2"|size = "8G"|}|nic "net0" {}`

func TestCreation(t *testing.T) {
	for _, c := range []struct {
		kind        guest.Kind
		task, calls string
	}{
		{vm, fromImage, "boot: order=scsi0|cpu: x86-64-v3|memory: 2048|net0: virtio,bridge=vmbr0|ostype: l26|" +
			"scsi0: a:0,discard=on,import-from=n:import/d.qcow2,iothread=1|scsihw: virtio-scsi-single|serial0: socket|resize scsi0 8G"},
		{vm, `disk "sata0" {|storage = "a"|size = "1T"|}|cdrom "ide2" {}|uefi {}|tpm {}|os_type = "win11"|memory = 512|cpu = "host"|remove = ["scsihw"]`,
			"bios: ovmf|boot: order=sata0;ide2|cpu: host|efidisk0: a:1,efitype=4m,pre-enrolled-keys=1|ide2: none,media=cdrom|" +
				"memory: 512|ostype: win11|sata0: a:1024,discard=on|tpmstate0: a:1,version=v2.0"},
		{vm, `options = { kvm = "0" }`, "cpu: x86-64-v2-AES|kvm: 0|memory: 2048|ostype: l26|scsihw: virtio-scsi-single"},
		{vm, `options = { vga = "serial1" }`, "cpu: x86-64-v3|memory: 2048|ostype: l26|scsihw: virtio-scsi-single|serial1: socket|vga: serial1"},
		{ct, `rootfs { storage = "a" }|nic "net1" {}|features = { keyctl = true }|password = password`,
			"features: keyctl=1,nesting=1|net1: bridge=vmbr0,name=eth1|rootfs: a:8|unprivileged: 1|secret password"},
		{ct, `rootfs { storage = "a" }|unprivileged = false`, "rootfs: a:8|unprivileged: 0"},
	} {
		want, env := wanted(t, c.kind, c.task), guestconf.Env{ID: 100, CPU: "x86-64-v3"}
		edit, refusals := guestconf.Creation(want, env)
		require.Empty(t, refusals)
		require.Equal(t, c.calls, calls(edit))
		again, refusals := guestconf.Compare(guestconf.Config{Kind: c.kind}.After(edit, 100), want, env)
		require.Empty(t, refusals)
		require.Empty(t, calls(again))
	}
}

func TestANewVMGetsOnlyAHashOfItsPassword(t *testing.T) {
	want := wanted(t, vm, `cloud_init {|storage = "a"|password = password|}`)
	edit, _ := guestconf.Creation(want, running)
	require.Regexp(t, `^\$5\$`, edit.Secrets["cipassword"].Reveal())
	again, _ := guestconf.Compare(guestconf.Config{Kind: vm}.After(edit, 100), want, running)
	require.Empty(t, calls(again))
}

func TestACloneOfAPlannedTemplateGetsNoDefaults(t *testing.T) {
	creation, _ := guestconf.Creation(wanted(t, vm, fromImage+`|cpu = "host"|options = { scsihw = "lsi" }`), guestconf.Env{ID: 9000})
	clone := guestconf.Config{Kind: vm}.After(creation, 9000).Clone(100, "web", "b")
	want := wanted(t, vm, `disk "scsi0" { size = "20G" }|nic "net0" {|address = "dhcp"|mac = "`+mac+`"|}`)
	edit, refusals := guestconf.Compare(clone, want, guestconf.Env{ID: 100, Fresh: true, CPU: "x86-64-v3"})
	require.Empty(t, refusals)
	require.Equal(t, "ide2: b:cloudinit|ipconfig0: ip=dhcp|net0: virtio="+mac+",bridge=vmbr0|resize scsi0 20G", calls(edit))
	require.False(t, edit.NeedsStart())

	g := clone.After(edit, 100).Guest(100, "pve1")
	require.Equal(t, "web", g.Name)
	require.Equal(t, []string{"vmbr0"}, g.Bridges)
	require.Len(t, g.Volumes, 2)
	require.True(t, g.Volumes[0].CloudInit)
	require.Equal(t, int64(20<<30), g.Volumes[1].Size)
}

func TestAHashNeverBecomesThePassword(t *testing.T) {
	const digest = "$0123456789abcdefghijklmnopqrstuvwxyzABCDEF1"
	// Whether a new VM, an existing VM and a new container take it.
	for hash, takes := range map[string][3]bool{
		"$6$salt" + digest:             {true, true, true},
		"$6$rounds=9000$salt" + digest: {true, true, false},
		"$y$j9T$salt" + digest:         {true, false, false},
		"$2b$12" + digest:              {true, false, false},
	} {
		want := wanted(t, vm, `cloud_init {|storage = "a"|password = hide("`+hash+`")|}`)
		created, refusals := guestconf.Creation(want, running)
		require.Equal(t, takes[0], refusals == nil, hash)
		require.Equal(t, hash, created.Secrets["cipassword"].Reveal())
		_, refusals = guestconf.Compare(guestconf.Config{Kind: vm}.After(created, 100), want, running)
		require.Empty(t, refusals, hash)
		_, refusals = guestconf.Compare(guestconf.Parse(vm, "cores: 1\n"), want, running)
		require.Equal(t, takes[1], refusals == nil, hash)
		_, refusals = guestconf.Compare(guestconf.Parse(vm, "ostype: win11\n"), want, running)
		require.NotEmpty(t, refusals, hash)
		_, refusals = guestconf.Creation(wanted(t, ct, `rootfs { storage = "a" }|password = hide("`+hash+`")`), running)
		require.Equal(t, takes[2], refusals == nil, hash)
	}
}
