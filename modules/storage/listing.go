package storage

import (
	"cmp"
	"context"
	"fmt"

	"github.com/pxrun/pxrun/internal/pve/object"
	"github.com/pxrun/pxrun/internal/pve/storage"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

func (a storageArgs) declares(task string) []string { return []string{"storage/" + cmp.Or(a.ID, task)} }

// declares names the guest, since the target of a job changes when the guest migrates.
func (a replicationArgs) declares(string) []string { return []string{replicatedID(a.Guest)} }

func replicatedID(guest int) string { return fmt.Sprintf("replication/%d", guest) }

func readPart(ctx context.Context, node string, conn transport.Conn, part string) (*storage.Site, error) {
	site, err := storage.Read(ctx, node, conn)
	if err == nil && site.Missing(part) != "" {
		err = fmt.Errorf("%s: %s", node, site.Missing(part))
	}
	return site, err
}

// listStorages leaves out those of the cluster's own Ceph, which its tasks add.
func listStorages(ctx context.Context, node string, conn transport.Conn) (all object.Declared, err error) {
	site, err := readPart(ctx, node, conn, "storages")
	if err != nil {
		return all, err
	}
	for _, s := range site.Storages {
		if ceph := s.Type == "rbd" || s.Type == "cephfs"; !ceph || s.Value("monhost") != "" {
			all.Add("storage/"+s.ID, "a storage of type "+s.Type+" for "+cmp.Or(s.Value("content"), "its default content"))
		}
		if installed[s.ID] == s.Type {
			all.Stock = append(all.Stock, "storage/"+s.ID)
		}
	}
	return all, nil
}

func listReplication(ctx context.Context, node string, conn transport.Conn) (all object.Declared, err error) {
	site, err := readPart(ctx, node, conn, "replication")
	if err != nil {
		return all, err
	}
	for _, job := range site.Jobs {
		if job.Removing == "" {
			all.Add(replicatedID(job.Guest), "a replication to "+job.Target+" on the schedule "+job.Schedule)
		}
	}
	return all, nil
}

// installed are the types of the storages that the installer makes.
var installed = map[string]string{"local": "dir", "local-lvm": "lvmthin", "local-zfs": "zfspool", "local-btrfs": "btrfs"}
