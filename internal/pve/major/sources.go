package major

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/textproto"
	"path"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/packages"
	"github.com/pxrun/pxrun/internal/pve/releases"
)

const (
	sourcesDir     = "/etc/apt/sources.list.d/"
	debianKeyring  = "/usr/share/keyrings/debian-archive-keyring.gpg"
	proxmoxKeyring = "/usr/share/keyrings/proxmox-archive-keyring.gpg"
	backupServer   = "proxmox-backup-server"
)

// sharedCeph is the only release of Ceph that is built for both 8 and 9.
var sharedCeph = releases.CephOn(9, false)[0]

// SourceChoices are what the admin says about the sources of 9.
type SourceChoices struct {
	// Channel is one of pve.RepoEnterprise and its siblings; "" keeps the node's.
	Channel string
	// Mirrors maps addresses of 8 to those of 9, for mirrors that keep releases apart.
	Mirrors map[string]string
	// Keep are addresses of entries that stay as they are.
	Keep []string
}

// Sources are the apt sources of a node for 9.
type Sources struct {
	// Files are all files, the unchanged ones too.
	Files pve.SourceFiles
	// Disabled are the entries that are switched off, for people.
	Disabled []string
}

// NewSources derives the sources for 9 from the present ones. Applied to its own result, it changes nothing.
func NewSources(s packages.State, c SourceChoices) (Sources, error) {
	out, own := c.split(s)
	if len(own["debian"]) == 0 {
		return out, errors.New("cannot find an enabled Debian repository; run apt-get update, or add your mirror to the \"mirrors\" argument")
	}
	if len(own["pve"]) == 0 && c.Channel == "" {
		return out, errors.New(`no Proxmox VE repository is enabled; set channel = "no-subscription" or "enterprise"`)
	}
	node, channel := productEntry("pve", own["pve"], c.Channel, "")
	// A fresh node has Ceph's enterprise repository enabled, and it is often forgotten when the other one is changed.
	cephs := slices.DeleteFunc(own["ceph"], func(e sourceEntry) bool { return e.NeedsSubscription() && !s.Subscribed })
	ceph, _ := productEntry("ceph-"+sharedCeph, cephs, c.Channel, channel)
	if base, ok := strings.CutSuffix(strings.TrimRight(node.URIs[0], "/"), "/pve"); ok && len(cephs) == 0 {
		ceph.URIs, ceph.options = []string{base + "/ceph-" + sharedCeph}, node.options
	}
	out.add("debian", debianKeyring, debianEntries(own["debian"])...)
	out.add(node.fileName("proxmox"), proxmoxKeyring, node)
	out.add("ceph", proxmoxKeyring, ceph) // also without Ceph: QEMU links its libraries
	out.add("proxmox-other", proxmoxKeyring, own["proxmox"]...)
	if len(own["pbs"]) > 0 || s.Versions[backupServer] != "" {
		// Backup Server has a subscription of its own, so the node's channel says nothing about it.
		backup, _ := productEntry("pbs", own["pbs"], "", pve.RepoNoSubscription)
		out.add(backup.fileName("pbs"), proxmoxKeyring, backup)
	}
	return out, nil
}

// sourceEntry is an entry of Debian or Proxmox on its way to 9.
type sourceEntry struct {
	pve.Source
	options map[string]string
}

// split takes the enabled entries of Debian and Proxmox out of the files, by family, and disables the others.
func (c SourceChoices) split(s packages.State) (Sources, map[string][]sourceEntry) {
	out, own := Sources{Files: maps.Clone(s.Files)}, map[string][]sourceEntry{}
	all := s.Files.Identify(s.Indexes)
	for _, e := range slices.Backward(all) {
		family := c.familyOf(e, all)
		switch suites := suitesOf9(e.Suites); {
		case slices.ContainsFunc(c.Keep, e.At) && (family == "" || len(suites) == 0):
		case family != "" && len(suites) > 0:
			out.Files.Remove(e)
			if e.Enabled && slices.Contains(e.Types, "deb") {
				options := s.Files.Options(e)
				e.Suites, e.URIs = suites, c.addressesOf9(e)
				own[family] = slices.Insert(own[family], 0, sourceEntry{e, options})
			}
		case e.Enabled:
			out.Files.Disable(e)
			out.Disabled = slices.Insert(out.Disabled, 0, fmt.Sprintf("%s %s (%s)", e.Address(), strings.Join(e.Suites, " "), e.File))
		}
	}
	return out, own
}

// familyOf is debian, pve, ceph, pbs, proxmox for its other products, or "" for a third party.
func (c SourceChoices) familyOf(e pve.Source, all []pve.Source) string {
	has := func(component string) bool { return slices.Contains(e.Components, component) }
	switch {
	case has("pbs-enterprise"), has("pbs-no-subscription"), has("pbs-test"), has("pbstest"):
		return "pbs"
	case e.IsCeph():
		return "ceph"
	case e.Product() != "", !e.Enabled, !has("main"):
		return e.Product()
	case likeDebian(e) > 0 && !outranked(e, all):
		return "debian"
	}
	for from, to := range c.Mirrors {
		if e.At(from) || e.At(to) {
			return "debian"
		}
	}
	return ""
}

// likeDebian ranks how surely an entry is Debian's; 0 is not at all. Without lists, a mirror shows only by its layout and path.
func likeDebian(e pve.Source) int {
	if !e.Enabled || !slices.Contains(e.Types, "deb") || !slices.Contains(e.Components, "main") {
		return 0
	}
	pocket := strings.HasSuffix(e.Suites[0], "-security") || strings.HasSuffix(e.Suites[0], "-updates")
	switch {
	case e.Product() == "debian":
		return 3
	case e.Fetched() || !pocket && !slices.Contains(e.Components, "contrib"):
		return 0
	case strings.HasPrefix(path.Base(e.Address()), "debian"):
		return 2
	}
	return 1
}

// outranked reports whether a surer entry serves all suites of 8 that this one names. Then it is a third party's with Debian's
// layout, or a mirror that the node can do without. Entries of 9 were judged when they were written.
func outranked(e pve.Source, all []pve.Source) bool {
	return !slices.ContainsFunc(e.Suites, func(suite string) bool {
		return strings.HasPrefix(suite, newSuite) || !slices.ContainsFunc(all, func(other pve.Source) bool {
			return likeDebian(other) > likeDebian(e) && slices.Contains(other.Suites, suite)
		})
	})
}

var cephOf8 = lazy.Compile(`(/ceph[-_])(` + strings.Join(releases.CephOn(8, false), "|") + `)`)

// leaveArchives replaces the hosts that serve only releases whose support has ended.
var leaveArchives = strings.NewReplacer(
	"://archive.debian.org/", "://deb.debian.org/",
	"http://archive.proxmox.com/", "http://download.proxmox.com/",
	"https://archive.proxmox.com/", "http://download.proxmox.com/",
)

func (c SourceChoices) addressesOf9(e pve.Source) []string {
	for _, from := range slices.Sorted(maps.Keys(c.Mirrors)) {
		if e.At(from) {
			return []string{c.Mirrors[from]}
		}
	}
	var out []string
	for _, uri := range e.URIs {
		if strings.HasSuffix(pve.CanonicalURI(uri), "://security.debian.org") {
			uri = strings.TrimRight(uri, "/") + "/debian-security"
		}
		out = append(out, cephOf8.ReplaceAllString(leaveArchives.Replace(uri), "${1}"+sharedCeph))
	}
	return out
}

// suitesOf9 leaves out backports, proposed updates and other releases.
func suitesOf9(suites []string) []string {
	var out []string
	for _, suite := range suites {
		release, pocket, _ := strings.Cut(suite, "-")
		if slices.Contains([]string{oldSuite, newSuite, "oldstable", "stable"}, release) && slices.Contains([]string{"", "updates", "security"}, pocket) {
			out = withWords(out, newSuite+suite[len(release):])
		}
	}
	return out
}

// withWords appends the words that the list lacks.
func withWords(list []string, words ...string) []string {
	return lists.AppendNew(slices.Clip(list), words...)
}

// debianEntries merges entries by address. Only Debian's own servers are asked for more than the node had: a mirror may lack it.
func debianEntries(entries []sourceEntry) []sourceEntry {
	security := newSuite + "-security"
	if entries[0].Official() && !slices.ContainsFunc(entries, func(e sourceEntry) bool { return slices.Contains(e.Suites, security) }) {
		entries = append(entries, sourceEntry{Source: pve.Source{URIs: []string{"http://security.debian.org/debian-security"}, Suites: []string{security}}})
	}
	var out []sourceEntry
	for _, e := range entries {
		if e.Official() {
			e.Components = withWords([]string{"main", "contrib", "non-free-firmware"}, e.Components...)
			if slices.Contains(e.Suites, newSuite) {
				e.Suites = withWords(e.Suites, newSuite+"-updates")
			}
		}
		if i := slices.IndexFunc(out, func(o sourceEntry) bool { return o.At(e.URIs[0]) }); i >= 0 {
			out[i].Suites, out[i].Components = withWords(out[i].Suites, e.Suites...), withWords(out[i].Components, e.Components...)
		} else {
			out = append(out, e)
		}
	}
	return out
}

// productEntry is the one entry of a Proxmox product, and its channel. Of several enabled channels, the node has been following the
// one that gets packages first.
func productEntry(product string, entries []sourceEntry, chosen, fallback string) (sourceEntry, string) {
	var e sourceEntry
	channel := cmp.Or(fallback, pve.RepoNoSubscription)
	for _, name := range []string{pve.RepoEnterprise, pve.RepoNoSubscription, pve.RepoTest, chosen} {
		for _, candidate := range slices.Backward(entries) {
			if name != "" && slices.ContainsFunc(candidate.Components, func(c string) bool { return strings.HasSuffix(c, name) }) {
				e, channel = candidate, name
			}
		}
	}
	wanted := cmp.Or(chosen, channel)
	if e.URIs == nil || e.Official() && wanted != channel {
		e.URIs = []string{pve.RepoWish{Product: product, Kind: wanted}.URI()}
	}
	e.Suites, e.Components = []string{newSuite}, []string{product + "-" + wanted}
	if strings.HasPrefix(product, "ceph") {
		e.Components = []string{wanted}
	}
	return e, wanted
}

// fileName puts an enterprise entry in the file that the packages of 9 bring, so that it is not there twice afterwards.
func (e sourceEntry) fileName(otherwise string) string {
	if e.Official() && strings.HasSuffix(e.Components[0], pve.RepoEnterprise) {
		return e.Components[0]
	}
	return otherwise
}

// add writes entries to the top of a file.
func (s Sources) add(name, keyring string, entries ...sourceEntry) {
	path := sourcesDir + name + ".sources"
	for _, e := range slices.Backward(entries) {
		s.Files[path] = strings.TrimSpace(e.stanza(keyring)+"\n"+strings.TrimSpace(s.Files[path])) + "\n"
	}
}

func (e sourceEntry) stanza(keyring string) string {
	options := map[string]string{}
	maps.Copy(options, e.options)
	if key := options["signed-by"]; e.Official() || strings.Contains(key, oldSuite) || key == "" && options["trusted"] == "" {
		options["signed-by"] = keyring
	}
	var b strings.Builder
	fmt.Fprintf(&b, "Types: deb\nURIs: %s\nSuites: %s\nComponents: %s\n", strings.Join(e.URIs, " "), strings.Join(e.Suites, " "), strings.Join(e.Components, " "))
	for _, name := range slices.Sorted(maps.Keys(options)) {
		fmt.Fprintf(&b, "%s: %s\n", textproto.CanonicalMIMEHeaderKey(name), options[name])
	}
	return b.String()
}

// StrayEnterpriseFixes returns the files that change when the enterprise repositories are disabled that the packages of 9 have
// brought to a node that gets the product elsewhere.
func StrayEnterpriseFixes(files pve.SourceFiles) pve.SourceFiles {
	out, all := maps.Clone(files), files.Sources()
	familyOf := func(e pve.Source) string { return SourceChoices{}.familyOf(e, all) }
	for _, e := range slices.Backward(all) {
		elsewhere := func(o pve.Source) bool { return o.Enabled && o.File != e.File && familyOf(o) == familyOf(e) }
		if e.NeedsSubscription() && e.File == sourcesDir+familyOf(e)+"-enterprise.sources" && slices.ContainsFunc(all, elsewhere) {
			out.Disable(e)
		}
	}
	maps.DeleteFunc(out, func(path, text string) bool { return files[path] == text })
	return out
}

// DescribeSources lists the enabled entries, one a line, without logins.
func DescribeSources(files pve.SourceFiles) string {
	var b strings.Builder
	for _, e := range files.Sources() {
		if e.Enabled {
			fmt.Fprintln(&b, strings.Join(slices.Concat([]string{e.Address()}, e.Suites, e.Components), " "))
		}
	}
	return b.String()
}
