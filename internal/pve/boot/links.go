package boot

import (
	"cmp"
	"maps"
	"net"
	"path"
	"slices"
	"strings"
)

// atBoot corrects udev's answers for a NIC whose address was set after the boot, as that of a bond's member is.
// udev tests with the present address, but at boot the NIC has its own.
func (c card) atBoot() card {
	const assigned = "3"
	own := c.mac()
	if own == "" {
		return c
	}
	c.facts = maps.Clone(c.facts)
	if c.last("addr_assign_type") == assigned { // net_id offers this name only while the address is untouched
		c.facts["ID_NET_NAME_MAC"] = []string{"enx" + strings.ReplaceAll(own, ":", "")}
	}
	if own == c.last("address") || !c.has("file") {
		return c
	}
	file := c.bootLink()
	if path.Base(c.last("link")) < c.pinFile() {
		c.facts["shadowed"] = c.facts["link"]
	}
	c.facts["link"] = []string{file.path}
	c.facts["Name"] = file.link["Name"]
	c.facts["NamePolicy"] = file.link["NamePolicy"]
	c.facts["newer"] = c.withPrefix("after", file.path+":")
	return c
}

// withPrefix returns the rest of those values of a key that start with prefix.
func (f facts) withPrefix(key, prefix string) (values []string) {
	for _, value := range f[key] {
		if rest, ok := strings.CutPrefix(value, prefix); ok {
			values = append(values, rest)
		}
	}
	return values
}

// linkFile has the sections [Match] and [Link] of a .link file and its drop-ins.
type linkFile struct {
	path        string
	match, link facts
}

// bootLink is the first file that matches the NIC with its own address. udev's answer stands for each file that
// udev has tested and that does not depend on the present address.
func (c card) bootLink() linkFile {
	chosen := path.Base(c.last("link"))
	for _, file := range c.linkFiles() {
		name := path.Base(file.path)
		switch {
		case name > chosen || file.match.has("MACAddress"):
			if c.matches(file) {
				return file
			}
		case name == chosen:
			return file
		}
	}
	return linkFile{}
}

// linkFiles are in the order in which udev tries them.
func (c card) linkFiles() (files []linkFile) {
	paths := map[string]string{}
	for _, file := range c.facts["file"] {
		_, name, _ := strings.Cut(file, "/systemd/network/")
		paths[name] = file
	}
	names := slices.Sorted(maps.Keys(paths))
	for _, name := range names {
		masked := len(c.withPrefix("line", paths[name]+":")) == 0
		if masked || path.Ext(name) != ".link" {
			continue
		}
		file := linkFile{path: paths[name], match: facts{}, link: facts{}}
		for _, part := range names {
			if part == name || path.Dir(part) == name+".d" {
				file.addSettings(c.withPrefix("line", paths[part]+":"))
			}
		}
		files = append(files, file)
	}
	return files
}

func (l linkFile) addSettings(lines []string) {
	sections := map[string]facts{"[Match]": l.match, "[Link]": l.link}
	var section facts
	for _, line := range lines {
		key, value, isSetting := strings.Cut(line, "=")
		key, value = strings.TrimSpace(key), strings.TrimSpace(value)
		switch {
		case strings.HasPrefix(key, "["):
			section = sections[key]
		case section == nil || !isSetting || strings.ContainsAny(key, "#;"):
		case value == "":
			delete(section, key)
		default:
			section[key] = append(section[key], value)
		}
	}
}

// matches tests the conditions about the device. Those about the host, such as Virtualization=, count as met.
func (c card) matches(file linkFile) bool {
	for _, key := range []string{"MACAddress", "PermanentMACAddress"} {
		addresses := strings.Fields(strings.Join(file.match[key], " "))
		if len(addresses) > 0 && !slices.ContainsFunc(addresses, c.owns) {
			return false
		}
	}
	for key, value := range map[string]string{
		"Path":         c.property("ID_PATH"),
		"Driver":       c.property("ID_NET_DRIVER"),
		"Type":         cmp.Or(c.property("DEVTYPE"), "ether"),
		"Kind":         "", // only virtual devices have one
		"OriginalName": c.name,
	} {
		if !matchesGlobs(file.match[key], value) {
			return false
		}
	}
	return len(file.match) > 0 && c.hasProperties(file.match["Property"])
}

func (c card) owns(address string) bool {
	parsed, err := net.ParseMAC(address)
	return err == nil && parsed.String() == c.mac()
}

func (c card) property(name string) string { return cmp.Or(c.withPrefix("property", name+"=")...) }

func (c card) hasProperties(settings []string) bool {
	for _, setting := range settings {
		pairs, inverted := strings.CutPrefix(setting, "!")
		for pair := range strings.FieldsSeq(pairs) {
			name, pattern, _ := strings.Cut(pair, "=")
			if matchesGlob(pattern, c.property(strings.Trim(name, `"`))) == inverted {
				return false
			}
		}
	}
	return true
}

// matchesGlobs tests lists of patterns. A list that starts with "!" excludes what it matches.
func matchesGlobs(settings []string, value string) bool {
	var required, found bool
	for _, setting := range settings {
		patterns, inverted := strings.CutPrefix(setting, "!")
		hit := slices.ContainsFunc(strings.Fields(patterns), func(pattern string) bool { return matchesGlob(pattern, value) })
		if inverted && hit {
			return false
		}
		required = required || !inverted
		found = found || hit
	}
	return found || !required
}

// matchesGlob lets a wildcard match slashes too, as udev does.
func matchesGlob(pattern, value string) bool {
	plain := strings.NewReplacer("/", "\x00", `"`, "")
	ok, _ := path.Match(plain.Replace(pattern), plain.Replace(value))
	return ok && value != ""
}
