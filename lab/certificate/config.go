package certificate

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/lab/cluster"
	"github.com/pxrun/pxrun/lab/pvetool"
	"github.com/pxrun/pxrun/lab/vfs"
)

// addConfig adds /nodes/{node}/config, most of which is about ACME.
func (n node) addConfig(onNode func(pvetool.Route)) {
	known := options{
		"delete": {}, "digest": {}, "acme": {}, "description": {}, "wakeonlan": {},
		"startall-onboot-delay": {Kind: pvetool.Int, Check: pvetool.Between(0, 300)},
		"ballooning-target":     {Kind: pvetool.Int, Check: pvetool.Between(0, 100)},
	}
	for i := range 6 {
		known[fmt.Sprint("acmedomain", i)] = pvetool.Option{}
	}
	known["location"] = pvetool.Option{Check: func(string) string {
		if n.Release().Has("pve-manager", "9.1.13") {
			return ""
		}
		return "property is not defined in schema and the schema does not allow additional properties"
	}}
	onNode(pvetool.Route{Verb: "get", Path: "/config", Do: func(_ context.Context, r pvetool.Request) (any, error) {
		return n.readConfig(r.Proc.View()), nil
	}})
	onNode(pvetool.Route{Verb: "set", Path: "/config", Options: known, Do: func(_ context.Context, r pvetool.Request) (any, error) {
		given := maps.Clone(r.Options.Values)
		maps.DeleteFunc(given, func(name, _ string) bool { _, ok := known[name]; return !ok })
		return nil, n.writeConfig(r.Proc.View(), given)
	}})
}

func (n node) readConfig(v *vfs.View) map[string]string {
	text, config := string(read(v, n.file("config"))), map[string]string{}
	for line := range strings.Lines(text) {
		config["digest"] = pvetool.Digest(text)
		if comment, ok := strings.CutPrefix(line, "#"); ok {
			config["description"] += pvetool.DecodeText(comment)
		} else if key, value, ok := strings.Cut(line, ":"); ok {
			config[key] = strings.TrimSpace(value)
		}
	}
	return config
}

func (n node) writeConfig(v *vfs.View, given map[string]string) error {
	config := n.readConfig(v)
	if given["digest"] != "" && config["digest"] != "" && given["digest"] != config["digest"] {
		return pvetool.ErrModified
	}
	maps.Copy(config, given)
	for _, key := range append(strings.Split(given["delete"], ","), "delete", "digest") {
		delete(config, key)
	}
	if _, err := domainsOf(v, config); err != nil {
		return err
	}
	var text strings.Builder
	for line := range strings.Lines(strings.TrimRight(config["description"], "\n")) {
		text.WriteString("#" + pvetool.EncodeText(strings.TrimSuffix(line, "\n")) + "\n")
	}
	delete(config, "description")
	for _, key := range slices.Sorted(maps.Keys(config)) {
		text.WriteString(key + ": " + config[key] + "\n")
	}
	return cluster.ReplaceFile(v, n.file("config"), []byte(text.String()))
}
