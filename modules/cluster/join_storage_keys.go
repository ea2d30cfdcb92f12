package cluster

import (
	"cmp"
	"maps"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/pve/storage"
	"github.com/pxrun/pxrun/modules/internal/keycopy"
)

// checkKeys refuses a join that deletes a key of a storage together with the node's own /etc/pve, unless the cluster
// has that key too. It notes the keys for the change, which copies them.
func (j *joining) checkKeys(own, cluster inheritance) (refusals module.Refusals) {
	gate, read := "join "+own.host, storage.KeysRead.Name
	if why := cmp.Or(own.unread, own.answers.Missing(read)); why != "" {
		return module.Refusals{{
			Host: own.host, Gate: gate, Saw: why, Want: "a readable list of the storage keys that the node would lose",
			Look: "timeout 5 ls /etc/pve/priv/storage", Fix: "start or repair pve-cluster.service",
		}}
	}
	if j.lostKeys == nil {
		j.lostKeys = map[string][]keycopy.Key{}
	}
	digests := storage.ParseKeys(own.answers.Text(read))
	kept := slices.Collect(maps.Values(storage.ParseKeys(cluster.answers.Text(read))))
	for _, s := range storage.ParseStorages(own.answers.Text("storages")) {
		_, file := storage.KeyFile(s.Type, s.ID)
		external := s.Type == "pbs" || s.Values["monhost"] != ""
		if !external || digests[file] == "" || slices.Contains(kept, digests[file]) {
			continue
		}
		key := keycopy.Key{Name: "the key of storage " + s.ID + " on " + own.host, Path: file}
		j.lostKeys[own.host] = append(j.lostKeys[own.host], key)
		if !j.args.AllowKeyLoss {
			r := key.Refuse(gate, "first add the storage and this key to the cluster, then join the node in a separate run")[0]
			r.Host = own.host
			module.Offer(r, permit.Set("allow_key_loss", true).Then(", which keeps a copy in "+keycopy.HostFolder))
			refusals = append(refusals, r)
		}
	}
	return refusals
}
