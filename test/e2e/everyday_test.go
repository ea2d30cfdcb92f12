//go:build e2e

package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// shortTasks expands tasks that are written as "MODULE ARGUMENT | ARGUMENT".
func shortTasks(tasks ...string) (hcl string) {
	for i, task := range tasks {
		name, args, _ := strings.Cut(task, " ")
		hcl += fmt.Sprintf("task %q \"t%d\" {\n%s\n}\n", name, i, strings.ReplaceAll(args, " | ", "\n"))
	}
	return hcl
}

func TestEverydayArguments(t *testing.T) {
	t.Parallel()
	h, a := debian(t)
	h.sh(": >/var/lib/dpkg/status") // so that apt starts quickly
	h.publish("Package: e2e-tool\nVersion: 2.0\nDepends: pve-manager", "Package: e2e-tool\nVersion: 1.0",
		"Package: pve-manager\nVersion: 1.0", "Package: e2e-rival\nVersion: 1.0\nConflicts: pve-manager")
	h.sh(`cd /srv; mkdir keep app; touch keep/x; echo old >conf; mount -t tmpfs tmpfs app
mkdir app/bound app/other; mount --bind keep app/bound; mount -t tmpfs tmpfs app/other; ln -s /srv/keep app/link`)
	a.tasksOn(h, shortTasks(
		`file path = "/srv/conf" | content = "new" | overwrite = false`,
		`account name = "ann" | groups = ["adm"] | append = true`,
		`account name = "ann" | groups = ["users"] | append = true`,
		`file path = "/srv/app/tool.deb" | remote_source = "/srv/apt/e2e-tool_2.0_all.deb"`,
		`package deb = "/srv/app/tool.deb"`,
		`file path = "/srv/app" | state = "directory" | recursive = true | owner = "ann" | mode = "u=rwX,g=rX,o="`,
		`command user = "ann" | run = "echo $(id -Gn) $A $(cat) >who" | stdin = "in" | env = { A = "a" } | unless = "test -O who"`,
		`script user = "ann" | content = "id -un >~/job" | detach = true | creates = "/home/ann/job"`,
	))
	a.pxrun("plan", "site.hcl", "--out", "saved").exits(0)
	a.pxrun("apply", "saved", "--auto-approve").exits(0)
	a.unchanged()
	require.Equal(t, "old\nann adm users a in\nann\n", h.sh("cat /srv/conf /home/ann/who /home/ann/job"))
	require.Equal(t, "ann 750\nann 640\nann 777\nroot 1777\nroot 755\nroot 644\n",
		h.sh("cd /srv; stat -c '%U %a' app app/tool.deb app/link app/other keep keep/x"))

	for task, reason := range map[string]string{
		`package deb = "/srv/apt/e2e-rival_1.0_all.deb"`:                         "would remove pve-manager",
		`package deb = "/srv/apt/e2e-tool_1.0_all.deb"`:                          "older version",
		`file path = "/root/.ssh/authorized_keys" | remote_source = "/srv/conf"`: "allow_lost_logins",
	} {
		a.tasksOn(h, shortTasks(task))
		a.pxrun("apply", "site.hcl", "--auto-approve").exits(6).says(reason)
	}
	require.Equal(t, "e2e-tool\t2.0\n", h.sh("dpkg-query -W e2e-tool"))
}

func TestEverydayPermissionsKeepTheLogin(t *testing.T) {
	t.Parallel()
	h := newHost(t, hostSpec{name: "web1"})
	a := newAdmin(t, h)
	const look = "stat -c %a /root/.ssh/authorized_keys"
	before := h.sh(look)
	a.tasksOn(h, shortTasks(`file path = "/root/.ssh" | state = "directory" | recursive = true | mode = "a+w" | directory_mode = "u+x"`))
	require.NotZero(t, a.pxrun("apply", "site.hcl", "--auto-approve").says("authorized_keys").exit)
	require.Equal(t, before, h.sh(look))
}
