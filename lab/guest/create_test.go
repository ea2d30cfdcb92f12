package guest_test

import (
	"context"
	"regexp"
	"strings"
	"testing"

	"github.com/sourcegraph/conc"
	"github.com/stretchr/testify/require"

	"github.com/pxrun/pxrun/lab/guest"
	"github.com/pxrun/pxrun/lab/pvetool"
)

// step is a script and a pattern that all it prints must match.
type step struct{ script, prints string }

func (s *site) play(steps ...step) {
	s.t.Helper()
	for _, one := range steps {
		r := s.sh(1, one.script)
		require.Regexp(s.t, regexp.MustCompile("(?s)"+one.prints), r.out+r.err, one.script)
	}
}

func TestAVMIsStoredInItsNormalForm(t *testing.T) {
	inCluster(t, nines(1), func(s *site) {
		s.play(
			step{"qm create 201 --name bad_name", "name: invalid format - value does not look like a valid DNS name"},
			step{"echo ssh-rsa AAAAB3NzaC1yc2EAAAAD >/tmp/k; qm create 201 --sshkeys /tmp/k", "key validation error"},
			step{"qm create 201 --scsi0 shared:1,fast=1", "fast: property is not defined"},
			step{"qm create 201 --scsi0 shared:1 --scsi1 nosuch:1; ls /etc/pve/qemu-server/", "^storage 'nosuch' does not exist\n$"},
			step{"pvesh create /nodes/pve1/qemu --vmid 201 --scsi0 shared:0,import-from=/none && ls /etc/pve/qemu-server/", ":qmcreate:201:root@pam:\"\nunable to create VM 201 - can't find file '/none'\n$"},
			step{
				"qm create 201 --cores 02 --memory 128 --onboot yes --net0 model=virtio,bridge=vmbr0,firewall=true --cdrom none --tags 'Web,b;web' " +
					"--scsi0 shared:0.5,ssd=on,format=qcow2 --description 'a: b' >/dev/null; qm set 201 --cipassword x >/dev/null; cat /etc/pve/qemu-server/201.conf",
				`^#a%3A b\nboot: order=scsi0;ide2;net0\ncipassword: \$5\$.*\ncores: 2\nide2: none,media=cdrom\n.*\nnet0: virtio=BC:24:11:[0-9A-F:]{8},bridge=vmbr0,firewall=1\n` +
					`onboot: 1\nscsi0: shared:201/vm-201-disk-0.qcow2,size=512M,ssd=1\nsmbios1: uuid=.*\ntags: b;web\nvmgenid: `,
			},
			step{"pvesh get /nodes/pve1/qemu/201/config", `"cipassword":"\*{10}","cores":2,"description":"a: b",.*"memory":"128"`},
			step{"qm create 201", "VM 201 already exists on node 'pve1'"},
			step{"qm set 201 --cores 1 --digest 00", "checksum mismatch"},
			step{"qm set 201 --cores 1 --digest $(sha1sum /etc/pve/qemu-server/201.conf | cut -c1-40)", "^update VM 201: -cores 1\n$"},
			step{"qm set 201 --scsi0 shared:1; qm config 201", "disk-1.raw,size=1G\n.*unused0: shared:201/vm-201-disk-0.qcow2\n"},
			step{"qm set 201 --protection 1; qm set 201 --delete unused0; qm destroy 201", "protection mode enabled.*protection mode enabled"},
		)
		s.play(step{"qm start 201; qm set 201 --delete net0; qm set 201 --revert net0; qm stop 201", "still busy in guest"})
		before := s.must(1, "qm config 201 | grep net0")
		require.NotContains(t, s.must(1, "qm set 201 --net0 virtio,bridge=vmbr0; qm config 201"), before[:len("net0: virtio=BC:24:11:00:00:00")])
	})
}

func TestWhatARunningVMTakesAtOnce(t *testing.T) {
	const sections = "; sed -n '/^\\[/,$p' /etc/pve/qemu-server/100.conf"
	inCluster(t, nines(1), func(s *site) {
		s.must(1, "echo 1073741824 >/tmp/image && qm create 100 --name a --agent 1 --net0 virtio,bridge=vmbr0 --ide2 shared:cloudinit "+
			"--ipconfig0 ip=10.0.0.50/24 --scsi0 shared:0,import-from=/tmp/image --start")
		s.play(step{"qm agent 100 ping", "agent is not running"})
		s.settle()
		s.play(
			step{
				"qm set 100 --cores 2 --name b --delete agent --scsi1 shared:1 --sata0 shared:1 --ipconfig0 ip=dhcp --ciuser ada" + sections,
				`\[PENDING]\ncores: 2\ndelete: agent\nsata0: \S+\n\n\[special:cloudinit]\nadded: ciuser\nipconfig0: ip=10.0.0.50/24\nname: a\n$`,
			},
			step{"pvesh get /nodes/pve1/qemu/100/agent/network-get-interfaces", `"ip-address":"10.0.0.50"`},
			step{"pvesh get /nodes/pve1/qemu/100/pending", `{"delete":1,"key":"agent","value":"1"}.*{"key":"cores","pending":2}`},
			step{"qm set 100 --net1 virtio,bridge=nosuch" + sections, "net1: virtio=.*net1: hotplug problem"},
			step{"qm set 100 --revert net1,sata0; qm reboot 100; sleep 5; qm config 100 --current | grep -E '^(agent|cores|unused|net1)'" + sections, "\ncores: 2\nunused0: \\S+\n$"},
			step{"qm status 100", "running"},
		)
	})
}

func TestParallelClones(t *testing.T) {
	inCluster(t, nines(2), func(s *site) {
		s.put(1, guest.Spec{ID: 100, Template: true, Disks: []guest.Disk{{Storage: "shared", SizeGiB: 20}}})
		failures := func(first, options string) string {
			errs := make([]string, 8)
			var clones conc.WaitGroup
			for i := range errs {
				clones.Go(func() { errs[i] = s.sh(1, "qm clone 100 "+first+"12345678"[i:i+1]+options).err })
			}
			clones.Wait()
			return strings.Join(errs, "")
		}
		require.Empty(t, failures("20", " --target pve2"))
		require.Equal(t, "pve2", s.where(208))
		require.Contains(t, failures("30", " --full --storage local-lvm"), "clone failed: can't lock file '/var/lock/pve-manager/pve-storage-local-lvm' - got timeout")

		s.phases["move-disk:copying"] = func(context.Context) error { return pvetool.ErrKilled }
		s.play(step{"qm clone 100 400 --full >/dev/null; qm config 400; qm destroy 400", "lock: clone\nVM is locked \\(clone\\)"})
	})
}

func TestContainers(t *testing.T) {
	inCluster(t, nines(1), func(s *site) {
		s.play(
			step{"pct create 300 local:vztmpl/alpine-3.tar.gz", "unable to create CT 300 - volume 'local:vztmpl/alpine-3.tar.gz' does not exist"},
			step{
				"mkdir -p /var/lib/vz/template/cache; touch /var/lib/vz/template/cache/alpine-3.tar.gz; pct create 300 local:vztmpl/alpine-3.tar.gz " +
					"--rootfs tank:2 --mp0 tank:1,backup=yes,mp=/data --net0 name=eth0,bridge=vmbr0,ip=10.0.0.60/24 --nameserver 10.0.0.1,10.0.0.2; pct config 300",
				`mp0: tank:subvol-300-disk-\d,mp=/data,backup=1,size=1G\nnameserver: 10.0.0.1 10.0.0.2\nnet0: name=eth0,bridge=vmbr0,hwaddr=\S+,ip=10.0.0.60/24,type=veth\n` +
					`ostype: alpine\nrootfs: tank:subvol-300-disk-\d,size=2G\nswap: 512\nunprivileged: 1\n`,
			},
			step{"pct set 300 --unprivileged 0; pct set 300 --net1 bridge=vmbr0", "read-only option.*name: property is missing"},
			step{"pct template 300; pct clone 300 301; pct start 301; pvesh get /nodes/pve1/lxc/301/interfaces", `"inet":"10.0.0.60/24"`},
			step{"pct set 301 --memory 64 --features nesting=1 --delete mp0; cat /etc/pve/lxc/301.conf", `memory: 64\n.*\[pve:pending]\ndelete: mp0\nfeatures: nesting=1\n$`},
			step{"pct reboot 301; pct config 301 --current", "features: nesting=1\n.*unused0: tank:basevol-300"},
			step{"pct destroy 300; pct destroy 301", "linked cloned.*container is running"},
		)
	})
}
