package upgrade

import (
	"testing"

	"github.com/pxrun/pxrun/internal/testkit"
)

func TestARepositoryThatFailsIsRefused(t *testing.T) {
	const fetch = "Failed to fetch https://repo.example/pve/dists/trixie/InRelease  "
	for want, reply := range map[string]testkit.Reply{
		"":                      {},
		"no valid subscription": {Exit: 100, Stderr: "E: " + fetch + "401  Unauthorized\n"},
		"apt-get update says":   {Stderr: "W: " + fetch + "Could not resolve 'repo.example'\n"},
	} {
		target := testkit.NewTarget(t, "pve1", testkit.NewConn(t, "pve1").On("").On("apt-get", reply))
		testkit.Refused(t, refreshLists(t.Context(), target, "pve1", "upgrade"), want)
	}
}

func TestAHandoverNeedsARollingBlock(t *testing.T) {
	_, err := planHandover(t.Context(), testkit.NewTarget(t, "pve1", testkit.NewConn(t, "pve1")), handoverArgs{})
	testkit.Refused(t, err, "not in a rolling block")
}
