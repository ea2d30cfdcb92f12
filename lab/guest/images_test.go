package guest

import (
	"context"
	"testing"

	"github.com/pxrun/pxrun/lab/cluster"
	"github.com/stretchr/testify/require"
)

type (
	ofAll   struct{ noImages }
	ofOwner struct{ noImages }
)

func (ofAll) Images(_ context.Context, _ *cluster.Node, storage string) (map[string]int64, error) {
	return map[string]int64{storage: 7}, nil
}

func (ofOwner) Images(_ context.Context, _ *cluster.Node, storage string, owner int) (map[string]int64, error) {
	return map[string]int64{storage: int64(owner)}, nil
}

func TestTheModelsOfEachReleaseKeepImages(t *testing.T) {
	for _, model := range []imageSetter{ofAll{}, ofOwner{}} {
		var w World
		w.KeepImages(model)
		sizes, err := w.images.Images(t.Context(), nil, "local", 7)
		require.NoError(t, err)
		require.Equal(t, map[string]int64{"local": 7}, sizes)
	}
}
