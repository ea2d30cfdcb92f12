package kinds_test

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/pxrun/pxrun/engine"
	"github.com/stretchr/testify/require"
)

func TestALineWaitsForTheGuestsNextStart(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSiteOf(t, 0, 2)
		defer s.close()
		const waits = "guest 300 still runs with its old configuration, so the changed"
		apply := func(line string) string {
			s.declare(`task "line" "l" {
  hosts = [cluster.lab.pve2]
  path  = "/etc/pve/nodes/pve1/qemu-server/300.conf"
  line  = "` + line + `"
}`)
			return s.expect(0, "apply", "site", "--auto-approve", "-i", s.dir)
		}
		s.shell("qm create 300 --memory 128; qm start 300")
		require.NotContains(t, apply("onboot: 1"), waits)
		require.Contains(t, apply("args: -no-hpet"), waits)
		require.Contains(t, apply("args: -no-hpet"), waits)
		s.shell("qm stop 300; qm start 300")
		require.NotContains(t, apply("args: -no-hpet"), waits)
	})
}

func TestALineRespectsTheLocksOfAGuest(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSiteOf(t, 0, 2)
		defer s.close()
		const config = "/etc/pve/nodes/pve1/qemu-server/300.conf"
		apply := func(exit int, more ...string) string {
			return s.tasks(exit, "apply", taskOf("line", "l", append(more, "hosts = [cluster.lab.pve2]", `path = "`+config+`"`)...))
		}
		// As Proxmox VE does, this writer reads the file under the lock, and writes it later.
		s.shell(`qm create 300 --memory 128; mkdir -p /var/lock/qemu-server
			systemd-run -q flock /var/lock/qemu-server/lock-300.conf sh -c 'old=$(cat $0); sleep 40; printf "%s\nlock: backup\n" "$old" >$0' ` + config)
		require.Contains(t, apply(engine.ExitFailed, `line = "onboot: 1"`), "changed meanwhile")
		apply(0, `line = "onboot: 1"`)
		s.shell("grep -qx 'lock: backup' " + config + " && grep -qx 'onboot: 1' " + config)

		s.shell("sed -i s/backup/clone/ " + config)
		require.Contains(t, apply(engine.ExitFailed, `line = "tags: a"`), "locked (clone)")
		apply(0, `match = "^lock:"`, `ensure = "absent"`)
		s.shell(`printf '\n[old]\nlock: snapshot\n' >>` + config)
		apply(0, `line = "tags: a"`)
		s.shell("qm config 300 | grep -x 'tags: a'")
	})
}

func TestAWholeFileRespectsTheLocksOfAGuest(t *testing.T) {
	t.Parallel()
	const config, text = "/etc/pve/nodes/pve1/qemu-server/300.conf", "memory: 256\nonboot: 1\n"
	for name, task := range map[string]string{
		"file":     taskOf("file", "f", `path = "`+config+`"`, `content = "memory: 256\nonboot: 1\n"`),
		"link":     taskOf("file", "f", "hosts = [cluster.lab.pve1]", `path = "/etc/pve/qemu-server/300.conf"`, `source = "configs/300.conf"`),
		"tree":     taskOf("file", "f", "hosts = [cluster.lab.pve2]", `path = "/etc/pve/nodes/pve1/qemu-server"`, `source = "configs"`),
		"template": taskOf("template", "f", "hosts = [cluster.lab.pve2]", `path = "`+config+`"`, `source = "configs/300.conf"`),
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newSiteOf(t, 0, 2)
				defer s.close()
				s.write("configs/300.conf", text)
				s.shell(`qm create 300 --memory 128; mkdir -p /var/lock/qemu-server
					systemd-run -q flock /var/lock/qemu-server/lock-300.conf sh -c 'old=$(cat $0); sleep 40; printf "%s\nlock: backup\n" "$old" >$0' ` + config)
				require.Contains(t, s.tasks(engine.ExitFailed, "apply", task), "changed meanwhile")
				require.Contains(t, s.tasks(engine.ExitFailed, "apply", task), "locked (backup)")
				s.shell("grep -qx 'lock: backup' " + config + " && qm unlock 300")
				s.tasks(0, "apply", task)
				require.Equal(t, strings.TrimSpace(text), strings.TrimSpace(s.shell("cat "+config)))
			})
		})
	}
}
