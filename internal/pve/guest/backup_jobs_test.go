package guest

import (
	"testing"

	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/stretchr/testify/require"
)

func TestWhichGuestLosesABackupJobOnAnotherNode(t *testing.T) {
	const atHome = "vzdump: home\n\tnode pve1\n"
	for name, c := range map[string]struct {
		jobs, cron string
		loses      bool
	}{
		"no job":                    {},
		"a job for all nodes":       {jobs: "vzdump: all\n\tall 1\n"},
		"its node's list":           {jobs: atHome + "\tvmid 100,101\n", loses: true},
		"a list without it":         {jobs: atHome + "\tvmid 101\n"},
		"its pool":                  {jobs: atHome + "\tpool web\n", loses: true},
		"all guests of its node":    {jobs: atHome + "\tall 1\n", loses: true},
		"all guests but this one":   {jobs: atHome + "\tall 1\n\texclude 100\n"},
		"a disabled job":            {jobs: atHome + "\tall 1\n\tenabled 0\n"},
		"the other node's takes it": {jobs: atHome + "\tall 1\n\nvzdump: away\n\tnode pve2\n\tall 1\n"},
		"one of two jobs":           {jobs: atHome + "\tall 1\n\nvzdump: weekly\n\tall 1\n", loses: true},
		"a job of vzdump.cron":      {cron: "0 2 * * * root vzdump 100 --node pve1 --quiet 1\n", loses: true},
	} {
		s := siteOf("pve1", frame.Of(map[string]frame.Answer{
			"jobs": {Text: []byte(c.jobs)}, "cron": {Text: []byte(c.cron)}, "users": {Text: []byte("pool:web::100::\n")},
		}))
		require.Equal(t, c.loses, s.LosesBackup(100, "pve1", "pve2"), name)
	}
}
