package storage

import (
	"cmp"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/pve/config"
)

// Difference is one option that is not as wanted. Want "" stands for an option that should not be there.
type Difference struct {
	Option     string
	Have, Want string
	// Fixed cannot be changed once the storage is there.
	Fixed bool
}

// storageFlags are the boolean options of storages, with the value that they have when they are not set.
var storageFlags = map[string]string{
	"disable": "0", "shared": "0", "sparse": "0", "krbd": "0", "fuse": "0", "saferemove": "0", "tagged_only": "0",
	"snapshot-as-volume-chain": "0", "managed-multipath": "0", "mkdir": "1", "create-base-path": "1", "create-subdirs": "1",
}

// Compare says in which of the wanted options a storage differs. What is not wanted stays as it is, but for the options
// named in remove. Options that were left to Proxmox at creation count as what Proxmox takes then.
func Compare(have config.Section, want map[string]string, remove []string) []Difference {
	out := differences(have, want, remove, sameOption)
	for i := range out {
		out[i].Fixed = slices.Contains(kinds[have.Type].Fixed, out[i].Option)
	}
	return out
}

type sameFunc func(have config.Section, option, want string) bool

func differences(have config.Section, want map[string]string, remove []string, same sameFunc) (out []Difference) {
	for _, option := range slices.Sorted(maps.Keys(want)) {
		if !same(have, option, want[option]) {
			out = append(out, Difference{Option: option, Have: have.Value(option), Want: want[option]})
		}
	}
	for _, option := range slices.Sorted(slices.Values(remove)) {
		if _, there := have.Values[option]; there {
			out = append(out, Difference{Option: option, Have: have.Value(option)})
		}
	}
	return out
}

func sameOption(have config.Section, option, want string) bool {
	value, given := have.Values[option]
	switch {
	case option == "content":
		return slices.Equal(Content(have), config.SplitList(want))
	case !given && option == "path" && have.Type != "dir":
		return path.Clean(want) == "/mnt/pve/"+have.ID
	case !given && option == "pool" && have.Type == "rbd":
		return want == "rbd"
	case option == "path":
		return given && path.Clean(value) == path.Clean(want)
	}
	return sameValue(have, option, want, storageFlags)
}

// sameValue compares an option of a storage or a backup job as Proxmox reads it (libpve-storage-perl 9.1.7 and
// libpve-guest-common-perl 6, VZDump/Common.pm).
func sameValue(have config.Section, option, want string, flags map[string]string) bool {
	value := have.Value(option)
	if unset, isFlag := flags[option]; isFlag {
		value = cmp.Or(value, unset)
		return config.Flag(value) == config.Flag(want) || want == "" && config.Flag(value) == "0"
	}
	switch option {
	case "nodes", "monhost", "portals", "vmid", "exclude", "mailto":
		return slices.Equal(have.List(option), config.SplitList(want))
	case "prune-backups":
		return config.SameProperties(retention(value), retention(want), "")
	case "fleecing":
		return config.SameProperties(value, want, "enabled")
	case "bwlimit", "content-dirs", "performance":
		return config.SameProperties(value, want, "")
	case "port", "max-protected-backups", "saferemove-stepsize", "ionice", "lockwait", "stopwait", "pigz", "zstd":
		return config.Number(value) == config.Number(want)
	case "fingerprint":
		return strings.EqualFold(value, want)
	}
	return config.SameValue(value, want)
}

// retention drops the rules of prune-backups that are 0. If none is left, Proxmox keeps all backups.
func retention(text string) string {
	rules := config.ParseProperties(text, "")
	maps.DeleteFunc(rules, func(_, count string) bool { return config.Number(config.Flag(count)) == "0" })
	if len(rules) == 0 && text != "" {
		return "keep-all=1"
	}
	return config.FormatProperties(rules)
}
