package disk

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// DegradeArray fails a disk of a software mirror, or brings it back. The array exists from the first call on, and only
// /proc/mdstat shows it.
func (d *Disks) DegradeArray(name string, degraded bool) error {
	if !strings.HasPrefix(name, "md") || name == "md" || strings.ContainsAny(name, " /") {
		return fmt.Errorf("invalid array %q: use a name like md0", name)
	}
	d.m.ProcFile("/mdstat", d.mdstat)
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.arrays == nil {
		d.arrays = map[string]bool{}
	}
	d.arrays[name] = degraded
	return nil
}

func (d *Disks) mdstat() []byte {
	d.mu.Lock()
	defer d.mu.Unlock()
	text := []byte("Personalities : [raid1] \n")
	for i, name := range slices.Sorted(maps.Keys(d.arrays)) {
		mark, disks := "", "[2/2] [UU]"
		if d.arrays[name] {
			mark, disks = "(F)", "[2/1] [U_]"
		}
		text = fmt.Appendf(text, "%s : active raid1 sdz%d[1]%s sdy%[2]d[0]\n", name, i+1, mark)
		text = fmt.Appendf(text, "      976630464 blocks super 1.2 %s\n      \n", disks)
	}
	return append(text, "unused devices: <none>\n"...)
}
