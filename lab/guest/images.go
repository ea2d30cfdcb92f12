package guest

import (
	"context"
	"fmt"

	"github.com/pxrun/pxrun/lab/cluster"
)

// Images is the model of storages, as far as it keeps the guests' volumes.
type Images interface {
	// Images lists the sizes of a guest's volumes on a storage by their IDs. No owner, or 0, stands for all guests.
	Images(ctx context.Context, node *cluster.Node, storage string, owner ...int) (map[string]int64, error)
	imageSetter
}

type imageSetter interface {
	// SetImage creates or resizes a volume; a negative size removes it.
	SetImage(ctx context.Context, node *cluster.Node, volume string, owner int, size int64) error
}

// The two earlier forms of Images. The model itself uses the second.
type (
	allImages interface {
		imageSetter
		Images(context.Context, *cluster.Node, string) (map[string]int64, error)
	}
	ownedImages interface {
		imageSetter
		Images(context.Context, *cluster.Node, string, int) (map[string]int64, error)
	}
)

// KeepImages says where volumes are kept, before any node is installed. Without it they exist only in configs. It takes
// an Images, whose method of that name may also have one owner, or none.
func (w *World) KeepImages(images imageSetter) {
	w.keeper = images
	switch images := images.(type) {
	case Images:
		w.images = withOwner{images, images}
	case ownedImages:
		w.images = images
	case allImages:
		w.images = withoutOwner{images}
	default:
		panic(fmt.Sprintf("KeepImages: %T has no method Images", images))
	}
}

type withOwner struct {
	imageSetter
	all Images
}

func (w withOwner) Images(ctx context.Context, node *cluster.Node, storage string, owner int) (map[string]int64, error) {
	return w.all.Images(ctx, node, storage, owner)
}

type withoutOwner struct{ allImages }

func (w withoutOwner) Images(ctx context.Context, node *cluster.Node, storage string, _ int) (map[string]int64, error) {
	return w.allImages.Images(ctx, node, storage)
}

type noImages struct{}

func (noImages) Images(context.Context, *cluster.Node, string, int) (map[string]int64, error) {
	return map[string]int64{}, nil
}

func (noImages) SetImage(context.Context, *cluster.Node, string, int, int64) error { return nil }
