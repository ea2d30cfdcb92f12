package admin

import (
	"context"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/lab/cluster"
	"github.com/pxrun/pxrun/lab/pvetool"
)

const (
	deviceID   = `[[:xdigit:]]{4}:[[:xdigit:]]{4}`
	pciAddress = `[a-f0-9]{4,}:[a-f0-9]{2}:[a-f0-9]{2}(\.[a-f0-9])?`
)

// mapEntries are the patterns of an entry's properties, by type. One that matches no text is optional.
var mapEntries = map[string]map[string]string{
	"pci": {
		"node": `.+`, "id": deviceID, "path": "(" + pciAddress + ";)*" + pciAddress, "subsystem-id": "|" + deviceID,
		"iommugroup": `|-?\d+`, "description": `.*`,
	},
	"usb": {"node": `.+`, "id": deviceID, "path": `|\d+-\d+(\.\d+)*`, "description": `.*`},
	"dir": {"node": `.+`, "path": `/[^;,=()].*`},
}

// addMappings adds /cluster/mapping (pve-manager 9.2.11). Only a directory is checked when it is mapped.
func addMappings(node *cluster.Node) {
	var index []pvetool.Object
	for _, kind := range slices.Sorted(maps.Keys(mapEntries)) {
		if kind != "dir" || node.Release().Has("pve-manager", "8.4.0") {
			index = append(index, pvetool.Object{"name": kind})
			node.AddCollection(mappings(node, kind))
		}
	}
	node.API().Handle(pvetool.Route{Verb: "get", Path: "/cluster/mapping", Do: func(context.Context, pvetool.Request) (any, error) {
		return index, nil
	}})
}

func mappings(node *cluster.Node, kind string) pvetool.Collection {
	own := options{"description": {}, "map": {Array: true, Required: true, Check: func(entry string) string {
		return checkMapEntry(kind, entry)
	}}}
	c := pvetool.Collection{
		Path: "/cluster/mapping/" + kind, Key: "id", File: "/etc/pve/mapping/" + kind + ".cfg", Types: map[string]options{kind: own},
		Bare: true, Delete: true, Digest: true, ShowDigest: true,
		Show: func(_ pvetool.Request, o pvetool.Object, list bool) {
			if o["type"] = kind; !list {
				delete(o, "id")
			}
		},
		Refuse: func(verb, id string) error {
			return map[string]error{
				"create": fmt.Errorf("%s ID '%s' already defined", kind, id), "get": fmt.Errorf("mapping '%s' not found", id),
				"set": fmt.Errorf("%s ID '%s' does not exist", kind, id),
			}[verb]
		},
	}
	switch kind {
	case "pci":
		own["mdev"], own["live-migration-capable"] = flag, flag
	case "dir":
		c.File = "/etc/pve/mapping/directory.cfg"
		c.Check = func(_ context.Context, r pvetool.Request, e *pvetool.Edit) error {
			if r.Options.Values["map"] == "" {
				return nil
			}
			return checkDirectories(node, e.New.List("map"))
		}
	}
	return c
}

func entryProperties(entry string) map[string]string {
	properties := map[string]string{}
	for part := range strings.SplitSeq(entry, ",") {
		name, value, _ := strings.Cut(part, "=")
		properties[name] = value
	}
	return properties
}

func checkMapEntry(kind, entry string) string {
	have := entryProperties(entry)
	for name := range have {
		if mapEntries[kind][name] == "" {
			return "invalid format - format error\n" + name + ": property is not defined in schema"
		}
	}
	for name, pattern := range mapEntries[kind] {
		if !regexp.MustCompile("^(" + pattern + ")$").MatchString(have[name]) {
			return "invalid format - format error\n" + name + ": it is missing, or does not match the regex pattern"
		}
	}
	return ""
}

// checkDirectories looks only at the directory of the node that answers.
func checkDirectories(node *cluster.Node, entries []string) error {
	seen := map[string]bool{}
	for _, entry := range entries {
		p := entryProperties(entry)
		if seen[p["node"]] {
			return fmt.Errorf("Node '%s' is specified 2 times.", p["node"]) // Proxmox's words
		}
		seen[p["node"]] = true
		if info, err := node.Machine().FS.Stat(p["path"]); p["node"] == node.Name() && (err != nil || !info.Mode.IsDir()) {
			return fmt.Errorf("Path %s does not exist", p["path"]) // Proxmox's words
		}
	}
	return nil
}
