package machine

import (
	"context"
	"path"
	"regexp"
	"strings"
)

// NotTried records that something was asked of the machine which the lab cannot simulate, such as "the download of URL".
// The caller goes on as if it had worked; the user is shown the list. what must not contain a secret.
func (m *Machine) NotTried(what string) {
	if m.opt.NotTried != nil {
		m.opt.NotTried(what)
	}
}

// Omitted is a program that the lab lacks. It does nothing, and says so in the list of what was not tried.
func Omitted(ctx context.Context, p *Proc) int {
	p.Machine.omit(ctx, describeCall(p.Argv))
	return 0
}

func (m *Machine) omit(ctx context.Context, what string) {
	m.NotTried(what)
	if a := attemptOf(ctx); a != nil {
		a.incomplete.Store(true)
	}
	if installer.MatchString(what) {
		m.foreign.Store(true)
	}
}

// describeCall is a program with its first words. It ends before anything that may be a secret or a value.
func describeCall(argv []string) string {
	words := []string{path.Base(argv[0])}
	for _, arg := range argv[1:min(3, len(argv))] {
		if !plainWord.MatchString(arg) {
			break
		}
		if words = append(words, arg); arg[0] == '-' {
			break
		}
	}
	return strings.Join(words, " ")
}

var (
	plainWord = regexp.MustCompile(`^(-[a-zA-Z]{1,5}|(--)?[a-z][a-z-]{0,20})$`)
	// installer matches the calls after which a real host may have anything.
	installer = regexp.MustCompile(`^(curl|wget|apt|apt-get|dpkg|tar|unzip|python3|perl|pip3?|git|tasksel)( |$)`)
	// gap matches what a program says when the lab lacks a part of it. Of Proxmox's tools all subcommands are known.
	gap = regexp.MustCompile(`not simulated|invalid option|unrecognized option|Invalid operation|` +
		`Unknown command verb '(list-\w+|isolate|clean|freeze|thaw|bind|mount-image|help|preset-all|link|revert|add-\w+|edit|cancel|` +
		`(set|show|unset)-\w+|(service-)?log-\w+|whoami|default|rescue|emergency|kexec|soft-reboot|suspend|hibernate|force-reload)|` +
		`Unable to locate package|unknown command '(qm|pct|pvesm|pvesh|pvecm|pvesr|pveceph|ha-manager) (importdisk|importovf|` +
		`import|disk|rescan|cloudinit|guest|monitor|sendkey|terminal|showcmd|suspend|resume|reset|wait|cleanup|enroll-efi-keys|` +
		`push|pull|mount|unmount|df|fsck|fstrim|cpusets|scan|path|export|extractconfig|prune-backups|apiinfo|ls|usage|pool|fs)\b`)
	// misuse and noProgram match mistakes that no untried part of a command can have caused.
	misuse    = regexp.MustCompile(`(?i)unknown command`)
	noProgram = regexp.MustCompile(`^[\w.-]+: not found$`)
	// knownPackage matches the failure for a package whose repositories the lab has.
	knownPackage = regexp.MustCompile(`locate package (ceph|corosync|pve-(ha|cluster))`)
	absence      = regexp.MustCompile(`(?i)no such file|nonexistent|not found|not be found|not exist|not loaded|invalid (user|group)`)
	// shipped matches files and units of real hosts that the lab lacks.
	shipped = regexp.MustCompile(`(/usr/(share|lib|libexec)/(doc|javascript|perl5|pve-[a-z]+|kvm|lxc|zoneinfo|modules|systemd)|/sys|` +
		`/proc|/etc/(postfix|zfs|lxc|iscsi|pam\.d|security|apparmor\.d|initramfs-tools|kernel|lvm))/[\w./-]*|` +
		`/etc/(aliases|crontab|locale\.gen|(vzdump|ksmtuned|smartd|logrotate|sysctl|systemd/\w+)\.conf|default/(zfs|lxc|cron|rpcbind))|` +
		`\b(` + strings.Join(ShippedUnits, "|") + `)\b`)
)

// ShippedUnits are units of a real node that the lab lacks.
var ShippedUnits = []string{
	"apparmor", "cron", "fstrim", "iscsid", "ksmtuned", "lxcfs", "open-iscsi", "postfix", "rpcbind", "smartd", "smartmontools",
	"spiceproxy", "systemd-journald", "systemd-logind", "systemd-modules-load", "systemd-sysctl", "systemd-udevd", "zfs-zed",
}

// Shipped reports whether real hosts have a path that the lab may lack.
func Shipped(name string) bool {
	at := shipped.FindStringIndex(name)
	return at != nil && at[0] == 0
}

// shippedPrograms are on every real node, and not in the lab.
var shippedPrograms = strings.Fields(`addgroup adduser apparmor_parser arc_summary b2sum bc blkdiscard blockdev brctl btrfs bunzip2
	busctl bzip2 chage chattr chroot chsh cpio crontab curl delgroup deluser depmod dig dmidecode dpkg-deb dpkg-divert e2fsck e2label
	ebtables expand expr fallocate fdisk fmt fsck fstrim fuser gdisk getfacl gpasswd gpg gpgv groupdel groupmod gunzip gzip hdparm
	hexdump host hwclock iconv ifup insmod ip6tables ipset iptables iscsiadm join less locale-gen localectl logrotate losetup lsattr
	lscpu lsof lspci lsusb lvconvert lvdisplay lvextend lvreduce lvrename lvresize lxc-attach lxc-ls mail mkfs mkfs.btrfs mkfs.ext4
	mkfs.vfat mkfs.xfs mknod mkswap newaliases nft nsenter nslookup numfmt openvt passwd patch perl postalias postconf postfix postmap
	postqueue pvdisplay pve-efiboot-tool pve-network-interface-pinning pveam pvedaemon pveperf pveproxy
	pvereport pvestatd pveupdate pveupgrade pvresize pvscan qmrestore resize2fs rmmod sendmail setfacl setterm sfdisk sgdisk shred
	shuf socat split swapoff swapon tar taskset tc top tput tune2fs unxz unzstd update-alternatives update-ca-certificates
	update-locale update-pciids update-rc.d vgdisplay vgextend vgscan wall wget xfs_growfs xz zcat zdb zgrep zstd
	apt-listchanges chfn debconf debconf-communicate dpkg-statoverride dpkg-trigger dumpe2fs faillock file findfs grpck invoke-rc.d
	ldconfig ldd localedef lsinitramfs lsmem lsns mandb newusers pam-auth-update pwck run-parts setcap setupcon ssh-copy-id
	systemd-escape systemd-machine-id-setup systemd-sysusers systemd-tmpfiles tasksel ucf update-grub2 zramctl`)
