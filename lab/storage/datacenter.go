package storage

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/lab/cluster"
	"github.com/pxrun/pxrun/lab/internal/perl"
	"github.com/pxrun/pxrun/lab/machine"
	"github.com/pxrun/pxrun/lab/pvetool"
	"github.com/pxrun/pxrun/lab/vfs"
)

const datacenterFile = "/etc/pve/datacenter.cfg"

// property is an option of the datacenter that has parts.
type property struct {
	// bare is the part that may stand without its name, which is how Proxmox writes it.
	bare  string
	parts map[string]func(string) string
}

func anything(string) string { return "" }

func flag(v string) string {
	_, problem := pvetool.Option{Kind: pvetool.Bool}.Normalise(v)
	return problem
}

// properties are the options that Proxmox takes apart when it reads them and puts together when it writes (reference §11).
var properties = map[string]property{
	"migration":   {"type", map[string]func(string) string{"type": pvetool.OneOf("secure", "insecure"), "network": anything}},
	"replication": {"type", map[string]func(string) string{"type": pvetool.OneOf("secure", "insecure"), "network": anything}},
	"ha":          {"", map[string]func(string) string{"shutdown_policy": pvetool.OneOf("freeze", "failover", "conditional", "migrate")}},
	"crs": {"", map[string]func(string) string{
		"ha": pvetool.OneOf("basic", "static", "dynamic"), "ha-rebalance-on-start": flag, "ha-auto-rebalance": flag, "ha-auto-rebalance-threshold": anything,
		"ha-auto-rebalance-method": pvetool.OneOf("bruteforce", "topsis"), "ha-auto-rebalance-hold-duration": anything, "ha-auto-rebalance-margin": anything,
	}},
	"next-id": {"", map[string]func(string) string{"lower": anything, "upper": anything, "enforce": flag, "unique": flag}},
	"notify": {"", map[string]func(string) string{
		"package-updates": pvetool.OneOf("auto", "always", "never"), "fencing": pvetool.OneOf("always", "never"), "replication": pvetool.OneOf("always", "never"),
		"target-package-updates": anything, "target-fencing": anything, "target-replication": anything,
	}},
	"tag-style":       {"", map[string]func(string) string{"shape": pvetool.OneOf("full", "circle", "dense", "none"), "color-map": anything, "ordering": pvetool.OneOf("config", "alphabetical"), "case-sensitive": flag}},
	"user-tag-access": {"", map[string]func(string) string{"user-allow": pvetool.OneOf("none", "list", "existing", "free"), "user-allow-list": anything}},
	"webauthn":        {"", map[string]func(string) string{"rp": anything, "origin": anything, "id": anything, "allow-subdomains": flag}},
	"u2f":             {"", map[string]func(string) string{"appid": anything, "origin": anything}},
	"location":        {"", map[string]func(string) string{"latitude": anything, "longitude": anything, "name": anything}},
}

// scalars are the other options.
var scalars = map[string]pvetool.Option{
	"keyboard": {Check: pvetool.OneOf("de", "de-ch", "da", "en-gb", "en-us", "es", "fi", "fr", "fr-be", "fr-ca", "fr-ch", "hu", "is", "it", "ja", "lt", "mk", "nl", "no", "pl", "pt", "pt-br", "sv", "sl", "tr")},
	"language": {}, "http_proxy": {}, "email_from": {}, "console": {Check: pvetool.OneOf("applet", "vv", "html5", "xtermjs")}, "mac_prefix": {},
	"max_workers": {Kind: pvetool.Int, Check: pvetool.AtLeast(1)}, "fencing": {Check: pvetool.OneOf("watchdog", "hardware", "both")}, "bwlimit": {},
	"registered-tags": {}, "description": {}, "consent-text": {}, "migration_unsecure": {Kind: pvetool.Bool},
}

// optionSince are the versions of pve-cluster that brought options.
var optionSince = map[string]string{"consent-text": "8.1.0", "replication": "9.0.1", "location": "9.1.4"}

// sortedTags is a list of tags as Proxmox writes it after it has read it.
func sortedTags(tags string) string {
	return strings.Join(slices.Sorted(strings.SplitSeq(tags, ";")), ";")
}

// split takes a property string apart.
func (q property) split(text string) (map[string]string, string) {
	out := map[string]string{}
	for part := range strings.SplitSeq(text, ",") {
		key, value, ok := strings.Cut(part, "=")
		if !ok {
			key, value = q.bare, part
		}
		check, known := q.parts[key]
		if !known || key == "" {
			return nil, "property is not defined in schema and the schema does not allow additional properties"
		}
		if problem := check(value); problem != "" {
			return nil, key + ": " + problem
		}
		out[key] = value
	}
	if _, hasType := q.parts["type"]; hasType && out["type"] == "" {
		return nil, "type: property is missing and it is not optional"
	}
	return out, ""
}

// join is how Proxmox writes it: the part without its name first, then the others sorted.
func (q property) join(parts map[string]string) string {
	var out []string
	if v, ok := parts[q.bare]; ok {
		out = append(out, v)
	}
	for _, key := range slices.Sorted(maps.Keys(parts)) {
		if key != q.bare {
			out = append(out, key+"="+parts[key])
		}
	}
	return strings.Join(out, ",")
}

func (n *Node) datacenterOptions() map[string]pvetool.Option {
	known := maps.Clone(scalars)
	for name, q := range properties {
		known[name] = pvetool.Option{Check: func(v string) string {
			if _, problem := q.split(v); problem != "" {
				return "invalid format - format error\n" + problem
			}
			if name == "crs" && (strings.Contains(v, "dynamic") || strings.Contains(v, "ha-auto-rebalance")) && !n.n.Release().Has("pve-cluster", "9.1.2") {
				return "invalid format - format error"
			}
			if name == "next-id" && (strings.Contains(v, "enforce") || strings.Contains(v, "unique")) && !n.n.Release().Has("pve-manager", "9.2.30") {
				return "invalid format - format error"
			}
			return ""
		}}
	}
	known["delete"] = pvetool.Option{}
	for name, since := range optionSince {
		if !n.n.Release().Has("pve-cluster", since) {
			delete(known, name)
		}
	}
	return known
}

// readDatacenter reads datacenter.cfg: the options as they are written, and the description.
func readDatacenter(v *vfs.View) map[string]string {
	text, _ := v.ReadFile(datacenterFile) // none is fine
	out := map[string]string{}
	var description []string
	for line := range strings.SplitSeq(string(text), "\n") {
		if comment, ok := strings.CutPrefix(line, "#"); ok {
			description = append(description, pvetool.DecodeText(comment))
			continue
		}
		if key, value, ok := strings.Cut(line, ":"); ok {
			out[strings.TrimSpace(key)] = strings.TrimSpace(value)
		}
	}
	if len(description) > 0 {
		out["description"] = strings.Join(description, "\n")
	}
	return out
}

// setDatacenter is PUT /cluster/options. What it does not change it writes anew too, in Proxmox's own form.
func (n *Node) setDatacenter(ctx context.Context, p *machine.Proc, values map[string]string) error {
	values = maps.Clone(values)
	remove := perl.List(values["delete"])
	delete(values, "delete")
	known := n.datacenterOptions()
	return n.n.Locked(ctx, p.View(), p.Stderr, "file-datacenter_cfg", func() error {
		now := readDatacenter(p.View())
		for key, value := range now {
			if q, ok := properties[key]; ok {
				if parts, problem := q.split(value); problem == "" {
					if tags, ok := parts["user-allow-list"]; ok {
						parts["user-allow-list"] = sortedTags(tags)
					}
					now[key] = q.join(parts)
				}
			}
		}
		for _, key := range remove {
			if _, ok := known[key]; !ok {
				return fmt.Errorf("no such option '%s'", key)
			}
			delete(now, key)
		}
		if len(values)+len(remove) == 0 {
			return errors.New("no options specified")
		}
		if tags, ok := now["registered-tags"]; ok {
			now["registered-tags"] = sortedTags(tags)
		}
		maps.Copy(now, values)
		if old, ok := now["migration_unsecure"]; ok && now["migration"] == "" {
			now["migration"] = map[string]string{"0": "secure", "1": "insecure"}[old]
			delete(now, "migration_unsecure")
		}
		if strings.EqualFold(now["mac_prefix"], "BC:24:11") {
			delete(now, "mac_prefix")
		}
		var b strings.Builder
		if text := strings.TrimRight(now["description"], "\n"); text != "" {
			for line := range strings.SplitSeq(text, "\n") {
				b.WriteString("#" + pvetool.EncodeText(line) + "\n")
			}
		}
		for _, key := range slices.Sorted(maps.Keys(now)) {
			if key != "description" {
				b.WriteString(key + ": " + now[key] + "\n")
			}
		}
		return cluster.ReplaceFile(p.View(), datacenterFile, []byte(b.String()))
	})
}

// booleanParts are the parts of property strings that are numbers in JSON. Other numbers stay strings.
var booleanParts = strings.Fields("enabled keep-all case-sensitive allow-subdomains ha-rebalance-on-start ha-auto-rebalance enforce unique")

// partsObject is a property string as the API shows it.
func partsObject(parts map[string]string) pvetool.Object {
	o := pvetool.Object{}
	for key, value := range parts {
		o[key] = value
		if slices.Contains(booleanParts, key) {
			normal, _ := pvetool.Option{Kind: pvetool.Bool}.Normalise(value)
			o[key] = map[string]int{"1": 1}[normal]
		}
	}
	return o
}

// getDatacenter is GET /cluster/options.
func getDatacenter(v *vfs.View) pvetool.Object {
	out, allowed := pvetool.Object{"mac_prefix": "BC:24:11", "description": ""}, []string{}
	for key, value := range readDatacenter(v) {
		q, parted := properties[key]
		parts, problem := q.split(value)
		switch {
		case parted && problem == "":
			o := partsObject(parts)
			if tags, ok := parts["user-allow-list"]; ok {
				o["user-allow-list"], allowed = perl.List(tags), append(allowed, perl.List(tags)...)
			}
			out[key] = o
		case key == "registered-tags":
			out[key], allowed = perl.List(value), append(allowed, perl.List(value)...)
		case key == "description":
			out[key] = value + "\n"
		default:
			out[key] = value
		}
	}
	slices.Sort(allowed)
	out["allowed-tags"] = slices.Compact(allowed)
	return out
}
