package storage

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/wait"
	"github.com/pxrun/pxrun/internal/plan/finding"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/storage"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/members"
)

// mountSettings are the options that Proxmox VE uses only when it mounts a share. It never mounts one again.
var mountSettings = map[string][]string{
	"nfs":    {"options"},
	"cifs":   {"options", "smbversion", "username", "domain", "password"},
	"cephfs": {"options", "fuse", "fs-name", "monhost", "username", "keyring"},
}

var listMounts = transport.Command{Argv: []string{"cat", "/proc/mounts"}, Timeout: 10 * time.Second}

func (a *storageArgs) declaresMountOptions() bool {
	wanted := a.wanted()
	return wanted["options"] != "" || wanted["smbversion"] != "" || slices.Contains(a.Remove, "options")
}

func remountAdvice(s config.Section) string {
	return fmt.Sprintf("reboot the node, or run umount %s while nothing uses the storage. Proxmox VE then mounts the storage again",
		storage.OwnMount(s))
}

// remountNotice says which of some changes wait for the next mount; "" if none does.
func remountNotice(s config.Section, diffs []storage.Difference, secrets []string) string {
	var pending []string
	for _, option := range mountSettings[s.Type] {
		differs := slices.ContainsFunc(diffs, func(d storage.Difference) bool { return d.Option == option })
		if differs || slices.Contains(secrets, option) {
			pending = append(pending, attributeOf(option))
		}
	}
	if len(pending) == 0 {
		return ""
	}
	return fmt.Sprintf("the change of %s is pending on each node that has storage %s mounted: %s",
		strings.Join(pending, ", "), s.ID, remountAdvice(s))
}

// reportOldMounts makes a finding of each node whose mount lacks options of the storage.
func (w *world) reportOldMounts(ctx context.Context, t module.Target, s config.Section) {
	nodes := lists.Filter(storage.NodesOf(s, w.Nodes), w.View.Online)
	const atOnce = 64
	tables := wait.All(nodes, atOnce, func(node string) string {
		r, err := members.Exec(ctx, t, node, listMounts)
		if err != nil {
			t.Warn(node, fmt.Sprintf("the mount options of storage %s could not be checked: %v", s.ID, err))
		}
		return string(r.Stdout)
	})
	for i, table := range tables {
		if missing := missingOptions(s, table); len(missing) > 0 {
			t.Output().Found(finding.Finding{
				Subject: "storage " + s.ID, Host: nodes[i], State: finding.Pending, Fix: remountAdvice(s),
				Text: fmt.Sprintf("storage %s is still mounted without %s", s.ID, strings.Join(missing, ",")),
			})
		}
	}
}

// missingOptions lists the options of a storage that its line in /proc/mounts contradicts.
func missingOptions(s config.Section, table string) (missing []string) {
	var have map[string]string
	for line := range strings.Lines(table) {
		if f := strings.Fields(line); len(f) > 3 && f[1] == storage.OwnMount(s) && f[2] != "autofs" {
			have = comparableOptions(f[3])
		}
	}
	if have == nil || s.Is("fuse") {
		return nil
	}
	defaults := map[string]string{"nfs": "hard", "cifs": "soft,vers=" + cmp.Or(s.Values["smbversion"], "default")}
	want := comparableOptions("rw," + defaults[s.Type] + "," + s.Values["options"])
	for _, setting := range slices.Sorted(maps.Keys(want)) {
		if !satisfies(have[setting], want[setting]) {
			missing = append(missing, want[setting])
		}
	}
	return missing
}

// comparableOptions keeps the options that the kernel lists reliably, by the setting that they decide. The last one wins.
func comparableOptions(list string) map[string]string {
	spelling := strings.NewReplacer("nfsvers=", "vers=", "vers=3.11", "vers=3.1.1", "vers=3.02", "vers=3.0.2", " ", "")
	settings := map[string]string{}
	for option := range strings.SplitSeq(spelling.Replace(list), ",") {
		switch name, _, _ := strings.Cut(option, "="); name {
		case "ro", "rw":
			settings["access"] = option
		case "hard", "soft", "softerr":
			settings["retries"] = option
		case "vers", "proto", "timeo", "retrans", "nconnect", "rsize", "wsize", "cache",
			"noatime", "nodiratime", "nosuid", "nodev", "noexec", "sync", "noac", "nobrl":
			settings[name] = option
		}
	}
	return settings
}

// satisfies reports whether a listed option can be the result of a requested one.
func satisfies(listed, requested string) bool {
	name, want, _ := strings.Cut(requested, "=")
	_, have, _ := strings.Cut(listed, "=")
	switch name {
	case "vers": // a major version leaves the minor one to the server
		return want == "default" || strings.HasPrefix(have+".", want+".")
	case "proto":
		return strings.TrimSuffix(have, "6") == strings.TrimSuffix(want, "6")
	case "nconnect":
		return cmp.Or(have, "1") == want
	case "rsize", "wsize": // the server may lower them
		limit, _ := strconv.Atoi(want) // what is not a number is not compared
		size, _ := strconv.Atoi(have)
		const smallest = 4096
		return limit < smallest || size <= limit
	}
	return listed == requested
}
