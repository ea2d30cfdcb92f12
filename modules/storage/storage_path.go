package storage

import (
	"context"
	_ "embed"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/safefile"
	"github.com/pxrun/pxrun/internal/base/shellfile"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/storage"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/members"
)

// inspectStoragePath prints a word and a path if something speaks against a storage in $1. $2 is "share" if Proxmox VE
// mounts something there.
var inspectStoragePath = "# inspect the path of a storage\n" + safefile.Unmounted + shellfile.Fill(storagePathFile)

//go:embed storage_path.sh
var storagePathFile string

// checkPath refuses a storage that would hide files, or write beneath a mount point, now or after the next boot.
func (w *world) checkPath(
	ctx context.Context, t module.Target, a storageArgs, have config.Section, diffs []storage.Difference,
) error {
	activates := have.ID == ""
	for _, d := range diffs {
		activates = activates || slices.Contains([]string{"nodes", "disable", "content", "is_mountpoint"}, d.Option)
	}
	then := config.Section{Type: a.Type, ID: a.ID, Values: fieldsAfter(diffs).Over(have.Values)}
	dir, kind := then.Values["path"], "folder"
	if own := storage.OwnMount(then); own != "" {
		dir, kind = own, "share"
	}
	guard := strings.ToLower(then.Values["is_mountpoint"])
	guarded := !slices.Contains([]string{"", "0", "no", "off", "false"}, guard)
	if !activates || dir == "" || guarded || then.Values["disable"] == "1" || t.Situation().Comparing {
		return nil
	}
	probe := transport.Command{Script: inspectStoragePath, Argv: []string{dir, kind}, Timeout: time.Minute}
	for _, node := range storage.NodesOf(then, w.Nodes) {
		if !slices.Contains(w.Actors, node) {
			continue
		}
		r, err := members.Exec(ctx, t, node, probe)
		if err != nil {
			return err
		}
		problem, at, _ := strings.Cut(strings.TrimSpace(string(r.Stdout)), " ")
		earlier := forecast.Of(t).On(node)
		if written := earlier.WrittenBelow(dir); kind == "share" && len(written) > 0 {
			problem, at = "hides", written[0]
		}
		if bare := earlier.BareAbove(dir + "/"); bare != "" {
			problem, at = "bare", bare
		}
		if late := earlier.LateAbove(dir + "/"); late != "" && kind == "folder" {
			problem, at = "late", late
		}
		mayMount := forecast.Of(t).May(forecast.Storages) || earlier.Awaits(forecast.Mounts|forecast.Opaque) ||
			earlier.Some(func(c forecast.Change) bool { return c.MayMount(at) })
		switch {
		case problem == "", problem == "late" && guard != "":
		case problem == "late" && have.ID != "" && have.Values["is_mountpoint"] == "": // the change makes it no worse
			t.Warn(node, refusePath(problem, at).Saw+": give "+gateOf(a.ID)+" the option is_mountpoint")
		case problem == "bare" && mayMount:
			w.forecast = "an earlier task may mount " + at
		default:
			refusal := refusePath(problem, at)
			refusal.Host, refusal.Gate = node, gateOf(a.ID)
			return refusal
		}
	}
	return nil
}

func refusePath(problem, at string) *module.Refusal {
	switch problem {
	case "hides":
		return &module.Refusal{
			Saw: "the mount would hide " + at, Want: "an empty directory", Fix: "move the files away, or choose another path",
		}
	case "late":
		return module.WithOverride(&module.Refusal{
			Saw:  at + " is encrypted or mounted manually, so after a reboot Proxmox VE would write to the underlying file system",
			Want: "a storage that waits for its mount", Fix: "set the option is_mountpoint to the mount point",
		}, permit.Map("options", "is_mountpoint", at))
	}
	return &module.Refusal{
		Saw: at + " is not mounted, so Proxmox VE would write to the underlying file system", Want: "a mounted file system",
		Look: "findmnt " + at, Fix: "mount the file system first (for a data set: zfs mount -l NAME), or remove this node from the argument \"nodes\"",
	}
}
