package siteimport

import (
	"context"
	"fmt"
	"maps"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/existing"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// otherFiles say what the files of /etc/pve hold that have no task. The first pattern that matches counts. "" stands
// for a file that this package imports, or that Proxmox VE keeps for itself. Kinds name theirs in their traits.
var otherFiles = []struct{ patterns, holds string }{
	{"priv/realm/*", "bind passwords of realms"},
	{"priv/tfa.cfg", "second factors"},
	{"priv/shadow.cfg priv/token.cfg", "passwords and the secrets of API tokens"},
	{"priv/wg-keys.cfg", "private keys of WireGuard fabrics"},
	{"sdn/*", "SDN"},
	{"multipath.cfg multipath-overrides.conf", "Proxmox VE's multipath settings"},
	{"virtual-guest/used-guest-ids", ""},
	{"virtual-guest/*", "custom CPU models"},
	{"ha/fence.cfg", "fence devices"},
	{"priv/acme/*", "keys of ACME accounts, data of ACME plugins, and unused ACME accounts and plugins"},
	{"nodes/*/pveproxy-ssl.key", "keys of certificates"},
	{"corosync.conf* datacenter.cfg storage.cfg jobs.cfg replication.cfg user.cfg vzdump.cron ceph.conf ceph/* ha/*", ""},
	{"authkey.* cluster-id pve-root-ca.pem pve-www.key priv/* priv/*/* nodes/*/* local/* lxc/* qemu-server/* openvz/*", ""},
}

// sectionKeys are the keys that are imported from each section config; nil stands for all.
var sectionKeys = map[string][]string{
	"storage.cfg":      nil,
	"jobs.cfg":         nil,
	"replication.cfg":  {"target", "schedule", "rate", "comment", "disable", "source", "remove_job"},
	"ha/resources.cfg": {"state", "max_restart", "max_relocate", "failback", "auto-rebalance", "group", "comment"},
	"ha/groups.cfg":    {"nodes", "restricted", "nofailback", "comment"},
	"ha/rules.cfg":     {"resources", "nodes", "strict", "affinity", "disable", "comment"},
}

// lineFiles are files of lines, each with the pattern of the lines that are imported, or that every node has. NODE is its name.
var lineFiles = []struct{ path, known string }{
	{string(pve.UsersFile), `(token|group|pool|role|acl):|user(:[^:]*){1,7}:*$`},
	{string(pve.DatacenterFile), `[\w-]+\s*:`},
	{"/etc/resolv.conf", `;|(nameserver|search|domain)\s`},
	{"/etc/hosts", `127\.|::1\s|f[ef]0\d::|.*\sNODE\b`},
	{"/etc/vzdump.conf", `$`},
	{"/etc/fstab", `\S+\s+(/|/boot|/boot/efi|/proc|none|swap)\s`},
	{"/etc/crypttab", `$`},
	{"/etc/exports", `$`},
	{"/etc/multipath.conf", `$`},
	{"/etc/multipath/wwids", `$`},
}

// taskFor says what to write for the lines of a file.
var taskFor = map[string]string{
	"/etc/fstab":           " (see the module mount)",
	"/etc/multipath/wwids": " (see the module multipath)",
}

// nodeFiles are whole files of a node that no task stands for.
const nodeFiles = "/etc/systemd/system/*.mount /etc/systemd/system/*.automount /etc/multipath/conf.d/*.conf"

// otherLines notes the lines of lineFiles that nothing stands for. It gives their numbers, since a line may hold a secret.
func otherLines(ctx context.Context, n existing.Node, first bool) (notes []string) {
	reads := []frame.Read{{Name: fileList, Seconds: 10, Command: frame.Grep("-l .", nodeFiles)}}
	for _, f := range lineFiles {
		if shared := strings.HasPrefix(f.path, "/etc/pve/"); first || !shared {
			reads = append(reads, frame.Read{Name: f.path, Seconds: 10, Command: "cat " + f.path, Pmxcfs: shared})
		}
	}
	answers, err := frame.Ask(ctx, n.Conn, frame.Command(30*time.Second, reads...))
	if err != nil {
		return []string{fmt.Sprintf("reading the files of %s failed, so this list of omitted settings may be incomplete: %v", n.Name, err)}
	}
	for _, f := range lineFiles {
		known := regexp.MustCompile(`^(#|$|` + strings.ReplaceAll(f.known, "NODE", regexp.QuoteMeta(n.Name)) + `)`)
		var numbers []string
		for i, line := range strings.Split(string(answers.Text(f.path)), "\n") {
			if !known.MatchString(strings.TrimSpace(line)) {
				numbers = append(numbers, strconv.Itoa(i+1))
			}
		}
		if numbers != nil {
			note := fmt.Sprintf("not imported from %s on %s: line %s", f.path, n.Name, some(numbers))
			notes = append(notes, note+taskFor[f.path])
		}
	}
	for file := range strings.Lines(string(answers.Text(fileList))) {
		notes = append(notes, fmt.Sprintf("not imported: %s on %s", strings.TrimSpace(file), n.Name))
	}
	return notes
}

// some lists the first few names.
func some(names []string) string {
	const few = 5
	if len(names) > few {
		names = append(names[:few:few], fmt.Sprintf("%d more", len(names)-few))
	}
	return strings.Join(names, ", ")
}

// fileList is the read that names the files with content.
const fileList = "files"

// readRest reads what is needed to name the configuration that an import leaves out.
func readRest(ctx context.Context, conn transport.Conn) (frame.Answers, error) {
	const list = `sh -c 'grep -lE "^[^#]" /etc/pve/* /etc/pve/*/* /etc/pve/nodes/*/* /etc/pve/priv/*/* 2>/dev/null; :'`
	reads := []frame.Read{{Name: fileList, Seconds: frame.GuestSeconds, Command: list, Pmxcfs: true}}
	for _, name := range append(slices.Sorted(maps.Keys(sectionKeys)), "vzdump.cron", statusFile) {
		reads = append(reads, frame.Read{Name: name, Seconds: 10, Command: "cat /etc/pve/" + name, Pmxcfs: true})
	}
	const limit = (30 + frame.GuestSeconds) * time.Second
	return frame.Ask(ctx, conn, frame.Command(limit, reads...))
}

// rest notes the configuration that no task stands for.
func (w *writer) rest() {
	text := map[string][]byte{}
	for _, name := range slices.Sorted(maps.Keys(maps.Collect(w.Rest.All()))) {
		var why string
		if text[name], why = w.Rest.Get(name).Found(); why != "" {
			w.note("reading %s in /etc/pve failed, so this list of omitted settings may be incomplete: %s", name, why)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(sectionKeys)) {
		w.restOfSections(name, text[name])
	}
	w.note("not imported: the settings of root@pam")
	for line := range strings.Lines(string(text["vzdump.cron"])) {
		if strings.Contains(line, " vzdump ") && !strings.HasPrefix(line, "# ") {
			w.note("not imported: the backup jobs in /etc/pve/vzdump.cron")
		}
	}
	w.restOfFiles(string(text[fileList]))
	w.noteStrandedGuests()
	asked := slices.ContainsFunc(w.Objects, func(l existing.Listing) bool { return makesGuests(l.Module) })
	if n := len(w.Storage.Guests); n > 0 && !asked {
		w.note("not imported: guests (%d); use --guests to import them", n)
	} else if n > 0 {
		w.note("not imported: the guests' data and UUIDs, and the storages of their cloud-init drives")
	}
	if w.Ceph != nil {
		w.note("not imported: Ceph's users and additional options, and CRUSH rules that no pool uses")
	}
	w.note("not imported: other node settings, such as packages and files, and tuning in corosync.conf")
}

func (w *writer) restOfSections(file string, text []byte) {
	sections, ignored := config.ParseSections(text)
	for _, why := range ignored {
		why, _, _ = strings.Cut(why, ": ") // the line itself may be a password
		w.note("not imported from /etc/pve/%s: %s", file, why)
	}
	for _, s := range sections {
		if file == "jobs.cfg" && s.Type != "vzdump" {
			w.note("job %s is of type %s, which pxrun does not support", s.ID, s.Type)
		}
		for _, key := range sorted(s, sectionKeys[file]...) {
			if sectionKeys[file] != nil {
				w.note("not imported from /etc/pve/%s: %s of %s:%s", file, key, s.Type, s.ID)
			}
		}
	}
}

func (w *writer) restOfFiles(list string) {
	files := map[string][]string{}
	for line := range strings.Lines(list) {
		if name, ok := strings.CutPrefix(strings.TrimSpace(line), "/etc/pve/"); ok && w.holds(name) != "" {
			files[w.holds(name)] = append(files[w.holds(name)], name)
		}
	}
	for _, what := range slices.Sorted(maps.Keys(files)) {
		w.note("not imported: %s (in /etc/pve: %s)", what, some(lists.SortedSet(files[what])))
	}
}

func (f *Found) holds(file string) string {
	matches := func(pattern string) bool {
		ok, _ := path.Match(pattern, file) // the patterns are valid
		return ok
	}
	for _, declared := range f.traits {
		if slices.ContainsFunc(declared.Import.Files, matches) {
			return ""
		}
	}
	for _, kind := range otherFiles {
		if slices.ContainsFunc(strings.Fields(kind.patterns), matches) {
			return kind.holds
		}
	}
	return "other files"
}
