package pkgarchive

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/pve/packages"
)

// Without the module no pool is imported, and zpool fails.
var zfsReads = []frame.Read{
	{Name: "zfs_pools", Seconds: 30, Command: `sh -c 'command -v zpool >/dev/null || exit 0
zpool get -H -o name,property,value all || [ ! -d /sys/module/zfs ]'`},
	{Name: "zfs_module", Seconds: 10, Command: "ls /sys/module/zfs/features.pool"},
	{Name: "zfs_tools", Seconds: 10, Command: "zpool upgrade -v"},
}

// zfs has the features that the running module and the installed programs know, and a pool for each that is in use.
// One that is only enabled counts as in use: any write may activate it.
type zfs struct {
	module, tools []string
	used          map[string]string
	unread        string
}

func parseZFS(answers frame.Answers) zfs {
	z := zfs{used: map[string]string{}}
	pools := answers.Get("zfs_pools")
	if pools.RC != 0 {
		z.unread = packages.Complaint(pools.Text)
	}
	for line := range strings.Lines(string(pools.Text)) {
		f := strings.Split(strings.TrimSpace(line), "\t")
		if len(f) != 3 || f[2] == "disabled" {
			continue
		}
		if feature, ok := strings.CutPrefix(f[1], "feature@"); ok {
			z.used[feature] = f[0]
		}
	}
	z.module = slices.Sorted(maps.Keys(z.used))
	z.tools = slices.Clone(z.module)
	for guid := range strings.FieldsSeq(string(answers.Text("zfs_module"))) {
		z.module = lists.AppendNew(z.module, guid[strings.LastIndexByte(guid, ':')+1:])
	}
	for line := range strings.Lines(string(answers.Text("zfs_tools"))) {
		name := strings.TrimRight(strings.Replace(line, "(read-only compatible)", "", 1), " \n")
		if name != "" && !strings.ContainsAny(name, " -") {
			z.tools = lists.AppendNew(z.tools, name)
		}
	}
	return z
}

// against is why an older ZFS, which knew some features, must not return; "" if it may.
func (z zfs) against(older string, known []string) string {
	for _, feature := range slices.Sorted(maps.Keys(z.used)) {
		if !slices.Contains(known, feature) {
			return fmt.Sprintf("ZFS pool %s has the feature %s, which %s does not support", z.used[feature], feature, older)
		}
	}
	return ""
}
