package guest

import (
	"context"

	"github.com/pxrun/pxrun/lab/cluster"
)

// Images is the model of storages, as far as it keeps the guests' volumes.
type Images interface {
	// Images lists the sizes of a guest's volumes on a storage by their IDs. The owner 0 stands for all guests.
	Images(ctx context.Context, node *cluster.Node, storage string, owner int) (map[string]int64, error)
	// SetImage creates or resizes a volume; a negative size removes it.
	SetImage(ctx context.Context, node *cluster.Node, volume string, owner int, size int64) error
}

// KeepImages says where volumes are kept, before any node is installed. Without it they exist only in configs.
func (w *World) KeepImages(images Images) { w.images = images }

type noImages struct{}

func (noImages) Images(context.Context, *cluster.Node, string, int) (map[string]int64, error) {
	return map[string]int64{}, nil
}

func (noImages) SetImage(context.Context, *cluster.Node, string, int, int64) error { return nil }
