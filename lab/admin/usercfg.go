package admin

import (
	"bytes"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/lab/cluster"
	"github.com/pxrun/pxrun/lab/internal/lists"
	"github.com/pxrun/pxrun/lab/pvetool"
)

const userFile = "/etc/pve/user.cfg"

// layouts name the fields of each kind of line (pve-access-control 9.1.1, AccessControl.pm, write_user_config).
var layouts = map[string][]string{
	"user":  {"userid", "enable", "expire", "firstname", "lastname", "email", "comment", "keys"},
	"token": {"tokenid", "expire", "privsep", "comment"},
	"group": {"groupid", "users", "comment"},
	"pool":  {"poolid", "comment", "vms", "storage", "network"},
	"role":  {"roleid", "privs"},
	"acl":   {"propagate", "path", "ugid", "roleid"},
}

// entry is a line by field, as it is stored.
type entry map[string]string

// userConfig is user.cfg by kind of line. Each acl entry has one subject and one role.
type userConfig map[string][]entry

// unparsed is the one field of an entry that stands for a run of lines of one kind.
const unparsed = "lines"

// parseUserConfig takes apart the lines that a call needs. rest is a line after its kind.
func parseUserConfig(text string, needs func(kind, rest string) bool) userConfig {
	c := userConfig{}
	from, at, run := 0, 0, ""
	keep := func() {
		if from < at {
			c[run] = append(c[run], entry{unparsed: strings.TrimSuffix(text[from:at], "\n")})
		}
		from = at
	}
	for line := range strings.Lines(text) {
		kind, rest, _ := strings.Cut(strings.TrimSuffix(line, "\n"), ":")
		if !needs(kind, rest) {
			if kind != run {
				keep()
			}
			at, run = at+len(line), kind
			continue
		}
		keep()
		at += len(line)
		from = at
		e := entry{}
		for _, name := range layouts[kind] {
			e[name], rest, _ = strings.Cut(rest, ":")
		}
		if kind != "acl" {
			c[kind] = append(c[kind], e)
			continue
		}
		for _, subject := range splitList(e["ugid"]) {
			for _, role := range splitList(e["roleid"]) {
				c[kind] = append(c[kind], entry{"propagate": e["propagate"], "path": e["path"], "ugid": subject, "roleid": role})
			}
		}
	}
	keep()
	if c.find("user", "root@pam") == nil {
		c["user"] = append(c["user"], entry{"userid": "root@pam", "enable": "1", "expire": "0"})
	}
	c["acl"] = slices.DeleteFunc(c["acl"], func(e entry) bool { return isToken(e["ugid"]) && c.find("token", e["ugid"]) == nil })
	return c
}

// format is the file. It will have about size bytes.
func (c userConfig) format(size int) []byte {
	b := bytes.NewBuffer(make([]byte, 0, size+bytes.MinRead))
	for _, kind := range []string{"user", "token", "group", "pool", "role", "acl"} {
		if kind != "user" && kind != "token" {
			b.WriteString("\n")
		}
		lines := c[kind]
		if kind == "acl" {
			lines = merged(merged(lines, "roleid", "ugid"), "ugid", "roleid")
		}
		for _, e := range lines {
			if e[unparsed] != "" {
				b.WriteString(e[unparsed])
				b.WriteString("\n")
				continue
			}
			b.WriteString(kind + ":")
			for _, name := range layouts[kind] {
				if _, known := e[name]; known || name != "network" {
					b.WriteString(e[name] + ":")
				}
			}
			b.WriteString("\n")
		}
	}
	return b.Bytes()
}

// merged makes one line, with a sorted list in a field, of the acl entries that agree in the other field.
func merged(entries []entry, field, other string) (lines []entry) {
	byKey := map[[4]string]entry{}
	for _, e := range entries {
		key := [4]string{e["propagate"], e["path"], e[other], e[unparsed]}
		if line, there := byKey[key]; there {
			line[field] += "," + e[field]
			continue
		}
		byKey[key] = maps.Clone(e)
		lines = append(lines, byKey[key])
	}
	for _, line := range lines {
		line[field] = strings.Join(slices.Sorted(slices.Values(splitList(line[field]))), ",")
	}
	return lines
}

// find returns a user, group, pool or role, or nil.
func (c userConfig) find(kind, id string) entry {
	found, _ := lists.Find(c[kind], func(e entry) bool { return e[kind+"id"] == id })
	return found
}

// remove drops the lines of a kind in which a field has a value.
func (c userConfig) remove(kind, field, value string) {
	c[kind] = slices.DeleteFunc(c[kind], func(e entry) bool { return e[field] == value })
}

// object shows fields that are numbers, and those of the texts that are set.
func (e entry) object(numbers, texts string) pvetool.Object {
	o := pvetool.Object{}
	for name := range strings.FieldsSeq(numbers) {
		o[name], _ = strconv.Atoi(e[name])
	}
	for name := range strings.FieldsSeq(texts) {
		if e[name] != "" {
			o[name] = pvetool.DecodeText(e[name])
		}
	}
	return o
}

func (e entry) includes(list, item string) bool {
	return strings.Contains(separators.Replace(","+e[list]+","), ","+item+",")
}

var separators = strings.NewReplacer(";", ",", " ", ",")

// include adds an item to a list, or takes it out.
func (e entry) include(list, item string, in bool) {
	if e.includes(list, item) == in {
		return
	}
	items := splitList(e[list])
	if at, _ := slices.BinarySearch(items, item); in {
		items = slices.Insert(items, at, item)
	} else {
		items = slices.Delete(items, at, at+1)
	}
	e[list] = strings.Join(items, ",")
}

// splitList returns the items of a list, sorted and each once.
func splitList(text string) []string {
	items := slices.DeleteFunc(strings.Split(separators.Replace(text), ","), func(item string) bool { return item == "" })
	slices.Sort(items)
	return slices.Compact(items)
}

// putLine replaces the rest of the line that starts with a prefix. Without a rest, the line is removed.
func (c call) putLine(file, prefix, rest string) error {
	text, err := readOptional(c.Request, file)
	if err != nil {
		return err
	}
	lines := slices.DeleteFunc(slices.Collect(strings.Lines(text)), func(line string) bool { return strings.HasPrefix(line, prefix) })
	if rest != "" {
		lines = append(lines, prefix+rest+"\n")
	}
	return cluster.ReplaceFile(c.Proc.View(), file, []byte(strings.Join(lines, "")))
}
