package kinds_test

import (
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"
)

func TestScenarioAKilledCommandKeepsItsLastError(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSiteOf(t, 0, 1)
		defer s.close()
		s.shell(`printf '#!/bin/sh\necho waiting >&2; echo "the budget blocks" >&2; sleep 600\n' >/usr/local/bin/slow; chmod +x /usr/local/bin/slow`)
		s.declare("")
		for _, options := range []string{`timeout = "3s"`, `timeout = "3s", changes = false`} {
			s.write("slow.lua", `host("pve1"):run({"slow"}, {`+options+`})`)
			code, out := s.run("run", s.dir+"/slow.lua", "--auto-approve", "-i", s.dir)
			require.NotZero(t, code, out)
			require.Regexp(t, "timeout.*the budget blocks", out)
		}
	})
}
