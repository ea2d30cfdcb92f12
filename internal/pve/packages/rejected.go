package packages

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve"
)

// The record of rejected versions has a copy on each node, which a rollback can write while pmxcfs is down, and a shared
// one for the nodes that were away. RejectedPins tells apt of it.
const (
	RejectedFile   = "/var/lib/pxrun/rejected"
	RejectedShared = "/etc/pve/priv/pxrun-rejected"
	RejectedPins   = "/etc/apt/preferences.d/00-pxrun-rejected"
)

// mostRejections keeps the record well below the size of a file in pmxcfs. The oldest ones go first.
const mostRejections = 2000

// Rejection is a version that was taken back. All packages of a kernel count as the meta package of its series.
type Rejection struct {
	Package string `json:"package"`
	Version string `json:"version"`
	// Good is the version from before. Those in between are rejected too: any of them may have brought the fault.
	// Between lists them, since apt's pins know no ranges.
	Good    string   `json:"good,omitempty"`
	Between []string `json:"between,omitempty"`
	// Run took it back, on Cluster if that is another one.
	Run     string `json:"run,omitempty"`
	Cluster string `json:"cluster,omitempty"`
	// An Allowed entry stays, so that an old copy does not bring the rejection back. The higher Serial counts.
	Allowed bool `json:"allowed,omitempty"`
	Serial  int  `json:"serial"`
}

// String is also the word that allows it.
func (r Rejection) String() string { return r.Package + "=" + r.Version }

// Covers reports whether a version of the package is meant.
func (r Rejection) Covers(version string) bool {
	return version != "" && AtLeast(r.Version, version) && !AtLeast(r.Good, version)
}

// Rejections are a record, in the order of packages and versions.
type Rejections []Rejection

var (
	kernelPart  = lazy.Compile(`^(?:proxmox|pve)-(?:kernel|headers)-([0-9]+\.[0-9]+)(?:\.|$)`)
	kernelImage = lazy.Compile(`^(?:(?:proxmox|pve)-kernel|linux-image)-([0-9]+\.[0-9]+\.[0-9].*?)(?:-signed|-unsigned)?$`)
	kernelTail  = lazy.Compile(`[-~]bpo.*$|-pve$`)
	plainWords  = lazy.Compile(`^[0-9A-Za-z.+~:_-]+$`)
)

// KernelOf is the kernel whose image is in a package, as uname names it.
func KernelOf(name string) (kernel string, ok bool) {
	m := kernelImage.FindStringSubmatch(name)
	if m == nil {
		return "", false
	}
	return m[1], true
}

// Reject is the rejection of the versions of a package after good, up to bad.
func Reject(name, good, bad string) Rejection {
	m := kernelPart.FindStringSubmatch(name)
	if m == nil {
		return Rejection{Package: name, Good: good, Version: bad}
	}
	return Rejection{
		Package: "proxmox-kernel-" + m[1],
		Good:    kernelTail.ReplaceAllString(good, ""),
		Version: kernelTail.ReplaceAllString(bad, ""),
	}
}

// RejectKernel is Reject for kernels as uname names them. It keeps to the series of the bad one.
func RejectKernel(good, bad string) Rejection { return Reject("proxmox-kernel-"+bad, good, bad) }

// IsKernel reports whether the rejection is of a kernel.
func (r Rejection) IsKernel() bool { return kernelPart.MatchString(r.Package) }

// ParseRejections reads a copy of the record: one entry on each line.
func ParseRejections(text []byte) (Rejections, error) {
	var all Rejections
	for line := range strings.Lines(strings.TrimSpace(string(text))) {
		var r Rejection
		if err := json.Unmarshal([]byte(line), &r); err != nil {
			return nil, err
		}
		for _, word := range append([]string{r.Package, r.Version}, r.Between...) {
			if !plainWords.MatchString(word) {
				return nil, fmt.Errorf("invalid package or version %q", word)
			}
		}
		all = append(all, r)
	}
	return all.Merge(nil), nil
}

// Text is what ParseRejections reads.
func (rs Rejections) Text() string {
	var b strings.Builder
	for _, r := range rs {
		_ = json.NewEncoder(&b).Encode(r) // it has only strings and numbers
	}
	return b.String()
}

// Merge unites two copies. The result does not depend on their order.
func (rs Rejections) Merge(other Rejections) Rejections {
	all := slices.Concat(rs, other)
	byVersion := func(a, b Rejection) int {
		return cmp.Or(strings.Compare(a.Package, b.Package), pve.CompareVersions(a.Version, b.Version))
	}
	slices.SortFunc(all, func(a, b Rejection) int {
		if order := cmp.Or(byVersion(a, b), b.Serial-a.Serial); order != 0 {
			return order
		}
		return cmp.Or(len(b.Between)-len(a.Between), strings.Compare(Rejections{b}.Text(), Rejections{a}.Text()))
	})
	all = slices.CompactFunc(all, func(a, b Rejection) bool { return byVersion(a, b) == 0 })
	if len(all) > mostRejections {
		slices.SortStableFunc(all, func(a, b Rejection) int { return b.Serial - a.Serial })
		all = all[:mostRejections]
		slices.SortFunc(all, byVersion)
	}
	return all
}

// put returns the record with entries that replace those of the same versions.
func (rs Rejections) put(entries Rejections) Rejections {
	serial := 0
	for _, r := range rs {
		serial = max(serial, r.Serial)
	}
	return rs.Merge(lists.Map(entries, func(r Rejection) Rejection {
		r.Serial = serial + 1
		return r
	}))
}

func (rs Rejections) entry(of Rejection) (Rejection, bool) {
	return lists.Find(rs, func(r Rejection) bool { return r.Package == of.Package && r.Version == of.Version })
}

// With adds the cluster's own rejections. A version to which any node goes back counts as good.
func (rs Rejections) With(more Rejections) Rejections {
	return rs.put(lists.Filter(more, func(r Rejection) bool {
		old, known := rs.entry(r)
		return !known || old.Allowed || old.Cluster != "" || pve.CompareVersions(r.Good, old.Good) > 0
	}))
}

// Inherit follows the record of a cluster that gets its updates earlier. What was allowed here stays so, until another
// run takes it back.
func (rs Rejections) Inherit(cluster string, theirs Rejections) Rejections {
	var news Rejections
	for _, r := range theirs {
		r.Cluster = cmp.Or(r.Cluster, cluster)
		old, known := rs.entry(r)
		sameRollback := known && old.Cluster == r.Cluster && old.Run == r.Run
		lifted := sameRollback && r.Allowed && !old.Allowed
		again := old.Allowed && old.Cluster == r.Cluster && !sameRollback
		if lifted || (!r.Allowed && (!known || again)) {
			news = append(news, r)
		}
	}
	return rs.put(news)
}

// Named are the rejections that some words mean: all, kernel, one kernel, a run, a package, or a package=version.
func (rs Rejections) Named(words []string) Rejections {
	return lists.Filter(rs, func(r Rejection) bool {
		return !r.Allowed && slices.ContainsFunc(words, func(word string) bool {
			name, version, _ := strings.Cut(word, "=")
			if kernel, ok := KernelOf(name); ok && r.IsKernel() {
				version = kernel
			}
			meant := Reject(name, "", cmp.Or(version, r.Version))
			if kernel := RejectKernel("", word); kernel.IsKernel() {
				meant = kernel
			}
			ofRun := word != "" && word == r.Run
			return word == "all" || ofRun || (word == "kernel" && r.IsKernel()) || meant.String() == r.String()
		})
	})
}

// Allow lifts the rejections that the words name.
func (rs Rejections) Allow(words []string) Rejections {
	return rs.put(lists.Map(rs.Named(words), func(r Rejection) Rejection {
		r.Allowed = true
		return r
	}))
}

// HowToAllow is the command that lifts the rejections which the words name.
func HowToAllow(words ...string) string {
	return `pxrun apply rolling_upgrade --arg 'allow_rejected=["` + strings.Join(words, `","`) + `"]'`
}

// Find is the rejection that holds for a version of a package.
func (rs Rejections) Find(name, version string) (Rejection, bool) {
	if len(rs) == 0 {
		return Rejection{}, false
	}
	asked := Reject(name, "", version)
	if exact, ok := rs.entry(asked); ok {
		return exact, !exact.Allowed
	}
	return lists.Find(rs, func(r Rejection) bool {
		return r.Package == asked.Package && !r.Allowed && r.Covers(asked.Version)
	})
}

// Has reports whether a version of a package is rejected.
func (rs Rejections) Has(name, version string) bool {
	_, found := rs.Find(name, version)
	return found
}

// HasKernel is Has for a kernel as uname names it.
func (rs Rejections) HasKernel(kernel string) bool { return rs.Has("proxmox-kernel-"+kernel, kernel) }

// Open are the rejections that still matter to a host with these versions: it has nothing newer.
func (rs Rejections) Open(installed map[string]string) Rejections {
	return lists.Filter(rs, func(r Rejection) bool { return !r.Allowed && AtLeast(r.Version, installed[r.Package]) })
}

// Preferences is the content of RejectedPins on a host with these versions; "" if it needs none.
func (rs Rejections) Preferences(installed map[string]string) string {
	var b strings.Builder
	for _, r := range rs.Open(installed) {
		forbid := func(names, version string) {
			priority := -1
			if version == installed[r.Package] { // apt-get install fails for a package without any candidate
				priority = 1
			}
			fmt.Fprintf(&b, "\nPackage: %s\nPin: version %s\nPin-Priority: %d\n", names, version, priority)
		}
		for _, version := range append([]string{r.Version}, r.Between...) {
			switch {
			case !rs.Has(r.Package, version):
			case r.IsKernel():
				headers := strings.Replace(r.Package, "kernel", "headers", 1)
				names := fmt.Sprintf("%[1]s %[1]s.* %[2]s %[2]s.*", r.Package, headers)
				forbid(names, version)
				forbid(names, version+"~bpo*")
			default:
				forbid(r.Package+":any", version) // of all architectures
			}
		}
	}
	if b.Len() == 0 {
		return ""
	}
	return "# Versions that were taken back. pxrun rewrites this file: allow them with its argument allow_rejected.\n" +
		b.String()
}
