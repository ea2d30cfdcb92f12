package oldcode

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
)

func answer(group, file string) string {
	return fmt.Sprintf("/proc/7/cgroup:0::%s\n/proc/7/maps:55d0-55e0 r-xp 00002000 fc:01 131      %s (deleted)\n"+
		"MainPID=7\nId=pveproxy.service\n\nMainPID=8\nId=pvedaemon.service\n", group, file)
}

func TestWhatEndsOldCode(t *testing.T) {
	const libc, system = "/usr/lib/x86_64-linux-gnu/libc.so.6", "/system.slice/"
	for _, c := range []struct{ group, file, want string }{
		{"/qemu.slice/100.scope", "/usr/bin/qemu-system-x86_64", "100 vms true"},
		{"/qemu.slice/100.scope", "/usr/bin/kvm.dpkg-new", "100 vms true"},
		{"/qemu.slice/100.scope", "/usr/bin/swtpm", "100 vms false"},
		{system + `system-ceph\x2dosd.slice/ceph-osd@3.service`, "/usr/bin/ceph-osd", "ceph-osd@3 ceph true"},
		{system + "pveproxy.service", libc, "pveproxy services false"},
		{system + "systemd-udevd.service/udev", libc, "systemd-udevd services false"},
		{"/init.scope", libc, "systemd services false"},
		{system + "watchdog-mux.service", "/usr/sbin/watchdog-mux", "watchdog-mux reboot true"},
		{system + "lxcfs.service", libc, "lxcfs reboot false"},
		{system + "corosync.service", libc, "corosync reboot false"},
		{system + "unknown.service", "/opt/an agent", "unknown reboot true"},
		{system + "pvedaemon.service", libc, ""}, // a worker
		{system + "pxrun-serve.service", libc, ""},
		{"/lxc/201/ns/system.slice/cron.service", libc, ""},
		{system + "docker-1f.scope/system.slice/cron.service", libc, ""},
	} {
		got := ""
		for _, p := range parse(answer(c.group, c.file)) {
			got += fmt.Sprintf("%s %s %t", p.Name(), p.NeededRestart(), p.Program)
		}
		require.Equal(t, c.want, got, c.group)
	}
}

func TestARebootIsAdvisedForAllNodesThatNeedIt(t *testing.T) {
	old := Processes{{Service: "lxcfs", Program: true}}
	found := Findings(map[string]Processes{"a": old, "b": nil, "c": old})
	require.Len(t, found, 2)
	require.Equal(t, "pxrun apply rolling_reboot --arg reboot=always --limit a,c", found[0].Remedy)
}

// The file may also have been replaced by the same version, or by an older one.
func TestAFindingClaimsNoOrderOfVersions(t *testing.T) {
	for want, p := range map[string]Process{
		"VMs still run a replaced QEMU build: 100":              {VM: 100, Program: true},
		"VMs still use replaced libraries: 100":                 {VM: 100},
		"Ceph daemons still run a replaced version: ceph-osd@3": {Service: "ceph-osd@3", Program: true},
	} {
		require.Equal(t, want, Findings(map[string]Processes{"a": {p}})[0].Saw)
	}
}

func FuzzParse(f *testing.F) {
	f.Add(answer("/qemu.slice/100.scope", "/usr/bin/kvm"))
	f.Fuzz(func(t *testing.T, text string) {
		for _, p := range parse(text) {
			require.Regexp(t, `^\w\S*$`, p.Name())
		}
	})
}
