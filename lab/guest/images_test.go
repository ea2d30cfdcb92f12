package guest_test

import (
	"cmp"
	"context"
	"fmt"
	"testing"

	"github.com/pxrun/pxrun/lab/cluster"
	"github.com/pxrun/pxrun/lab/guest"
)

// imageStore accepts every new volume.
type imageStore struct{}

func (imageStore) SetImage(context.Context, *cluster.Node, string, int, int64) error { return nil }

func (imageStore) Images(_ context.Context, _ *cluster.Node, storage string, owner int) (map[string]int64, error) {
	return map[string]int64{fmt.Sprintf("%s:vm-%d-disk-0", storage, cmp.Or(owner, 108)): 7 << 30}, nil
}

func TestGuestsSeeTheVolumesOfTheStorageModel(t *testing.T) {
	inCluster(t, nines(1), func(s *site) {
		s.play(
			step{"qm create 109 --scsi0 local-lvm:1", "local-lvm:vm-109-disk-1,"},
			step{"qm create 108 --scsi0 local-lvm:vm-108-disk-0; qm config 108", "vm-108-disk-0,size=7G"},
		)
	}, func(w *guest.World) { w.KeepImages(imageStore{}) })
}
