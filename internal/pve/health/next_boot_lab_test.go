package health_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/internal/pve/boot"
	"github.com/pxrun/pxrun/internal/pve/health"
	"github.com/pxrun/pxrun/internal/testkit/labkit"
	"github.com/stretchr/testify/require"
)

func TestScenarioEditsThatWaitForTheNextBoot(t *testing.T) {
	const (
		hook  = "printf '#!/bin/sh\\nsystemctl restart frr\\n' >$f; chmod +x $f; "
		mount = "mkdir -p /mnt/a; mount -t tmpfs none /mnt/a; pvesm add dir usb --path /mnt/a/pve --content images; "
		moved = "s/192.0.2.11/192.0.2.99/"

		loseESP = "rm /dev/disk/by-uuid/3C2A-91F4"
		// After a harmless edit, ifquery -c fails for one address.
		surplus = `echo '# a comment' >>$i; mkdir -p /usr/local/sbin; cat >/usr/local/sbin/ifquery <<'END'
#!/bin/sh
[ "$1" = -c ] || exec /usr/sbin/ifquery "$@"
printf 'iface vmbr0 inet static [fail]\n\taddress 198.51.100.7/24 [fail]\n'; exit 1
END
chmod 755 /usr/local/sbin/ifquery; `
		// After an edit, ifquery -c fails for an option. The saved state of ifupdown2 is in /root/saved.
		mismatch = `echo '# a comment' >>$i; mkdir -p /usr/local/sbin; cat >/usr/local/sbin/ifquery <<'END'
#!/bin/sh
[ "$2" != --print-savedstate ] || exec cat /root/saved
[ "$1" = -c ] || exec /usr/sbin/ifquery "$@"
printf 'iface vmbr0 inet static [fail]\n\tbridge-fd 2 [fail]\n'; exit 1
END
chmod 755 /usr/local/sbin/ifquery; `
	)
	for _, c := range []struct {
		edit, want string
		// inStatus says that status names it, lost that the lab's node cannot be reached after the boot.
		inStatus, lost bool
	}{
		{"cp $i $i.new; echo '# a comment' | tee -a $i >>$i.new", "", false, false},
		{"sed " + moved + " $i >$i.new", "network:pending", true, true},
		{"sed -i " + moved + " $i", "network:unapplied", true, true},
		{"sed -i '/^auto vmbr0/d; /192.0.2.11/d' $i", "network:unapplied", true, true},
		{surplus + "ip addr add 198.51.100.7/24 dev vmbr0", "", false, false},
		{surplus + "true", "network:unapplied", true, false},
		{surplus + "ip addr add 198.51.100.7/24 dev vmbr0; mkdir -p /var/tmp/network; echo 198.51.100.7/24 >/var/tmp/network/ifstatenew",
			"network:unapplied", true, false},
		{surplus + "echo ' up /sbin/ip a a 198.51.100.7/24 dev vmbr0' >$i.d/more", "", false, false},
		{"printf 'auto enp5s0\\niface enp5s0 inet manual\\n' >>$i", "network:differs", false, false},
		{mismatch + "cp $i /root/saved", "network:differs", false, false},
		{mismatch + "sed 's/bridge-fd 0/bridge-fd 2/' $i >/root/saved", "network:unapplied", true, false},
		{"systemctl disable networking", "network:service", true, true},
		{"touch /etc/pve/local/host.fw.new", "firewall:pending", true, false},
		{"mkdir -p /etc/pve/sdn /lib/systemd/system; echo 'simple: a' >/etc/pve/sdn/zones.cfg; " +
			"touch /lib/systemd/system/pve-sdn-commit.service", "sdn:pending", true, false},
		{"echo 'UUID=12ab /mnt/a xfs defaults 0 2' >>/etc/fstab", "fstab:/mnt/a", true, true},
		{"echo '/dev/sdz1 /mnt/b ext4 ro' >>/etc/fstab", "fstab:/mnt/b", true, true},
		{"printf '/dev/sdz1 /b ext4 ro,nofail\\n#/dev/sdz2 /c ext4 ro\\nnas:/d /d nfs ro\\n' >>/etc/fstab", "", false, false},
		{"echo 3C2A-91F4 >/etc/kernel/proxmox-boot-uuids; umount /boot/efi; sed -i /efi/d /etc/fstab; " + loseESP, "boot:esp", true, true},
		{": >/etc/kernel/proxmox-boot-uuids; umount /boot/efi; sed -i /efi/d /etc/fstab; " + loseESP, "boot:esp", true, true},
		{"echo 'UUID=3C2A-91F4 /boot/efi vfat nofail' >/etc/fstab; " + loseESP, "boot:esp", true, true},
		{"echo 'UUID=3C2A-91F4 /boot/efi vfat nofail' >/etc/fstab", "", false, false},
		{"systemctl disable pvescheduler", "service:pvescheduler", true, false},
		{"systemctl disable --now pvescheduler", "", false, false},
		{"systemctl stop pvestatd; systemctl mask pvestatd", "service:pvestatd", true, false},
		{mount + "echo 'none /mnt/a tmpfs noauto' >>/etc/fstab", "storage:usb", true, false},
		{mount + "echo 'none /mnt/a/ tmpfs nofail' >>/etc/fstab", "", false, false},
		{mount + "echo 'mount -t tmpfs none /mnt/a' >/etc/rc.local", "", false, false},
		{mount + "pvesm set usb --disable 1", "", false, false},
		{bind("mp0: /mnt/a,mp=/data"), "guest:200", true, false},
		{bind("mp3: mp=/data,volume=/mnt/a/my photos/"), "guest:200", true, false},
		{bind("lxc.mount.entry: /mnt/a/b data none bind 0 0"), "guest:200", true, false},
		{bind("[pve:pending]\\nmp0: /mnt/a,mp=/data"), "guest:200", true, false},
		{bind("[old]\\nmp0: /mnt/a,mp=/data"), "", false, false},
		{bind("mp0: /mnt/ab,mp=/mnt/a\\nlxc.mount.entry: /dev/dri dev/dri none bind 0 0"), "", false, false},
		{bind("mp0: /mnt/a,mp=/data") + "; echo 'none /mnt/a tmpfs nofail' >>/etc/fstab", "", false, false},
		{bind("mp0: /mnt/a,mp=/data") + noOnboot, "", false, false},
		{bind("mp0: /mnt/a,mp=/data") + noOnboot + "; mkdir -p /etc/pve/ha; echo 'ct: 200' >/etc/pve/ha/resources.cfg", "guest:200", true, false},
		{bind("lxc.mount.entry: /mnt data none rbind,create=dir 0 0"), "guest:200", true, false},
		{bind("lxc.mount.entry: /mnt data none bind,create=dir 0 0"), "", false, false},
		{bind("lxc.mount.entry: /mnt/ data none rbind 0 0") + "; echo 'none /mnt/a tmpfs nofail' >>/etc/fstab", "", false, false},
		{bind("lxc.mount.entry: /srv/l/b data none bind 0 0") + link("/mnt/a"), "guest:200", true, false},
		{bind("lxc.mount.entry: /srv/l data none rbind 0 0") + link("../mnt"), "guest:200", true, false},
		{bind("lxc.mount.entry: /srv/l data none bind 0 0") + link("/root"), "", false, false},
		{bind("lxc.mount.entry: /srv/l data none bind 0 0") + link("/etc/pve/priv"), "", false, false},
		{mapping("pve1"), "mapping:photos", true, false},
		{mapping("pve2"), "", false, false},
		{"qm create 100 --net0 virtio,bridge=vmbr0; qm start 100", "", false, false},
		{"qm create 100 --net0 virtio,bridge=vmbr0; qm start 100; sed -i s/vmbr0/vmbr7/ /etc/pve/qemu-server/100.conf",
			"network:bridge:vmbr7", false, false},
		{"echo other >/etc/hostname", "hostname", true, false},
		{"systemctl disable ssh", "ssh:service", true, true},
		{"echo 6.1.1-1-pve >/etc/kernel/proxmox-boot-pin", "kernel:missing", true, false},
		{"mkdir -p /etc/systemd/network; printf '[Match]\\nOriginalName=*\\n[Link]\\nName=lan\\n' >/etc/systemd/network/1.link",
			"nic:nic0:renamed", true, true},
		{"f=/etc/network/if-up.d/mesh; mkdir -p ${f%/*}; " + hook, "network:frr:/etc/network/if-up.d/mesh", false, true},
		{"f=/usr/local/bin/a; " + hook + "echo ' post-up /usr/local/bin/a' >>$i", "network:frr:/usr/local/bin/a", false, true},
		{"f=/root/b; " + hook + "printf '#!/bin/sh\\n/root/b\\n' >/usr/local/bin/a; echo ' pre-up a lo' >$i.d/mesh",
			"network:frr:/root/b", false, false},
		{"f=/usr/local/bin/a; " + hook + "echo ' post-down /usr/local/bin/a' >>$i", "", false, false},
	} {
		t.Run(c.want, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				node := labkit.New(t, 1, nil)
				node.Must("pve1", "set -e; sleep 2; i=/etc/network/interfaces; "+c.edit)
				s, err := boot.AskWith(t.Context(), node.Conns["pve1"], boot.Probe())
				require.NoError(t, err)
				var names, polled []string
				for _, p := range s.Restart(boot.Ahead{Packages: true}) {
					for _, f := range p.Findings {
						if f.Name != "initramfs:links" {
							names = append(names, f.Name)
						}
					}
				}
				require.Contains(t, append(names, ""), c.want, c.edit)
				require.Equal(t, c.want == "", len(names) == 0, names)

				_, upkeep := health.ReadWithMaintenance(t.Context(), []string{"pve1"}, node.Conn, health.UpdateCache{}, &health.BackupLists{})
				for _, f := range upkeep.Findings {
					if f.Check == "next_boot" {
						polled = append(polled, f.Saw)
					}
				}
				require.Equal(t, c.inStatus, len(polled) > 0, polled)
				require.Equal(t, c.inStatus, strings.Contains(strings.Join(polled, "\n"), "("+c.want+")"), polled)

				m := node.Lab.Machine("pve1")
				addresses := m.Addresses()
				m.Reboot()
				require.NoError(t, node.Sleep(t.Context(), 3*time.Minute))
				require.Equal(t, c.lost, !m.Accepting() || !m.Owns(addresses[0]), c.edit)
			})
		})
	}
}

const (
	mountByHand = "sleep 180; mkdir /mnt/a; mount -t tmpfs none /mnt/a; "
	noOnboot    = "; sed -i /onboot/d /etc/pve/lxc/200.conf"
)

// bind gives a container that starts at boot some lines, on a node where somebody has mounted /mnt/a.
func bind(lines string) string {
	return mountByHand + `printf 'onboot: 1\n` + lines + `\n' >/etc/pve/lxc/200.conf`
}

// mapping is bind for a directory mapping with an entry for a node.
func mapping(node string) string {
	return mountByHand + `mkdir -p /etc/pve/mapping; printf 'photos\n\tmap node=` + node + `,path=/mnt/a/b\n' >/etc/pve/mapping/directory.cfg`
}

// link makes /srv/l a symbolic link.
func link(target string) string { return "; mkdir -p /srv; ln -s " + target + " /srv/l" }
