// Package stock holds the runbooks that pxrun brings along, as they would stand in a site's own files.
package stock

import (
	"bytes"
	"embed"
	"slices"
	"strings"
	"sync"

	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/pve/releases"
)

//go:embed *.hcl
var files embed.FS

// Names are the built-in runbooks.
func Names() []string {
	entries, err := files.ReadDir(".")
	if err != nil {
		return nil
	}
	var names []string
	for _, e := range entries {
		names = append(names, strings.TrimSuffix(e.Name(), ".hcl"))
	}
	slices.Sort(names)
	return names
}

// NeedsCluster is false for the built-in runbook that works on the hosts outside all clusters.
func NeedsCluster(name string) bool { return name != "host_upgrade" }

// expanded caches the results of Source by name.
var expanded sync.Map

// Source is the text of a built-in runbook.
func Source(name string) ([]byte, bool) {
	cached, _ := expanded.Load(name)
	if text, ok := cached.(string); ok {
		return []byte(text), true
	}
	text, err := files.ReadFile(name + ".hcl")
	if err != nil {
		return nil, false
	}
	text = traitComment.Compiled().ReplaceAll(expandSettingsOf(expandTaskOf(expandStepsWithout(expandArguments(text)))), nil)
	text = bytes.ReplaceAll(text, []byte("CEPH_RELEASES"), []byte(strings.Join(releases.CephUpgrades(), `", "`)))
	expanded.Store(name, string(text))
	return text, true
}

var description = lazy.Compile(`(?m)^  description = "([^"]*)"$`)

// Description is the one sentence about a built-in runbook.
func Description(name string) string {
	text, _ := Source(name)
	if found := description.FindSubmatch(text); found != nil {
		return string(found[1])
	}
	return ""
}
