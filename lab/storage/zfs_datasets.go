package storage

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/lab/machine"
	"github.com/pxrun/pxrun/lab/pvetool"
	"github.com/pxrun/pxrun/lab/vfs"
)

// zfsProperty has a default and a pattern of its values. Its traits are: inherited, once (only at creation), for file
// systems, for volumes.
type zfsProperty struct{ normal, values, traits string }

const (
	onOff    = "on|off"
	someSize = `(?i)none|(\d*\.?\d+)(b|([kmgtpe])(i?b)?)?`
)

var zfsProperties = map[string]zfsProperty{
	"aclinherit": {"restricted", "discard|noallow|restricted|passthrough(-x)?", "if"},
	"aclmode":    {"discard", "discard|groupmask|passthrough|restricted", "if"},
	"acltype":    {"off", "off|nfsv4|posix(acl)?|noacl", "if"}, "xattr": {"on", "on|off|dir|sa", "if"},
	"atime": {"on", onOff, "if"}, "relatime": {"on", onOff, "if"}, "devices": {"on", onOff, "if"}, "exec": {"on", onOff, "if"},
	"setuid": {"on", onOff, "if"}, "overlay": {"on", onOff, "if"}, "readonly": {"off", onOff, "ifv"}, "nbmand": {"off", onOff, "if"},
	"canmount": {"on", "on|off|noauto", "f"}, "mountpoint": {"", "/.*|none|legacy", "if"},
	"checksum":    {"on", "on|off|fletcher[24]|sha256|sha512|skein|edonr|blake3", "ifv"},
	"compression": {"on", `on|off|lzjb|zle|lz4|gzip(-[1-9])?|zstd(-fast)?(-\d+)?`, "ifv"},
	"copies":      {"1", "[123]", "ifv"}, "dedup": {"off", "on|off|verify|(sha256|sha512|skein|edonr|blake3)(,verify)?", "ifv"},
	"dnodesize": {"legacy", "legacy|auto|(1|2|4|8|16)k", "if"}, "logbias": {"latency", "latency|throughput", "ifv"},
	"primarycache": {"all", "all|none|metadata", "ifv"}, "secondarycache": {"all", "all|none|metadata", "ifv"},
	"prefetch": {"all", "all|none|metadata", "ifv"}, "direct": {"standard", "standard|always|disabled", "if"},
	"redundant_metadata": {"all", "all|most|some|none", "ifv"}, "sync": {"standard", "standard|always|disabled", "ifv"},
	"sharenfs": {"off", ".+", "if"}, "sharesmb": {"off", ".+", "if"}, "snapdir": {"hidden", "hidden|visible|disabled", "if"},
	"snapdev": {"hidden", "hidden|visible", "ifv"}, "volmode": {"default", "default|full|geom|dev|none", "ifv"},
	"quota": {"0", someSize, "f"}, "refquota": {"0", someSize, "f"}, "reservation": {"0", someSize, "fv"},
	"refreservation": {"0", someSize, "fv"}, "recordsize": {"131072", someSize, "if"}, "special_small_blocks": {"0", someSize, "ifv"},
	"snapshot_limit": {"none", `none|\d+`, "fv"}, "filesystem_limit": {"none", `none|\d+`, "f"},
	"volsize": {"", someSize, "v"}, "volblocksize": {"16384", someSize, "ov"},
	"casesensitivity": {"sensitive", "sensitive|insensitive|mixed", "of"}, "utf8only": {"off", onOff, "of"},
	"normalization": {"none", "none|formK?[CD]", "of"}, "encryption": {"off", `on|off|aes-\d+-[cg]cm`, "oifv"},
	"keyformat": {"none", "none|raw|hex|passphrase", "ofv"}, "keylocation": {"none", "prompt|(file|https?)://.+", "fv"},
}

// zfsSpellings are names and values that ZFS 2.3 shows in another way.
var zfsSpellings = strings.NewReplacer(
	"compress=", "compression=", "recsize=", "recordsize=", "acltype=posixacl", "acltype=posix", "acltype=noacl", "acltype=off",
	"xattr=sa", "xattr=on", "encryption=on", "encryption=aes-256-gcm", "compression=gzip-6", "compression=gzip",
)

// zfsSets are the data sets of a node with their local properties.
type zfsSets map[string]map[string]string

// assign checks and stores NAME=VALUE.
func assign(local map[string]string, word string, creating bool) error {
	name, value, _ := strings.Cut(zfsSpellings.Replace(word), "=")
	p, known := zfsProperties[name]
	if name == "refreservation" && value == "auto" {
		value = local["volsize"]
	}
	m := regexp.MustCompile("^(?:" + p.values + ")$").FindStringSubmatch(value)
	switch {
	case strings.Contains(name, ":"):
	case !known:
		return fmt.Errorf("invalid property '%s'", name)
	case name != "volsize" && !p.appliesTo(local):
		return fmt.Errorf("'%s' does not apply to datasets of this type", name)
	case strings.Contains(p.traits, "o") && !creating:
		return fmt.Errorf("'%s' is readonly", name)
	case m == nil:
		return fmt.Errorf("bad value '%s' for '%s'", value, name)
	case p.values == someSize:
		n, _ := strconv.ParseFloat(m[1], 64) // none is 0
		value = strconv.FormatInt(int64(math.Ldexp(n, 10*strings.Index(" kmgtpe", cmp.Or(strings.ToLower(m[3]), " ")))), 10)
	}
	local[name] = value
	return nil
}

func (p zfsProperty) appliesTo(local map[string]string) bool {
	return strings.Contains(p.traits, map[bool]string{true: "f", false: "v"}[local["volsize"] == ""])
}

// get returns a property with its source.
func (all zfsSets) get(dataset, name string) (value, source string) {
	p, native := zfsProperties[name]
	switch {
	case name == "name":
		return dataset, "-"
	case name == "type":
		return map[bool]string{true: "filesystem", false: "volume"}[all[dataset]["volsize"] == ""], "-"
	case native && !p.appliesTo(all[dataset]):
		return "-", "-"
	}
	for at := dataset; at != "."; at = path.Dir(at) {
		value, set := all[at][name]
		switch {
		case !set || at != dataset && native && !strings.Contains(p.traits, "i"):
		case strings.Contains(p.traits, "o"):
			return value, "-"
		case at == dataset:
			return value, "local"
		case name == "mountpoint" && path.IsAbs(value):
			return path.Join(value, dataset[len(at):]), "inherited from " + at
		default:
			return value, "inherited from " + at
		}
	}
	if name == "mountpoint" {
		return "/" + dataset, "default"
	}
	return cmp.Or(p.normal, "-"), map[bool]string{true: "default", false: "-"}[native]
}

// mountPoint is where a data set is mounted; "" if it is not.
func (all zfsSets) mountPoint(dataset string) string {
	point, _ := all.get(dataset, "mountpoint")
	if can, _ := all.get(dataset, "canmount"); can != "on" || !path.IsAbs(point) {
		return ""
	}
	return point
}

// zfsCall is one run of zfs, on a copy of the data sets.
type zfsCall struct {
	*machine.Proc
	all     zfsSets
	options map[rune][]string
	words   []string
}

// zfs is the program of that name. Encryption and shares are only properties.
func (n *Node) zfs(ctx context.Context, p *machine.Proc) int {
	c, verb := zfsCall{Proc: p, all: zfsSets{}, options: map[rune][]string{}}, cmp.Or(p.Args()...)
	do := map[string]func() error{
		"list": func() error { return c.list(n) }, "get": c.getProperties, "create": c.create, "set": c.set, "inherit": c.set,
		"destroy": c.destroy, "version": func() error { p.Println("zfs-2.3.4-pve1"); return nil },
	}[verb]
	if do == nil {
		return machine.Omitted(ctx, p)
	}
	n.zfsRuns.Lock()
	defer n.zfsRuns.Unlock()
	before := zfsSets{}
	for _, name := range n.names() {
		n.w.mu.Lock()
		before[name], c.all[name] = n.zfsSets[name], map[string]string{}
		n.w.mu.Unlock()
		maps.Copy(c.all[name], before[name])
	}
	c.parse(p.Args()[1:], verb)
	err := do()
	if err == nil && c.options['n'] == nil && !slices.Contains([]string{"list", "get", "version"}, verb) {
		err = n.commit(before, c.all)
	}
	if err != nil {
		return pvetool.Die(p, 1, "%v", err)
	}
	return 0
}

func (c *zfsCall) parse(args []string, verb string) {
	valued := map[string]string{"create": "oVb", "list": "otdsS", "get": "otds"}[verb]
	for i := 0; i < len(args); i++ {
		letters, isOption := strings.CutPrefix(args[i], "-")
		if !isOption {
			c.words, letters = append(c.words, args[i]), ""
		}
		for at, letter := range letters {
			value := letters[at+1:]
			if strings.ContainsRune(valued, letter) && value == "" && i+1 < len(args) {
				i++
				value = args[i]
			}
			if c.options[letter] = append(c.options[letter], value); strings.ContainsRune(valued, letter) {
				break
			}
		}
	}
}

// commit stores the data sets, and moves their file systems to their mount points.
func (n *Node) commit(before, after zfsSets) (err error) {
	m := n.n.Machine()
	for name := range before {
		if was := before.mountPoint(name); n.zfsFiles[name] != nil && was != "" && (after[name] == nil || was != after.mountPoint(name)) {
			err = errors.Join(err, m.FS.Unmount(was))
		}
		if after[name] == nil {
			delete(n.zfsFiles, name)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(after)) {
		_, old := before[name]
		if at := after.mountPoint(name); at != "" && (!old || at != before.mountPoint(name)) {
			n.zfsFiles[name] = cmp.Or(n.zfsFiles[name], vfs.NewMem(m.Now))
			err = errors.Join(err, m.FS.Mount(at, &mount{Mem: n.zfsFiles[name], source: name, kind: "zfs", total: poolSize}))
		}
	}
	n.w.mu.Lock()
	defer n.w.mu.Unlock()
	n.zfsSets = after
	n.pools = slices.DeleteFunc(slices.Clone(n.pools), func(name string) bool { return after[name] == nil })
	return err
}

// chosen are the data sets that some words name, with -r also those below them. Without words they are all.
func (c *zfsCall) chosen(words []string) ([]string, error) {
	for _, name := range words {
		if c.all[name] == nil {
			return nil, fmt.Errorf("cannot open '%s': dataset does not exist", name)
		}
	}
	return slices.DeleteFunc(slices.Sorted(maps.Keys(c.all)), func(name string) bool {
		return len(words) > 0 && !slices.ContainsFunc(words, func(top string) bool {
			return name == top || c.options['r'] != nil && strings.HasPrefix(name, top+"/")
		})
	}), nil
}

func (c *zfsCall) property(dataset, name string) (value, source string) {
	if value, ok := map[string]string{
		"used": "10737418240", "refer": "98304", "avail": "955630223360", "available": "955630223360",
		"mounted": map[bool]string{true: "no", false: "yes"}[c.all.mountPoint(dataset) == ""],
	}[name]; ok {
		return value, "-"
	}
	return c.all.get(dataset, name)
}

// row prints the columns that -o asks for.
func (c *zfsCall) row(usual string, cell func(column string) string) {
	columns := strings.Split(cmp.Or(cmp.Or(c.options['o']...), usual), ",")
	for i := range columns {
		columns[i] = cell(columns[i])
	}
	c.Println(strings.Join(columns, "\t"))
}

func (c *zfsCall) list(n *Node) error {
	if cmp.Or(c.options['t']...) == "snapshot" {
		n.w.mu.Lock()
		held := slices.Clone(n.held)
		n.w.mu.Unlock()
		for _, v := range slices.DeleteFunc(held, func(v *volume) bool { return v.snapshot == "" }) {
			c.Println(v.snapshot)
		}
		return nil
	}
	names, err := c.chosen(c.words)
	for _, name := range names {
		c.row("name,used,avail,refer,mountpoint", func(column string) string { value, _ := c.property(name, column); return value })
	}
	return err
}

func (c *zfsCall) getProperties() error {
	if len(c.words) == 0 {
		return errors.New("missing property argument")
	}
	names, err := c.chosen(c.words[1:])
	for _, dataset := range names {
		asked := strings.Split(c.words[0], ",")
		if c.words[0] == "all" {
			asked = slices.AppendSeq([]string{"type", "mounted"}, maps.Keys(zfsProperties))
			for _, local := range c.all {
				asked = slices.AppendSeq(asked, maps.Keys(local))
			}
			asked = slices.Compact(slices.Sorted(slices.Values(asked)))
		}
		for _, name := range asked {
			if value, source := c.property(dataset, name); value != "-" || c.words[0] != "all" {
				cells := map[string]string{"name": dataset, "property": name, "value": value, "source": source}
				c.row("name,property,value,source", func(column string) string { return cells[column] })
			}
		}
	}
	return err
}

func (c *zfsCall) create() error {
	name, local, words := cmp.Or(c.words...), map[string]string{}, c.options['o']
	for _, size := range c.options['b'] {
		words = append(words, "volblocksize="+size)
	}
	for _, size := range c.options['V'] {
		words = append([]string{"volsize=" + size}, words...)
	}
	var err error
	for _, word := range words {
		err = cmp.Or(err, assign(local, word, true))
	}
	switch parents := c.options['p'] != nil; {
	case err != nil:
	case c.all[poolOf(name)] == nil:
		err = fmt.Errorf("no such pool '%s'", poolOf(name))
	case c.options['n'] != nil || c.all[name] != nil && parents:
	case c.all[name] != nil:
		err = errors.New("dataset already exists")
	case c.all[path.Dir(name)] == nil && !parents:
		err = errors.New("parent does not exist")
	default:
		for at := name; c.all[at] == nil; at = path.Dir(at) {
			c.all[at] = map[string]string{}
		}
		c.all[name] = local
	}
	if err != nil {
		return fmt.Errorf("cannot create '%s': %w", name, err)
	}
	return nil
}

// set is also inherit, whose first word is a name alone.
func (c *zfsCall) set() error {
	first := 1
	for first < len(c.words) && strings.Contains(c.words[first], "=") {
		first++
	}
	if first >= len(c.words) {
		return errors.New("missing dataset name(s)")
	}
	names, err := c.chosen(c.words[first:])
	for _, name := range names {
		for _, word := range c.words[:first] {
			if strings.Contains(word, "=") {
				if err := assign(c.all[name], word, false); err != nil {
					return fmt.Errorf("cannot set property for '%s': %w", name, err)
				}
			} else if !strings.Contains(word, ":") && !strings.HasPrefix(zfsProperties[word].traits, "i") {
				return fmt.Errorf("'%s' property cannot be inherited", word)
			}
			delete(c.all[name], word)
		}
	}
	return err
}

func (c *zfsCall) destroy() error {
	top := cmp.Or(c.words...)
	names, err := c.chosen([]string{top})
	for _, name := range names {
		if strings.Contains(name, "/") {
			delete(c.all, name)
		}
	}
	for name := range c.all {
		if name == top && c.options['r'] == nil {
			return fmt.Errorf("cannot destroy '%s': operation does not apply to pools", top)
		} else if strings.HasPrefix(name, top+"/") {
			return fmt.Errorf("cannot destroy '%s': filesystem has children", top)
		}
	}
	return err
}
