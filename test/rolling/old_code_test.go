package rolling_test

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/pxrun/pxrun/lab/guest"
	"github.com/stretchr/testify/require"
)

// onSite runs a command on the site, which must succeed.
func (w *world) onSite(c *controller, command string) string {
	w.t.Helper()
	code, out := c.run(append(strings.Fields(command), "-i", w.path("site.hcl"))...)
	w.t.Log(out)
	require.Equal(w.t, done, code)
	return out
}

// endFinding types the command that status gives for a finding, which must be gone afterwards.
func (w *world) endFinding(c *controller, finding, more string) string {
	w.t.Helper()
	advice := regexp.MustCompile(finding + `.*\n +fix: +pxrun (.*)`).FindStringSubmatch(w.onSite(c, "status"))
	require.NotNil(w.t, advice, finding)
	out := w.onSite(c, advice[1]+" --auto-approve --arg soak=0s "+more)
	require.NotRegexp(w.t, finding, w.onSite(c, "status"))
	return out
}

func TestScenarioOldCodeEnds(t *testing.T) {
	t.Parallel()
	const byHand = "apt-get update && apt-get -y dist-upgrade"
	t.Run("Ceph", func(t *testing.T) {
		onSmallSite(t, shape{nodes: 3, current: 3, pve: nine, ceph: true, out: 1}, func(w *world, c *controller) {
			t := w.t
			w.publishAll("ceph")
			out := w.onSite(c, "apply rolling_upgrade --auto-approve --arg soak=0s --limit pve1")
			require.Contains(t, out, "Ceph's daemons are not restarted")
			const row = "packages, restart Ceph's daemons"
			w.must("pve2", "apt-get update")
			require.Contains(t, w.onSite(c, "plan rolling_upgrade"), row)
			require.NotContains(t, w.onSite(c, "plan rolling_upgrade --arg restart_ceph=false"), row)
			out = w.onSite(c, "apply rolling_upgrade --auto-approve --arg soak=0s --arg drain=auto")
			require.Regexp(t, `(?s)restart Ceph.*\nApply .*mon.pve1.*mon.pve2.*mon.pve3.*mgr.*osd.0.*osd.2`, out)
			require.NotContains(t, w.must("pve1", "ceph versions"), "19.2.3")

			w.publishAll("ceph=19.2.4-pve2") // Ceph reports the same version
			for _, node := range w.shape.names() {
				w.must(node, byHand)
			}
			c, _, _ = c.runFor(30*time.Second, []string{"apply", "rolling_upgrade", "--auto-approve", "-i", w.path("site.hcl")})
			require.Contains(t, w.must("pve1", "ceph osd dump"), "noout")
			require.NotContains(t, w.onSite(c, "apply rolling_upgrade --auto-approve --arg stop_after=20s"), "restart mon.pve1")
			require.NotRegexp(t, "noout|pxrun", w.must("pve1", "ceph osd dump; ceph config-key dump"))
			w.endFinding(c, "Ceph daemons still run", "")
		})
	})
	t.Run("VMs and services", func(t *testing.T) {
		s := shape{nodes: 3, current: 3, pve: nine, out: 1}
		for id, kind := range map[int]string{100: "", 101: "", 102: "", 103: "lxc"} {
			g := guest.Spec{ID: id, Type: kind, Running: true, Disks: []guest.Disk{{Storage: "san", SizeGiB: 1}}}
			s.guests = append(s.guests, placed{node: "pve1", Spec: g, ha: id == 101})
		}
		onSmallSite(t, s, func(w *world, c *controller) {
			w.publishAll("pve-qemu-kvm=11.0.0-5", "libc")
			for _, node := range w.shape.names() {
				w.must(node, byHand)
			}
			w.must("pve1", "qm reboot 102")
			out := w.endFinding(c, "replaced QEMU build", "")
			require.NotRegexp(w.t, `(vm 102|ct 103).*→|▸ pve[23]`, out)
			w.endFinding(c, "services still use", "")
			w.endFinding(c, "until a reboot", "--arg containers=shutdown")
		})
	})
	t.Run("a single node", func(t *testing.T) {
		onSmallSite(t, smallSite(1), func(w *world, c *controller) {
			out := w.onSite(c, "apply rolling_upgrade --auto-approve --arg reboot=never")
			require.Regexp(w.t, `(?s)not in effect.*reboot is needed: kernel.*replaced QEMU build: 100, 101, 103`, out)
			require.NotRegexp(w.t, `--arg (policy|containers)=`, out+w.onSite(c, "status"))
			w.endFinding(c, "replaced QEMU build", `--arg guests={"100"="shutdown","101"="shutdown","103"="shutdown"}`)
			require.NotContains(w.t, w.powerTasks(), "102")
			w.requireAsBefore()
		})
	})
}

func (w *world) publishAll(updates ...string) {
	w.t.Helper()
	require.NoError(w.t, w.lab.AddUpdates(nil, updates...))
}

func TestScenarioCephsNewCipherStopsNoUpdate(t *testing.T) {
	t.Parallel()
	for _, reboot := range []string{"always", "never"} {
		t.Run("reboot "+reboot, func(t *testing.T) {
			onSmallSite(t, shape{nodes: 3, current: 3, pve: nine, ceph: true, out: 1}, func(w *world, c *controller) {
				w.publishAll("ceph=19.2.6-pve1")
				out := w.onSite(c, "apply rolling_upgrade --auto-approve --arg soak=0s --arg reboot="+reboot)
				advice := strings.Fields(regexp.MustCompile(`modules [a-z ]*ceph_keys`).FindString(out))
				require.Contains(w.t, c.expect(done, advice...), "rotate_ceph_keys")
				require.NotContains(w.t, w.must("pve1", "ceph versions"), "19.2.3")
				require.Contains(w.t, w.must("pve1", "ceph health"), "HEALTH_ERR")

				w.onSite(c, "apply ceph_upgrade --auto-approve --arg to=squid --arg rotate_ceph_keys=true")
				require.NotContains(w.t, w.must("pve1", "ceph health"), "HEALTH_ERR")
			})
		})
	}
}

func TestScenarioTentaclesUpdateNeedsANewStorageLibrary(t *testing.T) {
	onSmallSite(t, shape{nodes: 3, current: 3, pve: nine, ceph: true, out: 1}, func(w *world, c *controller) {
		const upgrade = "apply rolling_upgrade --auto-approve --arg soak=0s"
		byFault("ceph-version", "20.2.1-pve1")(w, "1")
		w.must("pve1", "pvesm add rbd disks --pool vm --content images")
		w.publishAll("ceph=20.2.4-pve1")
		c.expectLine(refused, upgrade)
		require.Equal(w.t, "20.2.1-pve1", w.version("pve1", "ceph-common"))

		w.publishAll("libpve-storage-perl=9.1.10")
		for _, node := range w.shape.names() {
			w.must(node, "apt-get update")
		}
		c.expectLine(done, upgrade)
		require.NotContains(w.t, w.must("pve1", "ceph versions"), "20.2.1")
	})
}
