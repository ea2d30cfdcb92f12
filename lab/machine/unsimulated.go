package machine

import (
	"slices"
	"strings"
)

// unsimulated are the options, by program, that are parsed but not implemented and that would change the result. A script
// that uses one fails, instead of passing for the wrong reason. Options that only add progress messages are not listed.
var unsimulated = map[string]string{
	"cat":         "b s v t",
	"cmp":         "l",
	"column":      "o",
	"cp":          "i",
	"date":        "f",
	"df":          "i t x",
	"diff":        "r w b B",
	"du":          "m a c d",
	"egrep":       "z I include",
	"fgrep":       "z I include",
	"findmnt":     "J t",
	"flock":       "s",
	"grep":        "z I include",
	"hostname":    "A F",
	"install":     "t",
	"journalctl":  "disk-usage cursor-file show-cursor after-cursor",
	"ln":          "r t b",
	"logger":      "f",
	"ls":          "i s Q v time-style group-directories-first",
	"md5sum":      "z",
	"mountpoint":  "d",
	"mv":          "t i",
	"nc":          "l",
	"nl":          "b",
	"pgrep":       "o n P c v",
	"pkill":       "o n P c v",
	"readlink":    "z",
	"rm":          "i",
	"rmdir":       "p ignore-fail-on-non-empty",
	"rsync":       "u i delete exclude include chmod relative existing ignore-existing out-format",
	"sed":         "z s",
	"sha1sum":     "z",
	"sha256sum":   "z",
	"sha512sum":   "z",
	"sort":        "z d M g h",
	"ssh-copy-id": "n",
	"ssh-keygen":  "c p e i s",
	"stat":        "t",
	"sudo":        "g b",
	"sysctl":      "a",
	"touch":       "a t",
	"tr":          "t",
}

// simulates reports the first option that the program does not implement.
func (p *Proc) simulates(f flags) bool {
	missing := unsimulated[p.Name()]
	for _, name := range f.order {
		if strings.Contains(missing, name) && slices.Contains(strings.Fields(missing), name) {
			if len(name) > 1 {
				name = "-" + name
			}
			p.Errorf("option -%s is not simulated", name)
			return false
		}
	}
	return true
}
