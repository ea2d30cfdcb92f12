package boot

import (
	"strings"
	"testing"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/major"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/internal/testkit"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestScenarioAHostPathOnADatasetThatNoBootMounts(t *testing.T) {
	const node = `mkdir -p /etc/pve/local/lxc /etc/systemd/system /proc/spl/kstat/zfs/tank /sys/module/zfs
echo 'tank/media /pool/films zfs rw' >/proc/mounts
bind() { printf 'onboot: 1\n%s\n' "$*" >/etc/pve/local/lxc/200.conf; }
bind mp0: /pool/films/new,mp=/a
properties='noauto /pool/films' mounted=900000000
systemctl() { case $1 in is-enabled) echo enabled ;; *) echo $mounted ;; esac; }
edited() { false; }
timeout() {
	shift 3
	case $* in
	zfs*\ tank/media) echo "$properties" ;;
	realpath*) "$@" ;;
	esac
}
unit() { echo "ExecStart=$*" >/etc/systemd/system/media.service; }
`
	const refused = "guest:200"
	for edit, want := range map[string]string{
		"true":                                         refused,
		"properties='on legacy'":                       refused,
		"properties='on /pool/films'":                  "",
		"mounted=9000000":                              "",
		"unit zfs mount -a":                            refused,
		"unit zfs load-key tank/media":                 refused,
		"unit zfs mount tank/media2":                   refused,
		"unit zfs mount tank/media":                    "",
		"bind mp0: /pool,mp=/a":                        "",
		"bind lxc.mount.entry: /pool a none rbind 0 0": refused,
		"bind lxc.mount.entry: /poo a none rbind 0 0":  "",
		`ln -s /pool/films '/etc/a 1'; bind 'lxc.mount.entry: /etc/a\0401 a none bind 0 0'`: refused,
		"echo tank/media /pool/films zfs zfsutil >/etc/fstab":                               "",
		"echo @reboot root zfs mount tank/media >/etc/crontab":                              "",
		"echo SUSPENDED >/proc/spl/kstat/zfs/tank/state":                                    "",
	} {
		dir := t.TempDir()
		relocate := strings.NewReplacer(`^\/`, `^.*\/`, "/etc/", dir+"/etc/", "/proc/", dir+"/proc/", "/sys/", dir+"/sys/", "/var/", dir+"/var/")
		script := relocate.Replace(node + edit + "\n" + hostPathsScript + mountsScript)
		r, err := testkit.NewLocal(t).Run(t.Context(), transport.Command{Script: script})
		require.NoError(t, err)
		s := State{system: parseFacts(r.Out())}
		names := lists.Map(s.proveMounts(), func(f major.Finding) string { return f.Name })
		assert.ElementsMatch(t, strings.Fields(want), names, "%s: %s", edit, r.Stderr)
	}
}
