package storage

import (
	"cmp"
	"context"
	"fmt"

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
func listStorages(ctx context.Context, node string, conn transport.Conn) (ids []string, err error) {
	site, err := readPart(ctx, node, conn, "storages")
	if err != nil {
		return nil, err
	}
	for _, s := range site.Storages {
		if ceph := s.Type == "rbd" || s.Type == "cephfs"; !ceph || s.Value("monhost") != "" {
			ids = append(ids, "storage/"+s.ID)
		}
	}
	return ids, nil
}

func listReplication(ctx context.Context, node string, conn transport.Conn) (ids []string, err error) {
	site, err := readPart(ctx, node, conn, "replication")
	if err != nil {
		return nil, err
	}
	for _, job := range site.Jobs {
		if job.Removing == "" {
			ids = append(ids, replicatedID(job.Guest))
		}
	}
	return ids, nil
}
