package provision

import (
	"testing"

	"github.com/pxrun/pxrun/internal/testkit/canned"
	"github.com/stretchr/testify/require"
)

const armCPU = "processor\t: 0\nCPU implementer\t: 0x41\nCPU part\t: 0xd0c\n\narch: aarch64\ncpus: 8\n"

func TestNewVMsOnARM(t *testing.T) {
	mixed := canned.All(canned.Read("cpu", "arch: x86_64\nflags: lm vmx\ncpus: 8\n"), canned.Read("cpu@pve1", armCPU))
	canned.Table{
		"defaults": {
			Args:  newDisk("thin", "1G") + `; cloud_init { user = "admin" }`,
			Plans: "bios:ovmf.*cpu:host.*efidisk0:.*scsi30:thin:cloudinit",
		},
		"without KVM":  {Args: `options = { kvm = 0 }`, Plans: "cpu:max"},
		"emulated x86": {Args: `options = { arch = "x86_64" }; cdrom "ide2" {}`, Plans: "cpu:x86-64-v2-AES"},
		"x86 CPU":      {Args: `cpu = "x86-64-v3"`, Refused: "arm64 has no CPU type"},
		"emulated CPU": {Args: `cpu = "neoverse-n1"`, Refused: "KVM on arm64 cannot run"},
		"IDE":          {Args: `cdrom "ide2" {}`, Refused: "no IDE bus"},
		"q35":          {Args: `options = { machine = "q35" }`, Refused: "no machine type q35"},
		"SeaBIOS":      {Args: `options = { bios = "seabios" }`, Refused: "only with UEFI"},
		"x86 image": {
			Args:    `disk "scsi0" {; storage = "thin"; image = "local:import/d-amd64.qcow2"; }`,
			Refused: "d-amd64.qcow2 is for x86_64",
		},
		"mixed":            {Given: mixed, Plans: "on pve2"},
		"mixed, with arch": {Given: mixed, Args: `options = { arch = "aarch64" }`, Plans: "on pve1.*cpu:host"},
		"mixed, with node": {Given: mixed, Args: `node = "pve1"`, Plans: "cpu:host"},
		"mixed, a clone": {
			Given:   canned.All(mixed, canned.Guest(900, "pve1", "template: 1", "bios: ovmf")),
			Args:    `clone = 900; node = "pve2"`,
			Refused: "its source .* is for aarch64",
		},
	}.Run(t, vmModule(), "id = 200", idle, canned.Read("cpu", armCPU),
		canned.Says("qemu/cpu", `[{"name":"max"},{"name":"neoverse-n1"}]`))
}

func TestANodeWithUnreadOutputIsNotCalledOffline(t *testing.T) {
	const fix = "fix: .*pxrun doctor --report"
	canned.Table{
		"a new VM": {Refused: fix},
		"a clone":  {Given: canned.Guest(900, "pve1", "template: 1"), Args: "clone = 900", Refused: fix},
	}.Run(t, vmModule(), "id = 200", idle, canned.Read("cpu", "something new\n"))
}

func TestAnARMNodeRefusesAnX86Template(t *testing.T) {
	canned.Table{
		"a volume": {Args: `image = "local:vztmpl/a_1_amd64.tar.zst"`, Refused: "is for x86_64"},
	}.Run(t, containerModule(), `id = 200; rootfs { storage = "thin" }`, idle, canned.Read("cpu", armCPU))
}

func TestAShortTemplateNameFollowsTheNode(t *testing.T) {
	entries := []appliance{
		{Template: "a_1_amd64.tar.xz", Architecture: "amd64"},
		{Template: "a_1_arm64.tar.xz", Architecture: "arm64"},
	}
	for arm, want := range map[bool]string{false: "amd64", true: "arm64"} {
		found, err := applianceIndex{entries: entries, arm: arm}.find("a")
		require.NoError(t, err)
		require.Equal(t, want, found.Architecture)
	}
	_, err := applianceIndex{entries: entries[:1], arm: true}.find("a")
	require.ErrorContains(t, err, "does not have this template for the node's architecture")
}

func TestAnARMNodeRefusesAnX86Backup(t *testing.T) {
	vm := func(lines ...string) canned.Fact {
		return archived(200, append(lines, "name: web", archivedDisk("thin", "1G"))...)
	}
	const foreign = "the backup .* is for x86_64"
	canned.Table{
		"SeaBIOS":      {Args: `state = "stopped"`, Refused: foreign},
		"CPU replaced": {Given: vm("bios: ovmf", "cpu: kvm64"), Args: `cpu = "host"`, Refused: foreign},
		"q35":          {Given: vm("bios: ovmf", "machine: q35"), Refused: foreign},
		"native":       {Given: vm("bios: ovmf", "cpu: host"), Plans: "restore vm 200"},
		"emulated":     {Given: vm("arch: x86_64"), Plans: "restore vm 200"},
		"allowed":      {Args: `allow = ["cannot_start"]`, Plans: "restore vm 200"},
	}.Run(t, vmModule(), restoreWeb, idle, backedUp, canned.Read("cpu", armCPU))

	container := func(arch string) canned.Fact {
		return archived(200, "arch: "+arch, "hostname: web", "rootfs: thin:vm-200-disk-0,size=1G")
	}
	canned.Table{
		"amd64": {Given: container("amd64"), Refused: foreign},
		"arm64": {Given: container("arm64"), Plans: "restore "},
	}.Run(t, containerModule(), `id = 200; name = "web"; restore_from = "pbs"`, idle, canned.Read("cpu", armCPU),
		stored("pbs", backupEntry(200, 1, `"subtype":"lxc"`)))
}
