package boot

import (
	"strings"
	"testing"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/major"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/internal/testkit"
	"github.com/stretchr/testify/require"
)

func TestScenarioAKeyThatWasLoadedByHand(t *testing.T) {
	const node = `wants=/etc/systemd/system/zfs-mount.service.wants
mkdir -p $wants /etc/pve /proc/ /sys/module/zfs
printf 'zfspool: vms\n\tpool tank/safe/vms\n\tcontent images\n\ndir: files\n\tpath /safe/pve\n\tcontent images\n' >/etc/pve/storage.cfg
echo 'tank/safe /safe zfs rw' >/proc/mounts
status=available system=- mounted=900000000
systemctl() { echo $mounted; }
timeout() {
	for word; do
		case $word in
		/) echo $system ;;
		tank/*) echo "$word tank/safe $status ${word#tank}" ;;
		esac
	done
}
unit() { echo "ExecStart=$*" >$wants/key.service; }
`
	const both = "storage:vms storage:files"
	for edit, want := range map[string]string{
		"true":                         both,
		"unit zfs mount -a":            both,
		"unit zfs load-key tank/other": both,
		"unit zfs load-key -a; mv $wants/* $wants/..": both,
		"unit zfs load-key -a":                        "",
		"unit zfs load-key %I":                        "",
		"unit zfs load-key tank/safe":                 "",
		"unit zfs mount -l -a":                        "",
		`unit /etc/unlock; printf '#!/bin/sh\nzfs load-key -r tank\n' >/etc/unlock`: "",
		"echo @reboot root zfs load-key -a >/etc/crontab":                           "",
		"mounted=9000000":  "",
		"system=tank/safe": "",
		"status=-":         "",
		"mkdir -p /etc/pve/local/lxc; printf 'onboot: 1\\nmp0: /safe/a,mp=/a\\n' >/etc/pve/local/lxc/200.conf; : >/etc/pve/storage.cfg": "guest:200",
	} {
		dir := t.TempDir()
		relocate := strings.NewReplacer(`^\/`, `^.*\/`, "/etc/", dir+"/etc/", "/proc/", dir+"/proc/", "/sys/", dir+"/sys/", "/run/", dir+"/run/",
			"/var/", dir+"/var/")
		r, err := testkit.NewLocal(t).Run(t.Context(), transport.Command{Script: relocate.Replace(node + edit + "\n" + hostPathsScript + mountsScript + keysScript)})
		require.NoError(t, err)
		var s State
		s.system = facts{}
		for line := range strings.SplitSeq(r.Out(), "\n") {
			key, value, _ := strings.Cut(line, " ")
			s.system[key] = append(s.system[key], value)
		}
		names := lists.Map(s.proveMounts(), func(f major.Finding) string { return f.Name })
		require.ElementsMatch(t, strings.Fields(want), names, "%s: %s", edit, r.Stderr)
	}
}
