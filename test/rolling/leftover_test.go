package rolling_test

import (
	"testing"
	"testing/synctest"

	"github.com/pxrun/pxrun/lab"
	"github.com/stretchr/testify/require"
)

// TestAGuestIsLeftOver looks at a guest that cannot be brought home through the commands that people have for it.
func TestAGuestIsLeftOver(t *testing.T) {
	if raceDetector() {
		t.Skip(tooSlowWithRace)
	}
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, three(withCeph), 1)
		defer func() { require.Empty(t, w.watch.end()) }()
		_, err := w.lab.AddFault(lab.Fault{Kind: "fail", Value: "255:ERROR: migration aborted", Phase: "migrate:transfer:100", Nth: 2, Every: true})
		require.NoError(t, err)
		c := w.controller()
		code, out := c.upgrade()
		require.Equal(t, partly, code, out)
		require.Equal(t, []string{"pve3"}, w.lab.Guests().Where(100))

		code, out = c.run("status", "-i", w.path("site.hcl"))
		require.Equal(t, 7, code, out)
		require.Contains(t, out, "vm 100 (guest100) has not returned to pve1")
		require.NotContains(t, out, "pve1 is in maintenance")
		require.NotContains(t, out, "noout is set")

		code, out = c.run("release", "--all", "-i", w.path("site.hcl"))
		require.Zero(t, code, "one guest does not keep its node out of service\n%s", out)
		require.Contains(t, out, "100 stays on pve3")
		require.Equal(t, []string{"pve3"}, w.lab.Guests().Where(100))
		require.Empty(t, c.pending())
		w.must("pve1", "[ ! -e /var/lib/pxrun/rolling.json ]")
	})
}

func TestAHalfUpgradedNodeIsReleasedOnlyByName(t *testing.T) {
	if raceDetector() {
		t.Skip(tooSlowWithRace)
	}
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, three(), 1)
		defer func() { require.Empty(t, w.watch.end()) }()
		_, err := w.lab.AddFault(lab.Fault{Kind: "die", Target: "pve1", Phase: "apt:unpack:qemu-server"})
		require.NoError(t, err)
		c, site := w.controller(), w.path("site.hcl")
		code, out := c.upgrade()
		require.Equal(t, partly, code, out)

		require.Contains(t, c.expect(refused, "release", "--all", "-i", site), "dpkg has not finished with")
		require.Contains(t, c.expect(refused, "release", "--all", "-i", site, "--allow-unfinished", "pve2"), "--allow-unfinished pve2,pve1")
		c.expect(done, "release", "--all", "-i", site, "--allow-unfinished", "pve1")
		require.Empty(t, c.pending())
	})
}
