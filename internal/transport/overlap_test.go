package transport

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestReadsBehindAChangeAreDroppedIfAnotherOverlappedIt(t *testing.T) {
	p, read := NewPrefetch(nil), Command{Argv: []string{"cat", "y"}}
	for _, overlap := range []bool{true, false} {
		p.Follow([]Command{read})
		follow, uses := p.change()
		if overlap {
			p.change()
			p.after(nil, nil, nil)
		}
		p.after(follow, []Result{{}}, uses)
		_, kept := p.take(read)
		require.Equal(t, !overlap, kept)
	}
}
