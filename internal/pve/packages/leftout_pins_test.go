package packages

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestWhenOutdatedPinsHideTheUpgrade(t *testing.T) {
	docs, manager := Reject("pve-docs", "2", "3"), Reject("pve-manager", "2", "3")
	for name, c := range map[string]struct {
		told, record Rejections
		have         string
		others       []Change
		hidden       bool
	}{
		"only rejected versions": {record: Rejections{docs}, have: "2"},
		"one more of them":       {told: Rejections{docs}, record: Rejections{docs, manager}, have: "2"},
		"one is allowed":         {told: Rejections{docs, manager}, record: Rejections{docs}, have: "2", hidden: true},
		"an older host":          {record: Rejections{docs}, have: "1", hidden: true},
		"other updates":          {record: Rejections{docs}, have: "2", others: []Change{{Name: "vim"}}, hidden: true},
		"apt knows":              {told: Rejections{docs}, record: Rejections{docs}, have: "1"},
	} {
		s := State{Versions: map[string]string{"pve-docs": c.have, "pve-manager": c.have}}
		s.Boot.Rejected, s.Upgrade.Installs = c.record, c.others
		s.preferences = strings.TrimSpace(c.told.Preferences(s.Versions))
		require.Equal(t, c.hidden, s.NewPinsMayChangeUpgrade(), name)
		require.Equal(t, c.hidden && c.others == nil, s.NewPinsMayAddPackages(), name)
	}
}
