//go:build e2e

package e2e

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestTreesOnARealHost(t *testing.T) {
	t.Parallel()
	h := newHost(t, hostSpec{name: "web1"})
	a := newAdmin(t, h)
	require.NoError(t, os.MkdirAll(a.path("tree/sub/empty"), 0o755))
	require.NoError(t, os.Symlink("/srv/keep", a.path("tree/link")))
	for n := range 1000 {
		a.write(fmt.Sprint("tree/sub/", n), fmt.Sprintln(n))
	}
	a.write("tree/-odd\n'\xff\\", "odd")
	h.sh("mkdir /srv/keep; echo kept >/srv/keep/x")
	a.tasksOn(h, `task "file" "t" {
  path           = "/srv/tree"
  source         = "tree"
  owner          = "daemon"
  mode           = "0640"
  directory_mode = "0750"
}`)
	a.pxrun("plan", "site.hcl", "--out", "saved").exits(0).says("/srv/tree/sub/567")
	a.write("tree/sub/5", "changed\n")
	a.pxrun("apply", "saved").exits(6)
	a.pxrun("plan", "site.hcl", "--out", "saved").exits(0)
	a.pxrun("apply", "saved").exits(0)
	a.unchanged()
	require.Equal(t, "d 750 daemon\nf 640 daemon\nl 777 daemon\n", h.sh(`find /srv/tree -printf '%y %m %u\n' | sort -u`))

	a.tasksOn(h, `task "file" "t" {
  path      = "/srv/tree"
  state     = "absent"
  recursive = true
}`)
	h.sh("mount --bind /srv/keep /srv/tree/sub/empty")
	a.pxrun("apply", "site.hcl", "--auto-approve").exits(6).says("/srv/tree/sub/empty")
	h.sh("umount /srv/tree/sub/empty")
	a.pxrun("plan", "site.hcl", "--out", "saved").exits(0).says("/srv/tree/sub/567")
	h.sh("touch /srv/tree/new")
	a.pxrun("apply", "saved").exits(6)
	a.apply()
	require.Equal(t, "keep\nkept\n", h.sh("ls /srv; cat /srv/keep/x"))
}

func TestTreesKeepTheLogin(t *testing.T) {
	t.Parallel()
	h := newHost(t, hostSpec{name: "web1"})
	a := newAdmin(t, h)
	require.NoError(t, os.Mkdir(a.path("tree"), 0o755))
	a.write("tree/authorized_keys", "# none\n")
	for _, args := range []string{`source = "tree"`, "state = \"absent\"\nrecursive = true"} {
		a.tasksOn(h, "task \"file\" \"t\" {\npath = \"/root/.ssh\"\n"+args+"\n}")
		a.pxrun("apply", "site.hcl", "--auto-approve").exits(6).says("allow_lost_logins")
	}
}

func TestSystemAccountsOnARealHost(t *testing.T) {
	t.Parallel()
	h := newHost(t, hostSpec{name: "web1"})
	a := newAdmin(t, h)
	for _, step := range []struct{ args, look, want string }{
		{`name = "a" | create_home = false`, "getent passwd a; test ! -e /home/a", `a:x:9\d\d:9\d\d::/home/a:/usr/sbin/nologin`},
		{`name = "b" | uid = 480 | group = "apps" | gid = 481 | home = "/srv/x/b"`, "stat -c %u:%g:%G /srv/x/b", "480:481:apps"},
		{`name = "b" | uid = 482 | group = "b" | groups = ["apps"]`, "stat -c %u:%G /srv/x/b; id -Gn b", "482:b\nb apps"},
		{`name = "b" | home = "/srv/b"`, "stat -c %U ~b", "b"},
		{`name = "c" | home = "/" | groups = ["new"] | create_groups = true`, "getent group new", `new:x:\d\d\d:c`},
		{`name = "b" | ensure = "absent" | remove_home = true`, "ls /srv", "x"},
		{`name = "a" | ensure = "absent" | remove_home = true`, "getent passwd a || echo gone", "gone"},
	} {
		a.tasksOn(h, "task \"account\" \"t\" {\nsystem = true\n"+strings.ReplaceAll(step.args, " | ", "\n")+"\n}")
		a.apply()
		require.Regexp(t, "^"+step.want+"\n$", h.sh(step.look), step.args)
	}
}
