package storage

import (
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/storage"
)

const volumeChain = "snapshot-as-volume-chain"

// versionedOptions came or went between libpve-storage-perl 8.3.8 and 9.1.7. pvesm judges all others.
var versionedOptions = map[string]struct {
	version   string
	successor string // of an option that this version dropped
}{
	volumeChain:           {version: "9.0.5"},
	"saferemove-stepsize": {version: "9.0.14"},
	"maxfiles":            {version: "9.0.9", successor: "prune_backups"},
}

// checkVersions refuses to set options that pvesm on the acting node does not know.
func (w *world) checkVersions(id, actor string, diffs []storage.Difference) module.Refusals {
	i := slices.IndexFunc(w.States, func(s pve.NodeState) bool { return s.Host == actor })
	if i < 0 {
		return nil
	}
	var out module.Refusals
	installed := w.States[i].Packages
	for _, d := range diffs {
		o, listed := versionedOptions[d.Option]
		f := pve.Feature{Package: "libpve-storage-perl", Since: o.version}
		want, fix := f.Want(), "omit the option until the node is upgraded"
		known := f.In(installed)
		if o.successor != "" {
			known, want, fix = !known, "an option that this version supports", "use "+o.successor
		}
		if listed && !known && d.Want != "" && installed[f.Package] != "" {
			out = append(out, &module.Refusal{
				Host: actor, Gate: gateOf(id), Saw: fmt.Sprintf("%s has no option %s", f.Saw(installed), d.Option), Want: want, Look: f.Look(), Fix: fix,
			})
		}
	}
	return out
}

// checkAllNodes refuses a new type of storage or content that a node does not know.
func (w *world) checkAllNodes(a storageArgs, have config.Section) (out module.Refusals) {
	for _, content := range config.SplitList(a.wanted()["content"]) {
		if storage.Generic(content) != content && !slices.Contains(storage.Content(have), content) {
			out = w.Lacking(gateOf(a.ID), "the content type "+content, storage.VolumeTypes, fmt.Sprintf("use %q until all nodes are upgraded", storage.Generic(content)))
			break
		}
	}
	if a.Type == "nvmeof" && !slices.ContainsFunc(w.Storages, func(s config.Section) bool { return s.Type == a.Type }) {
		return w.Lacking(gateOf(a.ID), "the storage type nvmeof", storage.NVMeOF, "upgrade all nodes first")
	}
	return out
}

// From this version on, pvesm accepts only one spelling of a block size. Earlier ones store any text.
var (
	strictBlockSize = pve.Feature{Package: "libpve-storage-perl", Since: "9.1.4"}
	plainBlockSize  = lazy.Compile(`^[1-9]\d*[kKmM]?$`)
)

// checkBlockSize refuses a new block size that pvesm rejects, or with which ZFS creates no disk.
func (w *world) checkBlockSize(a storageArgs, actor string, diffs []storage.Difference) *module.Refusal {
	i := slices.IndexFunc(diffs, func(d storage.Difference) bool { return d.Option == "blocksize" && d.Want != "" })
	if i < 0 || a.Type != "zfspool" {
		return nil
	}
	const smallest, largest = 512, 16 << 20
	text := diffs[i].Want
	size := zfsBytes(text)
	usable := size >= smallest && size <= largest && size&(size-1) == 0
	strict := slices.ContainsFunc(w.States, func(s pve.NodeState) bool { return s.Host == actor && strictBlockSize.In(s.Packages) })
	if usable && (!strict || plainBlockSize.MatchString(text)) {
		return nil
	}
	return &module.Refusal{
		Gate: gateOf(a.ID), Saw: fmt.Sprintf("blocksize is %q", text),
		Want: `a power of two from 512 to 16m, written like "16k"`, Fix: "correct the blocksize option",
	}
}

// checkChains refuses to turn volume chains off under qcow2 volumes on LVM. libpve-storage-perl 9.1.7 refuses that too
// (LVMPlugin.pm, on_update_hook_full); 9.0.13 does not.
func (w *world) checkChains(have config.Section, diffs []storage.Difference) module.Refusals {
	if have.Type != "lvm" || !have.Is(volumeChain) || !slices.ContainsFunc(diffs, func(d storage.Difference) bool { return d.Option == volumeChain }) {
		return nil
	}
	for _, drive := range w.Drives {
		if drive.Storage() == have.ID && strings.HasSuffix(drive.Volume, ".qcow2") {
			return module.Refusals{{
				Gate: gateOf(have.ID), Saw: fmt.Sprintf("%s needs %s", drive, volumeChain), Want: "no qcow2 volume on the storage",
				Look: "pvesm list " + have.ID, Fix: "move those disks to another storage first",
			}}
		}
	}
	return nil
}
