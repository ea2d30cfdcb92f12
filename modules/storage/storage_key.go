package storage

import (
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/storage"
	"github.com/pxrun/pxrun/modules/internal/keycopy"
)

// generatedKey, in place of a key, has Proxmox VE generate one.
const generatedKey = "autogen"

// keyWork is what a task does to the encryption key or the Ceph key of its storage.
type keyWork struct {
	keycopy.Key
	option string
	// stored is the digest of the key that the cluster has; "" if it has none.
	stored string
	// writes: the task's key is not the stored one. loses: a stored key that exists nowhere else goes away.
	writes, loses bool
	// reencoded: the task's key has the fingerprint of the stored key but other data, as under a passphrase.
	reencoded bool
}

// keyWork compares the keys. Proxmox VE deletes the key file with the storage. When it adds a storage, it overwrites
// or deletes a key file of that name (on_add_hook in PBSPlugin.pm).
func (w *world) keyWork(a storageArgs) keyWork {
	s, exists := w.Storage(a.ID)
	if !exists {
		s = config.Section{Type: a.Type, Values: a.wanted()}
	}
	var k keyWork
	k.option, k.Path = storage.KeyFile(s.Type, a.ID)
	k.Name = fmt.Sprintf("the %s of storage %s", strings.ReplaceAll(k.option, "-", " "), a.ID)
	k.stored = w.Keys[k.Path]
	deletes := false
	switch given := a.secrets()[k.option].Reveal(); {
	case a.Ensure == "absent":
		deletes = true
	case given == "" && exists:
		deletes = slices.Contains(a.Remove, k.option) && s.Values[k.option] != ""
	case given == "":
		deletes = s.Type == "pbs"
	case k.stored == "":
		k.writes = true
	case given == generatedKey:
		k.writes = !exists
	case storage.KeyDigest(s.Type, given) != k.stored:
		fingerprint := storage.Source{Key: a.EncryptionKey}.Fingerprint()
		k.reencoded = s.Type == "pbs" && fingerprint != storage.AnyKey && strings.EqualFold(fingerprint, s.Values[k.option])
		k.writes = !k.reencoded
	}
	ownCeph := s.Type != "pbs" && s.Values["monhost"] == "" // the cluster's monitors have that key too
	k.loses = k.stored != "" && !ownCeph && (deletes || k.writes)
	return k
}

// guardKey refuses a change that loses a key without permission. With permission, the change keeps a copy.
func (w *world) guardKey(t module.Target, a storageArgs, changes []module.Change) error {
	k := w.keyWork(a)
	if k.reencoded {
		t.Warn(w.From, fmt.Sprintf("encryption_key has the fingerprint of %s but different key data. The cluster keeps its key. "+
			"If your copy of the key has no passphrase, one of the two keys is damaged", k.Path))
	}
	given := a.EncryptionKey.Reveal()
	switch {
	case len(changes) == 0, k.Path == "":
		return nil
	case w.Missing("keys") != "":
		return module.Refusals{{
			Gate: gateOf(a.ID), Saw: w.Missing("keys"), Want: "a readable list of storage keys", Look: "ls -l " + k.Path,
		}}
	case k.writes && a.Type == "pbs" && given != generatedKey && storage.KeyDigest(a.Type, given) == "":
		return module.Refusals{{
			Gate: gateOf(a.ID), Saw: "encryption_key is not a valid key", Want: `JSON text with the field "data"`,
			Fix: "use the content of a key file that was created with: proxmox-backup-client key create --kdf none",
		}}
	case !k.loses:
		return nil
	case !a.AllowKeyLoss:
		return k.Refuse(gateOf(a.ID), k.remedy(a))
	}
	keycopy.Guard(&changes[0], keycopy.ClusterFolder, k.Key)
	return nil
}

func (k keyWork) remedy(a storageArgs) string {
	switch {
	case a.Ensure == "absent":
		return "keep the storage with disable = true. If only its address has changed, set the new address in the task"
	case slices.Contains(a.Remove, k.option):
		return "delete " + k.option + " from the remove list"
	}
	return "set " + attributeOf(k.option) + " to the content of that file, or add a storage with another name"
}

// checkKeyUnchanged refuses to lose a key that the plan did not see.
func (w *world) checkKeyUnchanged(a storageArgs, planned keyWork) error {
	now := w.keyWork(a)
	if why := w.Missing("keys"); why != "" && now.Path != "" {
		return fmt.Errorf("%s: %s", w.From, why)
	}
	if now.loses && now != planned {
		return changedMeanwhile(gateOf(a.ID), now.Name+" has changed since the plan", "ls -l "+now.Path)
	}
	return nil
}
