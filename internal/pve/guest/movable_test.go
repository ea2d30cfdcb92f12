package guest

import (
	"testing"

	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/pve/storage"
	"github.com/pxrun/pxrun/internal/testkit"
	"github.com/stretchr/testify/require"
)

func codes(m Move) (out []Code) {
	for _, r := range m.Reasons {
		out = append(out, r.Code)
	}
	return out
}

func TestVolumesAndDevicesAreJudgedAsProxmoxDoes(t *testing.T) {
	disk := vm("scsi0: san:vm-100-disk-0")
	qcow := stopped(vm("scsi0: san:100/vm-100-disk-0.qcow2", "[a]", "scsi0: san:100/vm-100-disk-0.qcow2", "vmstate: san:100/vm-100-state-a.raw"))
	unreplicated := vm("scsi0: tank:vm-100-disk-0,replicate=0", "[a]", "scsi0: tank:vm-100-disk-0,replicate=0")
	unreplicated.Jobs = []Job{{ID: "100-0", Target: "pve2"}}
	replicated := func(line string, more ...Job) Guest {
		g := vm("scsi0: tank:vm-100-disk-0", line)
		g.Jobs = append([]Job{{ID: "100-0", Target: "pve2"}}, more...)
		return g
	}
	for name, tt := range map[string]struct {
		guest   Guest
		storage string
		want    []Code
	}{
		"ZFS over iSCSI":              {disk, "zfs: san", nil},
		"iSCSI in user space":         {disk, "iscsidirect: san", nil},
		"GlusterFS":                   {disk, "glusterfs: san", nil},
		"LINSTOR":                     {disk, "drbd: san", nil},
		"btrfs with default content":  {disk, "btrfs: san", nil},
		"shared plugin":               {disk, "vendor: san\n\tshared 1", nil},
		"local plugin":                {disk, "vendor: san\n\tshared 0", []Code{StorageKind}},
		"local ISO in a snapshot":     {vm("[a]", "ide2: local:iso/x.iso,media=cdrom"), "", []Code{LocalMedium}},
		"host drive in a snapshot":    {vm("[a]", "ide2: cdrom,media=cdrom"), "", []Code{LocalMedium}},
		"shared ISO in a snapshot":    {vm("[a]", "ide2: isos:iso/x.iso,media=cdrom"), "", nil},
		"cloud-init in a snapshot":    {vm("ide2: local-lvm:vm-100-cloudinit,media=cdrom", "[a]", "ide2: local-lvm:vm-100-cloudinit,media=cdrom"), "", nil},
		"bind mount in a snapshot":    {ct("[a]", "mp0: /srv,mp=/srv"), "", nil},
		"local memory of a snapshot":  {vm("[a]", "vmstate: local-lvm:vm-100-state-a"), "", nil},
		"snapshot inside qcow2":       {qcow, "dir: san", nil},
		"snapshot as a volume chain":  {qcow, "dir: san\n\tsnapshot-as-volume-chain 1", []Code{HasSnapshot}},
		"snapshot not replicated":     {unreplicated, "", []Code{HasSnapshot, JobFails}},
		"another job is removed":      {replicated("", Job{Target: "pve3", Removing: "full"}), "", nil},
		"its job meets LVM":           {replicated("unused0: local-lvm:vm-100-disk-1"), "", []Code{JobFails}},
		"its job meets a device":      {replicated("scsi1: /dev/lun,shared=1"), "", []Code{JobFails}},
		"its job skips a device":      {replicated("scsi1: /dev/lun,shared=1,replicate=0"), "", nil},
		"device declared shared":      {vm("scsi0: /dev/mapper/lun1,shared=1"), "", nil},
		"local linked clone":          {vm("scsi0: tank:base-900-disk-0/vm-100-disk-0"), "", []Code{HasClones}},
		"local linked clone, a file":  {vm("scsi0: local:900/base-900-disk-0.qcow2/100/vm-100-disk-0.qcow2"), "", []Code{HasClones}},
		"shared linked clone":         {vm("scsi0: ceph:base-900-disk-0/vm-100-disk-0"), "", nil},
		"mapping that migrates live":  {vm("hostpci0: mapping=vgpu"), "", nil},
		"mapping that says it cannot": {vm("hostpci0: mapping=nic"), "", []Code{LocalDevice}},
		"encrypted memory":            {vm("amd-sev: type=std"), "", []Code{LocalDevice}},
		"encrypted memory, stopped":   {stopped(vm("amd-sev: type=std")), "", nil},
	} {
		t.Run(name, func(t *testing.T) {
			s := cluster(tt.guest)
			s.Storages = storage.ParseStorages([]byte(storages + "\n" + tt.storage + "\n"))
			s.Mappings, s.LiveMappings = parseMappings("#pci\nvgpu\n\tlive-migration-capable 1\n\tmap node=pve2\n\nnic\n\tlive-migration-capable 0\n\tmap node=pve2\n")
			o := Options{LocalDisks: true, Restart: true}
			require.Equal(t, tt.want, codes(CanMove(s, tt.guest, "pve2", o)))
			require.Equal(t, tt.want, codes(s.Index().CanMove(tt.guest, "pve2", o)))
		})
	}
}

func TestProxmoxDecidesWhatAPluginShares(t *testing.T) {
	for answer, want := range map[string][]Code{
		"loading [vendor]\n" + `[{"storage":"san","shared":1,"content":"rootdir,images"}]`: nil,
		`[{"storage":"san","shared":1,"content":"images"}]`:                                {StorageContent},
		`[{"storage":"san","content":"rootdir"}]`:                                          {StorageKind},
		`[]`: {StorageKind},
		``:   {StorageKind},
	} {
		g := ct("rootfs: san:vm-200-disk-0")
		s := cluster(g)
		s.Storages = storage.ParseStorages([]byte("vendor: san\n"))
		err := storage.AskDefaults(t.Context(), testkit.NewConn(t, "pve1").On("pvesh get /storage", testkit.Reply{Stdout: answer}), s.Storages)
		require.Equal(t, answer == "", err != nil)
		require.Equal(t, want, codes(CanMove(s, g, "pve2", Options{Restart: true})), answer)
	}
}

func TestLocalMediaThatOnlyProxmoxSees(t *testing.T) {
	for disk, want := range map[string][]Code{
		`{"volid":"local:iso/x.iso","cdrom":1,"referenced_in_pending":1}`: {LocalMedium},
		`{"volid":"local:100/vm-100-cloudinit.qcow2","cdrom":1}`:          nil,
		`{"volid":"local-lvm:vm-100-disk-0","cdrom":0}`:                   nil,
	} {
		m := Move{Way: Live, Target: "pve2"}
		m.Add(ParsePreconditions(`{"running":1,"local_disks":[`+disk+`]}`, 0), Options{})
		require.Equal(t, want, codes(m), disk)
	}
}

func TestHostCPUComparesWhatGuestsSee(t *testing.T) {
	const known = "sse4.1 avx512vnni monitor"
	for _, tt := range []struct {
		extra, qemu, name, model string
		can                      bool
	}{
		{"hwp hwp_epp ida invpcid_single", "", "6230", "85", true},
		{"monitor", known, "6230", "85", true},
		{"new_in_this_kernel", known, "6230", "85", true},
		{"new_in_this_kernel", "", "6230", "85", false},
		{"avx512_vnni", known, "6230", "85", false},
		{"ibrs", known, "6230", "85", false},
		{"", known, "6248", "85", true},
		{"", known, "6330", "106", false},
	} {
		node := func(name, model, flags string) *Node {
			return ParseNode("", frame.Stored(frame.Answer{Text: []byte("@@n begin\n@@n running\nvm:100\nend\n\n@@n rc 0\n@@n cpu\ncpu family\t: 6\nmodel\t\t: " + model +
				"\nmodel name\t: Xeon " + name + "\nflags\t\t: sse4_1 " + flags + "\n\n@@n rc 0\n@@n qemu_flags\n" + tt.qemu + "\n@@n rc 0\n@@n end\n")}))
		}
		g := vm("cpu: host")
		s := cluster(g)
		s.Nodes = map[string]*Node{"pve1": node(tt.name, tt.model, tt.extra), "pve2": node("6230", "85", "")}
		require.Equal(t, tt.can, CanMove(s, g, "pve2", Options{Overcommit: true}).Can(), "%+v", tt)
	}
}
