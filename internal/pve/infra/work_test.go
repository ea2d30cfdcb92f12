package infra

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestStoredWorkNotes(t *testing.T) {
	const stored = `{"run":"01RUN","machine":"arbiter","until":"2027-01-10T05:00:00Z"}
{"run":"01RUN","machine":"ct200","cluster":"far","guest":200,"until":"2027-01-10T05:00:00Z"}
{"run":"01RUN","mach`
	until := time.Date(2027, 1, 10, 5, 0, 0, 0, time.UTC)
	require.Equal(t, []WorkNote{
		{Run: "01RUN", Machine: "arbiter", Until: until}, {Run: "01RUN", Machine: "ct200", Cluster: "far", Guest: 200, Until: until},
	}, ParseWorkNotes([]byte(stored)))
}

func TestANoteCountsWhileItsWorkMayGoOn(t *testing.T) {
	note := WorkNote{Machine: "arbiter", Until: time.Date(2027, 1, 10, 5, 0, 0, 0, time.UTC)}
	for answer, want := range map[string]struct{ early, late int }{
		"running\nanswered\n":                            {0, 0},
		"pxrun-1 01RUN done 0 5 upgrade\nanswered\n":     {0, 0},
		"pxrun-1 01RUN running -1 0 upgrade\nanswered\n": {1, 1},
		"patching\nanswered\n":                           {1, 1},
		"stopping\nanswered\n":                           {1, 1},
		"degraded\nqnetd-down\nanswered\n":               {1, 0},
		"":                                               {1, 0},
	} {
		require.Len(t, note.Harms(ParseWork(answer), note.Until.Add(-time.Minute)), want.early, answer)
		require.Len(t, note.Harms(ParseWork(answer), note.Until.Add(time.Minute)), want.late, answer)
	}
}
