package shellscan

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestKnownChangesAreFound(t *testing.T) {
	for script, want := range map[string]string{
		"systemctl stop cron":                             "systemctl stop",
		"true && /bin/systemctl --quiet 'restart' cron":   "systemctl restart",
		"sudo -u root env A=1 timeout 5s qm stop 100":     "qm stop",
		`x=$(sh -ec "ceph osd pool set vm size 2")`:       "ceph osd pool set",
		`for id in 1 2; do rm -f "/etc/app/$id.cf"; done`: "rm /etc/app/….cf",
		"echo 1 >> /etc/motd":                             ">> /etc/motd",
		"sed -i /a/d /etc/hosts":                          "sed /etc/hosts",
		"service cron stop":                               "service cron stop",
		"apt-get -y install vim\nif (":                    "apt-get install",
	} {
		require.Equal(t, want, Script(script), script)
	}
	require.Equal(t, "pvesh delete", Command([]string{"pvesh", "delete", "/pools/a"}))
}

func TestReadsPass(t *testing.T) {
	for _, script := range []string{
		"systemctl is-active cron >/dev/null 2>&1", "systemctl status reboot", "qm help stop", "echo 'systemctl stop cron' >&2", "last reboot",
		"command -v reboot", "apt-get -qs dist-upgrade", "zfs destroy -nv tank@a", "zfs list -t snapshot", "kill -0 1", "ceph osd ok-to-stop 1",
		"cp /etc/hosts /tmp; rm /tmp/hosts", `f=$(mktemp); date >"$f"; rm "$f"`, "sed -n /a/p /etc/hosts", "cat </etc/hosts <<E\nreboot\nE", "sudo", "cp", "A=1",
	} {
		require.Empty(t, Script(script), script)
	}
}

func FuzzScript(f *testing.F) {
	f.Add(`sudo sh -c "qm stop $(cat /run/id)" >/dev/null`)
	f.Fuzz(func(_ *testing.T, text string) { Script(text) })
}
