package kinds_test

import (
	"testing"
	"testing/synctest"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/lab/machine"
	"github.com/stretchr/testify/require"
)

func TestARepositoryThatAptCannotUseIsNotLeftBehind(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, 0)
		defer s.close()
		s.lab.Machine("pve1").SetAptFaults(machine.AptFaults{Unreachable: []string{"https://apt.example.test"}})
		s.declare(task("apt_repository", "r", `name = "r"`, `uris = "https://apt.example.test"`,
			`key_url = "https://example.test/key"`, `fingerprint = "0123 4567 89ab cdef 0123 4567 89ab cdef 0123 4567"`))
		require.Contains(t, s.expect(engine.ExitFailed, "apply", "site", "-i", s.dir, "--auto-approve"), "apt cannot use the repository r")
		s.shell("test ! -e /etc/apt/keyrings/r.asc && apt-get update --error-on=any")
	})
}
