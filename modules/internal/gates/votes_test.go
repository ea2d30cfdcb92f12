package gates

import (
	"testing"

	"github.com/pxrun/pxrun/internal/pve/ha"
	"github.com/stretchr/testify/assert"
)

func TestWhenQuorumMayBeGivenUp(t *testing.T) {
	for name, c := range map[string]struct {
		facts Facts
		want  bool
	}{
		"two nodes":           {cluster(2, 0, nil), true},
		"HA manages a guest":  {cluster(2, 0, func(f *Facts) { f.HA.Resources = []ha.Resource{{SID: "vm:100"}} }), false},
		"HA cannot be read":   {cluster(2, 0, func(f *Facts) { f.HA = nil }), false},
		"two of three":        {cluster(3, 0, func(f *Facts) { gone(f, 3) }), false},
		"the QDevice is mute": {cluster(2, 1, func(f *Facts) { f.States[0].Quorum.Device.Votes = 0 }), false},
	} {
		verdict, _ := c.facts.quorum(Options{QuorumLoss: true})
		assert.False(t, verdict.OK, name)
		assert.Equal(t, c.want, verdict.Reading.Override != "", name)
	}
}

func TestANodeThatCannotWriteIsNotQuorate(t *testing.T) {
	verdict, _ := cluster(5, 0, func(f *Facts) { f.States[3].Writable = false }).quorum(Options{})
	assert.False(t, verdict.OK)
	assert.Equal(t, "pve4 is not quorate", verdict.Saw)
}
