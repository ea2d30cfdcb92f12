package storage

import (
	"cmp"
	"fmt"
	"hash/fnv"
	"io"
	"regexp"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/lab/cluster"
	"github.com/pxrun/pxrun/lab/internal/lists"
	"github.com/pxrun/pxrun/lab/internal/perl"
	"github.com/pxrun/pxrun/lab/internal/pvecfg"
	"github.com/pxrun/pxrun/lab/pvetool"
	"github.com/pxrun/pxrun/lab/vfs"
)

const storageFile = "/etc/pve/storage.cfg"

// config is storage.cfg as Proxmox's programs see it.
type config struct {
	entries []pvetool.Section
	digest  string
}

// readConfig reads the storages of the types that the lab has, and the stand-ins.
func readConfig(v *vfs.View) config {
	raw, _ := v.ReadFile(storageFile) // none is fine
	known := func(s pvetool.Section) bool { return kinds[s.Type].options != nil || standsIn(v, s) }
	return config{entries: lists.Filter(pvecfg.Storages(string(raw)), known), digest: pvetool.Digest(string(raw))}
}

// write writes storage.cfg. The order of lists is that of perl's hashes: nobody can rely on it.
func (c config) write(v *vfs.View) error {
	out := make([]pvetool.Section, len(c.entries))
	for i, s := range c.entries {
		values := map[string]string{}
		for key, value := range s.Values {
			if key == "content" || key == "nodes" {
				value = shuffled(value)
			}
			if (value != "" || key == "disable") && key != "priority" { // only Proxmox's own copy has a priority
				values[key] = value
			}
		}
		out[i] = pvetool.Section{Type: s.Type, ID: s.ID, Values: values}
	}
	return cluster.ReplaceFile(v, storageFile, []byte(pvetool.FormatSections(out, required)))
}

// shuffled gives a list the order of a hash.
func shuffled(text string) string {
	words := perl.List(text)
	sum := func(s string) uint32 {
		h := fnv.New32a()
		_, _ = io.WriteString(h, s)
		return h.Sum32()
	}
	slices.SortFunc(words, func(a, b string) int { return cmp.Compare(sum(a), sum(b)) })
	return strings.Join(slices.Compact(words), ",")
}

func (c config) find(id string) (pvetool.Section, bool) {
	return lists.Find(c.entries, func(s pvetool.Section) bool { return s.ID == id })
}

// existing is find with Proxmox's refusal.
func (c config) existing(id string) (pvetool.Section, error) {
	s, ok := c.find(id)
	if !ok {
		return s, fmt.Errorf("storage '%s' does not exist", id)
	}
	return s, nil
}

// enabled is Proxmox's check of a storage on a node.
func (c config) enabled(id, node string) (pvetool.Section, error) {
	s, err := c.existing(id)
	return s, cmp.Or(err, pvecfg.Usable(s, node))
}

var storageID = regexp.MustCompile(`(?i)^[a-z][a-z0-9_.-]*[a-z0-9]$`)

// checkID is Proxmox's check of a storage's name.
func checkID(id string) string {
	switch {
	case len(id) < 2:
		return fmt.Sprintf("invalid format - storage ID '%s' cannot be shorter than 2 characters", id)
	case !storageID.MatchString(id):
		return fmt.Sprintf("invalid format - storage ID '%s' contains illegal characters", id)
	}
	return ""
}

// check is the check of options against a type. It returns the content that the type takes and warns of the rest.
func check(kindName, id string, values map[string]string, create bool, warn io.Writer) error {
	k := kinds[kindName]
	if create && values["path"] == "" {
		if o, ok := k.options["path"]; ok && !o.optional && kindName != "dir" {
			values["path"] = "/mnt/pve/" + id
		}
	}
	for key := range values {
		o, known := k.options[key]
		switch {
		case !known:
			return fmt.Errorf("unexpected property '%s'", key)
		case o.fixed && !create:
			return fmt.Errorf("can't change value of fixed parameter '%s'", key)
		}
	}
	if create {
		for _, key := range slices.Sorted(slices.Values(required[kindName])) {
			if values[key] == "" {
				return fmt.Errorf("missing value for required option '%s'", key)
			}
		}
	}
	return checkContent(k, values, warn)
}

// checkContent drops what a type cannot hold, with no more than a warning.
func checkContent(k kind, values map[string]string, warn io.Writer) error {
	text, given := values["content"]
	if !given {
		return nil
	}
	var kept []string
	for _, c := range perl.List(text) {
		onlyLUNs := slices.Equal(k.content, []string{"images", "none"})
		if !slices.Contains(k.content, c) && !slices.Contains(k.content, pvecfg.GenericContent[c]) || onlyLUNs && c == "vm-state" {
			fmt.Fprintf(warn, "storage does not support content type '%s'\n", c)
			continue
		}
		kept = append(kept, c)
	}
	if slices.Contains(kept, "none") && len(kept) > 1 {
		return fmt.Errorf("unable to combine 'none' with other content types")
	}
	if len(kept) == 0 {
		if !slices.Contains(k.content, "none") {
			return fmt.Errorf("storage does not support content type 'none'")
		}
		kept = []string{"none"}
	}
	values["content"] = strings.Join(kept, ",")
	return nil
}
