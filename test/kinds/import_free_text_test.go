package kinds_test

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"
)

// freeTextScript puts a word that starts with "hidden" into each kind of free text.
const freeTextScript = `
pvesh set /cluster/options --description hiddenDatacenter
pvesh set /nodes/pve1/config --description hiddenNode
qm set 100 --description hiddenNotes --args '-fw_cfg name=opt/a,string=hiddenArgs'
cat >/etc/pve/nodes/pve1/lxc/300.conf <<END
arch: amd64
entrypoint: redis-server hiddenEntrypoint
hostname: cache
memory: 256
rootfs: local-lvm:vm-300-disk-0,size=1G
lxc.init.cmd: /bin/app hiddenInit
lxc.cap.drop: sys_time
END
pveum group add ops --comment hiddenGroup
pveum user add ann@pve --comment hiddenUser
pveum user token add ann@pve ci --comment hiddenToken >/dev/null
pveum pool add web --comment hiddenPool
ha-manager add vm:101 --state stopped --comment hiddenResource
pvesh create /cluster/backup --id nightly --schedule 02:00 --all 1 --storage local --comment hiddenJob --notes-template hiddenTemplate
pvesh create /cluster/notifications/endpoints/webhook --name ntfy --method post --url https://ntfy.example.test/hiddenTopic
pvesh create /cluster/mapping/usb --id stick --description hiddenMapping --map node=pve1,id=1234:5678,description=hiddenEntry
printf '\nauto vmbr9\niface vmbr9 inet manual\n\tbridge-ports none\n\tpost-up echo hiddenHook\n#hiddenBridge\n' >>/etc/network/interfaces
mkdir -p /etc/pve/firewall
cat >/etc/pve/firewall/100.fw <<END
[ALIASES]
office 198.51.100.0/24 # hiddenAlias

[IPSET admins] # hiddenSet
198.51.100.7 # hiddenAddress

[RULES]
IN ACCEPT -p tcp -dport 22 # hiddenRule
END`

func TestAnImportLeavesFreeTextOnTheCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, 0)
		defer s.close()
		s.shell(freeTextScript)
		file := filepath.Join(s.home, "imported.hcl")
		imported := func(flags ...string) (site, out string) {
			out = s.expect(0, append([]string{"import", "root@192.0.2.11", "--identity", s.key(), "--guests", "--force", "-o", file}, flags...)...)
			text, err := os.ReadFile(file)
			require.NoError(t, err)
			require.NotContains(t, string(text), "# Left out")
			s.expect(0, "plan", "site", "--detailed-exitcode", "-i", file)
			return string(text), out
		}
		site, _ := imported("--free-text")
		for _, word := range regexp.MustCompile(`hidden\w+`).FindAllString(freeTextScript, -1) {
			require.Contains(t, site, word)
		}

		site, out := imported()
		require.NotContains(t, site+out, "hidden")
		require.Contains(t, out, "--free-text")
		require.Contains(t, site, "sys_time")

		// What was left out is no drift. A later command line is drift, and its text stays on the node.
		s.shell("echo 'lxc.hook.pre-start: /bin/app hiddenLater' >>/etc/pve/nodes/pve1/lxc/300.conf")
		out = s.expect(2, "drift", "-i", file)
		require.Contains(t, out, "lxc.hook.pre-start")
		require.NotRegexp(t, `hidden|has args|lxc\.init\.cmd`, out)

		// An edit of a task that declares a whole file keeps the comments too.
		site = strings.Replace(site, "198.51.100.0/24", "198.51.100.0/25", 1)
		require.NoError(t, os.WriteFile(file, []byte(site), 0o600))
		s.expect(0, "apply", "site", "--auto-approve", "-i", file)
		require.Regexp(t, `(?s)/25 # hiddenAlias.*hiddenSet.*hiddenAddress.*hiddenRule`, s.shell("cat /etc/pve/firewall/100.fw"))
	})
}
