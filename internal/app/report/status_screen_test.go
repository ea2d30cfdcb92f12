package report

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/pxrun/pxrun/internal/pve"
)

func TestEndOfSupportNamesItsRunbookBesideOtherMaintenance(t *testing.T) {
	due := []pve.Finding{
		{Severity: pve.Warning, Check: "support", Saw: "old release", Remedy: "major_upgrade"},
		{Severity: pve.Warning, Check: "backups", Saw: "no backup", Remedy: "backup_job"},
	}
	screen := strings.Join(Look{Width: 80}.dueLines(due, false), "\n")
	require.Contains(t, screen, "major_upgrade")
	require.NotContains(t, screen, "backup_job")
}
