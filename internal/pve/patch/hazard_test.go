package patch

import (
	"fmt"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/stretchr/testify/require"
)

// offering returns the answer of a package manager that would install updates. Each is "NAME OLD NEW ORIGIN", with "-" for no old version.
func offering(manager string, updates []string, pairs ...string) transport.Result {
	var plan, installed string
	for _, update := range updates {
		f := strings.SplitN(update+" ", " ", 4)
		name, old, next := f[0], strings.TrimPrefix(f[1], "-"), f[2]
		switch manager {
		case "apt":
			plan += fmt.Sprintf("Inst %s [%s] (%s %s[amd64])\n", name, old, next, f[3])
		case "apk":
			plan += fmt.Sprintf("(1/1) Upgrading %s (%s -> %s)\n", name, old, next)
		case "dnf":
			plan += fmt.Sprintf("Upgrading:\n %s x86_64 0:%s own 5 k\n", name, next)
			installed += fmt.Sprintf("%s x86_64 %s\n", name, old)
		}
	}
	if manager == "apt" {
		plan += fmt.Sprint(len(updates), " upgraded, 0 newly installed, 0 to remove and 0 not upgraded.")
	}
	return answerOf(manager, append(pairs, "lists", "5", "packages", installed, "packages-exit", "0", "upgradable-exit", "0", "plan", plan, "plan-exit", "0")...)
}

func hazardOf(t *testing.T, r transport.Result) Reason {
	t.Helper()
	state, err := ParseState(r, "RUN")
	require.NoError(t, err)
	require.NotEmpty(t, state.Updates)
	return ReasonOf(state.Hazard.orNil())
}

func TestAnotherReleaseIsAHazard(t *testing.T) {
	const debian, ubuntu, alpine = "ID=debian\nVERSION_ID=\"13\"", "ID=ubuntu\nVERSION_ID=\"25.10\"", "ID=alpine\nVERSION_ID=3.22.1"
	for name, c := range map[string]struct {
		manager, os, update string
		want                Reason
	}{
		"Debian 13.2":            {"apt", debian, "base-files 13.8+deb13u1 13.8+deb13u2 Debian:13.2/stable", ""},
		"Debian 14":              {"apt", debian, "base-files 13.8+deb13u1 14.1 mirror", OtherRelease},
		"its security suite":     {"apt", debian, "sudo 1 2 Debian-Security:14/stable-security", OtherRelease},
		"a version in both":      {"apt", debian, "tzdata 1 2 Debian:14.0/stable, Debian:13.7/oldstable", ""},
		"an older suite":         {"apt", debian, "python2 1 2 Debian:11.11/oldoldstable", ""},
		"a backport":             {"apt", debian, "zfs 1 2 Debian Backports:stable-backports", ""},
		"a vendor's suite":       {"apt", debian, "tool 1 2 Tools for Debian:24/stable", ""},
		"Debian testing":         {"apt", "ID=debian\nVERSION_CODENAME=forky", "base-files 14.3 15 Debian:testing", ""},
		"Kali":                   {"apt", "ID=kali\nVERSION_ID=2026.4\nVERSION_CODENAME=kali-rolling", "base-files 2026.4 2027.1 Kali", ""},
		"Ubuntu's updates":       {"apt", ubuntu, "base-files 14ubuntu3 14ubuntu3.1 Ubuntu:25.10/questing-updates", ""},
		"Ubuntu 26.04":           {"apt", ubuntu, "base-files 14ubuntu3 14ubuntu6 Ubuntu:26.04/resolute", OtherRelease},
		"Ubuntu 24.10":           {"apt", "ID=ubuntu\nVERSION_ID=24.04", "libc6 1 2 Ubuntu:24.10/oracular", OtherRelease},
		"a relative of Ubuntu":   {"apt", "ID=linuxmint\nVERSION_ID=22.1", "libc6 1 2 Ubuntu:24.04/noble-updates", ""},
		"Alpine 3.22.2":          {"apk", alpine, "alpine-release 3.22.1-r0 3.22.2-r0", ""},
		"Alpine 3.23":            {"apk", alpine, "alpine-release 3.22.1-r0 3.23.0-r0", OtherRelease},
		"to Alpine's edge":       {"apk", alpine, "alpine-base 3.22.1-r0 3.23.0_alpha20250612-r0", OtherRelease},
		"on Alpine's edge":       {"apk", "ID=alpine\nVERSION_ID=3.23.0_alpha1", "alpine-release 3.23.0_alpha1-r0 3.24.0_alpha1-r0", ""},
		"Rocky 9.6":              {"dnf", "ID=rocky\nVERSION_ID=9.5", "rocky-release 9.5-1.el9 9.6-1.el9", ""},
		"Rocky 10":               {"dnf", "ID=rocky\nVERSION_ID=9.5", "rocky-release 9.5-1.el9 10.0-1.el10", OtherRelease},
		"Oracle 9.6":             {"dnf", "ID=ol\nVERSION_ID=9.5", "oraclelinux-release 9:9.5-1 9:9.6-1", ""},
		"a vendor's release":     {"dnf", "ID=rocky\nVERSION_ID=9.5", "zabbix-release 7.0-1 8.0-1", ""},
		"Fedora's updates":       {"dnf", "ID=fedora\nVERSION_ID=43", "fedora-release-common 43-25 43-26", ""},
		"Fedora 44":              {"dnf", "ID=fedora\nVERSION_ID=43", "fedora-release-common 43-25 44-1", OtherRelease},
		"Rawhide":                {"dnf", "ID=fedora\nVERSION_ID=45\nPRETTY_NAME=\"Fedora Linux 45 (Rawhide Prerelease)\"", "fedora-release-common 45-0.9 46-0.1", ""},
		"without its os-release": {"apt", "", "base-files 13.8 14.1 Debian:14.1/stable", OtherRelease},
	} {
		require.Equal(t, c.want, hazardOf(t, offering(c.manager, []string{c.update}, "os", c.os)), name)
	}
}

func TestAPinnedReleasePackageDoesNotHideTheNextRelease(t *testing.T) {
	require.Equal(t, OtherRelease, hazardOf(t, offering("apk", []string{"musl 1-r0 2-r0"},
		"upgradable", "alpine-release-3.22.1-r0 < 3.23.0-r0", "world", "alpine-release~3.22")))
}

func TestUpdatesMustFit(t *testing.T) {
	row := func(folder, mount string, mebibytes int) string {
		return fmt.Sprintf("%s /dev/sda1 9000000 5 %d 90%% %s\n", folder, mebibytes<<10, mount)
	}
	separate := func(boot int) string { return row("/usr", "/", 1000) + row("/boot", "/boot", boot) }
	// Each kernel has 10 MiB, and its initramfs 40.
	const debian = "10485760 /boot/vmlinuz-6.1\n41943040 /boot/initrd.img-6.1"
	const alpine = "10485760 /boot/vmlinuz-virt\n41943040 /boot/initramfs-virt"
	const rocky = "10485760 /boot/vmlinuz-5.14\n41943040 /boot/initramfs-5.14.img\n10485760 /boot/vmlinuz-0-rescue-8a\n941943040 /boot/initramfs-0-rescue-8a.img"
	const kernel, core = "linux-image-6.2-amd64 - 6.2", "kernel-core 5.14-1 5.14-2"
	grows := []string{"new-sizes", "Package: app\nArchitecture: amd64\nInstalled-Size: 307200", "old-sizes", "app:amd64 204800"}
	apkGrows := []string{"plan", "(1/1) Upgrading app (1 -> 2)\nOK: 300.5 MiB in 2 packages", "old-sizes", "104857600\n104857600"}
	for name, c := range map[string]struct {
		manager, update, free, boot string
		more                        []string
		want                        Reason
	}{
		"a kernel fits":             {"apt", kernel, separate(56), debian, nil, ""},
		"a kernel does not":         {"apt", kernel, separate(54), debian, nil, DiskFull},
		"the first kernel":          {"apt", kernel, separate(90), "", nil, DiskFull},
		"no kernel on a full /boot": {"apt", "linux-image-amd64 1 2", separate(0), debian, nil, ""},
		"a replaced kernel fits":    {"apt", "linux-image-6.1 1 2", separate(45), debian, nil, ""},
		"a replaced one does not":   {"apt", "linux-image-6.1 1 2", separate(43), debian, nil, DiskFull},
		"a new initramfs":           {"apt", "udev 1 2", separate(43), debian, []string{"initramfs-builders", "/var/lib/dpkg/info/udev:amd64.triggers"}, DiskFull},
		"a container has none":      {"apt", "udev 1 2", separate(0), "", []string{"initramfs-builders", "/var/lib/dpkg/info/udev.postinst"}, ""},
		"the copy of systemd-boot":  {"apt", kernel, separate(500) + row("/boot/efi/loader/entries", "/boot/efi", 30), debian, nil, DiskFull},
		"both versions fit":         {"apt", "app 1 2", row("/usr", "/", 301), "", grows, ""},
		"only the new version fits": {"apt", "app 1 2", row("/usr", "/", 299), "", grows, DiskFull},
		"it may go to /opt":         {"apt", "app 1 2", row("/usr", "/", 10) + row("/opt", "/opt", 900), "", grows, ""},
		"one disk for both":         {"apt", kernel, row("/usr", "/", 320) + row("/boot", "/", 320), debian, grows, DiskFull},
		"df fails":                  {"apt", "app 1 2", "/usr df: /usr: Input/output error", "", grows, Unresolved},
		"Alpine's kernel":           {"apk", "linux-virt 1 2", separate(43), alpine, nil, DiskFull},
		"Alpine's headers":          {"apk", "linux-headers 1 2", separate(0), alpine, nil, ""},
		"apk's packages fit":        {"apk", "app 1 2", row("/usr", "/", 101), "", apkGrows, ""},
		"apk's packages do not":     {"apk", "app 1 2", row("/usr", "/", 100), "", apkGrows, DiskFull},
		"dnf's kernel fits":         {"dnf", core, separate(56), rocky, nil, ""},
		"dnf's kernel does not":     {"dnf", core, separate(54), rocky, nil, DiskFull},
		"dnf removes the oldest": {
			"dnf", core, separate(20), rocky, []string{"plan", "Installing:\n kernel-core x86_64 5.14-2 own 5 k\nRemoving:\n kernel-core x86_64 5.13-1 @own 5 k"}, "",
		},
	} {
		require.Equal(t, c.want, hazardOf(t, offering(c.manager, []string{c.update}, append(c.more, "free", c.free, "boot-files", c.boot)...)), name)
	}
}
