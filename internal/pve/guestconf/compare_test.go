package guestconf_test

import (
	"strings"
	"testing"

	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/guestconf"
	"github.com/stretchr/testify/require"
)

const (
	vm = guest.VM
	ct = guest.CT

	mac     = "BC:24:11:25:8B:42"
	net0    = "net0: virtio=" + mac + ",bridge=vmbr0,firewall=1|"
	scsi0   = "scsi0: a:vm-100-disk-0,discard=on,size=8G|"
	ciDrive = "ide2: a:100/vm-100-cloudinit.qcow2,media=cdrom|"
	rootfs  = "rootfs: a:subvol-100-disk-0,size=8G|"
	mp0     = "mp0: a:subvol-100-disk-1,mp=/data,size=1G|"
	key     = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIGx5F2EJj/RTrJSEKmBADmBpGC2B78FpsPVYuq25lPrJ ada@host one"
	encoded = "ssh-ed25519%20AAAAC3NzaC1lZDI1NTE5AAAAIGx5F2EJj%2FRTrJSEKmBADmBpGC2B78FpsPVYuq25lPrJ%20ada%40host%20one%0A"
	// Both are from openssl passwd.
	sha256 = "$5$abcdefgh$NCavERfmYhNzMgxG3v.xZEfF1ktu6acr2HC.KyxnBY9"
	sha512 = "$6$abcdefgh$rBiy.oWqKG.Y6L7IJuTD4Mnh6fiQ3JZtYW1wRpJpQywKv4pslYQScESsF/lNKyuDX8OD5w0rVwjN2Mip7aNbM/"
)

var running = guestconf.Env{ID: 100, Running: true, Major: 9}

func parse(kind guest.Kind, text string) guestconf.Config {
	return guestconf.Parse(kind, strings.ReplaceAll(text, "|", "\n"))
}

func TestEdits(t *testing.T) {
	for name, c := range map[string]struct {
		kind              guest.Kind
		have, task, calls string
	}{
		"spellings": {vm, "cores: 2|cpu: cputype=qemu64|agent: 1,fstrim_cloned_disks=on|kvm: 0|vga: type=std|hotplug: 1|startup: up=30,order=2|memory: current=4096",
			`cores = 2|cpu = "qemu64"|agent = true|memory = "4G"|startup = { order = 2 }|options = { kvm = "no", vga = "std", hotplug = "usb,disk,network" }`, ""},
		"unset values":       {vm, net0 + scsi0, `on_boot = false|agent = false|cores = 1|nic "net0" { vlan = 0 }|disk "scsi0" {|backup = true|ssd = false|}`, ""},
		"tags":               {vm, "tags: a;prod;web", `tags = ["Web", "prod", "a", "web"]`, ""},
		"no tags":            {vm, "tags: a", `tags = []`, "delete tags"},
		"description":        {vm, "#Line 1%3A %C3%BC|#|#Line 2 |cores: 1|[snap]|#other", `description = "Line 1: ü\n\nLine 2\n"`, ""},
		"a name is no flag":  {vm, "name: no", `name = "off"`, "name: off"},
		"nothing to delete":  {vm, "cores: 1", `remove = ["balloon"]|nic "net1" { ensure = "absent" }`, ""},
		"CPU flags stay":     {vm, "cpu: kvm64,flags=+aes", `cpu = "host"`, "cpu: host,flags=+aes"},
		"options are whole":  {vm, "vga: qxl,memory=32", `options = { vga = "qxl" }`, "vga: qxl"},
		"Windows is pinned":  {vm, "ostype: win11|machine: pc-q35-9.2+pve1", `machine = "q35"`, ""},
		"Linux is unpinned":  {vm, "ostype: l26|machine: pc-q35-9.2", `machine = "q35"`, "machine: q35"},
		"random vmgenid":     {vm, "vmgenid: 3fbf9671", `options = { vmgenid = 1 }`, ""},
		"MAC stays":          {vm, net0, `nic "net0" {|bridge = "vmbr1"|model = "e1000"|}`, "net0: e1000=" + mac + ",bridge=vmbr1,firewall=1"},
		"MAC in lower case":  {vm, net0, `nic "net0" { mac = "bc:24:11:25:8b:42" }`, ""},
		"MAC pending delete": {vm, net0 + "[PENDING]|delete: net0", `nic "net0" {}`, strings.TrimSuffix(net0, "|")},
		"new NIC":            {vm, "cores: 1", `nic "net1" { vlan = 7 }`, "net1: virtio,bridge=vmbr0,tag=7"},
		"removed NIC":        {vm, net0 + "ipconfig0: ip=dhcp", `nic "net0" { ensure = "absent" }`, "delete ipconfig0|delete net0"},
		"volume stays":       {vm, scsi0, `disk "scsi0" {|storage = "a"|image = "a:import/new.qcow2"|discard = false|}`, "scsi0: a:vm-100-disk-0,discard=ignore,size=8G"},
		"disk grows":         {vm, scsi0, `disk "scsi0" { size = "8.5G" }`, "then scsi0: a:vm-100-disk-0,discard=on,size=8704M|resize scsi0 8704M"},
		"grows while pending": {vm, scsi0, `disk "scsi0" {|size = "9G"|ssd = true|}`,
			"scsi0: a:vm-100-disk-0,discard=on,size=8G,ssd=1|then scsi0: a:vm-100-disk-0,discard=on,size=9G,ssd=1|resize scsi0 9G"},
		"old pending size":   {vm, scsi0 + "[PENDING]|scsi0: a:vm-100-disk-0,size=4G", `disk "scsi0" { size = "8G" }`, ""},
		"unset stays unset":  {vm, scsi0, `disk "scsi0" {|ssd = false|backup = false|}`, "scsi0: a:vm-100-disk-0,backup=0,discard=on,size=8G"},
		"storage rounded up": {vm, "scsi0: a:vm-100-disk-0,size=12M", `disk "scsi0" { size = "10M" }`, ""},
		"new disk":           {vm, "scsihw: lsi", `disk "scsi1" {|storage = "a"|size = "512M"|}`, "scsi1: a:0.5,discard=on"},
		"detached":           {vm, scsi0, `disk "scsi0" { ensure = "detached" }`, "delete scsi0"},
		"destroyed":          {vm, scsi0 + "unused0: a:vm-100-disk-1", `disk "scsi0" { ensure = "absent" }`, "delete scsi0|destroy a:vm-100-disk-0"},
		"destroyed later":    {vm, "unused3: a:vm-100-disk-1", `disk "scsi0" {|volume = "a:vm-100-disk-1"|ensure = "absent"|}`, "destroy a:vm-100-disk-1"},
		"another volume":     {vm, scsi0, `disk "scsi0" {|volume = "a:vm-100-disk-1"|ensure = "absent"|}`, ""},
		"foreign volume":     {vm, "scsi1: a:vm-200-disk-0,size=1G", `disk "scsi1" { ensure = "absent" }`, "delete scsi1"},
		"CD and undeclared boot order": {vm, scsi0 + net0 + "boot: order=net0;scsi0", `nic "net0" { ensure = "absent" }|cdrom "ide0" {}`,
			"ide0: none,media=cdrom|delete net0|then boot: order=scsi0"},
		"CD and boot order": {vm, scsi0 + "boot: order=scsi0", `boot_order = ["scsi0"]|cdrom "ide0" { image = "a:iso/x.iso" }`,
			"ide0: a:iso/x.iso,media=cdrom|then boot: order=scsi0"},
		"EFI and TPM stay": {vm, "bios: ovmf|efidisk0: a:vm-100-disk-1,size=1M|tpmstate0: a:vm-100-disk-2,version=v2.0", `uefi {}|tpm {}`, ""},
		"mapping":          {vm, "hostpci0: 01:00,pcie=1", `device "hostpci0" { mapping = "gpu" }|device "virtiofs0" { mapping = "d" }`, "hostpci0: mapping=gpu,pcie=1|virtiofs0: d"},
		"already pending":  {vm, "cores: 2|[PENDING]|cores: 4", `cores = 4`, ""},
		"pending reverted": {vm, "cpu: cputype=host|[PENDING]|cpu: max", `cpu = "host"`, "cpu: cputype=host"},
		"one drive":        {vm, ciDrive + "sshkeys: " + encoded, `cloud_init {|storage = "b"|ssh_keys = ["` + key + `\n"]|}`, ""},
		"keys and servers": {vm, scsi0, `cloud_init {|ssh_keys = ["` + key + `"]|nameservers = ["192.0.2.1", "192.0.2.2"]|}`,
			"ide2: a:cloudinit|nameserver: 192.0.2.1 192.0.2.2|sshkeys: " + encoded},
		"DHCP drops gateway": {vm, net0 + ciDrive + "ipconfig0: gw=192.0.2.1,ip=192.0.2.5/24,ip6=auto", `nic "net0" { address = "dhcp" }`, "ipconfig0: ip=dhcp,ip6=auto"},
		"password stays":     {vm, ciDrive + "cipassword: " + sha256, `cloud_init {|password = password|search_domains = ["x.test"]|}`, "searchdomain: x.test"},
		"SHA-512 password":   {vm, ciDrive + "cipassword: " + sha512, `cloud_init { password = password }`, ""},
		"other password":     {vm, ciDrive + "cipassword: " + strings.Replace(sha256, "abc", "xyz", 1), `cloud_init { password = password }`, "secret cipassword"},

		"container spellings": {ct, rootfs + "features: nesting=true,keyctl=0|hostname: Box|nameserver: 192.0.2.1 192.0.2.2|unprivileged: 1|lxc.cap.drop: x",
			`name = "Box"|features = { nesting = true, fuse = false }|nameservers = ["192.0.2.1", "192.0.2.2"]|unprivileged = true|password = password`, ""},
		"container's MAC stays": {ct, rootfs + "net0: name=eth0,bridge=vmbr0,gw=192.0.2.1,hwaddr=" + mac + ",ip=192.0.2.5/24,type=veth",
			`nic "net0" { address = "dhcp" }`, "net0: bridge=vmbr0,hwaddr=" + mac + ",ip=dhcp,name=eth0,type=veth"},
		"new mounts": {ct, rootfs, `mount "mp0" {|path = "/a"|storage = "a"|size = "2G"|}|mount "mp1" {|path = "/b"|volume = "/srv"|}`,
			"mp0: a:2,backup=1,mp=/a|mp1: /srv,mp=/b"},
	} {
		t.Run(name, func(t *testing.T) {
			edit, refusals := guestconf.Compare(parse(c.kind, c.have), wanted(t, c.kind, c.task), running)
			require.Empty(t, refusals)
			require.Equal(t, c.calls, calls(edit))
			require.Equal(t, c.calls == "", edit.Empty())
			for _, f := range edit.Fields {
				require.NotRegexp(t, `sésame|\$5\$`, f.Before+f.After)
			}
		})
	}
}

func TestTagStyle(t *testing.T) {
	for style, tags := range map[string]string{"case-sensitive=1": `["A", "b"]`, "ordering=config": `["b", "a"]`} {
		edit, _ := guestconf.Compare(parse(vm, "tags: a;b"), wanted(t, vm, "tags = "+tags), guestconf.Env{TagStyle: style})
		require.False(t, edit.Empty(), style)
	}
}

func TestRefusals(t *testing.T) {
	for _, c := range []struct {
		kind            guest.Kind
		have, task, fix string
	}{
		{vm, scsi0, `disk "scsi0" { size = "4G" }`, `set size = "8G"`},
		{vm, scsi0, `disk "scsi0" { storage = "b" }`, `move_disk task: guest = 100, disk = "scsi0", storage = "b"`},
		{vm, scsi0, `disk "scsi0" { volume = "a:vm-100-disk-1" }`, `ensure = "detached"`},
		{vm, scsi0, `disk "scsi1" { volume = "a:vm-100-disk-0" }`, `ensure = "detached"`},
		{vm, scsi0, `disk "scsi1" { size = "1G" }`, "set \"storage\" and \"size"},
		{vm, scsi0, `cdrom "scsi0" { ensure = "absent" }`, "another slot"},
		{vm, scsi0, `boot_order = ["net0"]`, "remove net0 from boot_order"},
		{vm, scsi0 + "template: 1", `disk "scsi0" { size = "9G" }`, "in the clones"},
		{vm, scsi0 + "protection: 1", `protection = false|disk "scsi0" { ensure = "detached" }`, "protection = false first"},
		{vm, scsi0 + "[before]|" + scsi0, `disk "scsi0" { ensure = "absent" }`, "qm delsnapshot 100 before"},
		{vm, "sata0: a:vm-100-disk-0,size=1G", `disk "sata0" { ensure = "absent" }`, "qm shutdown 100"},
		{vm, "scsi0: a:vm-100-disk-0", `disk "scsi0" { size = "1G" }`, "qm rescan --vmid 100"},
		{vm, "[PENDING]|" + scsi0, `disk "scsi0" { size = "9G" }`, "qm reboot 100"},
		{vm, ciDrive, `cdrom "ide2" { image = "none" }`, "another slot"},
		{vm, "efidisk0: a:vm-100-disk-1", `uefi { secure_boot = true }`, "--delete efidisk0"},
		{vm, "tpmstate0: a:vm-100-disk-1", `tpm { version = "v2.0" }`, "--delete tpmstate0"},
		{vm, net0, `nic "net0" { mac = "BC:24:11:00:00:01" }`, `set mac = "` + mac},
		{vm, net0 + ciDrive + "ipconfig0: ip=dhcp", `nic "net0" { gateway = "192.0.2.1" }`, "set address"},
		{vm, net0, `cloud_init {}`, "set \"storage\" in the cloud_init block"},
		{ct, rootfs, `unprivileged = true`, "pct restore --unprivileged 1"},
		{ct, "rootfs: a:100/subvol-100-disk-0.subvol,size=0T", `rootfs { size = "8G" }`, "remove the size argument"},
		{ct, rootfs + mp0, `mount "mp0" { ensure = "absent" }`, "pct shutdown 100"},
		{vm, scsi0, `protection = true|disk "scsi0" { ensure = "absent" }`, "protect the guest afterwards"},
		{ct, rootfs + mp0 + "protection: 1", `mount "mp0" { backup = true }`, "protection = false first"},
		{ct, rootfs, `mount "mp0" { volume = "/srv" }`, "set the path"},
	} {
		_, refusals := guestconf.Compare(parse(c.kind, c.have), wanted(t, c.kind, c.task), running)
		require.Len(t, refusals, 1, c.task)
		require.Contains(t, refusals[0].Fix, c.fix, c.task)
	}
}

func TestMistakesInATask(t *testing.T) {
	for task, message := range map[string]string{
		`options = { scsi0 = "a:32" }`:                             `options["scsi0"]: scsi0 cannot be set or removed here: that could replace`,
		`options = { net0 = "virtio" }`:                            "MAC address",
		`options = { cdrom = "none" }`:                             "volume",
		`options = { force = true }`:                               "not part of",
		`options = { delete = "scsi0" }`:                           "not part of",
		`options = { del = "scsi0" }`:                              "full name",
		`options = { tpm = "a:1" }`:                                "full name",
		`memory = 4`:                                               `write "4G"`,
		`disk "scsi0" { image = "local:iso/noble.img" }`:           "content type \"import",
		`options = { cipassword = "x" }`:                           "secret",
		`options = { "lxc.cap.drop" = "x" }`:                       "raw LXC keys",
		`remove = ["unused0"]`:                                     "remove[0]",
		`remove = ["efidisk0"]`:                                    "volume",
		`remove = ["vmstate"]`:                                     "manages",
		`remove = ["cores,scsi0"]`:                                 "not a valid option name",
		`cores = 2|remove = ["cores"]`:                             "twice",
		`name = "bad_name"`:                                        "DNS name",
		`tags = ["a/b"]`:                                           "not a valid tag",
		`memory = "lots"`:                                          "MiB",
		`memory = 128|balloon = "4G"`:                              "larger than memory",
		`disk "scsi0" { size = 32 }`:                               `"32G"`,
		`disk "scsi31" {}`:                                         "scsi0 to scsi30",
		`disk "efidisk0" { ensure = "absent" }`:                    "not a valid slot",
		`disk "unused0" { ensure = "absent" }`:                     "numbers of unused disks can change",
		`disk "scsi0" { volume = "a:32" }`:                         "existing volume",
		`disk "scsi0" { options = { file = "a:32" } }`:             "cannot be set",
		`disk "scsi0" { options = { serial = "x,file=a:32" } }`:    "comma",
		`nic "net0" { options = { e1000 = "BC:24:11:00:00:01" } }`: "cannot be set",
		`nic "net0" { address = "192.0.2.5" }`:                     "nic[0].address",
		`nic "net0" {|address = "dhcp"|gateway = "192.0.2.1"|}`:    "static address",
		`cloud_init { ssh_keys = ["admin.pub"] }`:                  "public SSH key",
		`cloud_init { snippets = { users = "a:snippets/x" } }`:     "one of user",
	} {
		_, err := decode(vm, task)
		require.ErrorContains(t, err, message, task)
	}
}

func TestWhenAChangeTakesEffect(t *testing.T) {
	const (
		now, start, instance = guestconf.Now, guestconf.NextStart, guestconf.NewInstance
		snippet              = ciDrive + "cicustom: "
	)
	for _, c := range []struct {
		kind             guest.Kind
		have, task       string
		running, stopped guestconf.When
	}{
		{vm, "name: a", `name = "b"`, now, now},
		{vm, "cores: 1", `cores = 2`, start, now},
		{vm, "cores: 1|[PENDING]|cores: 2", `cores = 1`, now, now},
		{vm, "memory: 1024", `memory = "2G"`, start, now},
		{vm, "hotplug: memory", `memory = "2G"`, now, now},
		{vm, "balloon: 0", `balloon = 256`, start, now},
		{vm, net0 + "hotplug: 0", `nic "net0" { vlan = 2 }`, now, now},
		{vm, net0 + "hotplug: 0", `nic "net0" { mtu = 9000 }`, start, now},
		{vm, scsi0, `disk "scsi0" { ssd = true }`, start, now},
		{vm, scsi0, `disk "scsi0" { backup = false }`, now, now},
		{vm, scsi0, `disk "scsi1" {|storage = "a"|size = "1G"|}`, now, now},
		{vm, scsi0, `disk "sata1" {|storage = "a"|size = "1G"|}`, start, now},
		{vm, scsi0, `tpm {}`, start, now},
		{vm, ciDrive + "name: a", `name = "b"`, instance, instance},
		{vm, ciDrive + net0, `nic "net0" { address = "dhcp" }`, instance, instance},
		{vm, ciDrive + net0 + "ipconfig0: ip=dhcp", `nic "net0" { vlan = 2 }`, now, now},
		{vm, ciDrive, `cloud_init { password = password }`, instance, instance},
		{vm, ciDrive, `cloud_init { snippets = { user = "a:snippets/u" } }`, instance, instance},
		{vm, ciDrive, `cloud_init { snippets = { vendor = "a:snippets/v" } }`, start, start},
		{vm, snippet + "meta=a:snippets/m", `cloud_init { user = "ada" }`, start, start},
		{vm, snippet + "user=a:snippets/u", `cloud_init { user = "ada" }`, guestconf.Overridden, guestconf.Overridden},
		{ct, rootfs, `memory = "1G"`, now, now},
		{ct, rootfs, `features = { nesting = true }`, start, now},
		{ct, rootfs + mp0, `mount "mp0" { read_only = true }`, start, now},
	} {
		for runs, when := range map[bool]guestconf.When{true: c.running, false: c.stopped} {
			edit, refusals := guestconf.Compare(parse(c.kind, c.have), wanted(t, c.kind, c.task), guestconf.Env{ID: 100, Running: runs})
			require.Empty(t, refusals, c.task)
			require.Len(t, edit.Fields, 1, c.task)
			require.Equal(t, when, edit.Fields[0].When, "%s, running: %t", c.task, runs)
		}
	}
}

func TestOnlyDeclaredKeysArePending(t *testing.T) {
	have := parse(vm, ciDrive+"agent: 1|cores: 2|name: new|[PENDING]|cores: 1|delete: agent|memory: 256|[special:cloudinit]|name: old")
	edit, _ := guestconf.Compare(have, wanted(t, vm, `name = "new"|cores = 1|remove = ["agent"]`), running)
	require.True(t, edit.Empty())
	require.True(t, edit.NeedsStart())
	require.Equal(t, []string{"agent", "cores", "name"}, edit.Pending)
}

func TestOnlyWhatCloudInitSeesIsPending(t *testing.T) {
	const nic, declared = "net0: virtio=BC:24:11:00:00:01,bridge=vmbr1|", `nic "net0" { bridge = "vmbr1" }`
	for _, c := range []struct {
		have, want string
		pending    []string
	}{
		{nic + "ipconfig0: ip=dhcp|[special:cloudinit]|net0: virtio=BC:24:11:00:00:01,bridge=vmbr0", declared, nil},
		{nic + "[special:cloudinit]|added: net0", declared, nil},
		{nic + "ipconfig0: ip=dhcp|[special:cloudinit]|added: net0", declared, []string{"net0"}},
		{"ciuser: b|cicustom: user=a:snippets/u|[special:cloudinit]|ciuser: a", `cloud_init { user = "b" }`, nil},
		{"ciuser: b|[special:cloudinit]|added: ciuser", `cloud_init { user = "b" }`, []string{"ciuser"}},
	} {
		edit, _ := guestconf.Compare(parse(vm, ciDrive+c.have), wanted(t, vm, c.want), running)
		require.True(t, edit.Empty(), c.have)
		require.Equal(t, c.pending, edit.Pending, c.have)
	}
}
