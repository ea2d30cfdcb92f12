package pvecfg

import (
	"regexp"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/lab/internal/perl"
)

// Guest is a guest's config file. The fields are those of guest.Config.
type Guest struct {
	Description, Deleted     []string
	Values, Pending, Special map[string]string
	Snapshots                map[string]map[string]string
}

// rawKey is a line for LXC itself. It may be repeated: the values are then joined by line ends.
var rawKey = regexp.MustCompile(`^(lxc\.[a-z0-9_.-]+) *[:=] *(.*?)\s*$`)

// ParseGuest reads a guest's config. Lines that it cannot read are skipped, as Proxmox does with a warning.
func ParseGuest(text string) Guest {
	c := Guest{
		Values: map[string]string{}, Pending: map[string]string{},
		Special: map[string]string{}, Snapshots: map[string]map[string]string{},
	}
	into, special, snapshot := c.Values, "", false
	for line := range strings.SplitSeq(text, "\n") {
		if name, ok := strings.CutPrefix(strings.TrimSpace(line), "["); ok && strings.HasSuffix(name, "]") {
			name, special = strings.TrimSuffix(name, "]"), ""
			switch {
			case strings.EqualFold(name, "pending"), name == "pve:pending":
				into = c.Pending
			case strings.HasPrefix(name, "special:"), strings.HasPrefix(name, "pve:"):
				special = name
			default:
				into = map[string]string{}
				c.Snapshots[name], snapshot = into, true
			}
			continue
		}
		if special != "" {
			c.Special[special] += line + "\n"
			continue
		}
		if comment, ok := strings.CutPrefix(line, "#"); ok {
			if snapshot {
				into["description"] = strings.TrimPrefix(into["description"]+"%0A"+comment, "%0A")
			} else {
				c.Description = append(c.Description, comment)
			}
			continue
		}
		if raw := rawKey.FindStringSubmatch(line); raw != nil {
			if old, repeated := into[raw[1]]; repeated {
				raw[2] = old + "\n" + raw[2]
			}
			into[raw[1]] = raw[2]
			continue
		}
		key, value, ok := strings.Cut(line, ":")
		if !ok || key == "" {
			continue
		}
		if into[strings.TrimSpace(key)] = strings.TrimSpace(value); value == "  " {
			into[key] = " " // an empty list of tags or boot devices
		}
	}
	if gone, ok := c.Pending["delete"]; ok {
		delete(c.Pending, "delete")
		c.Deleted = perl.List(gone)
	}
	return c
}

// Properties reads "a,k=v,k2=v2": what comes without a key is under "".
func Properties(text string) map[string]string {
	out := map[string]string{}
	for part := range strings.SplitSeq(text, ",") {
		key, value, ok := strings.Cut(part, "=")
		if !ok {
			key, value = "", part
		}
		out[key] = value
	}
	return out
}

// Size reads 32G, 512M, 4194304K, 1073741824.
func Size(text string) int64 {
	if text == "" {
		return 0
	}
	shift := map[byte]int{'K': 10, 'M': 20, 'G': 30, 'T': 40}[text[len(text)-1]]
	if shift != 0 {
		text = text[:len(text)-1]
	}
	n, err := strconv.ParseFloat(text, 64)
	if err != nil {
		return 0
	}
	return int64(n * float64(int64(1)<<shift))
}
