package rolling_test

import (
	"os"
	"regexp"
	"testing"

	"github.com/pxrun/pxrun/internal/testkit/reportkit"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const plantSecrets = `set -e; cd /etc/pve
printf '%s\n' '#PLANTED%3A note' 'cipassword: PLANTED' 'sshkeys: PLANTED' 'args: -x PLANTED' 'smbios1: serial=PLANTED' \
	'[old]' '#PLANTED' 'description: PLANTED' >>qemu-server/100.conf
printf '%s\n' '#PLANTED' 'lxc.environment: A=PLANTED' 'lxc.hook.pre-start: /bin/true PLANTED' >>lxc/102.conf
printf '%s\n' '#PLANTED' 'http_proxy: http://me:PLANTED@192.0.2.9:3128' >>datacenter.cfg
printf '%s\n' 'user:me@pve:1:0:PLANTED:::PLANTED:PLANTED:' 'pool:shop:PLANTED:100::' >>user.cfg
printf '\ncifs: old\n\tdisable\n\tserver 192.0.2.9\n\tshare PLANTEDinsite\n\tsubdir /PLANTEDinpriv\n\toptions pass=PLANTED\n\tlogin PLANTED\n' >>storage.cfg
printf 'vzdump: b\n\tcomment PLANTED\n\tnotes-template PLANTED\n\tschedule sat\n\tall 1\n' >>jobs.cfg
mkdir -p priv/storage; echo password=PLANTEDinpriv >priv/storage/old.pw
printf '#PLANTED\niface wlan0 inet manual\n\twpa-psk PLANTED\n\tpost-up login -p PLANTED\n' >>/etc/network/interfaces
echo '//nas/a /mnt/a cifs noauto,password=PLANTED 0 0' >>/etc/fstab
echo 'deb https://me:PLANTED@example.com/debian trixie main' >/etc/apt/sources.list.d/own.list
echo 'deb https://example.com/PLANTED-in_path/debian trixie main' >>/etc/apt/sources.list.d/own.list
echo '0 1 * * 6 root vzdump 100 && curl https://example.com/PLANTED' >>vzdump.cron
echo 'ssh-ed25519 AAAAPLANTED me' >>/root/.ssh/authorized_keys
echo PLANTED >/root/private`

const siteWithSecrets = `
variable "unused" {
  sensitive = true
  default   = "PLANTEDinsite"
}
hook "rolling_upgrade" "before_drain" {
  task "command" "own" {
    run       = "cat /root/private"
    read_only = true
  }
}
`

func TestAFaultReportAndTheLogHaveNoSecrets(t *testing.T) {
	onSmallSite(t, three(), func(w *world, c *controller) {
		w.must("pve1", plantSecrets)
		w.write("more.hcl", siteWithSecrets)
		w.lab.ResetWrites()
		c.expect(0, "doctor", w.path("site.hcl"), w.path("more.hcl"), "--report", w.path("report"), "--log", w.path("log"))
		assert.Empty(w.t, w.lab.Writes())
		for _, name := range []string{"report", "log"} {
			text, err := os.ReadFile(w.path(name))
			require.NoError(w.t, err)
			assert.Empty(w.t, regexp.MustCompile(`PLANTED.{0,40}`).FindAllString(string(text), -1), name)
			assert.True(w.t, regexp.MustCompile("wpa-psk").Match(text), name)
			assert.True(w.t, regexp.MustCompile("i_kernel").Match(text), name)
		}
	})
}

func TestAFaultReportReproducesTheProblems(t *testing.T) {
	const changeApt = `printf '#!/bin/sh\n/usr/bin/apt-get "$@" | sed "s/ upgraded, / NEW, /"\n' >/usr/local/sbin/apt-get
chmod +x /usr/local/sbin/apt-get`
	for name, story := range map[string]struct {
		shape   shape
		disturb func(*world)
		want    string
	}{
		"unread output": {three(func(s *shape) { s.ceph, s.zfs = true, true }), func(w *world) { w.must("pve2", changeApt) }, "read:pve2:apt-get+essential"},
		"node down":     {three(), func(w *world) { w.switchOff("pve3") }, "offline:pve3"},
	} {
		t.Run(name, func(t *testing.T) {
			file := t.TempDir() + "/report.json"
			onSmallSite(t, story.shape, func(w *world, c *controller) {
				story.disturb(w)
				c.expect(0, "doctor", w.path("site.hcl"), "--report", file)
			})
			report := reportkit.Load(t, file)
			result := reportkit.Replay(t, report, "")
			assert.Contains(t, report.Problems, story.want)
			assert.Equal(t, report.Problems, result.Problems.Names(), result.Problems)
		})
	}
}
