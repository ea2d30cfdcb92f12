package node

import (
	"cmp"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/input"
)

func (a kernelArgs) claim(t module.Target) {
	o := module.ClaimOnHost(t, "kernel")
	o.Same = func(field, x, y string) bool {
		first, err := input.Size(x)
		second, _ := input.Size(y) // 0 if it is no size, and Validate refuses that size
		return strings.HasPrefix(field, "zfs_arc_") && err == nil && first == second
	}
	o.Arguments(a, "zfs_arc_max", "zfs_arc_min", "pin", "module_options", "grub_menu")
	values := map[string]string{}
	for _, argument := range a.Remove {
		values["argument "+argument] = ""
	}
	for _, argument := range a.Arguments {
		key, _, _ := strings.Cut(argument, "=")
		values["argument "+key] = strings.TrimSpace(values["argument "+key] + " " + argument)
		values["argument "+argument] = cmp.Or(values["argument "+argument], argument)
	}
	for _, name := range a.Blacklist {
		values["module "+strings.ReplaceAll(name, "-", "_")] = "blacklisted"
	}
	for _, name := range a.Load {
		values["module "+strings.ReplaceAll(name, "-", "_")] = "loaded"
	}
	o.SetAll(values)
}
