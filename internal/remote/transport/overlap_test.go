package transport

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestReadsBehindAChangeAreDroppedIfAnotherOverlappedIt(t *testing.T) {
	p, read := NewPrefetch(nil), Command{Argv: []string{"cat", "y"}}
	for _, overlap := range []bool{true, false} {
		p.Follow([]Command{read})
		follow := p.change()
		if overlap {
			p.change()
			p.after(wanted{}, nil)
		}
		p.after(follow, []Result{{}})
		_, kept := p.take(t.Context(), read)
		require.Equal(t, !overlap, kept)
	}
}
