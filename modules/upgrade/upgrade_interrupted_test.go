package upgrade

import (
	"slices"
	"testing"

	"github.com/pxrun/pxrun/internal/pve/packages"
	"github.com/pxrun/pxrun/internal/testkit/labkit"
	"github.com/pxrun/pxrun/lab"
	"github.com/stretchr/testify/require"
)

func TestInterruptedUpgradeIsReportedBriefly(t *testing.T) {
	after := packages.State{
		Offered:    []string{"/etc/crontab.dpkg-new", "/etc/issue.dpkg-dist"},
		Unfinished: slices.Repeat([]packages.Broken{{Name: "cron", State: "unpacked"}}, 282),
	}
	require.Equal(t, []string{"/etc/issue"}, keptConfigFiles(packages.State{}, after, ""))
	require.Contains(t, failedUpgradeAdvice(after, ""), "cron (unpacked), and 262 more\n")
}

func TestInterruptedUpgradeReportsFilesKeptLater(t *testing.T) {
	onNodeOf8(t, func(t *testing.T, tgt *labkit.Target) {
		tgt.Must("pve1", "echo 'bwlimit: 1' >>/etc/vzdump.conf")
		tgt.Fault(lab.Fault{Kind: "die", Target: "pve1", Phase: "apt:setup:pve-cluster"})
		require.Error(t, planAndApply(tgt, majorInstall(), freeChannel))
		earlier := len(tgt.Warnings())
		tgt.Converge(majorInstall(), freeChannel)
		require.Regexp(t, "/etc/vzdump.conf was modified", tgt.Warnings()[earlier:])
	})
}
