package boot

import (
	"os/exec"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// twoMirrors builds the kernel's files for the file systems 1-1 on / and 2-2 on /data.
const twoMirrors = `set -e
member() {
	mkdir -p fs/$1/devinfo/$2 fs/$1/devices block/$3/${3}3 block/$3/device
	echo 0 >fs/$1/devinfo/$2/missing
	echo running >block/$3/device/state
	ln -s ../../../block/$3/${3}3 fs/$1/devices
}
member 1-1 1 sda; member 1-1 2 sdb; member 2-2 1 sdc; member 2-2 2 sdd
printf '/dev/sda3 / btrfs rw 0 0\n/dev/sdc3 /data btrfs rw 0 0\n' >mounts
echo 'UUID=2-2 /data btrfs nofail 0 0' >fstab
`

func TestScenarioDegradedBtrfs(t *testing.T) {
	const (
		root    = "decide btrfs:/"
		flagged = "echo 1 >fs/1-1/devinfo/1/missing; "
	)
	read := strings.NewReplacer("/sys/fs/btrfs", "fs", "/proc/mounts", "mounts", "/etc/fstab", "fstab").Replace(BtrfsScript)
	for name, c := range map[string]struct {
		fault  string
		lost   int
		reboot string
	}{
		"healthy":              {"", 0, ""},
		"no Btrfs":             {"rm -r fs", 0, ""},
		"missing at the mount": {"echo 1 >fs/1-1/devinfo/2/missing; rm fs/1-1/devices/sdb3", 1, root},
		"pulled":               {"rm -r block/sda", 1, root},
		"pulled and flagged":   {flagged + `rm -r block/sda; printf '%s\n' '<missing\040disk> / btrfs rw' >mounts`, 1, root},
		"offline":              {"echo offline >block/sdb/device/state", 1, root},
		"being replaced":       {"rm -r block/sda; member 1-1 0 sde", 1, root},
		"optional data":        {"rm -r block/sdc", 1, ""},
		"required data":        {"rm -r block/sdc; echo 'UUID=2-2 /data/ btrfs defaults' >fstab", 1, "decide btrfs:/data"},
	} {
		shell := exec.CommandContext(t.Context(), "sh", "-c", twoMirrors+c.fault+"\nset +e\n"+read)
		shell.Dir = t.TempDir()
		out, err := shell.CombinedOutput()
		require.NoError(t, err, "%s: %s", name, out)
		lost := 0
		for _, b := range DegradedBtrfs(string(out)) {
			lost += b.Lost
		}
		require.Equal(t, c.lost, lost, name)
		require.Equal(t, c.reboot, restartFindings(Ahead{Packages: true}, func(s *State) { s.system = parseFacts(string(out)) }), name)
	}
}
