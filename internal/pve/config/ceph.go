package config

import (
	"strings"

	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/lists"
)

// Ceph is a ceph.conf: values by section and key.
type Ceph map[string]map[string]string

// ParseCeph reads a ceph.conf and skips lines that are not settings.
func ParseCeph(text []byte) Ceph {
	section := "global"
	c := Ceph{section: {}}
	for line := range strings.Lines(strings.ReplaceAll(string(text), "\\\n", "")) {
		line = strings.TrimSpace(cutComment(line))
		if strings.HasPrefix(line, "[") && strings.HasSuffix(line, "]") {
			if section = strings.TrimSpace(line[1 : len(line)-1]); c[section] == nil {
				c[section] = map[string]string{}
			}
		} else if key, value, ok := strings.Cut(line, "="); ok && key != "" {
			c[section][CephKey(key)] = strings.Trim(value, " \t\"'")
		}
	}
	return c
}

// CephKey normalizes a key, whose words may be separated by blanks, dashes or underscores.
func CephKey(key string) string {
	return strings.ReplaceAll(strings.Join(strings.Fields(key), "_"), "-", "_")
}

// monEndpoint matches "10.0.0.1:6789" and the members of a vector such as "[v2:[fd00::1]:3300/0,v1:[fd00::1]:6789/0]".
var monEndpoint = lazy.Compile(`^\[??(?:v[12]:|any:)?(?:\[([[:xdigit:]:.]+)\]|([\w.-]+))(?::\d+)?(?:/\d+)?\]?$`)

// MonHosts are the addresses or names in mon_host, without protocols and ports.
func (c Ceph) MonHosts() []string {
	var hosts []string
	for _, host := range strings.FieldsFunc(c["global"]["mon_host"], func(r rune) bool { return strings.ContainsRune(" \t,;\\", r) }) {
		if m := monEndpoint.FindStringSubmatch(host); m != nil {
			host = m[1] + m[2]
		}
		hosts = lists.AppendNew(hosts, host)
	}
	return hosts
}

// cutComment takes a comment off a line. A character of it that is meant is escaped by a backslash.
func cutComment(line string) string {
	for i := range len(line) {
		if (line[i] == '#' || line[i] == ';') && (i == 0 || line[i-1] != '\\') {
			return line[:i]
		}
	}
	return line
}
