package checklist

import (
	"context"
	"crypto/rsa"
	"crypto/x509"
	"encoding/pem"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/pxrun/pxrun/lab/pvetool"
)

var weakCipher = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`(?m)^Ciphers .*(3des|arcfour|blowfish)`)
})

func (r *run) system(ctx context.Context) {
	if cipher := weakCipher().FindStringSubmatch(r.read("/root/.ssh/config")); cipher != nil {
		r.log(fail, "Unsupported SSH Cipher configured for root in /root/.ssh/config: %s", cipher[1])
	}
	r.units("pveproxy", "pvedaemon", "pvescheduler", "pvestatd")
	switch {
	case r.m.UnitActive("systemd-timesyncd.service"):
		r.log(warn, "systemd-timesyncd is not the best choice")
	case !slices.ContainsFunc([]string{"chrony.service", "ntp.service", "ntpsec.service", "openntpd.service"}, r.m.UnitActive):
		r.log(warn, "No (active) time synchronisation daemon (NTP) detected")
	}
	r.freeSpace(ctx)
	name := r.Cluster.Name()
	if found := r.m.Resolve(name); len(found) == 0 || found[0].IsLoopback() {
		r.log(warn, "Failed to resolve hostname '%s' to IP", name)
	} else {
		r.logIf(!r.m.Owns(found[0]), fail, "Resolved node IP '%s' not configured or active for '%s'", found[0], name)
	}
	const rules = "/etc/udev/rules.d/70-persistent-net.rules"
	r.logIf(r.exists(rules), warn, "Old udev rules file '%s' for NIC-pinning found", rules)
	r.certificate("/etc/pve/", "pve-root-ca.pem")
	r.certificate("/etc/pve/local/", "pve-ssl.pem")
	r.certificate("/etc/pve/local/", "pveproxy-ssl.pem")
}

func (r *run) units(names ...string) {
	for _, name := range names {
		state := "not-found"
		if u, ok := r.m.Unit(name + ".service"); ok {
			state = u.Active
		}
		severity := warn
		switch state {
		case "active":
			severity = pass
		case "inactive", "failed":
			severity = fail
		}
		r.log(severity, "systemd unit '%s.service' is in state '%s'", name, state)
	}
}

func (r *run) freeSpace(ctx context.Context) {
	out, _ := pvetool.Output(ctx, r.p, "df", "-B1", "--output=avail", "/")
	_, row, _ := strings.Cut(out, "\n")
	switch free, err := strconv.ParseInt(strings.TrimSpace(row), 10, 64); {
	case err != nil:
	case free < 5e9:
		r.log(warn, "Less than 5 GB free space on root file system")
	case free < 10e9:
		r.log(notice, "Less than 10 GB free space on root file system.")
	}
}

func (r *run) certificate(dir, name string) {
	block, _ := pem.Decode([]byte(r.read(dir + name)))
	if block == nil {
		return
	}
	cert, err := x509.ParseCertificate(block.Bytes)
	if err != nil {
		r.log(warn, "'%s': cannot check certificate", name)
		return
	}
	key, isRSA := cert.PublicKey.(*rsa.PublicKey)
	r.logIf(isRSA && key.N.BitLen() < 2048, fail, "'%s', certificate's RSA public key size is less than 2048 bit", name)
}

var (
	bootsBySystemd = sync.OnceValue(func() *regexp.Regexp {
		return regexp.MustCompile(`configured with:.* (uefi|systemd-boot) \(`)
	})
	updatesRemovable = sync.OnceValue(func() *regexp.Regexp {
		return regexp.MustCompile(`force_efi_extra_removable: +true`)
	})
)

func (r *run) bootLoader(ctx context.Context) {
	systemdBoot := r.installed("systemd-boot")
	switch {
	case !r.exists("/sys/firmware/efi"):
		r.logIf(systemdBoot, warn, "systemd-boot package installed on legacy-boot system")
		return
	case r.exists("/etc/kernel/proxmox-boot-uuids"):
		if out, _ := pvetool.Output(ctx, r.p, "proxmox-boot-tool", "status"); !r.upgraded && bootsBySystemd().MatchString(out) {
			r.log(skip, "not yet upgraded, systemd-boot still needed")
			return
		}
	default:
		r.logIf(!r.installed("grub-efi-amd64"), warn, "System booted in uefi mode but grub-efi-amd64 meta-package not installed")
		// FAT ignores case; the lab's file systems do not.
		if slices.ContainsFunc(r.files("/boot/efi/EFI/BOOT", ""), func(file string) bool { return strings.EqualFold(file, removableLoader) }) {
			out, _ := pvetool.Output(ctx, r.p, "debconf-show", "grub-efi-amd64")
			r.logIf(!updatesRemovable().MatchString(out), warn, "Removable bootloader found at '%s'", removableLoader)
		}
	}
	r.logIf(systemdBoot, fail, "systemd-boot meta-package installed.")
}

const removableLoader = "/boot/efi/EFI/BOOT/BOOTX64.efi"

func (r *run) drivers(ctx context.Context) {
	if u, ok := r.m.Unit("nvidia-vgpu-mgr.service"); ok {
		r.logIf(u.Active == "active", warn, "Running NVIDIA vGPU Service found")
		r.logIf(u.Active != "active", warn, "NVIDIA vGPU Service found")
	}
	// No shell expands the kernel's name, as in the real program.
	switch out, code := pvetool.Output(ctx, r.p, "dkms", "status", "-k", "`uname -r`"); {
	case code != 0:
		r.log(skip, "could not get dkms status")
	case out == "":
		r.log(pass, "no dkms modules found")
	default:
		r.log(warn, "dkms modules found")
	}
}
