package gates

import (
	"testing"

	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/stretchr/testify/require"
)

func TestTheLastDRBDCopyStaysUp(t *testing.T) {
	withPeer := func(disk string) frame.Answer {
		return frame.Answer{Text: []byte("r0 role:Secondary\n  disk:UpToDate\n  pve3 role:Primary\n    peer-disk:" + disk + "\n")}
	}
	node := cluster(5, 0, func(*Facts) {}).Node
	lastCopy := []string{"drbd:" + node + ":last_copy"}
	for name, c := range map[string]struct {
		status  frame.Answer
		options Options
		want    []string
	}{
		"another copy":     {withPeer("UpToDate"), Options{}, nil},
		"a resync":         {withPeer("Inconsistent"), Options{}, lastCopy},
		"the peer is next": {withPeer("UpToDate"), Options{Away: []string{"pve3"}}, lastCopy},
		"a maintenance":    {withPeer("Inconsistent"), Options{Policy: checks.Policy{}.ForRepairOf(node)}, lastCopy},
		"it stays up":      {withPeer("Inconsistent"), Options{StaysUp: true}, nil},
		"it is accepted":   {withPeer("Inconsistent"), accepting(lastCopy...), nil},
		"no answer":        {frame.Answer{RC: 124}, Options{}, []string{"drbd:" + node + ":unread"}},
	} {
		f := cluster(5, 0, func(f *Facts) { f.Own = frame.Of(map[string]frame.Answer{"h_drbd": c.status}) })
		require.Equal(t, c.want, stoppedBy(Judge(f, c.options).Verdicts), name)
	}
}
