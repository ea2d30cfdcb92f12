//go:build e2e

package e2e

import (
	"testing"

	"github.com/pxrun/pxrun/internal/app/service"
	"github.com/stretchr/testify/require"
)

// newServerHost makes a controller with the packaged units of the server, and the host of a schedule that is due.
func newServerHost(t *testing.T) (ctl, app *host) {
	t.Helper()
	ctl, app = newTimerHost(t), newHost(t, hostSpec{name: "app"})
	ctl.typed("pxrun runs").says("no runs yet")
	for _, unit := range []service.Unit{service.PackagedServer(), service.PackagedRuns()} {
		ctl.write("/etc/systemd/system/"+unit.Name, unit.Text)
	}
	ctl.write("/etc/default/pxrun-serve", `OPTIONS="--listen 127.0.0.1:9000"`+"\n")
	ctl.write("/etc/ssh/ssh_known_hosts", app.knownHosts())
	ctl.write("/root/.ssh/id_ed25519", land.key.private)
	ctl.sh("chmod 600 /root/.ssh/id_ed25519; mkdir /etc/pxrun; mv /usr/local/bin/pxrun /usr/bin")
	ctl.write("/etc/pxrun/site.hcl", dueSite(app, "done"))
	return ctl, app
}

func TestARunOutlivesTheServersUnit(t *testing.T) {
	t.Parallel()
	ctl, app := newServerHost(t)

	// Nobody could sign in yet, which no restart would fix.
	ctl.sh("systemctl start pxrun-serve")
	ctl.until("systemctl -q is-failed pxrun-serve")

	ctl.typed("pxrun serve token create ada >/dev/null && systemctl start pxrun-serve").exits(0)
	app.until("test -e /root/begun")
	ctl.sh("systemctl restart pxrun-serve")
	ctl.until(`bash -c 'exec 3<>/dev/tcp/127.0.0.1/9000; printf "GET /readyz HTTP/1.0\r\n\r\n" >&3; grep -q ^ok <&3'`)
	ctl.typed("systemctl stop pxrun-serve; systemctl show -p Result pxrun-serve").says("success")

	app.write("/root/go", "")
	ctl.typed("pxrun runs follow").exits(0)
	require.Equal(t, "done", app.read("/root/second"))
}

// A shutdown stops units in the reverse of their order, so the runs must be gone once theirs has stopped.
func TestTheServersRunsHandOverBeforeTheNetworkGoes(t *testing.T) {
	t.Parallel()
	ctl, app := newServerHost(t)
	ctl.typed("pxrun serve token create ada >/dev/null && systemctl start pxrun-serve").exits(0)
	app.until("test -e /root/begun")
	ctl.typed("systemctl stop pxrun-serve; systemctl show -p After pxrun-runs").says("network-online.target")
	ctl.sh("systemctl stop --no-block pxrun-runs")
	ctl.until("grep -rq 'shutting down' /root/.local/state/pxrun/runs")
	app.write("/root/go", "")
	ctl.typed("systemctl stop pxrun-runs; systemctl show -p Result pxrun-runs; pxrun runs").says("success", "interrupted")
	require.NoFileExists(t, app.path("/root/second"))

	ctl.typed("pxrun resume --auto-approve").exits(0)
	require.Equal(t, "done", app.read("/root/second"))
}
