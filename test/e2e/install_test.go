//go:build e2e

package e2e

import (
	"os/exec"
	"testing"

	"github.com/pxrun/pxrun/internal/app/service"
	"github.com/stretchr/testify/require"
)

func TestDebianPackageFromInstallToPurge(t *testing.T) {
	t.Parallel()
	ctl, app := newTimerHost(t), newHost(t, hostSpec{name: "app"})
	pack := exec.Command("go", "run", "./tools/pack", "-version", "1.0.0", "-out", ctl.path("/srv"), land.binary)
	pack.Dir = "../.."
	out, err := pack.CombinedOutput()
	require.NoError(t, err, "%s", out)
	ctl.sh("rm -f /usr/local/bin/pxrun /etc/dpkg/dpkg.cfg.d/*; cd /srv && sha256sum -c SHA256SUMS")
	const install = "dpkg --no-triggers -i /srv/pxrun_1.0.0_*.deb"
	timer, unit := service.Packaged().Timer().Name, service.Packaged().Service().Name

	ctl.typed(install).exits(0)
	require.Empty(t, ctl.sh("dpkg --verify pxrun"))
	ctl.typed("systemctl is-enabled " + timer + "; systemctl is-active " + timer).says("disabled inactive")
	ctl.typed("pxrun doctor").exits(0).says("/usr/bin/pxrun", "services: none")
	ctl.sh("zgrep -q approve /usr/share/man/man1/pxrun-apply.1.gz && grep -q 'Mozilla Public License' /usr/share/doc/pxrun/copyright")
	ctl.sh("bash -c '. /usr/share/bash-completion/completions/pxrun && complete -p pxrun'")
	ctl.typed("pxrun validate /usr/share/doc/pxrun/examples/three-nodes").exits(0)

	ctl.write("/etc/ssh/ssh_known_hosts", app.knownHosts())
	ctl.write("/root/.ssh/id_ed25519", land.key.private)
	ctl.sh("chmod 600 /root/.ssh/id_ed25519; mkdir /etc/pxrun")
	ctl.write("/etc/pxrun/site.hcl", dueSite(app, "done"))
	ctl.sh("systemctl enable --now " + timer)
	app.until("test -e /root/begun")

	// dpkg takes the same steps for the same version as for a newer one.
	ctl.typed(install).exits(0).says("over (1.0.0)")
	ctl.typed("readlink /proc/$(systemctl show --value -p MainPID " + unit + ")/exe").says("/usr/bin/pxrun (deleted)")
	ctl.typed("dpkg --no-triggers -r pxrun").exits(1).says("a scheduled run is in progress")
	ctl.typed("pxrun doctor").exits(0).says("running, started by version", timer+" is active")
	app.write("/root/go", "")
	ctl.until(serviceIsIdle)
	require.Equal(t, "done", app.read("/root/second"))
	ctl.typed("systemctl show -p Result " + unit).says("success")

	ctl.typed("pxrun schedule uninstall -i /etc/pxrun").exits(0)
	ctl.typed("systemctl is-enabled " + timer).says("disabled")
	ctl.sh("systemctl enable " + timer)
	ctl.typed("pxrun schedule install -i /etc/pxrun").exits(0).says(timer)
	require.Equal(t, "active\n", ctl.sh("systemctl is-active 'pxrun-*.timer'"))

	// A service of another copy is not the package's to remove.
	ctl.sh("tar -xzf /srv/pxrun_*.tar.gz -C /opt --strip-components=1 && mkdir /srv/other && cp /etc/pxrun/site.hcl /srv/other && sed -i 's/  cron/  enabled = false\\n&/' /srv/other/site.hcl")
	ctl.typed("/opt/bin/pxrun schedule install -i /srv/other").exits(0)
	ctl.typed("pxrun doctor -q").exits(0).says("another copy of pxrun, /opt/bin/pxrun").hides("state folder")
	ctl.until(serviceIsIdle)
	ctl.typed("dpkg --no-triggers -r pxrun").exits(0).says("disabled " + timer)
	ctl.typed("/opt/bin/pxrun doctor").exits(1).says("/usr/bin/pxrun is missing")
	ctl.typed("dpkg --no-triggers -P pxrun").exits(0)
	require.Empty(t, ctl.sh("find /etc/systemd /usr/lib/systemd -name '"+service.Packaged().Name+"*'"))
	require.Equal(t, "active\n", ctl.sh("systemctl is-active 'pxrun-*.timer'"))
	ctl.typed("/opt/bin/pxrun runs").exits(0).says("work", "changed")
}
