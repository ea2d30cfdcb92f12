package tasklog

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func upid(start string) string {
	return "UPID:pve1:000004D2:0001E240:" + start + ":qmstart:100:root@pam:"
}

func TestALineOfEitherList(t *testing.T) {
	for name, c := range map[string]struct {
		rest, result string
		end          time.Time
		failed       bool
	}{
		"index":           {rest: " 00000020 OK", result: "OK", end: time.Unix(32, 0)},
		"active, ended":   {rest: " 1 00000020 OK", result: "OK", end: time.Unix(32, 0)},
		"active, running": {rest: " 0"},
		"only the name":   {},
		"with warnings":   {rest: " 00000020 WARNINGS: 2", result: "WARNINGS: 2", end: time.Unix(32, 0)},
		"failed":          {rest: " 00000020 start failed: 1", result: "start failed: 1", end: time.Unix(32, 0), failed: true},
		"a damaged end":   {rest: " ?? OK", result: "OK", end: time.Unix(0, 0)},
	} {
		want := Task{
			UPID: upid("00000010"), Kind: "qmstart", ID: "100", Node: "pve1", ProcessStart: 123456,
			Start: time.Unix(16, 0), End: c.end, Result: c.result,
		}
		require.Equal(t, []Task{want}, Parse(want.UPID+c.rest+"\n"), name)
		require.Equal(t, c.failed, want.Failed(), name)
	}
}

func TestEachTaskIsListedOnceInTheOrderOfItsStart(t *testing.T) {
	late, early := upid("00000011"), upid("00000010")
	all := Parse(late + " 00000020 OK\n\nUPID:pve1 0\njob.json:" + early + "\n" + late + " 0\n" + early + " 0")
	require.Len(t, all, 2)
	require.Equal(t, early, all[0].UPID)
	require.False(t, all[0].Ended())
	require.True(t, all[1].Ended())
}
